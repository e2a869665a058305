//! What is wrong in a node of a launch file, for the account of a recorder that has a dashboard.
//!
//! It is read from the details of the node's report, which all kinds of node share as JSON.

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum NodeTrouble {
    LostBroker {
        broker: String,
        why: String,
    },
    /// The messages that an endpoint has refused since the node started.
    RefusedMessages {
        endpoint: String,
        total: u64,
        last_reason: String,
    },
    /// The samples that a bridge has dropped since it started.
    DroppedSamples {
        total: u64,
    },
    FailingRule {
        rule: String,
        why: String,
    },
    Undeliverable {
        receiver: String,
        why: String,
    },
    FiringAlerts {
        count: u64,
    },
}

impl NodeTrouble {
    pub fn all_in(details: &Value) -> Vec<Self> {
        let mut troubles = Vec::new();
        troubles.extend(items(&details["mqtt"]).filter_map(Self::of_broker));
        troubles.extend(items(&details["endpoints"]).filter_map(Self::of_endpoint));
        troubles.extend(Self::of_bridge(details));
        troubles.extend(items(&details["failing"]).filter_map(Self::of_rule));
        troubles.extend(items(&details["receivers"]).filter_map(Self::of_receiver));
        let firing = details["firing"].as_u64().filter(|count| *count > 0);
        troubles.extend(firing.map(|count| Self::FiringAlerts { count }));
        troubles
    }

    fn of_broker(broker: &Value) -> Option<Self> {
        Some(Self::LostBroker { broker: text(&broker["broker"])?, why: text(&broker["problem"])? })
    }

    fn of_endpoint(endpoint: &Value) -> Option<Self> {
        let total = endpoint["rejected"].as_object()?.values().filter_map(Value::as_u64).sum();
        let last_reason = text(&endpoint["last_problem"]).unwrap_or_default();
        let endpoint = text(&endpoint["endpoint"])?;
        (total > 0).then_some(Self::RefusedMessages { endpoint, total, last_reason })
    }

    fn of_bridge(status: &Value) -> Option<Self> {
        let losses = items(&status["topics"]).flat_map(|flow| items(&flow["dropped"]));
        let total = losses.filter_map(|loss| loss["samples"].as_u64()).sum();
        (total > 0).then_some(Self::DroppedSamples { total })
    }

    fn of_rule(failing: &Value) -> Option<Self> {
        Some(Self::FailingRule { rule: text(&failing[0])?, why: text(&failing[1])? })
    }

    fn of_receiver(receiver: &Value) -> Option<Self> {
        Some(Self::Undeliverable {
            receiver: text(&receiver["to"])?,
            why: text(&receiver["trouble"])?,
        })
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
