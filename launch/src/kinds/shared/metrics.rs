//! Turns the launcher's overview of all nodes into metrics and troubles.

use tidewire_edge::base::neighbour::{Detector, Neighbour, Neighbourhood};
use tidewire_edge::base::node_trouble::NodeTrouble;
use tidewire_edge::base::{Counts, output};
use tidewire_graph::Class;
use tidewire_resources::Step;
use tidewire_server::Metric;
use tidewire_server::trouble::{Monitored, Trouble, TroubleKind};

/// A detector that is further behind reports its incidents late.
const MAX_DETECTOR_LAG_SECONDS: f64 = 1.0;

/// The nodes of the launch file, as the launcher tells this one of them.
pub struct LaunchedNodes(pub Counts);

impl Monitored for LaunchedNodes {
    fn metrics(&self) -> Vec<Metric> {
        of_nodes(&self.0.neighbours())
    }

    fn troubles(&self) -> Vec<Trouble> {
        self.0.neighbours().nodes.iter().flat_map(node_troubles).collect()
    }
}

fn node_troubles(node: &Neighbour) -> Vec<Trouble> {
    let name = node.full_name();
    let mut troubles: Vec<_> =
        node.troubles.iter().filter_map(|trouble| reported_trouble(&name, trouble)).collect();
    if !node.up && !node.ended {
        troubles.push(Trouble::new(TroubleKind::NodeDown, format!("node {name} is down")));
    }
    if let Some(Detector { lag_s, lost }) = node.detector {
        if lag_s >= MAX_DETECTOR_LAG_SECONDS {
            let text = format!("detector {name} is {lag_s:.1} s behind: its incidents come late");
            troubles.push(Trouble::new(TroubleKind::Detector, text));
        }
        troubles.extend(Trouble::counted(TroubleKind::Detector, &name, lost, || {
            format!("detector {name} has lost {}", output::number(lost, "sample"))
        }));
    }
    troubles
}

fn reported_trouble(node: &str, trouble: &NodeTrouble) -> Option<Trouble> {
    let lasting = |kind, text: String| Some(Trouble::new(kind, format!("node {node}: {text}")));
    match trouble {
        NodeTrouble::LostBroker { broker, why } => {
            lasting(TroubleKind::Broker, format!("MQTT broker {broker}: {why}"))
        }
        NodeTrouble::FailingRule { rule, why } => {
            lasting(TroubleKind::FailingRule, format!("the alert rule {rule} does not work: {why}"))
        }
        NodeTrouble::Undeliverable { receiver, why } => lasting(
            TroubleKind::Undeliverable,
            format!("cannot deliver alerts to {receiver}: {why}"),
        ),
        NodeTrouble::FiringAlerts { count } => {
            lasting(TroubleKind::FiringAlert, format!("{} firing", output::number(*count, "alert")))
        }
        NodeTrouble::RefusedMessages { endpoint, total, last_reason } => Trouble::counted(
            TroubleKind::RefusedMessages,
            &format!("{node} {endpoint}"),
            *total,
            || {
                format!(
                    "node {node} has refused {} from {endpoint}; the last: {last_reason}",
                    output::number(*total, "message")
                )
            },
        ),
        NodeTrouble::DroppedSamples { total } => {
            Trouble::counted(TroubleKind::LostSamples, node, *total, || {
                format!("node {node} has dropped {}", output::number(*total, "sample"))
            })
        }
    }
}

fn of_nodes(overview: &Neighbourhood) -> Vec<Metric> {
    let mut metrics: Vec<Metric> = overview.nodes.iter().flat_map(node_metrics).collect();
    for (index, step) in overview.steps.iter().enumerate() {
        // No two series of a metric may have the same labels, so only the newest of equal steps is
        // shown.
        let newer_steps = &overview.steps[..index];
        if !newer_steps.iter().any(|newer| is_same_but_for_time(step, newer)) {
            metrics.push(step_metric(step));
        }
    }
    metrics
}

fn is_same_but_for_time(step: &Step, other: &Step) -> bool {
    *step == Step { time_ns: step.time_ns, ..other.clone() }
}

fn step_metric(step: &Step) -> Metric {
    Metric {
        name: "node_step_seconds",
        help: "Unix time of a recent step of the resource manager",
        labels: vec![
            label("node", &step.node),
            label("setting", &step.setting),
            label("before", &step.before),
            label("after", &step.after),
            label("reason", &step.reason),
        ],
        value: step.time_ns as f64 / 1e9,
    }
}

fn node_metrics(node: &Neighbour) -> Vec<Metric> {
    let mut labels =
        vec![label("site", &node.site), label("node", &node.name), label("kind", &node.kind)];
    labels.retain(|(_, value)| !value.is_empty());
    let metric = |name, help, value| Metric { name, help, labels: labels.clone(), value };

    let mut metrics = vec![
        metric("node_up", "Whether a node of the launch file is ready", f64::from(node.up)),
        metric("node_ended", "Whether the node has finished", f64::from(node.ended)),
        metric(
            "node_samples_total",
            "Samples that the node wrote and received",
            node.samples as f64,
        ),
        metric("node_restarts_total", "Restarts of the node", f64::from(node.restarts)),
        metric("node_processors", "CPU usage of the node, in cores", node.cpu),
        metric("node_memory_held_bytes", "Memory usage of the node", node.memory as f64),
    ];

    // A metric's value is a number, so text travels in the labels of a constant.
    let mut share =
        metric("node_share", "1, with the node's host, class and priority as labels", 1.0);
    share.labels.extend([
        label("host", &node.host),
        label("class", node.class.map_or("", Class::name)),
        label("priority", &node.priority),
    ]);
    metrics.push(share);
    if !node.page.is_empty() {
        let mut page =
            metric("node_page", "1, with the URL of the node's dashboard as a label", 1.0);
        page.labels.push(label("page", &node.page));
        metrics.push(page);
    }

    if let Some(Detector { lag_s, lost }) = node.detector {
        for mut detector_metric in [
            metric("detector_lag_seconds", "How far a detector is behind its topics", lag_s),
            metric("detector_lost_total", "Samples that a detector has missed", lost as f64),
        ] {
            detector_metric.labels.retain(|(name, _)| name != "kind");
            metrics.push(detector_metric);
        }
    }
    metrics
}

/// An entry of [`Metric::labels`].
pub fn label(name: &str, value: &str) -> (String, String) {
    (name.to_owned(), value.to_owned())
}
