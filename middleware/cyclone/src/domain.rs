//! One Cyclone DDS domain per participant. A domain has one configuration and one network stack,
//! and two participants of a process may need different ones, or to communicate over the network.

use std::ffi::{CStr, CString, c_void};
use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};

use cyclors::{
    DDS_LC_ERROR, DDS_LC_FATAL, DDS_RETCODE_PRECONDITION_NOT_MET, dds_entity_t, dds_log_data_t,
};
use tidewire_transport::dds::{DdsError, DdsOptions, DiscoveryRange};
use tidewire_transport::rtps::{self, UNICAST_OFFSET};

use crate::security::{self, Fault};
use crate::sys::reason;

/// Highest participant number on one host: a domain has 250 ports (RTPS 2.5, 9.6.2.3).
const MAX_INDEX: u16 = 119;

/// ROS 2 nodes call this many participant numbers on the host of a static peer.
const CALLED_INDEXES: u16 = 32;

/// Each participant number has a port for discovery and one for data.
const PORTS_PER_INDEX: u16 = 2;

/// IMPORTANT: with more interfaces, the receive thread of Cyclone DDS 11.0.1 would wait for over eight descriptors. Its table then
/// moves while epoll still points into it, and the process crashes. One socket for discovery and data keeps them at eight.
const MAX_INTERFACES_WITH_DATA_SOCKET: usize = 3;

/// Unacknowledged bytes at which a RELIABLE writer blocks: Cyclone's default maximum, used from the start.
pub(crate) const WINDOW_BYTES: usize = 500_000;

/// Our overrides of Cyclone's defaults. A writer whose window is half full requests acknowledgments
/// every 200 µs instead of every 5 ms, so that listeners rarely find it full. The window does not
/// shrink after a loss, because [`Window`](crate::writer::Window) could not track that.
///
/// Participants use the well-known ports, as on RustDDS, since unicast discovery and firewall rules
/// rely on them. A socket requests a buffer for a camera frame, and accepts what the kernel allows.
/// Fast DDS 3 leaves the `try_construct` bits of sequence elements at zero; without the option, its
/// types that have a sequence match no endpoint that announces a type.
fn defaults() -> String {
    format!(
        "<CycloneDDS><Domain Id=\"any\">\
         <Compatibility><AllowInvalidTryConstruct>true</AllowInvalidTryConstruct></Compatibility>\
         <Discovery><ParticipantIndex>auto</ParticipantIndex>\
         <MaxAutoParticipantIndex>{MAX_INDEX}</MaxAutoParticipantIndex></Discovery>\
         <Internal><SocketReceiveBufferSize max=\"8 MiB\"/>\
         <HeartbeatInterval min=\"200 us\" minsched=\"200 us\">100 ms</HeartbeatInterval>\
         <Watermarks><WhcHigh>{WINDOW_BYTES} B</WhcHigh><WhcHighInit>{WINDOW_BYTES} B</WhcHighInit>\
         <WhcAdaptive>false</WhcAdaptive></Watermarks>\
         </Internal></Domain></CycloneDDS>"
    )
}

/// A domain of Cyclone's, with its threads and sockets, for one participant.
pub(crate) struct Domain {
    /// Cyclone's internal domain id, not the one on the wire: see [`config`].
    pub id: u32,
    entity: dds_entity_t,
}

/// Above the ids on the wire, which secured domains use.
static NEXT: AtomicU32 = AtomicU32::new(1000);

impl Domain {
    /// A new domain for `options`.
    ///
    /// Permissions are checked against the internal id, so a secured domain must use the one on the
    /// wire. A process can therefore have only one secured participant per domain.
    pub fn new(options: &DdsOptions, range: Option<DiscoveryRange>) -> Result<Self, DdsError> {
        static LOGGING: Once = Once::new();
        LOGGING.call_once(|| {
            // SAFETY: a static function that needs no argument.
            unsafe { cyclors::dds_set_log_sink(Some(log), std::ptr::null_mut()) }
        });
        let mut theirs = std::env::var("CYCLONEDDS_URI").unwrap_or_default();
        if let Some(fault) = security::elsewhere(&theirs) {
            return Err(fault.in_domain(options.domain));
        }
        // IMPORTANT: Cyclone DDS adds its peers and interfaces to ours, so they would lead out of a local range.
        if is_local(range) {
            theirs.clear();
        }
        let text = CString::new(config(options, range, &theirs))
            .map_err(|error| joining(options, error.to_string()))?;
        let id = match options.security {
            Some(_) => u32::from(options.domain),
            None => NEXT.fetch_add(1, Ordering::Relaxed),
        };
        // SAFETY: the text is read before the call returns.
        match unsafe { cyclors::dds_create_domain(id, text.as_ptr()) } {
            DDS_RETCODE_PRECONDITION_NOT_MET if options.security.is_some() => {
                let reason = "this process has a secured participant in it already".to_owned();
                let remedy = "use that one, or another process: there can be one of each domain";
                Err(Fault { reason, remedy }.in_domain(options.domain))
            }
            code if code < 0 && !theirs.is_empty() => Err(joining(
                options,
                format!("{} (CYCLONEDDS_URI is set: is it valid?)", reason(code)),
            )),
            code if code < 0 => Err(joining(options, reason(code))),
            entity => Ok(Self { id, entity }),
        }
    }
}

impl Drop for Domain {
    fn drop(&mut self) {
        // SAFETY: ours; its participant is gone.
        unsafe { cyclors::dds_delete(self.entity) };
    }
}

fn is_local(range: Option<DiscoveryRange>) -> bool {
    range.is_some_and(|range| range != DiscoveryRange::Subnet)
}

/// The lowest participant number that we may take. Above those that ROS 2 nodes call, only our own calls lead to other hosts.
fn first_index(range: Option<DiscoveryRange>) -> u16 {
    if range == Some(DiscoveryRange::OnlyPeers) { CALLED_INDEXES } else { 0 }
}

/// Cyclone DDS counts participants from 0, so the ports are shifted to make that `first_index`.
fn ports(options: &DdsOptions, first_index: u16) -> String {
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

/// The addresses by which a host's participants are called. A bare address stands for the numbers from `first_index` on.
fn peer_addresses(host: IpAddr, domain: u16, first_index: u16) -> Vec<String> {
    let first_port = rtps::first_port(domain) + u32::from(UNICAST_OFFSET);
    let lower_ports = (0..first_index).map(|index| first_port + u32::from(PORTS_PER_INDEX * index));
    let mut addresses: Vec<String> = lower_ports.map(|port| format!("{host}:{port}")).collect();
    addresses.push(host.to_string());
    addresses
}

/// In seconds, if it is not Cyclone's default. By that, a peer that starts later or misses our first call is called again after 30 s.
fn announcement_period(
    options: &DdsOptions,
    range: Option<DiscoveryRange>,
    theirs: &str,
) -> Option<u32> {
    const OF_FAST_DDS: u32 = 3;
    const TO_KNOWN_PARTICIPANTS: u32 = 8;
    if is_local(range) {
        Some(OF_FAST_DDS)
    } else if !options.peers.is_empty() && theirs.is_empty() {
        Some(TO_KNOWN_PARTICIPANTS)
    } else {
        None
    }
}

/// Cyclone's XML configuration. Each domain has a unique internal id, and announces the real one.
/// `theirs`, the value of `CYCLONEDDS_URI`, applies where we set nothing.
fn config(options: &DdsOptions, range: Option<DiscoveryRange>, theirs: &str) -> String {
    let mut general = String::new();
    if !options.interfaces.is_empty() {
        general.push_str("<Interfaces>");
        for address in &options.interfaces {
            // Cyclone DDS sends to peers from the interface of highest priority, by default loopback. Other hosts cannot be reached
            // from there. But RustDDS on loopback alone answers only participants that it has first heard from there.
            let is_last = address.is_loopback() && !options.peers.is_empty();
            let priority = if is_last { " priority=\"-1\"" } else { "" };
            let _ = write!(general, "<NetworkInterface address=\"{address}\"{priority}/>");
        }
        general.push_str("</Interfaces>");
    }
    let mut discovery = format!("<ExternalDomainId>{}</ExternalDomainId>", options.domain);
    let first_index = first_index(range);
    discovery.push_str(&ports(options, first_index));
    if let Some(seconds) = announcement_period(options, range, theirs) {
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
    // Loopback has no multicast, so its participants are discovered by unicast.
    let loopback = options.interfaces.iter().find(|address| address.is_loopback());
    if loopback.is_some() || !options.peers.is_empty() {
        discovery.push_str("<Peers>");
        for host in options.peers.iter().chain(loopback) {
            // By default Cyclone DDS gives up on a peer after 30 s, and would miss a robot that boots later.
            let must_keep_asking = is_local(range) || options.peers.contains(host);
            let pruning = if must_keep_asking { " PruneDelay=\"inf\"" } else { "" };
            for address in peer_addresses(*host, options.domain, first_index) {
                let _ = write!(discovery, "<Peer Address=\"{address}\"{pruning}/>");
            }
        }
        discovery.push_str("</Peers>");
    }
    let ours = format!(
        "<CycloneDDS><Domain Id=\"any\"><General>{general}</General>\
         <Discovery>{discovery}</Discovery></Domain></CycloneDDS>"
    );
    let defaults = defaults();
    if theirs.is_empty() {
        format!("{defaults},{ours}")
    } else {
        format!("{defaults},{theirs},{ours}")
    }
}

pub(crate) fn joining(options: &DdsOptions, reason: String) -> DdsError {
    let port = rtps::first_port(options.domain);
    DdsError::Join { domain: options.domain, port, reason }
}

unsafe extern "C" fn log(_argument: *mut c_void, data: *const dds_log_data_t) {
    // SAFETY: valid for the length of the call; the message is a C string.
    let (priority, message) = unsafe {
        let data = &*data;
        (data.priority, CStr::from_ptr(data.message).to_string_lossy())
    };
    let message = message.trim_end();
    if priority & (DDS_LC_FATAL | DDS_LC_ERROR) == 0 {
        tracing::warn!("Cyclone DDS: {message}");
    } else if !security::capture(message) {
        tracing::error!("Cyclone DDS: {message}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_switch_multicast_off_and_interfaces_are_named() {
        let mut options = DdsOptions::new(42, "a");
        assert!(!config(&options, None, "").contains("AllowMulticast"));
        options.peers = vec!["10.0.0.7".parse().unwrap()];
        options.interfaces = vec!["127.0.0.1".parse().unwrap()];
        let text = config(&options, None, "");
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
