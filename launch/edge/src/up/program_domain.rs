//! Hands the DDS domain of a launch file to its external programs, through their environment.

use std::ffi::OsString;
use std::process::Command;

use tidewire_graph::{Deployment, Node};

/// Tidewire's commands and libraries read the first, and ROS 2 reads the second.
pub const DOMAIN_VARIABLES: [&str; 2] = ["TIDEWIRE_DOMAIN", "ROS_DOMAIN_ID"];

const CYCLONE_VARIABLE: &str = "CYCLONEDDS_URI";

/// Returns the domain that a program is told, or `None` if its environment stays as it is.
pub fn to_pass(deployment: &Deployment, node: &Node) -> Option<u16> {
    // A file that is silent about domains must not move a robot's programs into domain 0.
    let is_named =
        deployment.wishes.get(&node.name).is_some_and(|placement| placement.names_domain);
    if !is_named && node.domain == 0 {
        return None;
    }
    // If the node's `env` sets one variable, our value in the other could take precedence over it.
    let chooses_another = node.env.iter().any(|(name, value)| {
        DOMAIN_VARIABLES.contains(&name.as_str()) && *value != node.domain.to_string()
    });
    if chooses_another { None } else { Some(node.domain) }
}

/// Sets the variables. This runs on the program's host, whose configuration of Cyclone DDS must
/// stay in force.
pub fn pass(domain: u16, node_env: &[(String, String)], command: &mut Command) {
    for name in DOMAIN_VARIABLES {
        command.env(name, domain.to_string());
    }

    let mut configuration = match node_env.iter().find(|(name, _)| name == CYCLONE_VARIABLE) {
        Some((_, value)) => OsString::from(value),
        None => std::env::var_os(CYCLONE_VARIABLE).unwrap_or_default(),
    };
    if !configuration.is_empty() {
        configuration.push(",");
    }
    // The first id in its configuration is the default domain of Cyclone DDS.
    configuration.push(format!("<CycloneDDS><Domain Id=\"{domain}\"/></CycloneDDS>"));
    command.env(CYCLONE_VARIABLE, configuration);
}
