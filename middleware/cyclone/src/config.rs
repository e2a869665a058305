//! Writes the XML configuration of a participant's Cyclone DDS domain.
//!
//! It has three layers, of which a later one overrides an earlier: our defaults, the user's
//! `CYCLONEDDS_URI`, and what the participant's options ask for.
//!
//! The participants of a host are numbered, and that number, or *index*, determines their UDP
//! ports. Without multicast, a participant finds others by *calling* the ports of each index on its
//! *peers*, a fixed list of hosts. See `docs/decisions/0035-localhost-stays-local.md`.

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

use tidewire_transport::dds::{DdsOptions, DiscoveryRange};
use tidewire_transport::rtps::{self, UNICAST_OFFSET};

/// Highest participant number on one host: a domain has 250 ports (RTPS 2.5, 9.6.2.3).
const MAX_INDEX: u16 = 119;

/// ROS 2 nodes call this many participant numbers on the host of a static peer.
const CALLED_INDEXES: u16 = 32;

/// Each participant number has a port for discovery and one for data.
const PORTS_PER_INDEX: u16 = 2;

/// IMPORTANT: with more interfaces, the receive thread of Cyclone DDS 11.0.1 would wait for over
/// eight descriptors. Its table then moves while epoll still points into it, and the process
/// crashes. One socket for discovery and data keeps them at eight.
const MAX_INTERFACES_WITH_DATA_SOCKET: usize = 3;

/// Unacknowledged bytes at which a RELIABLE writer blocks: Cyclone's default maximum, used from the
/// start.
pub(crate) const WINDOW_BYTES: usize = 500_000;

/// Keeps the last message of a security handshake in a datagram of its own.
///
/// By default a reader's first ACKNACK is due 10 ms after its match. On a busy machine, that of the
/// key exchange is then sent in front of that message. Fast DDS cannot decrypt it yet, and drops the
/// whole datagram. Cyclone DDS 11.0.1 never repeats the message, so the two would not connect.
const LATE_FIRST_ACKNOWLEDGMENT: &str = "<PreEmptiveAckDelay>1 s</PreEmptiveAckDelay>";

/// The whole configuration. `user_config` is the value of `CYCLONEDDS_URI`, and may be empty.
pub(crate) fn config_xml(
    options: &DdsOptions,
    range: Option<DiscoveryRange>,
    user_config: &str,
) -> String {
    let defaults = defaults_xml(options);
    let overrides = overrides_xml(options, range, user_config);
    if user_config.is_empty() {
        format!("{defaults},{overrides}")
    } else {
        format!("{defaults},{user_config},{overrides}")
    }
}

/// Our overrides of Cyclone's defaults. A writer whose window is half full requests acknowledgments
/// every 200 µs instead of every 5 ms, so that listeners rarely find it full. The window does not
/// shrink after a loss, because [`SendWindow`](crate::writer::SendWindow) could not track that.
///
/// Participants use the well-known ports, as on RustDDS, since unicast discovery and firewall rules
/// rely on them. A socket requests a buffer for a camera frame, and accepts what the kernel allows.
/// Fast DDS 3 leaves the `try_construct` bits of sequence elements at zero; without the option, its
/// types that have a sequence match no endpoint that announces a type.
fn defaults_xml(options: &DdsOptions) -> String {
    let handshake = if options.security.is_some() { LATE_FIRST_ACKNOWLEDGMENT } else { "" };
    format!(
        "<CycloneDDS><Domain Id=\"any\">\
         <Compatibility><AllowInvalidTryConstruct>true</AllowInvalidTryConstruct></Compatibility>\
         <Discovery><ParticipantIndex>auto</ParticipantIndex>\
         <MaxAutoParticipantIndex>{MAX_INDEX}</MaxAutoParticipantIndex></Discovery>\
         <Internal>{handshake}<SocketReceiveBufferSize max=\"8 MiB\"/>\
         <HeartbeatInterval min=\"200 us\" minsched=\"200 us\">100 ms</HeartbeatInterval>\
         <Watermarks><WhcHigh>{WINDOW_BYTES} B</WhcHigh><WhcHighInit>{WINDOW_BYTES} B</WhcHighInit>\
         <WhcAdaptive>false</WhcAdaptive></Watermarks>\
         </Internal></Domain></CycloneDDS>"
    )
}

/// The settings that follow from the participant's options.
fn overrides_xml(options: &DdsOptions, range: Option<DiscoveryRange>, user_config: &str) -> String {
    let mut general = interfaces_xml(options);

    // Each domain has a unique internal id, and announces the real one.
    let mut discovery = format!("<ExternalDomainId>{}</ExternalDomainId>", options.domain);
    let first_index = first_index(range);
    discovery.push_str(&ports_xml(options, first_index));
    if let Some(seconds) = announcement_period(options, range, user_config) {
        let _ = write!(discovery, "<SPDPInterval>{seconds} s</SPDPInterval>");
    }

    let peers_replace_multicast = range.is_none() && !options.peers.is_empty();
    if is_local(range) || peers_replace_multicast {
        general.push_str("<AllowMulticast>false</AllowMulticast>");
        let max_index = MAX_INDEX - first_index;
        let _ = write!(
            discovery,
            "<ParticipantIndex>auto</ParticipantIndex>\
             <MaxAutoParticipantIndex>{max_index}</MaxAutoParticipantIndex>"
        );
    }
    discovery.push_str(&peers_xml(options, range));

    format!(
        "<CycloneDDS><Domain Id=\"any\"><General>{general}</General>\
         <Discovery>{discovery}</Discovery></Domain></CycloneDDS>"
    )
}

/// The network interfaces to use, or nothing if the options name none.
fn interfaces_xml(options: &DdsOptions) -> String {
    if options.interfaces.is_empty() {
        return String::new();
    }

    let mut xml = String::from("<Interfaces>");
    for address in &options.interfaces {
        // Cyclone DDS sends to peers from the interface of highest priority, by default loopback.
        // Other hosts cannot be reached from there. But RustDDS on loopback alone answers only
        // participants that it has first heard from there.
        let has_lowest_priority = address.is_loopback() && !options.peers.is_empty();
        let priority = if has_lowest_priority { " priority=\"-1\"" } else { "" };
        let _ = write!(xml, "<NetworkInterface address=\"{address}\"{priority}/>");
    }
    xml + "</Interfaces>"
}

/// The addresses to call by unicast, or nothing if there are none.
fn peers_xml(options: &DdsOptions, range: Option<DiscoveryRange>) -> String {
    // Loopback has no multicast, so its participants are discovered by unicast.
    let loopback = options.interfaces.iter().find(|address| address.is_loopback());
    if loopback.is_none() && options.peers.is_empty() {
        return String::new();
    }

    let first_index = first_index(range);
    let mut xml = String::from("<Peers>");
    for host in options.peers.iter().chain(loopback) {
        // By default Cyclone DDS gives up on a peer after 30 s, and would miss a robot that boots
        // later.
        let must_keep_asking = is_local(range) || options.peers.contains(host);
        let pruning = if must_keep_asking { " PruneDelay=\"inf\"" } else { "" };
        for address in peer_addresses(*host, options.domain, first_index) {
            let _ = write!(xml, "<Peer Address=\"{address}\"{pruning}/>");
        }
    }
    xml + "</Peers>"
}

/// One more address to call, as a fragment that follows a whole configuration.
pub(crate) fn further_peer_xml(address: SocketAddr) -> String {
    format!(
        ",<CycloneDDS><Domain Id=\"any\"><Discovery><Peers><Peer Address=\"{address}\"/></Peers>\
         </Discovery></Domain></CycloneDDS>"
    )
}

/// Whether discovery is limited to this host and the named peers.
pub(crate) fn is_local(range: Option<DiscoveryRange>) -> bool {
    range.is_some_and(|range| range != DiscoveryRange::Subnet)
}

/// The lowest participant number that we may take. Above those that ROS 2 nodes call, only our own
/// calls lead to other hosts.
fn first_index(range: Option<DiscoveryRange>) -> u16 {
    if range == Some(DiscoveryRange::OnlyPeers) { CALLED_INDEXES } else { 0 }
}

/// The unicast port offsets, or nothing if the defaults do. Cyclone DDS counts participants from 0,
/// so the ports are shifted to make that `first_index`.
fn ports_xml(options: &DdsOptions, first_index: u16) -> String {
    let has_data_socket = options.interfaces.len() <= MAX_INTERFACES_WITH_DATA_SOCKET;
    if first_index == 0 && has_data_socket {
        return String::new();
    }
    let discovery = UNICAST_OFFSET + PORTS_PER_INDEX * first_index;
    let data = discovery + u16::from(has_data_socket);
    format!(
        "<Ports><UnicastMetaOffset>{discovery}</UnicastMetaOffset>\
         <UnicastDataOffset>{data}</UnicastDataOffset></Ports>"
    )
}

/// The addresses by which a host's participants are called. A bare address stands for the numbers
/// from `first_index` on.
fn peer_addresses(host: IpAddr, domain: u16, first_index: u16) -> Vec<String> {
    let first_port = rtps::first_port(domain) + u32::from(UNICAST_OFFSET);
    let lower_ports = (0..first_index).map(|index| first_port + u32::from(PORTS_PER_INDEX * index));
    let mut addresses: Vec<String> = lower_ports.map(|port| format!("{host}:{port}")).collect();
    addresses.push(host.to_string());
    addresses
}

/// The seconds between a participant's announcements, or `None` for Cyclone's default. By that
/// default, a peer that starts later or misses our first call is called again only after 30 s.
fn announcement_period(
    options: &DdsOptions,
    range: Option<DiscoveryRange>,
    user_config: &str,
) -> Option<u32> {
    const FAST_DDS_PERIOD_SECS: u32 = 3;
    const KNOWN_PARTICIPANTS_PERIOD_SECS: u32 = 8;
    if is_local(range) {
        Some(FAST_DDS_PERIOD_SECS)
    } else if !options.peers.is_empty() && user_config.is_empty() {
        Some(KNOWN_PARTICIPANTS_PERIOD_SECS)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_secured_participants_delay_their_first_acknowledgment() {
        let mut options = DdsOptions::new(42, "a");
        assert!(!config_xml(&options, None, "").contains("PreEmptiveAckDelay"));
        options.security = Some(tidewire_qos::Security::in_folder("keys"));
        assert!(config_xml(&options, None, "").contains("PreEmptiveAckDelay"));
    }

    #[test]
    fn peers_switch_multicast_off_and_interfaces_are_named() {
        let mut options = DdsOptions::new(42, "a");
        assert!(!config_xml(&options, None, "").contains("AllowMulticast"));
        options.peers = vec!["10.0.0.7".parse().unwrap()];
        options.interfaces = vec!["127.0.0.1".parse().unwrap()];
        let text = config_xml(&options, None, "");
        for part in [
            "<ExternalDomainId>42</ExternalDomainId>",
            "<AllowMulticast>false</AllowMulticast>",
            "<SPDPInterval>8 s</SPDPInterval>",
            "<Peer Address=\"10.0.0.7\" PruneDelay=\"inf\"/>",
            "<Peer Address=\"127.0.0.1\"/>",
            "<NetworkInterface address=\"127.0.0.1\" priority=\"-1\"/>",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}
