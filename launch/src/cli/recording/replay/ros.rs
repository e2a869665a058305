//! A replay of ROS 2 topics obeys the settings of ROS 2 even without `--ros`: its commands could move a robot.

use tidewire_replay::ReplayOptions;
use tidewire_ros::settings::Settings;

use crate::base::{Bus, output, ros};

/// The bus of the options, in the domain of ROS 2 if that applies.
pub fn bus(given: &Bus, options: &ReplayOptions) -> anyhow::Result<Bus> {
    let mut bus = given.clone();
    if !is_for_ros(options) {
        return Ok(bus);
    }
    ros::obey();
    if !bus.domain_source.is_named {
        bus.domain = ros::domain()?.unwrap_or(bus.domain);
    }
    let choices = ros::choices(&bus.network, bus.qos.as_deref())?;
    let resolved = ros::with_remedy(Settings::of_process().resolve(choices))?;
    if let Some(reach) = ros::unusual_reach(&resolved, choices) {
        output::note(&format!("note: {reach}"));
    }
    Ok(bus)
}

fn is_for_ros(options: &ReplayOptions) -> bool {
    let mut dirs = std::iter::once(&options.dir).chain(&options.with);
    let mut targets = options.remap.iter().map(|remap| &remap.to);
    options.clock.is_some()
        || targets.any(|topic| topic.starts_with('/') || ros::is_ros_name(topic))
        || dirs.any(|dir| ros::may_have_ros_topics(dir))
}
