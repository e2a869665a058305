//! Which topics a pattern selects for reading or writing.
//!
//! ROS 2 carries the requests and replies of services and actions on topics that begin with `rq/`
//! and `rr/`. Another reader of requests makes the service unavailable to its clients, and another
//! writer calls it. So only a pattern that begins in the same way selects such a topic.
//!
//! ```
//! use tidewire_bus::select::selects;
//!
//! assert!(selects("*", "rt/chatter") && selects("/chat*", "rt/chatter"));
//! assert!(!selects("*", "rq/brakeRequest") && !selects("r?/*", "rr/brakeReply"));
//! assert!(selects("rq/*", "rq/brakeRequest"));
//! ```

use tidewire_qos::names::matches;

/// Whether a name or pattern refers to the topics of ROS 2 services and actions.
pub fn is_ros_service(name: &str) -> bool {
    name.starts_with("rq/") || name.starts_with("rr/")
}

/// Whether a name or a shell pattern selects `topic`.
pub fn selects(pattern: &str, topic: &str) -> bool {
    if is_ros_service(topic) && !is_ros_service(pattern) {
        return false;
    }
    pattern == topic || matches(pattern, topic)
}
