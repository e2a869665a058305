//! The rules file: alerting rules and their receivers.
//!
//! This file has the types. `read` parses the YAML, with `rule` for each entry of `alerts:` and
//! `send` for the receivers. `docs/reference/alerts.md` describes the keys.

mod email;
mod env;
mod oauth;
mod query;
mod read;
mod rule;
mod send;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_query::outline::Outline;
use tidewire_yaml::{Problem, Source, Unreadable};

use crate::alert::Labels;
use crate::condition::words;
use crate::error::RulesError;
use crate::template::Template;

pub(crate) use email::{Credentials, EmailSettings, Encryption, LoginSecret, Mailbox};
pub(crate) use oauth::OAuthClient;
pub(crate) use send::{Destinations, Endpoint, LabelMatcher};

/// The contents of a rules file.
///
/// ```
/// use tidewire_alert::Rules;
///
/// let rules = Rules::parse("rules.yaml", "
/// alerts:
///   pump-hot: {query: SELECT point FROM temperature WHERE celsius > 90, for: 30s}
///   odd: {anomaly: anomaly, when: score > 3}
/// ")?;
/// assert!(rules.needs_recording() && rules.needs_bus());
/// assert_eq!(rules.names().collect::<Vec<_>>(), ["pump-hot", "odd"]);
/// # Ok::<(), tidewire_alert::RulesError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Rules {
    pub(crate) rules: Vec<Rule>,
    pub(crate) send: Destinations,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rule {
    pub name: String,
    pub rule_source: RuleSource,
    /// What the query reads of each table, as far as its text tells.
    pub outlines: Vec<Outline>,
    /// A filter expression; without one each row counts.
    pub when: Option<String>,
    /// An alert that fires goes on until its row meets this filter expression.
    pub resolve_when: Option<String>,
    /// How often receivers are reminded of an alert that still fires.
    pub remind_every: Option<Duration>,
    /// How long the condition holds before the alert fires.
    pub pending_for: Duration,
    /// How long the alert fires after the condition was last met.
    pub keep_firing_for: Duration,
    /// The evaluation interval of a query.
    pub every: Duration,
    /// The columns that become labels; empty means all string columns.
    pub by: Vec<String>,
    /// The labels that all alerts of the rule have.
    pub labels: Labels,
    /// The template of an alert's summary.
    pub text: Option<Template>,
    pub annotations: Vec<(String, Template)>,
    pub missing: MissingPolicy,
}

/// What the absence of rows means to a rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum MissingPolicy {
    /// This acts as `Series` if the rule looks at measured values, and as `Ignore` if it looks at
    /// events or counts rows.
    #[default]
    Automatic,
    /// A series that stops raises an alert of its own.
    Series,
    /// This acts as `Automatic`, and a result without rows raises the rule's alert.
    Fire,
    /// Series are not watched, and an alert resolves when its series leaves the result.
    Ignore,
}

/// Where a rule's rows come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RuleSource {
    /// A query on a recording.
    Query { language: QueryLanguage, text: String },
    /// A topic of `Anomaly` samples.
    Anomalies(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueryLanguage {
    Sql,
    InfluxQl,
}

impl Rules {
    /// Reads a rules file.
    ///
    /// # Errors
    /// [`RulesError::Read`], or [`RulesError::Invalid`] with every problem found.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, RulesError> {
        let path = path.as_ref();
        let source = Source::read(path).map_err(|error| match error {
            Unreadable::System(source) => RulesError::Read { path: path.to_owned(), source },
            Unreadable::Text(problem) => invalid(vec![problem.without_values("")]),
        })?;
        Self::from_source(&source)
    }

    /// Reads the text of a rules file; `name` stands for the file in errors.
    ///
    /// # Errors
    /// [`RulesError::Invalid`] with every problem found.
    pub fn parse(name: &str, text: &str) -> Result<Self, RulesError> {
        Self::from_source(&Source::new(name, text))
    }

    /// Whether a file holds alert rules, valid or not, rather than a launch graph.
    pub fn are_in(path: impl AsRef<Path>) -> bool {
        Source::read(path.as_ref()).is_ok_and(|source| read::has_rules(&source))
    }

    fn from_source(source: &Arc<Source>) -> Result<Self, RulesError> {
        read::file(source).map_err(|problems| invalid(read::without_secrets(problems, source)))
    }

    pub(crate) fn none() -> Self {
        Self { rules: Vec::new(), send: Destinations::default() }
    }

    /// Whether it has neither rules nor receivers.
    pub(crate) fn is_empty(&self) -> bool {
        self.rules.is_empty() && self.send.is_empty()
    }

    /// Makes notifications link to this dashboard, unless the file names one.
    pub(crate) fn with_default_dashboard(mut self, url: &str) -> Self {
        self.send.dashboard.get_or_insert_with(|| url.to_owned());
        self
    }

    /// The names of the rules, in the order of the file.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().map(|rule| rule.name.as_str())
    }

    /// Whether a rule needs a recording.
    pub fn needs_recording(&self) -> bool {
        self.rules.iter().any(|rule| rule.topic().is_none())
    }

    /// Whether a rule needs the bus.
    pub fn needs_bus(&self) -> bool {
        self.rules.iter().any(|rule| rule.topic().is_some())
    }
}

/// Lists the problems in the order of the file.
fn invalid(mut problems: Vec<Problem>) -> RulesError {
    problems.sort_by_key(|problem| (problem.span.line, problem.span.column));
    RulesError::Invalid { problems }
}

impl Rule {
    /// Reads what a file would have under the rule's name.
    pub fn parse(name: &str, text: &str) -> Result<Self, RulesError> {
        read::single(name, &Source::new(name, text)).map_err(invalid)
    }

    /// The words of its conditions, among which are the columns that it tests.
    pub fn words_of_when(&self) -> impl Iterator<Item = &str> {
        let conditions = self.when.iter().chain(&self.resolve_when);
        conditions.flat_map(|when| words(when))
    }

    /// The topic whose anomalies it reads.
    pub fn topic(&self) -> Option<&str> {
        match &self.rule_source {
            RuleSource::Anomalies(topic) => Some(topic),
            RuleSource::Query { .. } => None,
        }
    }
}
