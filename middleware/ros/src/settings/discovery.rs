//! Works out from the variables of ROS 2 which hosts a participant may discover.
//!
//! The *range* says how far discovery goes by itself, and *static peers* are further hosts that it
//! calls by address. Together they are the *scope*.

use std::net::{IpAddr, ToSocketAddrs};

use tidewire_bus::Backend;
use tidewire_bus::scope::{DiscoveryRange, Scope};

use super::{
    CYCLONEDDS_URI, Choices, DISCOVERY_RANGE, LOCALHOST_ONLY, NamedNetwork, STATIC_PEERS, Settings,
    SettingsError, middleware,
};

/// Finds the scope, without its security. Settings that have no effect are added to `warnings`.
pub(super) fn scope(
    settings: &Settings,
    choices: Choices,
    warnings: &mut Vec<String>,
) -> Result<Scope, SettingsError> {
    middleware::check_is_reachable(settings)?;
    let range = range(settings, warnings)?;
    let peers = peers(settings, range, warnings)?;
    if !peers.is_empty() && choices.backend == Backend::RustDds {
        return Err(SettingsError::NeedsCyclone { setting: settings.assignment(STATIC_PEERS) });
    }

    // The middleware's own restrictions matter only if discovery goes beyond this host.
    if range == DiscoveryRange::Subnet {
        middleware::check_is_unrestricted(settings, choices.backend)?;
    } else {
        warnings.extend(conflict_warning(settings, range, choices.network));
    }

    let range = if choices.only_listens { range } else { without_callers(range, &peers) };
    Ok(Scope { range, peers, security: None })
}

/// Narrows a range so that unknown hosts get no answer.
///
/// A node in the range LOCALHOST answers every host that calls its port. But a robot goes on
/// calling the port of a killed node for 20 s, and its packets are those of a static peer. A
/// program that may publish commands must not answer them (decision 35).
fn without_callers(range: DiscoveryRange, peers: &[IpAddr]) -> DiscoveryRange {
    match range {
        DiscoveryRange::Localhost if peers.is_empty() => DiscoveryRange::Loopback,
        DiscoveryRange::Localhost => DiscoveryRange::OnlyPeers,
        other => other,
    }
}

fn range(settings: &Settings, warnings: &mut Vec<String>) -> Result<DiscoveryRange, SettingsError> {
    // Humble keeps to loopback, Jazzy takes it for the range LOCALHOST, and Kilted ignores it. The
    // narrowest is safe with all.
    match settings.get(LOCALHOST_ONLY) {
        Some("1") => return Ok(DiscoveryRange::Loopback),
        None | Some("0") => {}
        Some(other) => warnings.push(format!("{LOCALHOST_ONLY}={other} has no effect: only 1 has")),
    }

    match settings.get(DISCOVERY_RANGE) {
        None | Some("SUBNET" | "SYSTEM_DEFAULT") => Ok(DiscoveryRange::Subnet),
        Some("LOCALHOST") => Ok(DiscoveryRange::Localhost),
        Some("OFF") => Err(SettingsError::DiscoveryOff),
        Some(other) => {
            warnings.push(format!(
                "{DISCOVERY_RANGE}={other} is not SUBNET, LOCALHOST, OFF or SYSTEM_DEFAULT, so it counts as LOCALHOST"
            ));
            Ok(DiscoveryRange::Localhost)
        }
    }
}

/// The static peers on other hosts. This host is in every range.
fn peers(
    settings: &Settings,
    range: DiscoveryRange,
    warnings: &mut Vec<String>,
) -> Result<Vec<IpAddr>, SettingsError> {
    let Some(list) = settings.get(STATIC_PEERS) else { return Ok(Vec::new()) };
    if range == DiscoveryRange::Loopback || settings.get(DISCOVERY_RANGE) == Some("SYSTEM_DEFAULT")
    {
        let cause = range_assignment(settings, range);
        warnings.push(format!("{STATIC_PEERS} has no effect with {cause}"));
        return Ok(Vec::new());
    }

    let mut peers = Vec::new();
    for host in list.split(';').map(str::trim).filter(|host| !host.is_empty()) {
        let address = resolve_ipv4(host).ok_or_else(|| SettingsError::UnknownPeer(host.into()))?;
        if !address.is_loopback() && !peers.contains(&address) {
            peers.push(address);
        }
    }
    Ok(peers)
}

fn resolve_ipv4(host: &str) -> Option<IpAddr> {
    let sockets = (host, 0).to_socket_addrs().ok()?;
    sockets.map(|socket| socket.ip()).find(IpAddr::is_ipv4)
}

/// The warning for a range that keeps to this host while something else may lead beyond it.
fn conflict_warning(
    settings: &Settings,
    range: DiscoveryRange,
    named: NamedNetwork,
) -> Option<String> {
    let setting = range_assignment(settings, range);
    if named == NamedNetwork::OtherHosts {
        return Some(format!("the named interfaces and peers take precedence over {setting}"));
    }
    if settings.get(CYCLONEDDS_URI).is_some() {
        return Some(format!(
            "{CYCLONEDDS_URI} is not applied, because it could reach further than {setting} allows; name peers in {STATIC_PEERS}"
        ));
    }
    None
}

/// The `NAME=value` that has led to a range, for messages.
fn range_assignment(settings: &Settings, range: DiscoveryRange) -> String {
    match range {
        DiscoveryRange::Loopback => settings.assignment(LOCALHOST_ONLY),
        _ => settings.assignment(DISCOVERY_RANGE),
    }
}
