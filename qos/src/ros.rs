//! QoS as ROS 2 writes it: in its bags, and in files of overrides for them.
//!
//! A *profile* is here a YAML map of policies. A bag has a list of them for each topic, one for
//! each publisher. Older releases write the values of policies as numbers, and newer ones as words.
//!
//! ```
//! use tidewire_qos::{policy::Durability, ros};
//! let latched = ros::offered("- {history: 1, depth: 1, reliability: 1, durability: 1}").unwrap();
//! assert_eq!(latched.durability, Durability::TransientLocal);
//! assert_eq!(ros::offered(&ros::profiles(&latched)), Some(latched));
//! ```

use std::str::FromStr;

use tidewire_yaml::{Content, Fields, Node, Problems, Source, read};

use crate::duration::NANOS_PER_SECOND;
use crate::policy::{Durability, History, LivelinessKind, Reliability};
use crate::{Duration, Qos, check};

/// ROS 2's depth for `keep_last` without one.
const DEFAULT_DEPTH: u32 = 10;

/// The minimum depth for several publishers together, since a bag does not record which of them
/// wrote a sample.
const MIN_COMBINED_DEPTH: u32 = 64;

/// ROS 2 writes an infinite duration as this many nanoseconds, or as zero.
const INFINITE_NANOS: u64 = i64::MAX.unsigned_abs();

/// The release Foxy wrote it as this many seconds, which had only 32 bits.
const FOXY_INFINITE_SECONDS: u64 = i32::MAX as u64;

const KEYS: [&str; 9] = [
    "history",
    "depth",
    "reliability",
    "durability",
    "deadline",
    "lifespan",
    "liveliness",
    "liveliness_lease_duration",
    // This concerns names, not QoS.
    "avoid_ros_namespace_conventions",
];

/// The words that leave a policy unchanged.
const UNSET_WORDS: [&str; 3] = ["system_default", "unknown", "best_available"];

/// How ROS 2 spells a policy that is a choice of two.
struct RosPolicy<T> {
    key: &'static str,
    choices: [RosChoice<T>; 2],
    /// The numbers that stand for the [`UNSET_WORDS`] in this policy.
    unset_numbers: &'static [&'static str],
}

struct RosChoice<T> {
    word: &'static str,
    number: &'static str,
    value: T,
}

const KEEPS_ALL: RosPolicy<bool> = RosPolicy {
    key: "history",
    choices: [
        RosChoice { word: "keep_last", number: "1", value: false },
        RosChoice { word: "keep_all", number: "2", value: true },
    ],
    unset_numbers: &["0", "3"],
};

const IS_RELIABLE: RosPolicy<bool> = RosPolicy {
    key: "reliability",
    choices: [
        RosChoice { word: "reliable", number: "1", value: true },
        RosChoice { word: "best_effort", number: "2", value: false },
    ],
    unset_numbers: &["0", "3", "4"],
};

const DURABILITY: RosPolicy<Durability> = RosPolicy {
    key: "durability",
    choices: [
        RosChoice { word: "volatile", number: "2", value: Durability::Volatile },
        RosChoice { word: "transient_local", number: "1", value: Durability::TransientLocal },
    ],
    unset_numbers: &["0", "3", "4"],
};

const LIVELINESS: RosPolicy<LivelinessKind> = RosPolicy {
    key: "liveliness",
    choices: [
        RosChoice { word: "automatic", number: "1", value: LivelinessKind::Automatic },
        RosChoice { word: "manual_by_topic", number: "3", value: LivelinessKind::ManualByTopic },
    ],
    unset_numbers: &["0", "4", "5"],
};

impl<T: Copy + PartialEq> RosPolicy<T> {
    /// The value in a profile. `None` if it is absent, unset or invalid.
    fn read(&self, fields: &Fields, problems: &mut Problems) -> Option<T> {
        let node = fields.get(self.key)?;
        let text = problems.scalar(node, &format!("`{}`", self.key))?.text.as_str();
        if UNSET_WORDS.contains(&text) || self.unset_numbers.contains(&text) {
            return None;
        }
        if let Some(choice) = self.choices.iter().find(|choice| choice.number == text) {
            return Some(choice.value);
        }

        // These are the spellings that an error suggests.
        let [first, second] = &self.choices;
        let words = [
            (first.word, Some(first.value)),
            (second.word, Some(second.value)),
            ("system_default", None),
        ];
        problems.choice(text, &node.span, self.key, &words).flatten()
    }

    /// The number of a value. One that ROS 2 lacks, such as PERSISTENT, gets the second choice.
    fn number_of(&self, value: T) -> &'static str {
        let [first, second] = &self.choices;
        if value == first.value { first.number } else { second.number }
    }
}

/// The policies that a profile sets. `None` leaves a policy unchanged.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Changes {
    keep_all: Option<bool>,
    depth: Option<u32>,
    reliable: Option<bool>,
    durability: Option<Durability>,
    deadline: Option<Duration>,
    lifespan: Option<Duration>,
    liveliness: Option<LivelinessKind>,
    lease: Option<Duration>,
}

/// The combined offer of a topic's publishers, from a bag's `offered_qos_profiles` of any release.
/// `None` if the list is empty or invalid.
pub fn offered(profiles: &str) -> Option<Qos> {
    let root = read(&Source::new("offered_qos_profiles", profiles), Content::Value).ok()?;
    let mut problems = Problems::default();
    let mut offers = Vec::new();
    for profile in root.list() {
        let mut qos = Qos::default_writer();
        Changes::read(&profile, &mut problems).apply(&mut qos);
        offers.push(qos);
    }
    if !problems.is_empty() {
        return None;
    }

    let has_several_publishers = offers.len() > 1;
    let mut combined = offers.into_iter().reduce(Qos::or_stronger)?;
    if has_several_publishers && let History::KeepLast(depth) = combined.history {
        combined.history = History::KeepLast(depth.max(MIN_COMBINED_DEPTH));
    }
    Some(combined)
}

/// A writer's QoS as a bag's `offered_qos_profiles`. It has numbers, which every release reads.
pub fn profiles(offered: &Qos) -> String {
    let lines = [
        format!("- history: {}", KEEPS_ALL.number_of(offered.history == History::KeepAll)),
        format!("  depth: {}", offered.history.depth().unwrap_or(0)),
        format!("  reliability: {}", IS_RELIABLE.number_of(offered.reliability.is_reliable())),
        format!("  durability: {}", DURABILITY.number_of(offered.durability)),
        duration_entry("deadline", offered.deadline),
        duration_entry("lifespan", offered.lifespan),
        duration_entry("liveliness_lease_duration", offered.liveliness.lease),
        format!("  liveliness: {}", LIVELINESS.number_of(offered.liveliness.kind)),
        "  avoid_ros_namespace_conventions: false".to_owned(),
    ];
    lines.join("\n")
}

fn duration_entry(key: &str, duration: Duration) -> String {
    let nanos = duration.nanos().unwrap_or(INFINITE_NANOS);
    let sec = nanos / NANOS_PER_SECOND;
    let nsec = nanos % NANOS_PER_SECOND;
    format!("  {key}:\n    sec: {sec}\n    nsec: {nsec}")
}

impl Qos {
    /// Combines two offers: the one that also serves the other's readers, if there is one.
    /// Otherwise `other`, with the stronger reliability and durability of both.
    pub fn or_stronger(self, other: Self) -> Self {
        if check(&self, &other).is_empty() {
            return self;
        }
        let reliability =
            if other.reliability.is_reliable() { other.reliability } else { self.reliability };
        let durability = self.durability.max(other.durability);
        Self { reliability, durability, ..other }
    }

    /// The hash of its type that an endpoint of ROS 2 announces since Iron (REP 2011), such as
    /// `RIHS01_df66…`.
    pub fn ros_type_hash(&self) -> Option<&str> {
        let mut entries = std::str::from_utf8(&self.user_data).ok()?.split(';');
        entries
            .find_map(|entry| entry.strip_prefix("typehash="))
            .filter(|hash| hash.starts_with("RIHS01_"))
    }

    /// Announces such a hash, in place of other USER_DATA.
    pub fn set_ros_type_hash(&mut self, hash: &str) {
        self.user_data = format!("typehash={hash};").into_bytes();
    }
}

impl Changes {
    /// Reads a profile. Errors go to `problems`.
    pub fn read(node: &Node, problems: &mut Problems) -> Self {
        let Some(fields) = problems.fields(node, "the QoS of a topic", &KEYS) else {
            return Self::default();
        };
        Self {
            keep_all: KEEPS_ALL.read(&fields, problems),
            // Beside an unknown history, bags have a depth of 0, which is meaningless.
            depth: read_unsigned(&fields, "depth", problems).filter(|depth| *depth > 0),
            reliable: IS_RELIABLE.read(&fields, problems),
            durability: DURABILITY.read(&fields, problems),
            deadline: read_duration(&fields, "deadline", problems),
            lifespan: read_duration(&fields, "lifespan", problems),
            liveliness: LIVELINESS.read(&fields, problems),
            lease: read_duration(&fields, "liveliness_lease_duration", problems),
        }
    }

    /// Applies the policies that are set.
    pub fn apply(&self, qos: &mut Qos) {
        match (self.keep_all, self.depth) {
            (Some(true), _) => qos.history = History::KeepAll,
            (_, Some(depth)) => qos.history = History::KeepLast(depth),
            (Some(false), None) => qos.history = History::KeepLast(DEFAULT_DEPTH),
            (None, None) => {}
        }
        match self.reliable {
            // A QoS that is reliable already keeps its `max_blocking_time`.
            Some(true) if !qos.reliability.is_reliable() => {
                qos.reliability = Reliability::reliable();
            }
            Some(false) => qos.reliability = Reliability::BestEffort,
            _ => {}
        }

        qos.durability = self.durability.unwrap_or(qos.durability);
        qos.deadline = self.deadline.unwrap_or(qos.deadline);
        qos.lifespan = self.lifespan.unwrap_or(qos.lifespan);
        qos.liveliness.kind = self.liveliness.unwrap_or(qos.liveliness.kind);
        qos.liveliness.lease = self.lease.unwrap_or(qos.liveliness.lease);
    }
}

/// Reads a key as the unsigned integer type `T`. `None` if it is absent or invalid.
fn read_unsigned<T: FromStr>(fields: &Fields, key: &str, problems: &mut Problems) -> Option<T> {
    let node = fields.get(key)?;
    let text = &problems.scalar(node, &format!("`{key}`"))?.text;
    let number = text.parse().ok();
    if number.is_none() {
        let what = format!("`{key}` must be an integer of at least 0, not `{text}`");
        problems.add(&node.span, what, format!("write for example `{key}: 10`"));
    }
    number
}

/// Reads a map of `sec` and `nsec`, of which either may be absent.
fn read_duration(fields: &Fields, key: &str, problems: &mut Problems) -> Option<Duration> {
    let parts = problems.fields(fields.get(key)?, &format!("`{key}`"), &["sec", "nsec"])?;
    let mut read_part = |name| match parts.get(name) {
        Some(_) => read_unsigned::<u64>(&parts, name, problems),
        None => Some(0),
    };
    let seconds = read_part("sec")?;
    let nanos = seconds.saturating_mul(NANOS_PER_SECOND).saturating_add(read_part("nsec")?);

    let is_infinite = nanos == 0 || nanos >= INFINITE_NANOS || seconds == FOXY_INFINITE_SECONDS;
    Some(if is_infinite { Duration::INFINITE } else { Duration::from_nanos(nanos) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(text: &str) -> Result<Changes, String> {
        let root = read(&Source::new("qos.yaml", text), Content::Settings("")).unwrap();
        let mut problems = Problems::default();
        let changes = Changes::read(&root, &mut problems);
        match problems.into_vec()[..] {
            [] => Ok(changes),
            ref found => Err(found.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")),
        }
    }

    #[test]
    fn what_a_profile_says_is_changed_and_nothing_else() {
        let text = "durability: transient_local\nhistory: keep_all\nreliability: system_default\n\
                    deadline: {sec: 1, nsec: 500}\nlifespan: {sec: 9223372036, nsec: 854775807}\n";
        let mut qos = Qos::sensor_data();
        changes(text).unwrap().apply(&mut qos);
        let expected = Qos {
            durability: Durability::TransientLocal,
            history: History::KeepAll,
            deadline: Duration::from_nanos(1_000_000_500),
            ..Qos::sensor_data()
        };
        assert_eq!(qos, expected);
        changes("depth: 3").unwrap().apply(&mut qos);
        assert_eq!(qos.history, History::KeepLast(3));
    }

    #[test]
    fn errors_are_reported_with_their_place() {
        let error = changes("durabilty: volatile\ndepth: many\n").unwrap_err();
        assert!(error.contains("qos.yaml:1:1") && error.contains("durability"), "{error}");
        assert!(error.contains("qos.yaml:2:") && error.contains("`many`"), "{error}");
        assert!(changes("reliability: reliabel").unwrap_err().contains("`reliable`"));
    }

    #[test]
    fn bags_of_all_releases_are_understood() {
        // Foxy, with numbers, its own infinity and an unknown history.
        let foxy = "- history: 3\n  depth: 0\n  reliability: 1\n  durability: 1\n  deadline:\n    sec: 2147483647\n    \
                    nsec: 4294967295\n  lifespan:\n    sec: 10\n    nsec: 0\n  liveliness: 1\n  \
                    liveliness_lease_duration:\n    sec: 2147483647\n    nsec: 4294967295\n  \
                    avoid_ros_namespace_conventions: false";
        let expected = Qos {
            durability: Durability::TransientLocal,
            lifespan: Duration::from_secs(10),
            ..Qos::default_writer()
        };
        assert_eq!(offered(foxy), Some(expected.clone()));
        // Jazzy, with words; two publishers.
        let word = "- {history: unknown, depth: 0, reliability: best_effort, durability: volatile, \
                    deadline: {sec: 9223372036, nsec: 854775807}, liveliness: automatic}\n";
        let qos = offered(word).unwrap();
        assert_eq!((qos.reliability, qos.deadline), (Reliability::BestEffort, Duration::INFINITE));
        let both = offered(&format!("{word}{foxy}")).unwrap();
        assert_eq!(both, Qos { history: History::KeepLast(MIN_COMBINED_DEPTH), ..expected });
        assert_eq!([offered(""), offered("nonsense"), offered("- {a: b}")], [None, None, None]);
    }
}
