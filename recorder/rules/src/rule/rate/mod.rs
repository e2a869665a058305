//! The rule `rate: {max: 5, per: 1s}`, which limits how fast a number may change.
//!
//! A value is compared with the newest one that was stored for its series, so a rejected spike does
//! not fail the value after it. `tables` applies the rule to rows, `stored` recovers their last
//! values after a restart, and `samples` applies it to topics.

mod samples;
mod stored;
mod tables;

use std::fmt::Display;
use std::time::Duration;

use tidewire_yaml::{Fields, Problems};

use super::yaml::{parse_number, parse_text};
use super::{NamePatterns, RuleAction, RuleSource};
use samples::SampleRateCheck;

pub(crate) use tables::RateTracker;

const DEFAULT_PER: Duration = Duration::from_secs(1);
const DEFAULT_WITHIN: Duration = Duration::from_secs(3600);

/// A change may exceed its limit by this share, so that rounding does not fail one right at the
/// limit.
const ROUNDING_TOLERANCE: f64 = 1e-9;

#[derive(Clone, Debug)]
pub(crate) struct RateLimit {
    fields: NamePatterns,
    /// The largest change, up or down, in the time `per`.
    max: f64,
    per: Duration,
    /// Values that lie further apart are not compared.
    within: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    time: i64,
    value: f64,
}

pub(super) fn parse(source: &RuleSource<'_>, problems: &mut Problems) -> Option<RuleAction> {
    let keys = problems.fields(source.node, "`rate`", &["max", "per", "within"])?;
    let Some(max) = keys.get("max") else {
        problems.add(&source.node.span, "`rate` has no `max`", "write `{max: 5, per: 1s}`");
        return None;
    };
    let max = parse_number(max, "`max`", problems)?;
    let per = duration_or(&keys, "per", DEFAULT_PER, problems)?;
    let within = duration_or(&keys, "within", DEFAULT_WITHIN, problems)?;
    if max < 0.0 {
        let remedy = "it applies in both directions: write it without `-`";
        problems.add(&source.node.span, "`max` is below 0", remedy);
    }

    let limit = RateLimit { fields: source.field_patterns.clone(), max, per, within };
    if source.is_for_topics {
        Some(RuleAction::Samples(Box::new(SampleRateCheck::new(limit))))
    } else {
        Some(RuleAction::Rate(limit))
    }
}

/// Parses the positive duration of an optional key.
fn duration_or(
    keys: &Fields,
    key: &str,
    default: Duration,
    problems: &mut Problems,
) -> Option<Duration> {
    let Some(node) = keys.get(key) else { return Some(default) };
    let what = format!("`{key}`");
    let text = parse_text(node, &what, problems)?;
    let duration = problems.duration(&text, &node.span, &what)?;
    if duration.is_zero() {
        problems.add(&node.span, format!("{what} must be a duration greater than 0"), "write `1s`");
    }
    Some(duration)
}

impl RateLimit {
    /// Returns why the field `name` has changed too fast between two readings, if it has.
    fn violation(&self, name: &str, previous: Reading, current: Reading) -> Option<String> {
        let Self { max, per, within, .. } = self;
        let apart = Duration::from_nanos(current.time.abs_diff(previous.time));
        // A value with the same timestamp replaces the previous one, and so is no change.
        if apart.is_zero() || apart > *within {
            return None;
        }

        let from = previous.value;
        let to = current.value;
        let allowed = max * apart.as_secs_f64() / per.as_secs_f64();
        if (to - from).abs() <= allowed * (1.0 + ROUNDING_TOLERANCE) {
            return None;
        }
        Some(format!("{name} went from {from} to {to} in {apart:?}, more than {max} in {per:?}"))
    }
}

/// Damaged files do not stop a write: the rule goes on without the values in them.
fn warn_of_damage(error: impl Display) {
    tracing::warn!(%error, "rate rules restart without previous values");
}
