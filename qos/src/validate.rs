//! Checks the policies of one [`Qos`] for consistency (INCONSISTENT_POLICY in DDS 1.4).
//!
//! ```
//! use tidewire_qos::{Duration, Qos};
//! let qos = Qos {
//!     deadline: Duration::from_millis(10),
//!     time_based_filter: Duration::from_millis(50),
//!     ..Qos::default_reader()
//! };
//! let found = qos.validate().unwrap_err();
//! assert!(found.to_string().contains("deadline 10ms"));
//! ```

use std::fmt;

use crate::policy::{History, Policy, ResourceLimits};
use crate::{Qos, QosError};

/// Two policies that contradict each other, or a value out of range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inconsistency {
    pub policy: Policy,
    pub what: String,
    pub remedy: String,
}

impl fmt::Display for Inconsistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; {}", self.policy, self.what, self.remedy)
    }
}

impl Qos {
    /// Refuses a QoS that contradicts itself, naming every contradiction.
    ///
    /// # Errors
    /// [`QosError::Inconsistent`].
    pub fn validate(&self) -> Result<(), QosError> {
        let problems = self.inconsistencies();
        if problems.is_empty() { Ok(()) } else { Err(QosError::Inconsistent { problems }) }
    }

    /// Everything [`Qos::validate`] would refuse.
    pub fn inconsistencies(&self) -> Vec<Inconsistency> {
        let mut checker = ConsistencyChecker::default();
        checker.check_storage("", self.history, &self.resource_limits);
        let service = &self.durability_service;
        checker.check_storage("durability_service: ", service.history, &service.resource_limits);
        checker.check_durations(self);
        checker.check_representations(self);
        checker.found
    }
}

#[derive(Default)]
struct ConsistencyChecker {
    found: Vec<Inconsistency>,
}

impl ConsistencyChecker {
    fn report(&mut self, policy: Policy, what: impl Into<String>, remedy: &str) {
        self.found.push(Inconsistency { policy, what: what.into(), remedy: remedy.to_owned() });
    }

    /// An endpoint and its durability service each have a history and limits. `prefix` begins the
    /// messages, to say whose these are.
    fn check_storage(&mut self, prefix: &str, history: History, limits: &ResourceLimits) {
        self.check_limits(prefix, limits);
        if let History::KeepLast(depth) = history {
            self.check_depth(prefix, depth, limits);
        }
    }

    fn check_limits(&mut self, prefix: &str, limits: &ResourceLimits) {
        for (name, limit) in limits.by_name() {
            if limit == Some(0) {
                self.report(
                    Policy::ResourceLimits,
                    format!("{prefix}{name} is 0, so nothing can be stored"),
                    "give at least 1, or LENGTH_UNLIMITED",
                );
            }
        }

        if let Some(total) = limits.max_samples
            && let Some(per_instance) = limits.max_samples_per_instance
            && total < per_instance
        {
            self.report(
                Policy::ResourceLimits,
                format!(
                    "{prefix}max_samples {total} is below max_samples_per_instance {per_instance} \
                     (DDS 1.4, 2.2.3.19)"
                ),
                "raise max_samples or lower max_samples_per_instance",
            );
        }
    }

    fn check_depth(&mut self, prefix: &str, depth: u32, limits: &ResourceLimits) {
        if depth == 0 {
            self.report(
                Policy::History,
                format!("{prefix}KEEP_LAST with depth 0 keeps nothing"),
                "give a depth of at least 1, or KEEP_ALL",
            );
        }

        for (name, limit) in [
            ("max_samples_per_instance", limits.max_samples_per_instance),
            ("max_samples", limits.max_samples),
        ] {
            if let Some(limit) = limit
                && depth > limit
            {
                self.report(
                    Policy::History,
                    format!("{prefix}depth {depth} exceeds {name} {limit} (DDS 1.4, 2.2.3.18)"),
                    "lower the depth or raise the limit",
                );
            }
        }
    }

    fn check_durations(&mut self, qos: &Qos) {
        if qos.deadline < qos.time_based_filter {
            self.report(
                Policy::Deadline,
                format!(
                    "deadline {} is shorter than the time_based_filter's separation {}, so it \
                     would be missed at every sample (DDS 1.4, 2.2.3.7)",
                    qos.deadline, qos.time_based_filter
                ),
                "lengthen the deadline or shorten minimum_separation",
            );
        }
        if qos.deadline.is_zero() {
            self.report(
                Policy::Deadline,
                "a deadline of zero is missed at once",
                "give a period above zero, or `infinite` for none",
            );
        }
        if qos.liveliness.lease.is_zero() {
            self.report(
                Policy::Liveliness,
                "a lease of zero is lost at once",
                "give a lease_duration above zero, or `infinite`",
            );
        }
        if qos.lifespan.is_zero() {
            self.report(
                Policy::Lifespan,
                "a lifespan of zero drops every sample before it arrives",
                "give a duration above zero, or `infinite`",
            );
        }
    }

    fn check_representations(&mut self, qos: &Qos) {
        for (index, representation) in qos.data_representation.iter().enumerate() {
            if qos.data_representation[..index].contains(representation) {
                self.report(
                    Policy::DataRepresentation,
                    format!("{representation} is listed twice"),
                    "list each representation once, the preferred first",
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Duration, History, Policy, Qos, ResourceLimits};

    fn policies(qos: &Qos) -> Vec<Policy> {
        qos.inconsistencies().into_iter().map(|found| found.policy).collect()
    }

    #[test]
    fn defaults_and_presets_are_consistent() {
        for qos in [
            Qos::default(),
            Qos::default_reader(),
            Qos::default_writer(),
            Qos::sensor_data(),
            Qos::reliable(),
            Qos::event(),
        ] {
            assert_eq!(qos.inconsistencies(), [], "{qos}");
        }
    }

    #[test]
    fn depth_and_limits_must_fit() {
        let mut qos = Qos { history: History::KeepLast(10), ..Qos::default() };
        qos.resource_limits.max_samples_per_instance = Some(10);
        assert_eq!(policies(&qos), []);
        qos.resource_limits.max_samples_per_instance = Some(9);
        assert_eq!(policies(&qos), [Policy::History]);
        qos.resource_limits.max_samples = Some(8);
        assert_eq!(policies(&qos), [Policy::ResourceLimits, Policy::History, Policy::History]);
        qos.history = History::KeepAll;
        qos.resource_limits = ResourceLimits { max_instances: Some(0), ..Default::default() };
        assert_eq!(policies(&qos), [Policy::ResourceLimits]);
        qos.history = History::KeepLast(0);
        qos.resource_limits = ResourceLimits::UNLIMITED;
        assert_eq!(policies(&qos), [Policy::History]);
    }

    #[test]
    fn the_filter_must_let_the_deadline_be_met() {
        let ms = Duration::from_millis;
        let mut qos = Qos { deadline: ms(50), time_based_filter: ms(50), ..Qos::default() };
        assert_eq!(policies(&qos), []);
        qos.time_based_filter = ms(51);
        assert_eq!(policies(&qos), [Policy::Deadline]);
    }

    #[test]
    fn zero_spans_are_refused() {
        let mut qos =
            Qos { deadline: Duration::ZERO, lifespan: Duration::ZERO, ..Qos::default_writer() };
        qos.liveliness.lease = Duration::ZERO;
        assert_eq!(policies(&qos), [Policy::Deadline, Policy::Liveliness, Policy::Lifespan]);
    }
}
