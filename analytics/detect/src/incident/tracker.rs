//! Groups anomalies into incidents, and withholds those that are like an incident marked as normal.
//!
//! An incident belongs to one *machine*: a collection point together with its tags. A *review* is
//! an operator's verdict on an incident. Whatever is to be published waits as a [`Notice`] until
//! the caller takes it.
//!
//! Whether an anomaly joins an incident depends on event times alone: an incident that was closed
//! before a slower topic reported its part is opened again.

use std::collections::{BTreeMap, HashSet, VecDeque};

use tidewire_stream::fields_hash;
use tidewire_types::event::Anomaly;

use super::left_over::LeftOver;
use super::recent::{IncidentOutline, RecentIncident};
use super::{Evidence, Incident, Review, Similar, Verdict};
use crate::{Detection, Near, Phase};

/// Anomalies up to this many rows apart are one incident.
const JOIN_ROWS: i64 = 10;

/// Earlier incidents that are kept, to list and to compare with. Reviews are kept without a limit.
const MAX_HISTORY: usize = 1000;

/// An incident's id is this many hex digits of a hash.
const ID_DIGITS: usize = 10;

/// What a detector reports.
#[derive(Clone, Debug, PartialEq)]
pub enum Notice {
    /// An anomaly has opened or closed in the incident with this id.
    Anomaly { detection: Detection, near: Option<Near>, incident: String },
    /// An incident has begun, changed or ended.
    Incident(Incident),
}

/// The incidents of one detector.
#[derive(Debug, Default)]
pub struct Incidents {
    /// The name of the scanned file. It goes into the ids, since files may have equal times.
    origin: String,
    /// The latest incidents as last reported, oldest first.
    history: VecDeque<Incident>,
    /// The last review of each incident.
    reviews: BTreeMap<String, Review>,
    /// The incidents that an anomaly may join, by collection point.
    recent: BTreeMap<String, Vec<RecentIncident>>,
    /// Whether the history is that of an earlier run, whose last incidents may go on.
    has_restarted: bool,
    left_over: Vec<LeftOver>,
    /// The number of anomalies that are or were withheld, and have not been released.
    withheld: u64,
    notices: Vec<Notice>,
}

impl Incidents {
    /// Continues after earlier incidents, given oldest first, and their reviews.
    pub fn new(history: Vec<Incident>, reviews: Vec<Review>) -> Self {
        let mut incidents = Self { history: history.into(), ..Self::default() };
        for review in reviews {
            incidents.review(review);
        }
        // These reviews are no news.
        incidents.notices.clear();
        incidents
    }

    /// Names the file whose anomalies follow.
    pub fn set_origin(&mut self, origin: &str) {
        origin.clone_into(&mut self.origin);
    }

    /// The latest incidents as last reported, oldest first.
    pub fn history(&self) -> impl Iterator<Item = &Incident> {
        self.history.iter()
    }

    /// The reviewed incidents that are no longer in the history, followed by the history.
    pub fn all(&self) -> impl Iterator<Item = &Incident> {
        let latest: HashSet<&str> =
            self.history.iter().map(|incident| incident.id.as_str()).collect();
        let reviewed = self.reviews.values().map(Review::incident);
        reviewed.filter(move |incident| !latest.contains(incident.id.as_str())).chain(&self.history)
    }

    /// One of the latest incidents, or a reviewed one.
    pub fn find(&self, id: &str) -> Option<&Incident> {
        let recent = self.recent.values().flatten().map(|recent| &recent.incident);
        let reviewed = self.reviews.get(id).map(Review::incident);
        recent.chain(&self.history).chain(reviewed).find(|incident| incident.id == id)
    }

    /// The number of anomalies not reported, since they are like an incident marked as normal.
    pub fn withheld(&self) -> u64 {
        self.withheld
    }

    /// The open anomalies of the incidents that a person has marked as normal, each with the time up
    /// to which that person has seen it.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = (&Anomaly, i64)> {
        let normal = self
            .recent
            .values()
            .flatten()
            .filter(|recent| recent.incident.verdict == Verdict::Normal);
        let marked =
            normal.filter_map(|recent| Some((recent, self.reviews.get(&recent.incident.id)?)));
        marked.flat_map(|(recent, review)| {
            recent.open_anomalies().map(|anomaly| (anomaly, review.incident().end_ns))
        })
    }

    /// Takes what there is to report, in order.
    pub(crate) fn take_notices(&mut self) -> impl Iterator<Item = Notice> {
        self.notices.drain(..)
    }

    /// Ends the incidents that an earlier run of the detector has left ongoing. An anomaly that
    /// follows one closely enough opens it again.
    pub(crate) fn end_history(&mut self) {
        self.has_restarted = true;
        self.left_over = LeftOver::among(self.history.iter());
        for incident in &mut self.history {
            incident.ongoing = false;
        }
    }

    /// Takes the last incidents from before the restart whose machines have been watched for long
    /// enough since. `newest` gives the event time of a topic at a collection point.
    pub(crate) fn take_left_over(&mut self, newest: impl Fn(&str, &str) -> i64) -> Vec<Incident> {
        let settled = self.left_over.extract_if(.., |left_over| left_over.advance(&newest));
        settled.map(|left_over| left_over.incident).collect()
    }

    /// Whether this is the current review of its incident.
    pub(crate) fn has_review(&self, review: &Review) -> bool {
        self.reviews.get(&review.incident().id) == Some(review)
    }

    /// Sets an incident's verdict and note, in place of an earlier review, and reports it.
    pub fn review(&mut self, review: Review) {
        let reviewed = review.incident().clone();
        self.reviews.insert(reviewed.id.clone(), review);

        if let Some(of_point) = self.recent.get(&reviewed.point)
            && let Some(index) =
                of_point.iter().position(|recent| recent.incident.id == reviewed.id)
        {
            // The report confirms the review, so it is due even if nothing has changed.
            self.update(&reviewed.point, index, |recent, _| recent.reported = None);
        } else if let Some(known) = self.history.iter_mut().find(|known| known.id == reviewed.id) {
            known.verdict = reviewed.verdict;
            known.note = reviewed.note;
            self.notices.push(Notice::Incident(known.clone()));
        } else {
            self.notices.push(Notice::Incident(Incident { ongoing: false, ..reviewed }));
        }
    }

    /// Takes an anomaly that has opened or closed. Anomalies less than `cool_down` ns apart are
    /// always one incident.
    pub(crate) fn add(
        &mut self,
        detection: Detection,
        near: Option<Near>,
        evidence: &Evidence,
        cool_down: i64,
    ) {
        let point = detection.anomaly.point.clone();
        let join_gap = evidence.step.saturating_mul(JOIN_ROWS).max(cool_down);
        let index = self.find_or_begin(&detection, evidence, join_gap);
        self.update(&point, index, |recent, notices| {
            recent.add(detection, near, evidence, join_gap, notices);
        });
    }

    /// The index of a detection's incident among the recent ones of its collection point.
    fn find_or_begin(
        &mut self,
        detection: &Detection,
        evidence: &Evidence,
        join_gap: i64,
    ) -> usize {
        let anomaly = &detection.anomaly;
        let of_point = self.recent.entry(anomaly.point.clone()).or_default();

        // An anomaly closes in the incident in which it opened.
        if detection.phase == Phase::Closed
            && let Some(index) =
                of_point.iter().position(|recent| recent.find_open(anomaly).is_some())
        {
            return index;
        }

        let Evidence { fields, tags, .. } = evidence;
        let is_first_of_machine = of_point.iter().all(|recent| recent.tags != *tags);
        if self.has_restarted
            && is_first_of_machine
            && let Some(last) =
                self.history.iter().rfind(|incident| incident.is_of_machine(&anomaly.point, tags))
        {
            let mut last = last.clone();
            let mut left_over = self.left_over.iter().filter(|left| left.incident.id == last.id);
            if left_over.any(|left_over| left_over.is_continued_by(anomaly)) {
                last.end_ns = last.end_ns.max(anomaly.start_ns);
            }
            of_point.push(RecentIncident::new(last, tags.clone(), join_gap));
        }

        let start_ns = fields.values().map(|field| field.start_ns).fold(anomaly.start_ns, i64::min);
        let end_ns = fields.values().map(|field| field.end_ns).fold(anomaly.end_ns, i64::max);
        let joined = of_point.iter().rposition(|recent| {
            recent.tags == *tags && recent.is_close_to(start_ns, end_ns, join_gap)
        });
        if let Some(index) = joined {
            return index;
        }

        // An ended incident can be opened again only until its machine has the next one.
        of_point.retain(|recent| recent.incident.ongoing || recent.tags != *tags);
        let incident = Incident {
            id: incident_id(&self.origin, anomaly, tags, of_point),
            point: anomaly.point.clone(),
            start_ns,
            end_ns,
            ..Incident::default()
        };
        of_point.push(RecentIncident::new(incident, tags.clone(), join_gap));
        of_point.len() - 1
    }

    /// Updates the incidents whose anomalies are still open.
    pub(crate) fn refresh<'a>(&mut self, evidence_of: impl Fn(&Anomaly) -> Option<&'a Evidence>) {
        for (point, index) in self.select(RecentIncident::has_open_anomalies) {
            self.update(&point, index, |recent, _| recent.refresh(&evidence_of));
        }
    }

    /// Ends the incidents that nothing has joined in time. `newest` gives the event time of a
    /// topic at a collection point.
    pub(crate) fn advance(&mut self, newest: impl Fn(&str, &str) -> i64) {
        let ended =
            self.select(|recent| recent.should_end(|topic| newest(topic, &recent.incident.point)));
        for (point, index) in ended {
            self.update(&point, index, |recent, _| recent.incident.ongoing = false);
        }
    }

    /// The collection point and the index of each recent incident that meets a condition.
    fn select(&self, condition: impl Fn(&RecentIncident) -> bool) -> Vec<(String, usize)> {
        let indexed = self.recent.values().flat_map(|of_point| of_point.iter().enumerate());
        let chosen = indexed.filter(|(_, recent)| condition(recent));
        chosen.map(|(index, recent)| (recent.incident.point.clone(), index)).collect()
    }

    /// Edits a recent incident, judges it again, and reports what is new. Every change goes through
    /// here.
    fn update(
        &mut self,
        point: &str,
        index: usize,
        edit: impl FnOnce(&mut RecentIncident, &mut Vec<Notice>),
    ) {
        let Some(recent) = self.recent.get_mut(point).and_then(|of_point| of_point.get_mut(index))
        else {
            return;
        };

        // The incident's part of the total is taken out, and put back as it is afterwards.
        self.withheld -= recent.withheld_anomalies();
        edit(recent, &mut self.notices);
        recent.judge(&self.reviews);
        if recent.incident.verdict != Verdict::Normal && recent.incident.ongoing {
            recent.release_withheld(&mut self.notices);
        }
        self.withheld += recent.withheld_anomalies();

        let outline = Some(IncidentOutline::of(&recent.incident));
        if outline == recent.reported {
            return;
        }
        recent.reported = outline;

        let incident = &mut recent.incident;
        incident.similar = match recent.covered_by.as_ref().and_then(|id| self.reviews.get(id)) {
            Some(Review(normal)) => {
                Some(Similar { id: normal.id.clone(), similarity: incident.similarity(normal) })
            }
            None => incident.most_similar(self.history.iter()),
        };
        let incident = incident.clone();
        self.put_in_history(incident.without_values());
        self.notices.push(Notice::Incident(incident));
    }

    fn put_in_history(&mut self, incident: Incident) {
        match self.history.iter_mut().rfind(|known| known.id == incident.id) {
            Some(known) => *known = incident,
            None => self.history.push_back(incident),
        }
        self.history.drain(..self.history.len().saturating_sub(MAX_HISTORY));
    }
}

/// The id for an incident that begins with `anomaly`. A repeated scan gives the same one. `others`
/// are the recent incidents of the same collection point.
fn incident_id(origin: &str, anomaly: &Anomaly, tags: &str, others: &[RecentIncident]) -> String {
    let mut key = vec![anomaly.point.clone(), anomaly.topic.clone(), anomaly.start_ns.to_string()];
    let mut hash = fields_hash(origin, &key);
    // Saved verdicts refer to ids without tags, so these count only for machines that fail at the
    // same time.
    if others.iter().any(|other| other.tags != tags && hash.ends_with(&other.incident.id)) {
        key.push(tags.to_owned());
        hash = fields_hash(origin, &key);
    }
    hash[hash.len() - ID_DIGITS..].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// Adds an anomaly of a machine with a row a second, and returns its incident.
    fn add(incidents: &mut Incidents, tags: &str, seconds: std::ops::Range<i64>) -> Incident {
        let anomaly = Anomaly {
            point: "pumps".into(),
            topic: "pump".into(),
            start_ns: seconds.start * SECOND,
            end_ns: seconds.end * SECOND,
            score: 3.0,
            threshold: 1.0,
            fields: vec![format!("{tags}/bar")],
            model: "novelty/state".into(),
        };
        let mut evidence = Evidence::of(&anomaly).of_machine(tags);
        evidence.step = SECOND;
        for phase in [Phase::Opened, Phase::Closed] {
            let detection = Detection { phase, noticed: 0, anomaly: anomaly.clone() };
            incidents.add(detection, None, &evidence, 0);
        }
        let mut history = incidents.history.iter();
        history.rfind(|incident| incident.is_of_machine("pumps", tags)).unwrap().clone()
    }

    fn restarted(stopped: &mut Incidents, reviews: Vec<Review>) -> Incidents {
        stopped.advance(|_, _| i64::MAX);
        after_crash(stopped, reviews)
    }

    fn after_crash(crashed: &Incidents, reviews: Vec<Review>) -> Incidents {
        let mut incidents = Incidents::new(crashed.history().cloned().collect(), reviews);
        incidents.end_history();
        incidents
    }

    #[test]
    fn a_crash_does_not_split_a_fault_that_is_newer_than_the_saved_state() {
        let mut before = Incidents::default();
        let leak = add(&mut before, "id=1", 100..104);
        let other = add(&mut before, "id=2", 100..104);

        let mut after = after_crash(&before, Vec::new());
        assert_eq!(add(&mut after, "id=1", 500..600).id, leak.id);

        // The other machine is calm after the restart, so its next fault is a new one.
        let settled =
            [90, 500, 505, 510].map(|now| after.take_left_over(|_, _| now * SECOND).len());
        assert_eq!(settled, [0, 0, 0, 2]);
        assert_ne!(add(&mut after, "id=2", 520..600).id, other.id);
    }

    #[test]
    fn a_fault_that_goes_on_after_a_restart_keeps_its_incident_and_its_review() {
        let mut before = Incidents::default();
        let leak = add(&mut before, "id=1", 100..200);
        let other = add(&mut before, "id=2", 150..200);
        let review = Review::new(&leak, Verdict::Acknowledged, "seal ordered");

        let mut after = restarted(&mut before, vec![review]);
        let resumed = add(&mut after, "id=1", 201..300);
        assert_eq!(
            (&resumed.id, resumed.start_ns, resumed.end_ns),
            (&leak.id, 100 * SECOND, 300 * SECOND)
        );
        assert_eq!((resumed.verdict, &*resumed.note), (Verdict::Acknowledged, "seal ordered"));

        assert_ne!(add(&mut after, "id=2", 250..300).id, other.id);
    }
}
