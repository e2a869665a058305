//! Rate limits: recording only some of a topic's samples.

use std::collections::HashMap;

use serde::Deserialize;
use tidewire_idl::{Guid, InstanceState, KeyHash, SampleInfo};

/// Pairs of writer and instance that are tracked. Beyond it the table is cleared.
const MAX_STREAMS: usize = 1 << 16;

/// A topic, by name or pattern, and how many samples a second to take of each writer and instance: `topic:=hz`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct RateLimit {
    pub(crate) topic: String,
    period_ns: i64,
}

impl std::str::FromStr for RateLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts =
            text.split_once(":=").map(|(topic, hz)| (topic.trim(), hz.trim().parse::<f64>()));
        match parts {
            Some((topic, Ok(hz))) if !topic.is_empty() && hz > 0.0 && hz.is_finite() => {
                Ok(Self { topic: topic.to_owned(), period_ns: (1e9 / hz) as i64 })
            }
            _ => Err(format!(
                "\"{text}\" is not a rate limit: write topic:=hz with a number above 0, such as /camera:=5"
            )),
        }
    }
}

impl TryFrom<String> for RateLimit {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// Applies a limit to one topic.
pub(crate) struct Throttle {
    period_ns: i64,
    /// When the next sample is due.
    due: HashMap<(Guid, KeyHash), i64>,
    pub dropped: u64,
}

impl Throttle {
    pub fn new(limit: &RateLimit) -> Self {
        Self { period_ns: limit.period_ns, due: HashMap::new(), dropped: 0 }
    }

    /// Disposes and unregisters always pass.
    pub fn passes(&mut self, info: &SampleInfo) -> bool {
        if self.due.len() >= MAX_STREAMS {
            self.due.clear();
        }
        let time = info.reception_time;
        let due = self.due.entry((info.writer, info.key)).or_insert(time);
        // A clock that was set back must not silence the topic.
        let is_early = (1..=self.period_ns).contains(&due.saturating_sub(time));
        if is_early && info.state == InstanceState::Alive {
            self.dropped += 1;
            return false;
        }
        // Jitter does not lower the rate, and a pause earns no burst.
        let is_on_time = (0..self.period_ns).contains(&time.saturating_sub(*due));
        *due = (if is_on_time { *due } else { time }).saturating_add(self.period_ns);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_writer_gets_the_rate_whatever_its_own() {
        let mut throttle = Throttle::new(&"/camera:=7".parse().unwrap());
        let info = |frame: i64, writer: u8| SampleInfo {
            source_time: 0,
            reception_time: frame * 1_000_000_000 / 30,
            writer: Guid([writer; 16]),
            sequence: 0,
            key: KeyHash::default(),
            state: InstanceState::Alive,
            point: "".into(),
        };
        let all = (0..300).flat_map(|frame| [info(frame, 1), info(frame, 2)]);
        assert_eq!(all.filter(|info| throttle.passes(info)).count(), 140);
        assert_eq!(throttle.dropped, 460);
        assert!(
            ["/a:=0", "/a:=x", ":=1", "/a", "/a:=inf"]
                .iter()
                .all(|it| it.parse::<RateLimit>().is_err())
        );
    }
}
