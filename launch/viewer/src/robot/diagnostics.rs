//! Draws the diagnostics of ROS 2. Each component that reports a *status* gets a timeline of its
//! levels, a log line for each change, and a plot of its numbers.
//!
//! A function returns `None` if the message lacks something.

use rerun::{EntityPath, StateChange, StateConfiguration, TextDocument, TextLog, TextLogLevel};
use tidewire_idl::Value;

use super::fields::{Fields, finite_number};
use super::{Canvas, child};

/// How a value of `DiagnosticStatus.level` is shown.
struct StatusLevel {
    name: &'static str,
    log_level: &'static str,
    rgb: [u8; 3],
}

/// The index is the value in the message.
const LEVELS: [StatusLevel; 4] = [
    StatusLevel { name: "OK", log_level: TextLogLevel::INFO, rgb: [67, 160, 71] },
    StatusLevel { name: "WARN", log_level: TextLogLevel::WARN, rgb: [240, 170, 30] },
    StatusLevel { name: "ERROR", log_level: TextLogLevel::ERROR, rgb: [220, 60, 50] },
    StatusLevel { name: "STALE", log_level: TextLogLevel::WARN, rgb: [130, 130, 130] },
];

pub(super) fn draw_array(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    canvas.draw_each(message.list("status")?, draw_status)
}

pub(super) fn draw_status(canvas: &mut Canvas<'_>, status: &Value) -> Option<()> {
    let level = LEVELS.get(status.unsigned("level")?)?;
    let name = status.text("name")?;
    let path = entity(&canvas.topic.path, status.text("hardware_id")?, name);
    let summary = format!("[{name}] {}: {}", level.name, status.text("message")?);

    let mut details = summary.clone();
    for pair in status.list("values")? {
        let key = pair.text("key")?;
        let value = pair.text("value")?;
        details.push_str(&format!("\n{key}: {value}"));
        if let Some(number) = finite_number(value.trim()) {
            canvas.plot_at(&path, key, number);
        }
    }
    canvas.log_at(&path, &StateChange::single(level.name));
    canvas.log_at(&path, &TextDocument::new(details));

    let previous = canvas.topic.summaries.insert(path.clone(), summary.clone());
    if previous.is_none() {
        canvas.log_static_at(&path, &level_colors());
    }
    // Nodes repeat every status each second, which would bury the other lines of the log.
    if previous.as_ref() != Some(&summary) {
        canvas.log_at(&path, &TextLog::new(summary).with_level(level.log_level));
    }
    canvas.topic.layout.has_log = true;
    canvas.topic.layout.statuses.insert(path);
    Some(())
}

/// Two devices with the same driver report under the same name, so the hardware is in the path.
fn entity(topic: &EntityPath, hardware_id: &str, name: &str) -> EntityPath {
    let parts = [hardware_id, name].into_iter().filter(|part| !part.is_empty());
    parts.fold(topic.clone(), |path, part| child(&path, part))
}

fn level_colors() -> StateConfiguration {
    StateConfiguration::new()
        .with_values(LEVELS.map(|level| level.name))
        .with_colors(LEVELS.map(|level| level.rgb))
}
