//! Rate limits: recording only some of a topic's samples.
//!
//! [`RateLimit`] is the user's setting, and [`Throttle`] applies it by reception time. Each
//! *stream*, which is one instance of one writer, gets the full rate.

use std::collections::HashMap;

use serde::Deserialize;
use tidewire_idl::{Guid, InstanceState, KeyHash, SampleInfo};

/// All streams are forgotten at this number, so that ever new ones cannot exhaust the memory.
const MAX_STREAMS: usize = 1 << 16;

/// A topic, by name or pattern, and how many samples a second to take of each writer and instance:
/// `topic:=hz`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct RateLimit {
    pub(crate) topic: String,
    period_ns: i64,
}

impl std::str::FromStr for RateLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some((topic, hz)) = text.split_once(":=")
            && !topic.trim().is_empty()
            && let Some(period_ns) = parse_period_ns(hz.trim())
        {
            return Ok(Self { topic: topic.trim().to_owned(), period_ns });
        }
        Err(format!(
            "\"{text}\" is not a rate limit: write topic:=hz with a number above 0, such as /camera:=5"
        ))
    }
}

/// The period of a frequency, which must be positive and finite.
fn parse_period_ns(hz: &str) -> Option<i64> {
    let hz: f64 = hz.parse().ok()?;
    if hz > 0.0 && hz.is_finite() { Some((1e9 / hz) as i64) } else { None }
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
    /// When the next sample of each stream is due, in ns since the Unix epoch.
    due: HashMap<(Guid, KeyHash), i64>,
    pub dropped: u64,
}

impl Throttle {
    pub fn new(limit: &RateLimit) -> Self {
        Self { period_ns: limit.period_ns, due: HashMap::new(), dropped: 0 }
    }

    /// Decides whether a sample is recorded. Disposes and unregisters always are.
    pub fn passes(&mut self, info: &SampleInfo) -> bool {
        if self.due.len() >= MAX_STREAMS {
            self.due.clear();
        }
        let time = info.reception_time;
        let due = self.due.entry((info.writer, info.key)).or_insert(time);

        // A sample that is early by more than a period passes: the clock was set back, and that
        // must not silence the topic.
        let is_early = (1..=self.period_ns).contains(&due.saturating_sub(time));
        if is_early && info.state == InstanceState::Alive {
            self.dropped += 1;
            return false;
        }

        // The next period counts from the due time, so that jitter does not lower the rate. After a
        // gap it counts from now, so that the gap earns no burst.
        let is_on_time = (0..self.period_ns).contains(&time.saturating_sub(*due));
        let period_start = if is_on_time { *due } else { time };
        *due = period_start.saturating_add(self.period_ns);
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
                .all(|text| text.parse::<RateLimit>().is_err())
        );
    }
}
