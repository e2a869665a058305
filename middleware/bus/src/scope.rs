//! The scope of a process: how far its participants look for others, and under which security.
//! Settings of a participant's builder take precedence.
//!
//! A command that acts as a ROS 2 node imposes a scope once. It is global, because bridges, viewers
//! and Python code build participants of their own, and none of them may miss it.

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
    /// Applies this scope to all later participants of this process. Only the first call has an
    /// effect, and returns `true`.
    pub fn impose(self) -> bool {
        IMPOSED.set(self).is_ok()
    }

    pub(crate) fn imposed() -> Option<&'static Self> {
        IMPOSED.get()
    }

    /// Completes the options of a participant that names no peers, and returns its discovery range.
    /// That is `None` if the interfaces that it names replace the range.
    pub(crate) fn complete(
        &self,
        options: &mut DdsOptions,
        backend: Backend,
    ) -> Option<DiscoveryRange> {
        if options.interfaces.is_empty() {
            if self.needs_loopback_interface(backend) {
                options.interfaces.push(Ipv4Addr::LOCALHOST.into());
            }
            options.peers.clone_from(&self.peers);
            return Some(self.range);
        }

        // The peers are on other hosts, which loopback cannot reach.
        if options.interfaces.iter().all(IpAddr::is_loopback) {
            return Some(self.range);
        }

        // Without peers, naming an interface asks for multicast on it. With peers, it only says how
        // to reach them.
        if self.peers.is_empty() {
            return None;
        }
        options.peers.clone_from(&self.peers);
        Some(self.range)
    }

    /// Whether the backend keeps to the range only if loopback is its sole interface.
    fn needs_loopback_interface(&self, backend: Backend) -> bool {
        match self.range {
            DiscoveryRange::Loopback => true,
            // RustDDS multicasts on every interface that it has.
            DiscoveryRange::OnlyPeers | DiscoveryRange::Localhost => backend == Backend::RustDds,
            DiscoveryRange::Subnet => false,
        }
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
