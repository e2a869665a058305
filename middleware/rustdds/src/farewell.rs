//! Makes sure that the domain hears of the end of a participant.
//!
//! RustDDS loses that message now and then: its event loop may stop before it has sent it, and its
//! discovery thread ends without one if it is just announcing the participant. The others would keep
//! the participant for its lease of 50 seconds, and their writers could wait for its readers.

use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use tidewire_transport::dds::DdsOptions;
use tidewire_transport::{Prefix, rtps};

use crate::health::RustDdsThreads;

/// How long the threads of RustDDS may take to end. They have mostly ended already.
const MAX_THREAD_WAIT: Duration = Duration::from_secs(2);
const THREAD_POLL_INTERVAL: Duration = Duration::from_micros(200);

/// Disposes a participant in discovery when it is dropped.
pub(crate) struct Farewell {
    prefix: Prefix,
    domain: u16,
    interfaces: Vec<IpAddr>,
    threads: RustDdsThreads,
}

impl Farewell {
    pub fn new(prefix: Prefix, options: &DdsOptions, threads: RustDdsThreads) -> Self {
        let mut interfaces = options.interfaces.clone();
        if interfaces.is_empty() {
            // The unspecified address stands for the interface of the default route.
            interfaces = vec![Ipv4Addr::UNSPECIFIED.into(), Ipv4Addr::LOCALHOST.into()];
        }
        Self { prefix, domain: options.domain, interfaces, threads }
    }
}

impl Drop for Farewell {
    fn drop(&mut self) {
        // An announcement that is still being sent would bring the participant back.
        let deadline = Instant::now() + MAX_THREAD_WAIT;
        while self.threads.is_any_alive() && Instant::now() < deadline {
            std::thread::sleep(THREAD_POLL_INTERVAL);
        }

        let message = rtps::participant_dispose(&self.prefix);
        for interface in &self.interfaces {
            let IpAddr::V4(interface) = interface else { continue };
            if let Err(error) = rtps::multicast(*interface, self.domain, &message) {
                tracing::debug!(%interface, %error, "cannot announce the end of a participant");
            }
        }
    }
}
