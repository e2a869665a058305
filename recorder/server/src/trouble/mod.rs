//! The one account of what is wrong. `/health`, `/metrics` and the dashboard's Overview all show it.
//!
//! Each part of a running server is [`Monitored`], which asks for its troubles together with its
//! metrics, so that no source of data can have the one without the other. The troubles of the server
//! itself are in `own`.

mod own;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;

use crate::auth::Caller;
use crate::context::ServerContext;
use crate::metrics::Metric;

/// A loss is reported for this long after its count has last grown.
const COUNT_MEMORY: Duration = Duration::from_secs(300);

/// Counts are also read when nobody asks, or an old loss would be news to the first who does.
const COUNT_INTERVAL: Duration = Duration::from_secs(60);

/// More troubles of one kind would hide the others.
const MAX_LISTED_OF_A_KIND: usize = 6;

/// A part of a running server. Its methods may block.
pub trait Monitored: Send + Sync {
    fn metrics(&self) -> Vec<Metric>;

    /// All that keeps this part from doing its job now, and what it has lost.
    fn troubles(&self) -> Vec<Trouble>;
}

/// The kinds of trouble, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TroubleKind {
    RefusesWrites,
    Damage,
    BackgroundWork,
    Cluster,
    DiskSpace,
    DiskLag,
    Broker,
    RefusedMessages,
    LostSamples,
    NodeDown,
    Detector,
    FailingRule,
    Undeliverable,
    Backup,
    FiringAlert,
    RefusedPoints,
    Robot,
}

/// What a trouble means for `/health`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// The server is well, but what it watches or serves is not.
    Notice,
    Warn,
    Fail,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Self::Notice => "notice",
            Self::Warn => "warn",
            Self::Fail => "fail",
        }
    }
}

/// What is said of a kind.
struct KindFacts {
    kind: TroubleKind,
    name: &'static str,
    severity: Severity,
    /// This stands for the texts, for a caller that may not learn the names in them.
    summary: &'static str,
}

const fn facts(
    kind: TroubleKind,
    name: &'static str,
    severity: Severity,
    summary: &'static str,
) -> KindFacts {
    KindFacts { kind, name, severity, summary }
}

/// Each kind is at the index of its variant.
const KINDS: [KindFacts; TroubleKind::Robot as usize + 1] = {
    use Severity::{Fail, Notice, Warn};
    use TroubleKind as Kind;
    [
        facts(Kind::RefusesWrites, "refuses_writes", Fail, "accepts no writes now"),
        facts(Kind::Damage, "damage", Warn, "the recording is damaged"),
        facts(Kind::BackgroundWork, "background_work", Warn, "background work fails"),
        facts(Kind::Cluster, "cluster", Warn, "another recorder needs attention"),
        facts(Kind::DiskSpace, "disk_space", Warn, "the disk is almost full"),
        facts(Kind::DiskLag, "disk_lag", Warn, "the disk lags"),
        facts(Kind::Broker, "broker", Warn, "a broker is lost"),
        facts(Kind::RefusedMessages, "refused_messages", Warn, "messages are refused"),
        facts(Kind::LostSamples, "lost_samples", Warn, "samples are lost"),
        facts(Kind::NodeDown, "node_down", Warn, "a node is down"),
        facts(Kind::Detector, "detector", Warn, "a detector does not keep up"),
        facts(Kind::FailingRule, "failing_rule", Warn, "an alert rule does not work"),
        facts(Kind::Undeliverable, "undeliverable", Warn, "alerts cannot be delivered"),
        facts(Kind::Backup, "backup", Warn, "a backup is overdue"),
        facts(Kind::FiringAlert, "firing_alert", Notice, "an alert is firing"),
        facts(Kind::RefusedPoints, "refused_points", Notice, "points are refused"),
        facts(Kind::Robot, "robot", Notice, "a robot needs attention"),
    ]
};

impl TroubleKind {
    fn facts(self) -> &'static KindFacts {
        &KINDS[self as usize]
    }
}

#[derive(Clone, Debug)]
pub struct Trouble {
    pub(crate) kind: TroubleKind,
    /// What is wrong and where. It must contain no secret.
    pub(crate) text: String,
    /// What is counted, and its total since the start.
    count: Option<(String, u64)>,
}

impl Trouble {
    /// A trouble that lasts for as long as its part reports it.
    pub fn new(kind: TroubleKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), count: None }
    }

    /// A loss at `place` that a counter tells of. It is shown for a while whenever `total` has grown.
    pub fn counted(
        kind: TroubleKind,
        place: &str,
        total: u64,
        text: impl FnOnce() -> String,
    ) -> Option<Self> {
        (total > 0).then(|| Self { kind, text: text(), count: Some((place.to_owned(), total)) })
    }

    pub(crate) fn severity(&self) -> Severity {
        self.kind.facts().severity
    }
}

/// Remembers when each counted trouble has last grown.
#[derive(Debug, Default)]
pub(crate) struct RecentCounts(Mutex<HashMap<(TroubleKind, String), (u64, Instant)>>);

impl RecentCounts {
    fn retain_recent(&self, troubles: &mut Vec<Trouble>, now: Instant) {
        let mut counts = self.0.lock();
        troubles.retain(|trouble| {
            let Some((place, total)) = &trouble.count else { return true };
            let (known, changed) =
                counts.entry((trouble.kind, place.clone())).or_insert((*total, now));
            if known != total {
                (*known, *changed) = (*total, now);
            }
            now.saturating_duration_since(*changed) < COUNT_MEMORY
        });
    }
}

/// A trouble as the API lists it.
#[derive(Debug, Serialize)]
pub(crate) struct ListedTrouble {
    kind: &'static str,
    severity: &'static str,
    text: String,
}

/// All troubles at one moment, the worst first.
pub(crate) struct Account(pub Vec<Trouble>);

impl Account {
    /// It blocks.
    pub fn of(context: &ServerContext) -> Self {
        let mut troubles = own::troubles(context);
        troubles.extend(of_parts(context));
        troubles.sort_by_key(|trouble| trouble.kind);
        Self(troubles)
    }

    pub fn worst(&self) -> Option<Severity> {
        self.0.iter().map(Trouble::severity).max()
    }

    /// The texts name files, addresses and tables, so only a caller that reads all gets them.
    pub fn listed_for(&self, caller: &Caller) -> Vec<ListedTrouble> {
        let mut listed = Vec::new();
        for alike in self.0.chunk_by(|one, other| one.kind == other.kind) {
            let KindFacts { name, severity, summary, .. } = alike[0].kind.facts();
            let mut texts = vec![(*summary).to_owned()];
            if caller.reads_all() {
                let (shown, others) = alike.split_at(alike.len().min(MAX_LISTED_OF_A_KIND));
                texts = shown.iter().map(|trouble| trouble.text.clone()).collect();
                texts.extend(
                    (!others.is_empty()).then(|| format!("{} more: {summary}", others.len())),
                );
            }
            listed.extend(texts.into_iter().map(|text| ListedTrouble {
                kind: name,
                severity: severity.name(),
                text,
            }));
        }
        listed
    }

    /// Every kind has a series, so that a rule on it works before its first trouble.
    pub fn metrics(&self) -> impl Iterator<Item = Metric> {
        KINDS.iter().map(|facts| Metric {
            name: "problems",
            help: "Problems of a kind. /health has their texts",
            labels: vec![
                ("kind".into(), facts.name.into()),
                ("severity".into(), facts.severity.name().into()),
            ],
            value: self.0.iter().filter(|trouble| trouble.kind == facts.kind).count() as f64,
        })
    }
}

fn of_parts(context: &ServerContext) -> Vec<Trouble> {
    let mut troubles = Vec::from_iter(own::refused_points(context));
    troubles.extend(context.embedding.monitored().flat_map(Monitored::troubles));
    context.recent_counts.retain_recent(&mut troubles, Instant::now());
    troubles
}

/// Keeps the times of the counted troubles up to date. It never returns.
pub(crate) async fn watch_counts(context: Arc<ServerContext>) {
    loop {
        tokio::time::sleep(COUNT_INTERVAL).await;
        let context = context.clone();
        // An error is a panic, which was already logged.
        let _ = tokio::task::spawn_blocking(move || of_parts(&context)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_its_own_facts() {
        for (index, facts) in KINDS.iter().enumerate() {
            assert_eq!(facts.kind as usize, index, "{}", facts.name);
        }
    }

    #[test]
    fn a_loss_is_shown_for_a_while_after_it_has_grown() {
        let (counts, start) = (RecentCounts::default(), Instant::now());
        let is_shown = |(seconds, total)| {
            let trouble = Trouble::counted(TroubleKind::LostSamples, "imu", total, String::new);
            let mut troubles = Vec::from_iter(trouble);
            counts.retain_recent(&mut troubles, start + Duration::from_secs(seconds));
            !troubles.is_empty()
        };
        let readings = [(0, 0), (1, 5), (300, 5), (301, 5), (900, 6)];
        assert_eq!(readings.map(is_shown), [false, true, true, false, true]);
    }
}
