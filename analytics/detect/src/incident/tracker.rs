//! Groups anomalies into incidents, and withholds those that are like an incident marked as normal.
//!
//! Whether an anomaly joins an incident depends on event times alone: an incident that was closed
//! before a slower topic reported its part is opened again.

use std::collections::{BTreeMap, HashSet, VecDeque};

use tidewire_stream::fields_hash;
use tidewire_types::event::Anomaly;

use super::{Evidence, Incident, Review, Similar, Verdict};
use crate::{Detection, Near, Phase};

/// Anomalies up to this many rows apart are one incident.
const JOIN_ROWS: i64 = 10;

/// Earlier incidents that are kept, to list and to compare with. Reviews are kept without a limit.
const MAX_HISTORY: usize = 1000;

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
    /// Sets the ids of files with equal times apart.
    origin: String,
    /// As last reported, oldest first.
    history: VecDeque<Incident>,
    /// The last review of each incident.
    reviews: BTreeMap<String, Review>,
    /// By collection point, the incidents that an anomaly may join.
    recent: BTreeMap<String, Vec<Recent>>,
    withheld: u64,
    notices: Vec<Notice>,
}

#[derive(Debug)]
struct Recent {
    incident: Incident,
    /// A machine is a collection point with its tags.
    tags: String,
    /// The longest pause between its anomalies, ns.
    gap: i64,
    /// The score of the anomaly that gave it its kind.
    strongest: f64,
    open: Vec<OpenAnomaly>,
    /// Anomalies that are reported only if it outgrows the normal incident that it is like.
    withheld: Vec<Notice>,
    /// The id of that incident.
    normal: Option<String>,
    reported: Option<Outline>,
}

#[derive(Debug)]
struct OpenAnomaly {
    anomaly: Anomaly,
    is_reported: bool,
}

/// An incident is reported again when this changes.
#[derive(Debug, PartialEq)]
struct Outline {
    ongoing: bool,
    verdict: Verdict,
    kind: String,
    note: String,
    /// Rounded logarithms: the steps are factors of 2, 2 and about 1.25.
    fields: u32,
    seconds: u32,
    score: i32,
}

impl Outline {
    fn of(incident: &Incident) -> Self {
        Self {
            ongoing: incident.ongoing,
            verdict: incident.verdict,
            kind: incident.kind.clone(),
            note: incident.note.clone(),
            fields: incident.fields.len().max(1).ilog2(),
            seconds: (incident.duration() / 1_000_000_000).max(1).ilog2(),
            score: (3.0 * incident.score.log2()) as i32,
        }
    }
}

impl Incidents {
    /// Continues after earlier incidents, given oldest first, and their reviews.
    pub fn new(history: Vec<Incident>, reviews: Vec<Review>) -> Self {
        let mut incidents = Self { history: history.into(), ..Self::default() };
        reviews.into_iter().for_each(|review| incidents.review(review));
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

    /// The reviewed incidents that are older than the history, and then that.
    pub fn all(&self) -> impl Iterator<Item = &Incident> {
        let latest: HashSet<&str> = self.history.iter().map(|it| it.id.as_str()).collect();
        let reviewed = self.reviews.values().map(Review::incident);
        reviewed.filter(move |it| !latest.contains(it.id.as_str())).chain(&self.history)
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

    /// Takes what there is to report, in order.
    pub(crate) fn notices(&mut self) -> impl Iterator<Item = Notice> {
        self.notices.drain(..)
    }

    /// Ends the incidents that an earlier run of the detector has left ongoing.
    pub(crate) fn end_history(&mut self) {
        self.history.iter_mut().for_each(|incident| incident.ongoing = false);
    }

    /// Whether this is the current review of its incident.
    pub(crate) fn has_review(&self, review: &Review) -> bool {
        self.reviews.get(&review.0.id) == Some(review)
    }

    /// Sets an incident's verdict and note, in place of an earlier review, and reports it.
    pub fn review(&mut self, review: Review) {
        let Incident { id, point, verdict, note, .. } = review.0.clone();
        self.reviews.insert(id.clone(), review.clone());
        let is_it = |recent: &Recent| recent.incident.id == id;
        let at = self.recent.get(&point).and_then(|all| all.iter().position(is_it));
        if let Some(at) = at {
            return self.change(&point, at, |recent, _| recent.reported = None);
        }
        let known = self.history.iter_mut().find(|incident| incident.id == id);
        let reviewed = known.map_or(Incident { ongoing: false, ..review.0 }, |known| {
            (known.verdict, known.note) = (verdict, note);
            known.clone()
        });
        self.notices.push(Notice::Incident(reviewed));
    }

    /// Takes an anomaly that has opened or closed, and returns the id of its incident. Anomalies
    /// less than `cool_down` ns apart are always one incident.
    pub(crate) fn add(
        &mut self,
        detection: Detection,
        near: Option<Near>,
        evidence: &Evidence,
        cool_down: i64,
    ) -> String {
        let anomaly = detection.anomaly.clone();
        let gap = evidence.step.saturating_mul(JOIN_ROWS).max(cool_down);
        let at = self.place(&detection, evidence, gap);
        let id = self.recent[&anomaly.point][at].incident.id.clone();
        self.change(&anomaly.point, at, |recent, notices| {
            recent.gap = recent.gap.max(gap);
            recent.incident.ongoing = true;
            recent.incident.merge(&anomaly, evidence);
            let score = anomaly.score / anomaly.threshold;
            if score >= recent.strongest {
                recent.strongest = score;
                recent.incident.kind = super::kind_of(&anomaly.model).into();
                recent.incident.near = near.clone().or(recent.incident.near.take());
            }
            let is_reported = match detection.phase {
                Phase::Opened => {
                    recent.open.push(OpenAnomaly { anomaly: anomaly.clone(), is_reported: false });
                    false
                }
                Phase::Closed => {
                    recent.position(&anomaly).is_some_and(|at| recent.open.remove(at).is_reported)
                }
            };
            // An anomaly that was reported as opened is always reported as closed.
            let to = if is_reported { notices } else { &mut recent.withheld };
            to.push(Notice::Anomaly { detection, near, incident: id.clone() });
        });
        id
    }

    /// The index of a detection's incident among those of its collection point; a new one if needed.
    fn place(&mut self, detection: &Detection, evidence: &Evidence, gap: i64) -> usize {
        let anomaly = &detection.anomaly;
        let all = self.recent.entry(anomaly.point.clone()).or_default();
        let fields = || evidence.fields.values();
        let start = fields().map(|it| it.start_ns).fold(anomaly.start_ns, i64::min);
        let end = fields().map(|it| it.end_ns).fold(anomaly.end_ns, i64::max);
        let has_it = |recent: &Recent| recent.position(anomaly).is_some();
        let is_close = |Recent { incident, open, gap: own, tags, .. }: &Recent| {
            let gap = gap.max(*own);
            *tags == evidence.tags
                && (!open.is_empty() || start <= incident.end_ns.saturating_add(gap))
                && incident.start_ns <= end.saturating_add(gap)
        };
        let own = if detection.phase == Phase::Closed { all.iter().position(has_it) } else { None };
        if let Some(at) = own.or_else(|| all.iter().rposition(is_close)) {
            return at;
        }
        all.retain(|recent| recent.incident.ongoing || recent.tags != evidence.tags);
        let tags = evidence.tags.clone();
        let mut key =
            vec![anomaly.point.clone(), anomaly.topic.clone(), anomaly.start_ns.to_string()];
        let mut hash = fields_hash(&self.origin, &key);
        // Saved verdicts refer to ids without tags, so these count only for machines that fail at the same time.
        if all.iter().any(|other| other.tags != tags && hash.ends_with(&other.incident.id)) {
            key.push(tags.clone());
            hash = fields_hash(&self.origin, &key);
        }
        let incident = Incident {
            id: hash[hash.len() - ID_DIGITS..].to_owned(),
            point: anomaly.point.clone(),
            start_ns: start,
            end_ns: end,
            ..Incident::default()
        };
        let (open, withheld) = (Vec::new(), Vec::new());
        let (normal, reported) = (None, None);
        all.push(Recent { incident, tags, gap, strongest: 0.0, open, withheld, normal, reported });
        all.len() - 1
    }

    /// Updates the incidents whose anomalies are still open.
    pub(crate) fn refresh<'a>(&mut self, evidence: impl Fn(&Anomaly) -> Option<&'a Evidence>) {
        for (point, at) in self.select(|recent| !recent.open.is_empty()) {
            self.change(&point, at, |Recent { incident, open, .. }, _| {
                for OpenAnomaly { anomaly, .. } in open.iter() {
                    evidence(anomaly).into_iter().for_each(|it| incident.merge(anomaly, it));
                }
            });
        }
    }

    /// Ends the incidents that nothing has joined in time. `newest` gives the event time of a topic.
    pub(crate) fn advance(&mut self, newest: impl Fn(&str) -> i64) {
        let is_over = |Recent { incident, open, gap, .. }: &Recent| {
            let has_passed = |topic| newest(topic) >= incident.end_ns.saturating_add(*gap);
            incident.ongoing
                && open.is_empty()
                && incident.fields.iter().all(|field| has_passed(&field.topic))
        };
        for (point, at) in self.select(is_over) {
            self.change(&point, at, |recent, _| recent.incident.ongoing = false);
        }
    }

    fn select(&self, which: impl Fn(&Recent) -> bool) -> Vec<(String, usize)> {
        let all = self.recent.values().flat_map(|all| all.iter().enumerate());
        let chosen = all.filter(|(_, recent)| which(recent));
        chosen.map(|(at, recent)| (recent.incident.point.clone(), at)).collect()
    }

    /// Edits an incident, judges it again, and reports what is new.
    fn change(&mut self, point: &str, at: usize, edit: impl FnOnce(&mut Recent, &mut Vec<Notice>)) {
        let Some(recent) = self.recent.get_mut(point).and_then(|all| all.get_mut(at)) else {
            return;
        };
        self.withheld -= recent.withheld_anomalies();
        edit(recent, &mut self.notices);
        recent.judge(&self.reviews);
        if recent.incident.verdict != Verdict::Normal && recent.incident.ongoing {
            self.notices.append(&mut recent.withheld);
            recent.open.iter_mut().for_each(|open| open.is_reported = true);
        }
        self.withheld += recent.withheld_anomalies();

        let outline = Some(Outline::of(&recent.incident));
        if outline == recent.reported {
            return;
        }
        recent.reported = outline;
        let incident = &mut recent.incident;
        incident.similar = match recent.normal.as_ref().and_then(|id| self.reviews.get(id)) {
            Some(Review(normal)) => {
                Some(Similar { id: normal.id.clone(), similarity: incident.similarity(normal) })
            }
            None => incident.most_similar(self.history.iter()),
        };
        let kept = incident.without_values();
        match self.history.iter_mut().rfind(|known| known.id == incident.id) {
            Some(known) => *known = kept,
            None => self.history.push_back(kept),
        }
        self.history.drain(..self.history.len().saturating_sub(MAX_HISTORY));
        self.notices.push(Notice::Incident(incident.clone()));
    }
}

impl Recent {
    fn position(&self, anomaly: &Anomaly) -> Option<usize> {
        // Several machines of a collection point may fail at the same time.
        if !self.is_machine_of(anomaly) {
            return None;
        }
        self.open.iter().position(|OpenAnomaly { anomaly: own, .. }| {
            own.start_ns == anomaly.start_ns && own.topic == anomaly.topic
        })
    }

    /// The names of an anomaly's fields begin with the tags of its machine.
    fn is_machine_of(&self, anomaly: &Anomaly) -> bool {
        let Some(field) = anomaly.fields.first() else { return true };
        self.tags.is_empty()
            || field.strip_prefix(&self.tags).is_some_and(|name| name.starts_with('/'))
    }

    fn withheld_anomalies(&self) -> u64 {
        let opens = |notice: &&Notice| match notice {
            Notice::Anomaly { detection, .. } => detection.phase == Phase::Opened,
            Notice::Incident(_) => false,
        };
        self.withheld.iter().filter(opens).count() as u64
    }

    /// Sets the verdict. `Normal` lasts only while the incident stays like the one that was marked.
    fn judge(&mut self, reviews: &BTreeMap<String, Review>) {
        let incident = &mut self.incident;
        let own = reviews.get(&incident.id).map(Review::incident);
        // The marked incident itself may last any time.
        let others = reviews.values().map(|review| (review.incident(), self.gap));
        let mut all = own.map(|own| (own, i64::MAX)).into_iter().chain(others);
        let normal =
            all.find(|(it, slack)| it.verdict == Verdict::Normal && it.covers(incident, *slack));
        let (verdict, normal) = match (own.map(|own| own.verdict), normal) {
            (Some(verdict @ (Verdict::Acknowledged | Verdict::Unreviewed)), _) => (verdict, None),
            (_, Some((normal, _))) => (Verdict::Normal, Some(normal.id.clone())),
            (_, None) => (Verdict::Unreviewed, None),
        };
        self.normal = normal.filter(|id| *id != incident.id);
        incident.verdict = verdict;
        incident.note = own.map(|own| own.note.clone()).unwrap_or_default();
    }
}
