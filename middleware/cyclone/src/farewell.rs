//! Tells participants of Fast DDS that ours has left.
//!
//! They ignore Cyclone's own message, which has no key hash. Until the lease ends they would keep
//! our endpoints matched, and go on calling our port. The next ROS 2 node on this host gets that
//! port, and would answer them even in the range LOCALHOST.

use std::net::SocketAddrV4;

use tidewire_transport::{Prefix, rtps};

use crate::first_sample::send_datagram;

/// Disposes the participant `departed` for those that receive user traffic at these addresses.
pub(crate) fn send(departed: &Prefix, user_locators: &[SocketAddrV4]) {
    let message = rtps::participant_dispose(departed);
    for locator in user_locators {
        // With the well-known ports, discovery is one below user traffic.
        let discovery = SocketAddrV4::new(*locator.ip(), locator.port() - 1);
        if let Err(error) = send_datagram(&message, discovery) {
            tracing::debug!(%discovery, %error, "cannot tell Fast DDS that a participant has left");
        }
    }
}
