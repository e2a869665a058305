//! The JSON that a webhook gets: version 4 of Alertmanager's payload, plus each alert's `values`.

use serde_json::{Value, json};

use crate::alert::{Alert, Labels};
use crate::notification::Notification;

/// Encodes alerts of one rule. `status` is that of the whole rule, and `dropped` counts the earlier
/// alerts that were lost.
pub(super) fn encode(
    alerts: &[&Notification],
    status: &str,
    dropped: u64,
    dashboard: &str,
) -> Value {
    let encoded: Vec<Value> = alerts.iter().map(|alert| encode_alert(alert, dashboard)).collect();
    let rule = alerts.first().map_or("", |alert| alert.rule());
    json!({
        "version": "4",
        "groupKey": format!("{{}}:{{alertname={}}}", Value::from(rule)),
        "truncatedAlerts": dropped,
        "status": status,
        "receiver": "tidewire",
        "groupLabels": { "alertname": rule },
        "commonLabels": common(alerts, |alert| &alert.labels),
        "commonAnnotations": common(alerts, |alert| &alert.annotations),
        "externalURL": dashboard,
        "alerts": encoded,
    })
}

/// The payload knows only two states, so an annotation says that an alert has not really resolved.
fn encode_alert(alert: &Notification, dashboard: &str) -> Value {
    let mut encoded = alert.to_webhook(&alert.chart_url(dashboard));
    if let Some(reason) = &alert.withdrawn {
        encoded["annotations"]["withdrawn"] = reason.as_str().into();
    }
    encoded
}

/// The labels or annotations, as `select` chooses, that have the same value in all alerts.
fn common(alerts: &[&Notification], select: fn(&Alert) -> &Labels) -> Labels {
    let Some((first, others)) = alerts.split_first() else { return Labels::new() };
    let mut common = select(first).clone();
    common.retain(|name, value| others.iter().all(|alert| select(alert).get(name) == Some(value)));
    common
}
