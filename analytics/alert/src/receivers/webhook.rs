//! Version 4 of Alertmanager's webhook payload, plus `values`.

use serde_json::{Value, json};

use crate::alert::{Alert, Labels};
use crate::notification::Notification;

pub(super) fn encode(
    alerts: &[&Notification],
    status: &str,
    dropped: u64,
    dashboard: &str,
) -> Value {
    let common = |texts: fn(&Alert) -> &Labels| -> Labels {
        let first = alerts.first().map(|alert| texts(alert)).into_iter().flatten();
        let everywhere = |(name, text): &(&String, &String)| {
            alerts.iter().all(|alert| texts(alert).get(*name) == Some(*text))
        };
        first.filter(everywhere).map(|(name, text)| (name.clone(), text.clone())).collect()
    };
    let rule = alerts.first().map_or("", |alert| alert.rule());
    json!({
        "version": "4",
        "groupKey": format!("{{}}:{{alertname={}}}", Value::from(rule)),
        "truncatedAlerts": dropped,
        "status": status,
        "receiver": "tidewire",
        "groupLabels": { "alertname": rule },
        "commonLabels": common(|alert| &alert.labels),
        "commonAnnotations": common(|alert| &alert.annotations),
        "externalURL": dashboard,
        "alerts": alerts.iter().map(|alert| alert.to_webhook(&alert.chart_url(dashboard))).collect::<Vec<_>>(),
    })
}
