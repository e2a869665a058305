//! An alert, with what a person needs to act on it: its machine and its chart.

use std::ops::Deref;

use serde::{Deserialize, Serialize};
use url::form_urlencoded::Serializer;

use crate::alert::{Alert, Labels};

/// A chart shows this much time before and after its alert, in µs.
const CHART_MARGIN_US: i64 = 15 * 60 * 1_000_000;

/// An alert as receivers, the history and the state file get it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Notification {
    #[serde(flatten)]
    pub alert: Alert,
    #[serde(default)]
    pub place: AlertPlace,
    /// Why the alert has ended, if not because its condition has passed.
    #[serde(default)]
    pub withdrawn: Option<String>,
    /// Nothing has changed: the alert is sent again because it still fires.
    #[serde(default)]
    pub is_reminder: bool,
}

/// Where an alert was found.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct AlertPlace {
    /// The values that name its series. It is empty for an alert about a whole table.
    pub machine: String,
    /// The table that the chart shows. It is empty if the rule reads none.
    pub table: String,
    /// The fields that the chart shows.
    pub fields: Vec<String>,
    /// The tags that narrow the chart to the alert's series.
    pub tags: Labels,
}

impl Deref for Notification {
    type Target = Alert;

    fn deref(&self) -> &Alert {
        &self.alert
    }
}

impl From<Alert> for Notification {
    fn from(alert: Alert) -> Self {
        Self { alert, ..Self::default() }
    }
}

impl AlertPlace {
    /// The machine, or else the table.
    pub fn name(&self) -> &str {
        if self.machine.is_empty() { &self.table } else { &self.machine }
    }
}

impl Notification {
    /// The address of its chart in a dashboard, whose own address ends with a slash.
    pub fn chart_url(&self, dashboard: &str) -> String {
        let AlertPlace { table, fields, tags, .. } = &self.place;
        if table.is_empty() {
            return alerts_url(dashboard);
        }

        // Alerts have their times in ns, and the dashboard takes µs.
        let from = self.starts / 1000 - CHART_MARGIN_US;
        let to = self.ends.unwrap_or(self.starts) / 1000 + CHART_MARGIN_US;
        let query = Serializer::new(String::new())
            .append_pair("table", table)
            .extend_pairs(fields.iter().map(|field| ("field", field)))
            .extend_pairs(tags.iter().map(|(tag, value)| (format!("tag.{tag}"), value)))
            .append_pair("from", &from.to_string())
            .append_pair("to", &to.to_string())
            .finish();
        format!("{dashboard}#/look?{query}")
    }
}

/// The address of the dashboard's page that lists all alerts and silences.
pub(crate) fn alerts_url(dashboard: &str) -> String {
    format!("{dashboard}#/alerts")
}
