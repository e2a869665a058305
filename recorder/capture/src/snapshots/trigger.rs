//! Decides which samples of a trigger topic *fire*: start a snapshot, or extend the open one.
//!
//! Every sample with data fires, with two exceptions. *History*, which a durable writer has kept
//! for late joiners, is about the past. And ROS 2 publishes diagnostics all the time, so those fire
//! only when the level of a status rises. Times are ns since the Unix epoch.

use std::collections::{HashMap, HashSet};

use tidewire_idl::{Codec, InstanceState, KeyHash, Sample, Value};

const DIAGNOSTIC_ARRAY: &str = "diagnostic_msgs::msg::dds_::DiagnosticArray_";

/// The level `OK` of a diagnostic status. `WARN`, `ERROR` and `STALE` are higher.
const LEVEL_OK: i64 = 0;

/// A bridge on the recorder's bus has sent its history within this time of the recorder's start.
const HISTORY_NS: i64 = 2_000_000_000;

/// Statuses or samples that are remembered per topic. Forgetting them costs at most a needless
/// snapshot.
const MAX_REMEMBERED: usize = 4096;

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

    /// Whether a sample starts or extends a snapshot.
    pub fn fires(&mut self, sample: &Sample, is_durable: bool, clock: SourceClock) -> bool {
        if sample.info.state != InstanceState::Alive {
            return false;
        }

        // History updates the levels, too: a warning that is only repeated afterwards is not new.
        let is_alarming = match &mut self.diagnostics {
            Some(levels) => levels.update(&sample.payload),
            None => true,
        };
        if !is_alarming {
            return false;
        }

        let is_history = is_durable && self.check_history(sample, clock);
        !is_history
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

    /// Takes the statuses of a `DiagnosticArray`. Returns whether the level of one has risen.
    fn update(&mut self, payload: &[u8]) -> bool {
        let Ok(array) = self.codec.decode(payload) else { return false };
        let Some(Value::Sequence(statuses)) = array.get("status") else { return false };

        let mut has_risen = false;
        for status in statuses {
            let key = StatusId {
                name: text_member(status, "name"),
                hardware_id: text_member(status, "hardware_id"),
            };
            let level = status.get("level").and_then(Value::as_i64).unwrap_or(LEVEL_OK);
            let previous_level = self.levels.remove(&key).unwrap_or(LEVEL_OK);
            has_risen |= level > previous_level;

            if level == LEVEL_OK {
                continue;
            }
            if self.levels.len() >= MAX_REMEMBERED {
                self.levels.clear();
            }
            self.levels.insert(key, level);
        }
        has_risen
    }
}

fn text_member(status: &Value, member: &str) -> String {
    status.get(member).and_then(Value::as_str).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use tidewire_idl::{Guid, SampleInfo};

    use super::SourceClock::{OtherSite, ThisSite};
    use super::*;

    const STARTED: i64 = 1_000_000_000_000;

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
