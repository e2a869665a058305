//! The words of a notification for people, which e-mail, Slack and Teams share.

use jiff::tz::TimeZone;

use crate::alert::{NAME_LABEL, SUMMARY, local_time, timestamp};
use crate::notification::{Notification, alerts_url};

/// A title names this many machines, and counts the others.
const MACHINES_IN_TITLE: usize = 3;

/// Slack allows 150 characters in a header.
const MAX_TITLE_BYTES: usize = 150;

/// With these limits one alert fits into a block of Slack, and into a card of Teams.
const MAX_TEXT_BYTES: usize = 1200;
const MAX_URL_BYTES: usize = 2000;

/// What the messages to all receivers share.
#[derive(Clone)]
pub(super) struct MessageContext {
    /// The address that links start with.
    pub dashboard: String,
    pub zone: TimeZone,
}

/// A message about alerts of one rule that have fired or ended together.
pub(super) struct Message {
    pub title: String,
    pub is_firing: bool,
    pub items: Vec<MessageItem>,
    /// A sentence about notifications that were lost.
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
    /// There must be at least one alert. `dropped` counts the earlier ones that were lost.
    pub fn new(alerts: &[&Notification], dropped: u64, context: &MessageContext) -> Self {
        Self {
            title: shortened(title(alerts), MAX_TITLE_BYTES),
            is_firing: alerts[0].fires(),
            items: alerts.iter().map(|alert| MessageItem::new(alert, context)).collect(),
            warning: (dropped > 0)
                .then(|| format!("Earlier notifications that could not be delivered: {dropped}.")),
            alerts_url: alerts_url(&context.dashboard),
        }
    }
}

/// A title such as `[Firing] hot: p1, p2, p3 and 2 more`.
fn title(alerts: &[&Notification]) -> String {
    let first = alerts[0];
    let state = match (&first.withdrawn, first.ends) {
        (Some(_), _) => "Withdrawn",
        (None, Some(_)) => "Resolved",
        (None, None) if first.is_reminder => "Still firing",
        (None, None) => "Firing",
    };
    let mut title = format!("[{state}] {}", first.rule());

    let mut machines: Vec<&str> =
        alerts.iter().map(|alert| alert.place.name()).filter(|name| !name.is_empty()).collect();
    machines.dedup();
    let (named, others) = machines.split_at(machines.len().min(MACHINES_IN_TITLE));
    if !named.is_empty() {
        title += &format!(": {}", named.join(", "));
    }
    if !others.is_empty() {
        title += &format!(" and {} more", others.len());
    }

    // Names come from the data, and a line break would end the subject of a mail.
    title.replace(char::is_control, " ")
}

impl MessageItem {
    fn new(alert: &Notification, context: &MessageContext) -> Self {
        let MessageContext { dashboard, zone } = context;
        let mut chart_url = alert.chart_url(dashboard);
        if chart_url.len() > MAX_URL_BYTES {
            chart_url = alerts_url(dashboard);
        }
        Self {
            text: shortened(item_text(alert), MAX_TEXT_BYTES),
            details: shortened(item_details(alert, zone), MAX_TEXT_BYTES),
            chart_url,
        }
    }
}

fn item_text(alert: &Notification) -> String {
    let machine = alert.place.name();
    let summary = if alert.text().is_empty() { alert.rule() } else { alert.text() };
    let text = if summary.starts_with(machine) {
        summary.to_owned()
    } else {
        format!("{machine}: {summary}")
    };
    if alert.fires() {
        return text;
    }

    let ending = alert.withdrawn.as_deref().unwrap_or("It is over.");
    format!("{ending} The alert was: {text}")
}

fn item_details(alert: &Notification, zone: &TimeZone) -> String {
    let time = |ns| local_time(timestamp(ns), zone);
    let mut details = match alert.ends {
        Some(ends) => format!("From {} to {}", time(alert.starts), time(ends)),
        None => format!("Since {}", time(alert.starts)),
    };
    for (name, value) in alert.labels.iter().chain(&alert.annotations) {
        // The title and the text already have these two.
        if name != NAME_LABEL && name != SUMMARY {
            details += &format!(" · {name}: {value}");
        }
    }
    details
}

fn shortened(mut text: String, max_bytes: usize) -> String {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes - '…'.len_utf8()));
        text.push('…');
    }
    text
}
