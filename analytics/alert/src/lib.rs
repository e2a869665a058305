//! Alerting rules over recordings and anomalies, and notifications to receivers.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A rule queries a recording periodically, or reads the anomalies of detectors. Each matching row
//! is an alert: pending, then firing, then resolved. Alerts are sent by e-mail, to Slack and Teams,
//! to the bus, to webhooks and to Prometheus's Alertmanager. Start at [`Rules`] for the file,
//! `evaluator` for evaluation, `alert_state` for an alert's life cycle, `receivers` for
//! notifications and `cluster` for which recorder does what.
//!
//! ```
//! use tidewire_alert::{Rules, once};
//!
//! let rules = Rules::parse("rules.yaml", r#"
//! alerts:
//!   pump-hot:
//!     query: SELECT 'pump1' AS point, 93.46 AS celsius
//!     when: celsius > 90
//!     text: "{point} is at {celsius:.1} °C"
//! "#)?;
//! let dir = tempfile::tempdir()?;
//! tidewire_store::Store::open(dir.path(), Default::default())?.close()?;
//! let found = once(&rules, Some(dir.path()));
//! let alerts = found[0].alerts.as_ref().expect("the query works");
//! assert_eq!(alerts[0].text(), "pump1 is at 93.5 °C");
//! assert_eq!(alerts[0].labels["point"], "pump1");
//!
//! let wrong = Rules::parse("rules.yaml", "alerts: {hot: {query: SELECT 1 AS n, wehn: n > 2}}");
//! assert_eq!(wrong.unwrap_err().to_string(), "\
//! rules.yaml:1:38: the alert `hot` has no key `wehn`
//!   |
//! 1 | alerts: {hot: {query: SELECT 1 AS n, wehn: n > 2}}
//!   |                                      ^^^^
//!   = did you mean `when`? known: query, influxql, anomaly, when, resolve_when, for, keep_firing_for, remind_every, every, by, labels, text, annotations, missing");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod alert;
mod alert_state;
mod anomalies;
mod cluster;
mod condition;
mod deprecated;
mod details;
mod dispatch;
mod error;
mod evaluator;
mod find;
mod hold;
mod notification;
mod once;
mod receivers;
mod recording;
mod reporting;
mod result;
mod rules;
mod run;
#[doc(hidden)]
pub mod service;
mod silence;
mod state;
mod status;
mod subject;
mod template;

pub use alert::{Alert, Labels};
#[allow(deprecated)]
pub use deprecated::*;
pub use error::{AlertError, RulesError};
pub use once::{RuleResult, once};
pub use receivers::Pauses;
pub use rules::Rules;
pub use run::{Options, run};
pub use status::{AlertStats, ReceiverStatus, Status};
