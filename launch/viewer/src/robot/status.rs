//! Draws what a robot reports about itself: its satellite position, its joints and its log.
//!
//! A function returns `None` if the message lacks something.

use rerun::{GeoPoints, Radius, TextLog, TextLogLevel};
use tidewire_idl::Value;

use super::fields::Fields;
use super::{Canvas, model};

// These are values of `NavSatStatus.status`. Those above `STATUS_FIX` are more precise fixes.
const STATUS_UNKNOWN: f64 = -2.0;
const STATUS_FIX: f64 = 0.0;

const MAP_DOT_RADIUS_POINTS: f32 = 6.0;

pub(super) fn draw_position(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let latitude = message.number("latitude")?;
    let longitude = message.number("longitude")?;
    let has_fix = match message.number("status.status")? {
        // This is the default since Jazzy, so a driver that sets only the position sends it.
        STATUS_UNKNOWN => latitude != 0.0 || longitude != 0.0,
        status => status >= STATUS_FIX,
    };

    if has_fix && latitude.is_finite() && longitude.is_finite() {
        let radius = Radius::new_ui_points(MAP_DOT_RADIUS_POINTS);
        canvas.log(&GeoPoints::from_lat_lon([(latitude, longitude)]).with_radii([radius]));
        canvas.topic.layout.fixes.insert(canvas.topic.path.clone());
    }
    Some(())
}

/// Plots the joints' values, and moves the robot's model.
pub(super) fn draw_joints(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    for quantity in ["position", "velocity", "effort"] {
        for (name, value) in message.list("name")?.iter().zip(message.list(quantity)?) {
            canvas.plot(quantity, name.as_str()?, value.as_f64()?);
        }
    }
    model::move_joints(canvas, message)
}

pub(super) fn draw_log_line(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    // The named levels of ROS 2 are 10, 20, 30, 40 and 50.
    let level = match message.get("level")?.as_i64()? {
        ..20 => TextLogLevel::DEBUG,
        20..30 => TextLogLevel::INFO,
        30..40 => TextLogLevel::WARN,
        40..50 => TextLogLevel::ERROR,
        _ => TextLogLevel::CRITICAL,
    };
    let line = format!("[{}] {}", message.text("name")?, message.text("msg")?);
    canvas.log(&TextLog::new(line).with_level(level));
    canvas.topic.layout.has_log = true;
    Some(())
}
