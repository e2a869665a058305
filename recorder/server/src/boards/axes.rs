//! Parses the `axes` of a panel in a board, such as `{left: {min: 1, scale: log}}`. Errors are
//! collected in `problems`.

use std::collections::BTreeMap;

use serde::Serialize;
use tidewire_yaml::{Node, Problems};

use super::values::{number, one_of};

/// The settings by side: `left`, `right` or `bottom`.
pub type Axes = BTreeMap<&'static str, AxisSettings>;

/// An end that is not set follows the data.
#[derive(Debug, PartialEq, Serialize)]
pub struct AxisSettings {
    #[serde(skip_serializing_if = "Option::is_none")]
    min: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scale: Option<&'static str>,
}

pub fn parse(node: &Node, panel_type: &str, problems: &mut Problems) -> Option<Axes> {
    let sides: &[&'static str] = match panel_type {
        "line" => &["left", "right"],
        "xy" => &["left", "bottom"],
        "candlestick" | "histogram" => &["left"],
        _ => {
            let what = format!("a chart of type {panel_type} has no axes to set");
            problems.add(&node.span, what, "leave out `axes`");
            return None;
        }
    };

    let fields = problems.fields(node, "`axes`", sides)?;
    let mut axes = Axes::new();
    for &side in sides {
        if let Some(node) = fields.get(side)
            && let Some(settings) = parse_axis(node, problems)
        {
            axes.insert(side, settings);
        }
    }
    Some(axes)
}

fn parse_axis(node: &Node, problems: &mut Problems) -> Option<AxisSettings> {
    let fields = problems.fields(node, "an axis", &["min", "max", "scale"])?;
    let min = fields.get("min").and_then(|node| number(node, "`min`", problems));
    let max = fields.get("max").and_then(|node| number(node, "`max`", problems));
    let scale =
        fields.get("scale").and_then(|node| one_of(node, "scale", &["linear", "log"], problems));

    if min.zip(max).is_some_and(|(min, max)| min >= max) {
        problems.add(&fields.span, "`max` is not above `min`", "change one of them");
    }
    if scale == Some("log") && min.or(max).is_some_and(|lowest| lowest <= 0.0) {
        let remedy = "write a `min` and `max` above 0, or leave them out";
        problems.add(&fields.span, "a log scale has only positive values", remedy);
    }
    Some(AxisSettings { min, max, scale })
}
