//! Errors in loading and evaluating rules.

use std::path::PathBuf;

use thiserror::Error;
use tidewire_bus::BusError;
use tidewire_idl::CdrError;
use tidewire_qos::QosError;
use tidewire_query::QueryError;
use tidewire_yaml::Problem;

/// What [`crate::Rules::load`] and [`crate::Rules::parse`] refuse.
#[derive(Debug, Error)]
pub enum RulesError {
    /// The file cannot be read.
    #[error("cannot read the alert rules {}: {source}; give the path of an existing YAML file", path.display())]
    Read { path: PathBuf, source: std::io::Error },
    /// Every problem found in the file.
    #[error("{}", problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n\n"))]
    Invalid {
        /// Each with its position and remedy.
        problems: Vec<Problem>,
    },
}

/// Why rules cannot be evaluated.
#[derive(Debug, Error)]
pub enum AlertError {
    /// Queries need a recording.
    #[error("the alert `{rule}` queries a recording, and none is given; name its folder")]
    NoRecording { rule: String },
    /// Anomalies are on the bus.
    #[error("the alert `{rule}` reads anomalies from the bus; join a domain")]
    NoBus { rule: String },
    /// The state file, which keeps alerts across restarts, is unusable.
    #[error("cannot use {} to persist alert state: {reason}; name another file, or delete this one", path.display())]
    State { path: PathBuf, reason: String },
    /// The QoS profile cannot be loaded.
    #[error("cannot use QoS `{spec}`: {source}")]
    Qos { spec: String, source: QosError },
    /// The bus refused an endpoint.
    #[error(transparent)]
    Bus(#[from] BusError),
    /// A thread could not be spawned.
    #[error("cannot start a thread: {0}")]
    Thread(std::io::Error),
}

/// Why one evaluation of one rule has failed. The text goes into the status and into an alert.
#[derive(Debug, Error)]
pub(crate) enum EvaluationError {
    #[error("{}", on_one_line(.0))]
    Query(#[from] QueryError),
    /// The result lacks the rows of other replica groups, as the query engine's note says.
    #[error("{0}")]
    MissingGroups(String),
    #[error("`by` names `{name}`; the result has {available}")]
    UnknownLabelColumn { name: String, available: String },
    #[error("`{key}`: {explanation}")]
    InvalidCondition { key: &'static str, explanation: String },
    #[error("`when` cannot be evaluated: {0}")]
    ConditionFailed(#[from] CdrError),
    #[error("more than {limit} alerts at once; group the rows in the query")]
    TooManyAlerts { limit: usize },
}

fn on_one_line(error: &QueryError) -> String {
    let text = error.to_string();
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.join("; ")
}
