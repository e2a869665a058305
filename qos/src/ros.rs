//! QoS as ROS 2 writes it: in its bags, and in files of overrides for them.
//!
//! ```
//! use tidewire_qos::{policy::Durability, ros};
//! let latched = ros::offered("- {history: 1, depth: 1, reliability: 1, durability: 1}").unwrap();
//! assert_eq!(latched.durability, Durability::TransientLocal);
//! assert_eq!(ros::offered(&ros::profiles(&latched)), Some(latched));
//! ```

use std::fmt::{Display, Write};
use std::str::FromStr;

use tidewire_yaml::{Content, Fields, Node, Problems, Source, read};

use crate::policy::{Durability, History, LivelinessKind, Reliability};
use crate::{Duration, Qos, check};

/// ROS 2's depth for `keep_last` without one.
const DEPTH: u32 = 10;

/// The minimum depth for several publishers together, since a bag does not record which wrote a sample.
const MIN_COMBINED_DEPTH: u32 = 64;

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
    let own = root.list().into_iter().map(|profile| {
        let mut qos = Qos::default_writer();
        Changes::read(&profile, &mut problems).apply(&mut qos);
        qos
    });
    let own: Vec<Qos> = own.collect();
    let (several, mut qos) = (own.len() > 1, own.into_iter().reduce(Qos::or_stronger)?);
    if several && let History::KeepLast(depth) = qos.history {
        qos.history = History::KeepLast(depth.max(MIN_COMBINED_DEPTH));
    }
    problems.is_empty().then_some(qos)
}

/// A writer's QoS as such a list, which every release of ROS 2 reads.
pub fn profiles(offered: &Qos) -> String {
    let (history, depth) = match offered.history {
        History::KeepLast(depth) => (1, depth),
        History::KeepAll => (2, 0),
    };
    let reliability = if offered.reliability.is_reliable() { 1 } else { 2 };
    let durability = if offered.durability > Durability::Volatile { 1 } else { 2 };
    let liveliness = if offered.liveliness.kind == LivelinessKind::Automatic { 1 } else { 3 };
    let mut text = format!(
        "- history: {history}\n  depth: {depth}\n  reliability: {reliability}\n  durability: {durability}\n"
    );
    let mut span = |name: &str, length: Duration| {
        let nanos = length.nanos().unwrap_or(i64::MAX.unsigned_abs());
        let (sec, nsec) = (nanos / 1_000_000_000, nanos % 1_000_000_000);
        let _ = write!(text, "  {name}:\n    sec: {sec}\n    nsec: {nsec}\n");
    };
    span("deadline", offered.deadline);
    span("lifespan", offered.lifespan);
    span("liveliness_lease_duration", offered.liveliness.lease);
    let _ = write!(text, "  liveliness: {liveliness}\n  avoid_ros_namespace_conventions: false");
    text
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
        let durability =
            if self.durability > other.durability { self.durability } else { other.durability };
        Self { reliability, durability, ..other }
    }

    /// The hash of its type that an endpoint of ROS 2 announces since Iron (REP 2011), such as `RIHS01_df66…`.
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
        let (keep_last, keep_all) = (Some(false), Some(true));
        let histories =
            [("keep_last", keep_last), ("keep_all", keep_all), ("1", keep_last), ("2", keep_all)];
        let (reliable, best_effort) = (Some(true), Some(false));
        let reliabilities = [
            ("reliable", reliable),
            ("best_effort", best_effort),
            ("1", reliable),
            ("2", best_effort),
        ];
        let (held, volatile) = (Some(Durability::TransientLocal), Some(Durability::Volatile));
        let durabilities =
            [("volatile", volatile), ("transient_local", held), ("1", held), ("2", volatile)];
        let (automatic, manual) =
            (Some(LivelinessKind::Automatic), Some(LivelinessKind::ManualByTopic));
        let kinds = [
            ("automatic", automatic),
            ("manual_by_topic", manual),
            ("1", automatic),
            ("3", manual),
        ];
        let keep_all = word(&fields, "history", &histories, problems);
        Self {
            keep_all,
            // With an unknown history, the depth is meaningless.
            depth: number(&fields, "depth", 0, problems).filter(|depth| *depth > 0),
            reliable: word(&fields, "reliability", &reliabilities, problems),
            durability: word(&fields, "durability", &durabilities, problems),
            deadline: span(&fields, "deadline", problems),
            lifespan: span(&fields, "lifespan", problems),
            liveliness: word(&fields, "liveliness", &kinds, problems),
            lease: span(&fields, "liveliness_lease_duration", problems),
        }
    }

    /// Applies the policies that are set.
    pub fn apply(&self, qos: &mut Qos) {
        match (self.keep_all, self.depth) {
            (Some(true), _) => qos.history = History::KeepAll,
            (_, Some(depth)) => qos.history = History::KeepLast(depth),
            (Some(false), None) => qos.history = History::KeepLast(DEPTH),
            (None, None) => {}
        }
        match self.reliable {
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

fn word<T: Copy>(
    fields: &Fields,
    key: &str,
    words: &[(&str, Option<T>)],
    problems: &mut Problems,
) -> Option<T> {
    let node = fields.get(key)?;
    let text = &problems.scalar(node, &format!("`{key}`"))?.text;
    // System-default and unknown values leave the policy unchanged. Older ROS 2 releases write them as numbers.
    let open = match key {
        "history" => ["0", "3", "3"],
        "reliability" | "durability" => ["0", "3", "4"],
        _ => ["0", "4", "5"],
    };
    if open.contains(&text.as_str()) || ["unknown", "best_available"].contains(&text.as_str()) {
        return None;
    }
    let all = [words, &[("system_default", None)]].concat();
    let named: Vec<_> = all.iter().copied().filter(|(word, _)| word.len() > 1).collect();
    let known = all.iter().find(|(word, _)| word == text);
    known
        .map_or_else(|| problems.choice(text, &node.span, key, &named), |(_, value)| Some(*value))?
}

fn number<T>(fields: &Fields, key: &str, least: T, problems: &mut Problems) -> Option<T>
where
    T: FromStr + PartialOrd + Display,
{
    let node = fields.get(key)?;
    let text = &problems.scalar(node, &format!("`{key}`"))?.text;
    let number = text.parse().ok().filter(|number| *number >= least);
    if number.is_none() {
        let what = format!("`{key}` must be an integer of at least {least}, not `{text}`");
        problems.add(&node.span, what, format!("write for example `{key}: 10`"));
    }
    number
}

fn span(fields: &Fields, key: &str, problems: &mut Problems) -> Option<Duration> {
    let parts = problems.fields(fields.get(key)?, &format!("`{key}`"), &["sec", "nsec"])?;
    let mut part = |name| match parts.get(name) {
        Some(_) => number(&parts, name, 0_u64, problems),
        None => Some(0),
    };
    let (seconds, nanos) = (part("sec")?, part("nsec")?);
    let nanos = seconds.saturating_mul(1_000_000_000).saturating_add(nanos);
    // ROS 2 writes "infinite" as zero or as the maximum. Foxy's seconds had 32 bits.
    let is_open = nanos == 0
        || seconds == u64::from(i32::MAX.unsigned_abs())
        || nanos >= i64::MAX.unsigned_abs();
    Some(if is_open { Duration::INFINITE } else { Duration::from_nanos(nanos) })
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
            ref all => Err(all.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")),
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
