//! Asks a new writer of Fast DDS to send its first sample again
//! (`docs/decisions/0023-first-sample-of-fast-dds.md`).
//!
//! A writer may send right after its announcement. Cyclone DDS drops the samples of a writer that
//! it does not know yet, and never requests them. So the event thread sends an ACKNACK, the request
//! for a resend, on the reader's behalf. A *locator* is an address at which a participant listens.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::time::{Duration, Instant};

use tidewire_idl::Guid;
use tidewire_transport::{Prefix, rtps};

/// The RTPS vendor id of Fast DDS.
pub(crate) const FAST_DDS: [u8; 2] = [0x01, 0x0f];

/// The time from the match to the request. Cyclone DDS accepts the writer's samples only after it
/// has reported the match. And after 10 ms it sends an ACKNACK of its own with the same count, of
/// which Fast DDS takes the first.
const REQUEST_DELAY: Duration = Duration::from_millis(2);

/// Where a participant receives user traffic, from its discovery locators as Cyclone DDS lists
/// them: `udp/10.0.0.7:7410@3,…`. Only the well-known ports are known to be one apart (RTPS 2.5,
/// 9.6.2.3).
pub(crate) fn user_locators(discovery: &str) -> Vec<SocketAddrV4> {
    discovery.split(',').filter_map(user_locator).collect()
}

fn user_locator(discovery_locator: &str) -> Option<SocketAddrV4> {
    let address = discovery_locator.strip_prefix("udp/")?.split('@').next()?;
    let address: SocketAddrV4 = address.parse().ok()?;

    let offset_in_domain = address.port().checked_sub(rtps::PORT_BASE)? % rtps::DOMAIN_GAIN;
    let is_well_known =
        offset_in_domain >= rtps::UNICAST_OFFSET && offset_in_domain.is_multiple_of(2);
    if !is_well_known || address.ip().is_multicast() {
        return None;
    }
    Some(SocketAddrV4::new(*address.ip(), address.port().checked_add(1)?))
}

struct ScheduledRequest {
    due: Instant,
    message: Vec<u8>,
    locators: Vec<SocketAddrV4>,
}

/// The requests that are not sent yet, the oldest first.
#[derive(Default)]
pub(crate) struct FirstSampleRequests(VecDeque<ScheduledRequest>);

impl FirstSampleRequests {
    /// Schedules a request to a writer that `reader` has just matched.
    pub fn add(&mut self, reader: Guid, writer: Guid, locators: Vec<SocketAddrV4>) {
        let message = acknack(reader, writer);
        self.0.push_back(ScheduledRequest {
            due: Instant::now() + REQUEST_DELAY,
            message,
            locators,
        });
    }

    pub fn next_due(&self) -> Option<Instant> {
        self.0.front().map(|request| request.due)
    }

    pub fn send_due(&mut self) {
        while self.next_due().is_some_and(|due| due <= Instant::now())
            && let Some(request) = self.0.pop_front()
        {
            for locator in request.locators {
                if let Err(error) = send_datagram(&request.message, locator) {
                    tracing::debug!(%locator, %error, "cannot request a writer's first sample");
                }
            }
        }
    }
}

/// Sends one message past Cyclone DDS, from a temporary socket.
pub(crate) fn send_datagram(message: &[u8], locator: SocketAddrV4) -> std::io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.send_to(message, locator)?;
    Ok(())
}

/// An RTPS message in which `reader` lacks sequence number 1 of `writer` (RTPS 2.5, 9.4.5.2).
///
/// IMPORTANT: it must not ask for further numbers. Fast DDS answers a request for the one that it
/// writes next with a GAP.
fn acknack(reader: Guid, writer: Guid) -> Vec<u8> {
    // These submessage headers have an id, flags and a little-endian length. The ACKNACK is final:
    // a heartbeat would make Cyclone DDS skip the sample.
    const INFO_DST: [u8; 4] = [0x0e, 0x01, 12, 0];
    const ACKNACK: [u8; 4] = [0x06, 0x03, 28, 0];

    let (reader_prefix, reader_id) = reader.0.split_at(size_of::<Prefix>());
    let (writer_prefix, writer_id) = writer.0.split_at(size_of::<Prefix>());
    [
        &rtps::header(5, reader_prefix)[..],
        &INFO_DST,
        writer_prefix,
        &ACKNACK,
        reader_id,
        writer_id,
        // The set of missing numbers starts at 1, given as a high and a low half.
        &0_u32.to_le_bytes(),
        &1_u32.to_le_bytes(),
        // Its bitmap has one bit, which is set. Bits count from the highest.
        &1_u32.to_le_bytes(),
        &(1_u32 << 31).to_le_bytes(),
        // The count, by which the writer recognises a repeated ACKNACK.
        &0_u32.to_le_bytes(),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_known_unicast_ports_give_a_locator() {
        let listed = "udp/10.0.0.7:7412@3,udp/239.255.0.1:7650@3,udp/10.0.0.7:5000@3,\
                      udp/10.0.0.7:7411@3,tcp/10.0.0.7:7410@3,udp/127.0.0.1:7660";
        let found: Vec<_> = user_locators(listed).iter().map(ToString::to_string).collect();
        assert_eq!(found, ["10.0.0.7:7413", "127.0.0.1:7661"]);
    }
}
