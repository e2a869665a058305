//! Which topics cross: allow and deny patterns.
//!
//! ```
//! let filter = tidewire_bridge::filter::Filter::new(&["pump*".into()], &["pump2/*".into()]).unwrap();
//! assert!(filter.passes("pump1/vibration"));
//! assert!(!filter.passes("pump2/vibration"));
//! assert!(!filter.passes("arm/imu"));
//! let all = tidewire_bridge::filter::Filter::new(&["*".into()], &[]).unwrap();
//! assert!(!all.passes(tidewire_bus::STEPS_TOPIC) && !all.passes("rq/brakeRequest"));
//! assert!(!all.passes("ros_discovery_info"));
//! assert!(tidewire_bridge::filter::Filter::new(&["/cmd_*".into()], &[]).unwrap().passes("rt/cmd_vel"));
//! assert!(tidewire_bridge::filter::Filter::new(&["rq/*".into()], &[]).unwrap().passes("rq/brakeRequest"));
//! ```

use regex::{Regex, RegexSet};
use tidewire_bus::select::is_ros_service;
use tidewire_qos::names::ROS_GRAPH;

use crate::BridgeError;

/// Compiled patterns. A topic passes if an allow pattern matches and no deny pattern does. A topic
/// of ROS 2's services needs a pattern that [names it as such](tidewire_bus::select).
#[derive(Clone, Debug)]
pub struct Filter {
    allow: RegexSet,
    /// The patterns of `allow` that name ROS 2's services. Only they let a service's topics pass.
    services: RegexSet,
    deny: RegexSet,
}

impl Filter {
    /// Compiles globs. `*` stands for any run of characters, `?` for one. A pattern that begins
    /// with `/` also matches the names of ROS 2.
    ///
    /// # Errors
    /// A pattern is too large.
    pub fn new(allow: &[String], deny: &[String]) -> Result<Self, BridgeError> {
        let services: Vec<String> =
            allow.iter().filter(|pattern| is_ros_service(pattern)).cloned().collect();
        Ok(Self { allow: compile(allow)?, services: compile(&services)?, deny: compile(deny)? })
    }

    /// Whether samples of `topic` cross.
    pub fn passes(&self, topic: &str) -> bool {
        let allow = if is_ros_service(topic) { &self.services } else { &self.allow };
        // These describe one site alone.
        let is_local = topic == tidewire_bus::STEPS_TOPIC || topic == ROS_GRAPH;
        !is_local && allow.is_match(topic) && !self.deny.is_match(topic)
    }
}

fn compile(patterns: &[String]) -> Result<RegexSet, BridgeError> {
    let mut regexes = Vec::new();
    for pattern in patterns {
        let regex = glob_to_regex(pattern);
        // Each is compiled alone first, so that an error can name its pattern.
        if let Err(error) = Regex::new(&regex) {
            return Err(BridgeError::Pattern {
                pattern: pattern.clone(),
                detail: error.to_string(),
            });
        }
        regexes.push(regex);
    }

    RegexSet::new(regexes).map_err(|error| BridgeError::Pattern {
        pattern: patterns.join(" "),
        detail: error.to_string(),
    })
}

fn glob_to_regex(pattern: &str) -> String {
    let body = regex::escape(pattern).replace(r"\*", ".*").replace(r"\?", ".");
    // The topic `/cmd_vel` of ROS 2 is `rt/cmd_vel` on the bus.
    let ros_prefix = if pattern.starts_with('/') { "(rt)?" } else { "" };
    format!("^{ros_prefix}{body}$")
}
