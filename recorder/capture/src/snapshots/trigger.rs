//! Decides which samples of a trigger topic *fire*: start a snapshot, or extend the open one.
//!
//! Every sample with data fires, with two exceptions. *History*, which a durable writer has kept
//! for late joiners, is about the past. And ROS 2 publishes diagnostics all the time, so those fire
//! only when the level of a status rises. Times are ns since the Unix epoch.

use std::collections::{BTreeSet, HashMap, HashSet};

use tidewire_bus::origin::Origin;
use tidewire_bus::{EndpointInfo, now_ns};
use tidewire_idl::{Codec, Guid, InstanceState, KeyHash, Sample, Value};
use tidewire_text::hex;

use super::entry::Trigger;
use crate::options::SnapshotOptions;

const DIAGNOSTIC_ARRAY: &str = "diagnostic_msgs::msg::dds_::DiagnosticArray_";

/// The level `OK` of a diagnostic status. `WARN`, `ERROR` and `STALE` are higher.
const LEVEL_OK: i64 = 0;

/// A bridge on the recorder's bus has sent its history within this time of the recorder's start.
const HISTORY_NS: i64 = 2_000_000_000;

/// Statuses or samples that are remembered per topic. Forgetting them costs at most a needless
/// snapshot.
const MAX_REMEMBERED: usize = 4096;

/// A warning that names a time further back is taken to have another clock, such as a simulation's.
const MAX_LATENESS_NS: i64 = 30 * 86_400_000_000_000;

/// The values by which a detector's statuses of one name differ in what they are about.
const CAUSE_KEYS: [&str; 2] = ["model", "fields"];

/// A trigger, with the time of what it reports.
pub(super) struct Firing {
    pub trigger: Trigger,
    /// The same for all triggers that report the same thing.
    pub cause: String,
}

impl Firing {
    /// A trigger without a sample, such as a signal.
    pub fn requested() -> Self {
        Self { trigger: Trigger { topic: None, time_ns: now_ns() }, cause: String::new() }
    }
}

/// Watches all trigger topics of a recorder, which are identified by their index in its list.
pub(crate) struct TriggerWatch {
    options: SnapshotOptions,
    /// When the recorder started.
    started_ns: i64,
    topic_names: HashMap<usize, String>,
    triggers: HashMap<usize, TriggerTopic>,
    /// Every writer that has been on the bus, and whether it stands for one of another site.
    writer_clocks: HashMap<Guid, SourceClock>,
    other_sites: BTreeSet<String>,
}

impl TriggerWatch {
    pub fn new(options: SnapshotOptions) -> Self {
        Self {
            options,
            started_ns: now_ns(),
            topic_names: HashMap::new(),
            triggers: HashMap::new(),
            writer_clocks: HashMap::new(),
            other_sites: BTreeSet::new(),
        }
    }

    pub fn add_topic(&mut self, topic: usize, name: &str, type_name: &str) {
        self.topic_names.insert(topic, name.to_owned());
        if self.options.is_trigger(name) {
            self.triggers.insert(topic, TriggerTopic::new(type_name, self.started_ns));
        }
    }

    /// Learns which writers stand for writers of other sites.
    pub fn note_writers(&mut self, writers: &[EndpointInfo]) {
        for writer in writers {
            if self.writer_clocks.contains_key(&writer.guid) {
                continue;
            }
            let Some(origin) = Origin::of(&writer.qos) else {
                self.writer_clocks.insert(writer.guid, SourceClock::ThisSite);
                continue;
            };

            self.writer_clocks.insert(writer.guid, SourceClock::OtherSite);
            // A replay that is kept local has an origin without a site.
            if !origin.site.is_empty() {
                self.other_sites.insert(origin.site);
            }
        }
    }

    /// What a sample triggers.
    pub(super) fn check(&mut self, topic: usize, sample: &Sample, is_durable: bool) -> Vec<Firing> {
        let Some(trigger) = self.triggers.get_mut(&topic) else { return Vec::new() };
        // A sample can arrive before its writer is discovered. Its source time is then not trusted
        // to show it as old, since missing a trigger is worse than a needless snapshot.
        let known_clock = self.writer_clocks.get(&sample.info.writer).copied();
        let alarms =
            trigger.alarms(sample, is_durable, known_clock.unwrap_or(SourceClock::OtherSite));

        let name = self.topic_name(topic).unwrap_or_default();
        let received = sample.info.reception_time;
        let plausible = received.saturating_sub(MAX_LATENESS_NS)..received;
        let firing = |Alarm { subject, time_ns }| {
            let time_ns = time_ns.filter(|time| plausible.contains(time)).unwrap_or(received);
            let trigger = Trigger { topic: Some(name.to_owned()), time_ns };
            Firing { trigger, cause: format!("{name} {subject}").trim_end().to_owned() }
        };
        alarms.into_iter().map(firing).collect()
    }

    pub(super) fn topic_name(&self, topic: usize) -> Option<&str> {
        self.topic_names.get(&topic).map(String::as_str)
    }

    pub(super) fn is_bridged(&self, writer: &Guid) -> bool {
        self.writer_clocks.get(writer) == Some(&SourceClock::OtherSite)
    }

    /// The GUIDs, in hexadecimal, of all writers that have stood for those of other sites.
    pub(super) fn bridged_writers(&self) -> BTreeSet<String> {
        let bridged = self.writer_clocks.keys().filter(|writer| self.is_bridged(writer));
        bridged.map(|writer| hex(&writer.0)).collect()
    }

    pub(super) fn other_sites(&self) -> BTreeSet<String> {
        self.other_sites.clone()
    }
}

/// What a sample reports, as far as its type tells.
#[derive(Default)]
struct Alarm {
    subject: String,
    /// When that began.
    time_ns: Option<i64>,
}

/// Whose clock gave a sample its source time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SourceClock {
    ThisSite,
    /// It may be behind or ahead by any amount.
    OtherSite,
}

/// The state of one trigger topic.
pub(super) struct TriggerTopic {
    /// When the recorder started.
    started_ns: i64,
    /// The instance and source time of durable samples from other sites. A bridge that restarts
    /// publishes them again.
    seen: HashSet<(KeyHash, i64)>,
    /// Only a topic of `DiagnosticArray` has these.
    diagnostics: Option<DiagnosticLevels>,
}

impl TriggerTopic {
    pub fn new(type_name: &str, started_ns: i64) -> Self {
        let diagnostics =
            if type_name == DIAGNOSTIC_ARRAY { DiagnosticLevels::new() } else { None };
        Self { started_ns, seen: HashSet::new(), diagnostics }
    }

    /// The reasons for which a sample starts or extends a snapshot.
    fn alarms(&mut self, sample: &Sample, is_durable: bool, clock: SourceClock) -> Vec<Alarm> {
        if sample.info.state != InstanceState::Alive {
            return Vec::new();
        }

        // History updates the levels, too: a warning that is only repeated afterwards is not new.
        let alarms = match &mut self.diagnostics {
            Some(levels) => levels.update(&sample.payload),
            None => vec![Alarm::default()],
        };
        let is_history = !alarms.is_empty() && is_durable && self.check_history(sample, clock);
        if is_history { Vec::new() } else { alarms }
    }

    /// Returns whether a durable sample is history, rather than written just now. A sample of
    /// another site is remembered, to recognise it when it comes again.
    fn check_history(&mut self, sample: &Sample, clock: SourceClock) -> bool {
        let info = &sample.info;
        let looks_old = info.source_time < self.started_ns;
        if clock == SourceClock::ThisSite {
            return looks_old;
        }

        // Another site's clock may just be behind, so an old source time alone proves nothing.
        if self.seen.len() >= MAX_REMEMBERED {
            self.seen.clear();
        }
        let is_repeated = !self.seen.insert((info.key, info.source_time));
        let came_at_start = info.reception_time.saturating_sub(self.started_ns) < HISTORY_NS;
        is_repeated || (looks_old && came_at_start)
    }
}

#[derive(PartialEq, Eq, Hash)]
struct StatusId {
    name: String,
    hardware_id: String,
}

/// The levels of the diagnostic statuses that are not OK.
struct DiagnosticLevels {
    codec: Codec,
    levels: HashMap<StatusId, i64>,
}

impl DiagnosticLevels {
    fn new() -> Option<Self> {
        let ty = tidewire_types::registry().get(DIAGNOSTIC_ARRAY)?;
        Some(Self { codec: Codec::new(&ty).ok()?, levels: HashMap::new() })
    }

    /// Takes the statuses of a `DiagnosticArray`. Returns those whose level has risen.
    fn update(&mut self, payload: &[u8]) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        let Ok(array) = self.codec.decode(payload) else { return alarms };
        let Some(Value::Sequence(statuses)) = array.get("status") else { return alarms };

        for status in statuses {
            let key = StatusId {
                name: text_member(status, "name"),
                hardware_id: text_member(status, "hardware_id"),
            };
            let level = status.get("level").and_then(Value::as_i64).unwrap_or(LEVEL_OK);
            let previous_level = self.levels.remove(&key).unwrap_or(LEVEL_OK);
            if level > previous_level {
                let about = CAUSE_KEYS.map(|key| status_value(status, key).unwrap_or_default());
                let subject =
                    format!("{} {} {level} {}", key.name, key.hardware_id, about.join(" "));
                alarms.push(Alarm {
                    subject,
                    time_ns: start_of(status).or_else(|| stamp_of(&array)),
                });
            }

            if level == LEVEL_OK {
                continue;
            }
            if self.levels.len() >= MAX_REMEMBERED {
                self.levels.clear();
            }
            self.levels.insert(key, level);
        }
        alarms
    }
}

/// The value of a key in a status.
fn status_value<'v>(status: &'v Value, key: &str) -> Option<&'v str> {
    let Value::Sequence(pairs) = status.get("values")? else { return None };
    let pair = pairs.iter().find(|pair| pair.get("key").and_then(Value::as_str) == Some(key))?;
    pair.get("value")?.as_str()
}

/// A detector names the start of an anomaly in seconds since the Unix epoch.
fn start_of(status: &Value) -> Option<i64> {
    let seconds: f64 = status_value(status, "start")?.parse().ok()?;
    Some((seconds * 1e9) as i64)
}

fn stamp_of(array: &Value) -> Option<i64> {
    let stamp = array.get("header")?.get("stamp")?;
    Some(stamp.get("sec")?.as_i64()? * 1_000_000_000 + stamp.get("nanosec")?.as_i64()?)
}

fn text_member(status: &Value, member: &str) -> String {
    status.get(member).and_then(Value::as_str).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use tidewire_idl::SampleInfo;

    use super::SourceClock::{OtherSite, ThisSite};
    use super::*;

    const STARTED: i64 = 1_000_000_000_000;

    impl TriggerTopic {
        fn fires(&mut self, sample: &Sample, is_durable: bool, clock: SourceClock) -> bool {
            !self.alarms(sample, is_durable, clock).is_empty()
        }
    }

    fn sample(source_time: i64, reception_time: i64, payload: Vec<u8>) -> Sample {
        let info = SampleInfo {
            source_time,
            reception_time,
            writer: Guid([1; 16]),
            sequence: 1,
            key: KeyHash::default(),
            state: InstanceState::Alive,
            point: "p".into(),
        };
        Sample { info, payload: payload.into() }
    }

    fn put_u32(cdr: &mut Vec<u8>, number: usize) {
        cdr.resize(cdr.len().next_multiple_of(4), 0);
        cdr.extend((number as u32).to_le_bytes());
    }

    fn put_text(cdr: &mut Vec<u8>, text: &str) {
        put_u32(cdr, text.len() + 1);
        cdr.extend(text.bytes().chain([0]));
    }

    /// A `DiagnosticArray` of statuses, each with its level, name and hardware id.
    fn diagnostics(statuses: &[(u8, &str, &str)]) -> Sample {
        let mut cdr = vec![0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        put_text(&mut cdr, "");
        put_u32(&mut cdr, statuses.len());
        for (level, name, hardware_id) in statuses {
            cdr.push(*level);
            [*name, "message", *hardware_id].iter().for_each(|text| put_text(&mut cdr, text));
            put_u32(&mut cdr, 0);
        }
        sample(STARTED, STARTED, cdr)
    }

    #[test]
    fn diagnostics_fire_when_a_level_rises() {
        let mut topic = TriggerTopic::new(DIAGNOSTIC_ARRAY, STARTED);
        for (statuses, expected) in [
            (vec![], false),
            (vec![(0, "motor", "left")], false),
            (vec![(0, "battery", ""), (1, "motor", "left")], true),
            (vec![(1, "motor", "left")], false),
            (vec![(0, "battery", "")], false),
            (vec![(1, "motor", "left"), (1, "motor", "right")], true),
            (vec![(2, "motor", "left")], true),
            (vec![(1, "motor", "left"), (1, "motor", "right")], false),
            (vec![(0, "motor", "left")], false),
            (vec![(1, "motor", "left")], true),
        ] {
            let fires = topic.fires(&diagnostics(&statuses), false, ThisSite);
            assert_eq!(fires, expected, "{statuses:?}");
        }
        assert!(!topic.fires(&sample(STARTED, STARTED, vec![0, 1, 0, 0, 9]), false, ThisSite));
    }

    #[test]
    fn history_does_not_fire_but_a_slow_clock_does() {
        let mut topic = TriggerTopic::new("Alarm", STARTED);
        let later = STARTED + HISTORY_NS;
        assert!(topic.fires(&sample(1, STARTED, vec![]), false, ThisSite), "volatile is new");
        assert!(!topic.fires(&sample(1, later, vec![]), true, ThisSite));
        assert!(topic.fires(&sample(STARTED, STARTED, vec![]), true, ThisSite));
        assert!(!topic.fires(&sample(2, STARTED, vec![]), true, OtherSite), "a bridge's history");
        assert!(topic.fires(&sample(3, later, vec![]), true, OtherSite));
        assert!(!topic.fires(&sample(3, later, vec![]), true, OtherSite), "the bridge restarted");
    }
}
