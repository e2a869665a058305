//! Resolves ROS 2 names in an InfluxQL statement before it runs: `"/scan"` means the topic
//! `rt/scan`, unless a table has that very name.

use std::borrow::Cow;

use tidewire_influxql::statement::{Measurement, Statement, Which};

/// Replaces each measurement name for which `ros_topic` returns a topic. A statement without such a
/// name is not copied.
pub(super) fn resolve_ros_names<'s>(
    statement: &'s Statement,
    ros_topic: &dyn Fn(&str) -> Option<String>,
) -> Cow<'s, Statement> {
    let is_ros_name =
        |from: &Measurement| matches!(&from.which, Which::Name(name) if ros_topic(name).is_some());
    let has_ros_name = match statement {
        Statement::Select(select) => select.measurements().into_iter().any(is_ros_name),
        Statement::Show(show) => show.from.iter().any(is_ros_name),
        Statement::Delete(delete) | Statement::DropSeries(delete) => {
            delete.from.iter().any(is_ros_name)
        }
        Statement::DropMeasurement(name) => {
            return match ros_topic(name) {
                Some(topic) => Cow::Owned(Statement::DropMeasurement(topic)),
                None => Cow::Borrowed(statement),
            };
        }
        _ => false,
    };
    if !has_ros_name {
        return Cow::Borrowed(statement);
    }

    let rename = |from: &mut Measurement| {
        if let Which::Name(name) = &mut from.which
            && let Some(topic) = ros_topic(name)
        {
            *name = topic;
        }
    };
    let mut statement = statement.clone();
    match &mut statement {
        Statement::Select(select) => select.change_measurements(&rename),
        Statement::Show(show) => show.from.iter_mut().for_each(rename),
        Statement::Delete(delete) | Statement::DropSeries(delete) => {
            delete.from.iter_mut().for_each(rename)
        }
        _ => {}
    }
    Cow::Owned(statement)
}
