//! Tells participants of Fast DDS that ours has left.
//!
//! They ignore Cyclone's own message, which has no key hash. Until the lease ends they would keep our endpoints matched, and go on
//! calling our port. The next ROS 2 node on this host gets that port, and would answer them even in the range LOCALHOST.

use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};

use tidewire_transport::{Prefix, rtps};

/// Sends the message of `departed` to the participants that receive user traffic at these locators.
pub(crate) fn send(departed: &Prefix, user_locators: &[SocketAddrV4]) {
    let message = rtps::participant_dispose(departed);
    for locator in user_locators {
        let discovery = SocketAddrV4::new(*locator.ip(), locator.port() - 1);
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0));
        if let Err(error) = socket.and_then(|socket| socket.send_to(&message, discovery)) {
            tracing::debug!(%discovery, %error, "cannot tell Fast DDS that a participant has left");
        }
    }
}
