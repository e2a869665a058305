//! The words of a notification for people, which e-mail, Slack and Teams share.

use jiff::Timestamp;

use crate::alert::{NAME, SUMMARY};
use crate::notification::Notification;

/// A title names this many machines, and counts the others.
const MACHINES_IN_TITLE: usize = 3;

/// Slack allows 150 characters in a header.
const MAX_TITLE_BYTES: usize = 150;

/// With these limits one alert fits into a block of Slack, and into a card of Teams.
const MAX_TEXT_BYTES: usize = 1200;
const MAX_URL_BYTES: usize = 2000;

/// About alerts of one rule that have fired or ended together.
pub(super) struct Message {
    pub title: String,
    pub is_firing: bool,
    pub items: Vec<MessageItem>,
    /// Tells of notifications that were lost.
    pub warning: Option<String>,
    /// The page on which alerts are silenced.
    pub alerts_url: String,
}

pub(super) struct MessageItem {
    /// The machine, and what is the matter with it.
    pub text: String,
    /// The times, labels and annotations.
    pub details: String,
    pub chart_url: String,
}

impl Message {
    /// There must be at least one alert.
    pub fn new(alerts: &[&Notification], dropped: u64, dashboard: &str) -> Self {
        Self {
            title: shortened(title(alerts), MAX_TITLE_BYTES),
            is_firing: alerts[0].fires(),
            items: alerts.iter().map(|alert| MessageItem::new(alert, dashboard)).collect(),
            warning: (dropped > 0)
                .then(|| format!("Earlier notifications that could not be delivered: {dropped}.")),
            alerts_url: format!("{dashboard}#/alerts"),
        }
    }
}

fn title(alerts: &[&Notification]) -> String {
    let first = alerts[0];
    let state = match (&first.withdrawn, first.ends) {
        (Some(_), _) => "Withdrawn",
        (None, Some(_)) => "Resolved",
        (None, None) => "Firing",
    };
    let mut title = format!("[{state}] {}", first.rule());
    let mut machines: Vec<&str> =
        alerts.iter().map(|it| it.place.name()).filter(|it| !it.is_empty()).collect();
    machines.dedup();
    let (named, others) = machines.split_at(machines.len().min(MACHINES_IN_TITLE));
    if !named.is_empty() {
        title += &format!(": {}", named.join(", "));
    }
    if !others.is_empty() {
        title += &format!(" and {} more", others.len());
    }
    title.replace(char::is_control, " ")
}

impl MessageItem {
    fn new(alert: &Notification, dashboard: &str) -> Self {
        let machine = alert.place.name();
        let mut text = if alert.text().is_empty() { alert.rule() } else { alert.text() }.to_owned();
        if !text.starts_with(machine) {
            text = format!("{machine}: {text}");
        }
        let mut details = vec![format!("Since {}", clock(alert.starts))];
        if let Some(ends) = alert.ends {
            text = format!(
                "{} The alert was: {text}",
                alert.withdrawn.as_deref().unwrap_or("It is over.")
            );
            details[0] = format!("From {} to {}", clock(alert.starts), clock(ends));
        }
        let others = alert
            .labels
            .iter()
            .chain(&alert.annotations)
            .filter(|(name, _)| ![NAME, SUMMARY].contains(&name.as_str()));
        details.extend(others.map(|(name, value)| format!("{name}: {value}")));
        let chart_url = alert.chart_url(dashboard);
        Self {
            text: shortened(text, MAX_TEXT_BYTES),
            details: shortened(details.join(" · "), MAX_TEXT_BYTES),
            chart_url: if chart_url.len() <= MAX_URL_BYTES {
                chart_url
            } else {
                format!("{dashboard}#/alerts")
            },
        }
    }
}

fn clock(ns: i64) -> String {
    Timestamp::from_nanosecond(ns.into())
        .unwrap_or(Timestamp::MAX)
        .strftime("%F %T UTC")
        .to_string()
}

fn shortened(mut text: String, max_bytes: usize) -> String {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes - '…'.len_utf8()));
        text.push('…');
    }
    text
}
