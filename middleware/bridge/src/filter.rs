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

/// Compiled patterns. A topic passes if an allow pattern matches and no deny pattern does. A topic of ROS 2's services needs
/// a pattern that [names it as such](tidewire_bus::select).
#[derive(Clone, Debug)]
pub struct Filter {
    allow: RegexSet,
    /// Those of `allow` that name ROS 2's services.
    services: RegexSet,
    deny: RegexSet,
}

impl Filter {
    /// `*` stands for any run of characters, `?` for one. A pattern that begins with `/` also matches the names of ROS 2.
    ///
    /// # Errors
    /// Too large a pattern.
    pub fn new(allow: &[String], deny: &[String]) -> Result<Self, BridgeError> {
        let services: Vec<String> = allow.iter().filter(|it| is_ros_service(it)).cloned().collect();
        Ok(Self { allow: set(allow)?, services: set(&services)?, deny: set(deny)? })
    }

    /// Whether samples of `topic` cross.
    pub fn passes(&self, topic: &str) -> bool {
        let allow = if is_ros_service(topic) { &self.services } else { &self.allow };
        // These describe one site alone.
        let is_local = topic == tidewire_bus::STEPS_TOPIC || topic == ROS_GRAPH;
        !is_local && allow.is_match(topic) && !self.deny.is_match(topic)
    }
}

fn set(patterns: &[String]) -> Result<RegexSet, BridgeError> {
    let regex = |pattern: &String| {
        let body = regex::escape(pattern).replace(r"\*", ".*").replace(r"\?", ".");
        let ros_prefix = if pattern.starts_with('/') { "(rt)?" } else { "" };
        let text = format!("^{ros_prefix}{body}$");
        Regex::new(&text).map(|_| text).map_err(|error| BridgeError::Pattern {
            pattern: pattern.clone(),
            detail: error.to_string(),
        })
    };
    let texts = patterns.iter().map(regex).collect::<Result<Vec<_>, _>>()?;
    RegexSet::new(texts).map_err(|error| BridgeError::Pattern {
        pattern: patterns.join(" "),
        detail: error.to_string(),
    })
}
