//! Whom all participants of a process may reach, unless their builders say otherwise.
//!
//! A command that acts as a ROS 2 node imposes a scope once. Bridges, viewers and Python code build participants of their own, and
//! none of them can miss it.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::OnceLock;

use tidewire_qos::Security;
use tidewire_transport::dds::DdsOptions;
pub use tidewire_transport::dds::DiscoveryRange;

use crate::backend::Backend;

static IMPOSED: OnceLock<Scope> = OnceLock::new();

/// The discovery and the security of participants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    pub range: DiscoveryRange,
    /// Other hosts, which are discovered by unicast in addition to the range.
    pub peers: Vec<IpAddr>,
    pub security: Option<Security>,
}

impl Scope {
    /// Applies it to all later participants of this process. Only the first call has an effect, and returns `true`.
    pub fn impose(self) -> bool {
        IMPOSED.set(self).is_ok()
    }

    pub(crate) fn imposed() -> Option<&'static Self> {
        IMPOSED.get()
    }

    /// Completes the options of a participant that names no peers. Returns `None` if its interfaces replace the range.
    pub(crate) fn complete(
        &self,
        options: &mut DdsOptions,
        backend: Backend,
    ) -> Option<DiscoveryRange> {
        if options.interfaces.is_empty() {
            // RustDDS multicasts on every interface that it has.
            let needs_loopback = match self.range {
                DiscoveryRange::Loopback => true,
                DiscoveryRange::OnlyPeers | DiscoveryRange::Localhost => {
                    backend == Backend::RustDds
                }
                DiscoveryRange::Subnet => false,
            };
            if needs_loopback {
                options.interfaces.push(Ipv4Addr::LOCALHOST.into());
            }
        } else if options.interfaces.iter().all(IpAddr::is_loopback) {
            return Some(self.range);
        } else if self.peers.is_empty() {
            return None;
        }
        // Named interfaces get here only with peers. They are then the way to those, and no request for multicast.
        options.peers.clone_from(&self.peers);
        Some(self.range)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
    const ETHERNET: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    const ROBOT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 7));

    /// The range and the peers of a participant that names an interface in the range LOCALHOST.
    fn on_interface(interface: IpAddr, peers: &[IpAddr]) -> (Option<DiscoveryRange>, Vec<IpAddr>) {
        let scope = Scope { range: DiscoveryRange::Localhost, peers: peers.into(), security: None };
        let mut options = DdsOptions::new(0, "a");
        options.interfaces.push(interface);
        (scope.complete(&mut options, Backend::Cyclone), options.peers)
    }

    #[test]
    fn a_named_interface_wins_only_where_it_contradicts_the_scope() {
        let localhost = Some(DiscoveryRange::Localhost);
        assert_eq!(on_interface(ETHERNET, &[]), (None, vec![]));
        assert_eq!(on_interface(ETHERNET, &[ROBOT]), (localhost, vec![ROBOT]));
        assert_eq!(on_interface(LOOPBACK, &[ROBOT]), (localhost, vec![]));
    }
}
