//! Makes a replay of ROS 2 topics obey the environment of ROS 2 even without `--ros`.
//!
//! That environment decides which domain and hosts hear the replay, and replayed commands could
//! move a robot.

use tidewire_replay::ReplayOptions;
use tidewire_ros::settings::Settings;

use crate::base::{Bus, output, ros};

/// The bus options to replay with. If ROS 2 nodes may listen, the domain is theirs unless the user
/// has named one, and the whole process obeys their other settings from now on.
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

/// Whether ROS 2 nodes could react: to its clock, to a remapped topic or to a recorded one.
fn is_for_ros(options: &ReplayOptions) -> bool {
    let mut dirs = std::iter::once(&options.dir).chain(&options.with);
    let mut targets = options.remap.iter().map(|remap| &remap.to);
    options.clock.is_some()
        || targets.any(|topic| topic.starts_with('/') || ros::is_ros_name(topic))
        || dirs.any(|dir| ros::may_have_ros_topics(dir))
}
