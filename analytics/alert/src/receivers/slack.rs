//! A message in Slack's Block Kit, for an incoming webhook.

use serde_json::{Value, json};

use super::message::Message;

/// A message has at most 50 blocks, and each alert takes two.
pub(super) const MAX_ALERTS: usize = 20;

pub(super) fn encode(message: &Message) -> Value {
    let mut blocks = vec![json!({"type": "header", "text": plain(&message.title)})];
    for item in &message.items {
        blocks.push(json!({"type": "section", "text": plain(&item.text)}));
        let chart = link(&item.chart_url, "Open the chart");
        blocks.push(json!({"type": "context", "elements": [chart, plain(&item.details)]}));
    }

    let mut footer = vec![link(&message.alerts_url, "All alerts and silences")];
    footer.extend(message.warning.as_deref().map(plain));
    blocks.push(json!({"type": "context", "elements": footer}));

    // `text` is what a phone shows in its notification.
    json!({"text": escaped(&message.title), "mrkdwn": false, "blocks": blocks})
}

/// Names come from the data, and must not become markup or mention a channel.
fn plain(text: &str) -> Value {
    json!({"type": "plain_text", "text": text, "emoji": false})
}

fn link(url: &str, text: &str) -> Value {
    json!({"type": "mrkdwn", "text": format!("<{}|{text}>", escaped(url))})
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
