//! Asks a new writer of Fast DDS to send its first sample again (`docs/decisions/0023-first-sample-of-fast-dds.md`).

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::time::{Duration, Instant};

use tidewire_idl::Guid;
use tidewire_transport::rtps;

pub(crate) const FAST_DDS: [u8; 2] = [0x01, 0x0f];

/// From the match to the request. Cyclone DDS accepts the writer's samples only after it has reported the match. And after 10 ms
/// it sends an ACKNACK of its own with the same count, of which Fast DDS takes the first.
const DELAY: Duration = Duration::from_millis(2);

/// Where a participant receives user traffic, from its discovery locators as Cyclone DDS lists them: `udp/10.0.0.7:7410@3,…`.
/// Only the well-known ports are known to be one apart (RTPS 2.5, 9.6.2.3).
pub(crate) fn user_locators(discovery: &str) -> Vec<SocketAddrV4> {
    let user = |locator: &str| {
        let address: SocketAddrV4 =
            locator.strip_prefix("udp/")?.split('@').next()?.parse().ok()?;
        let offset = address.port().checked_sub(rtps::PORT_BASE)? % rtps::DOMAIN_GAIN;
        let is_well_known = offset >= rtps::UNICAST_OFFSET
            && offset.is_multiple_of(2)
            && !address.ip().is_multicast();
        let port = address.port().checked_add(1).filter(|_| is_well_known)?;
        Some(SocketAddrV4::new(*address.ip(), port))
    };
    discovery.split(',').filter_map(user).collect()
}

struct Request {
    due: Instant,
    message: Vec<u8>,
    locators: Vec<SocketAddrV4>,
}

/// The requests that are not sent yet, the oldest first.
#[derive(Default)]
pub(crate) struct Requests(VecDeque<Request>);

impl Requests {
    pub fn add(&mut self, reader: Guid, writer: Guid, locators: Vec<SocketAddrV4>) {
        let message = acknack(reader, writer);
        self.0.push_back(Request { due: Instant::now() + DELAY, message, locators });
    }

    pub fn next(&self) -> Option<Instant> {
        self.0.front().map(|request| request.due)
    }

    pub fn send_due(&mut self) {
        while self.next().is_some_and(|due| due <= Instant::now())
            && let Some(request) = self.0.pop_front()
        {
            for locator in request.locators {
                let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0));
                if let Err(error) = socket.and_then(|it| it.send_to(&request.message, locator)) {
                    tracing::debug!(%locator, %error, "cannot request a writer's first sample");
                }
            }
        }
    }
}

/// An RTPS message in which `reader` lacks sequence number 1 of `writer` (RTPS 2.5, 9.4.5.2).
///
/// IMPORTANT: no further numbers. Fast DDS answers a request for the one that it writes next with a GAP.
fn acknack(reader: Guid, writer: Guid) -> Vec<u8> {
    // Little endian, with their lengths. The ACKNACK is final: a heartbeat would make Cyclone DDS skip the sample.
    const INFO_DST: [u8; 4] = [0x0e, 0x01, 12, 0];
    const ACKNACK: [u8; 4] = [0x06, 0x03, 28, 0];
    let (base_high, base_low, bits, bitmap, count) = (0, 1, 1, 1 << 31, 0);
    let numbers = [base_high, base_low, bits, bitmap, count].map(u32::to_le_bytes);
    let ((from, reader), (to, writer)) = (reader.0.split_at(12), writer.0.split_at(12));
    let header = rtps::header(5, from);
    [&header[..], &INFO_DST, to, &ACKNACK, reader, writer, numbers.as_flattened()].concat()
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
