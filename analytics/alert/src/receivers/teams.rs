//! A message with an Adaptive Card, for the webhook of a workflow in Microsoft Teams.

use serde_json::{Value, json};

use super::message::Message;

/// Teams refuses a message of more than 28 KB, which it counts in UTF-16.
pub(super) const MAX_BYTES: usize = 13_000;

pub(super) fn encode(message: &Message) -> Value {
    let color = if message.is_firing { "Attention" } else { "Good" };
    let title_style = json!({"weight": "Bolder", "size": "Medium", "color": color});
    let mut body = vec![paragraph(&message.title, title_style)];
    for item in &message.items {
        body.push(paragraph(&item.text, json!({})));
        body.push(paragraph(&item.details, json!({"size": "Small", "isSubtle": true})));
        let chart = button(&item.chart_url, "Open the chart");
        body.push(json!({"type": "ActionSet", "actions": [chart]}));
    }
    if let Some(warning) = &message.warning {
        body.push(paragraph(warning, json!({"color": "Warning"})));
    }

    json!({
        "type": "message",
        "summary": message.title,
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "contentUrl": null,
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.4",
                "body": body,
                "actions": [button(&message.alerts_url, "All alerts and silences")],
            },
        }],
    })
}

/// Unlike a `TextBlock`, a `TextRun` does not read names from the data as Markdown.
fn paragraph(text: &str, mut style: Value) -> Value {
    style["type"] = "TextRun".into();
    style["text"] = text.into();
    json!({"type": "RichTextBlock", "inlines": [style]})
}

fn button(url: &str, title: &str) -> Value {
    json!({"type": "Action.OpenUrl", "title": title, "url": url})
}
