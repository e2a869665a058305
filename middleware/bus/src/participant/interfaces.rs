//! Finds the IPv4 network interfaces that DDS uses: those that the user names, or a default set.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use nix::net::if_::{InterfaceFlags, if_nametoindex};

use crate::error::BusError;

/// How many interfaces a participant of Cyclone DDS can use, loopback included.
const MAX_CYCLONE_INTERFACES: usize = 4;

/// One IPv4 address of an interface, which may have several.
#[derive(Clone)]
pub(crate) struct InterfaceAddress {
    name: String,
    /// A device that is plugged in again has its old name, and a new index.
    index: u32,
    pub address: Ipv4Addr,
    netmask: Ipv4Addr,
    flags: InterfaceFlags,
}

impl std::fmt::Display for InterfaceAddress {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} ({})", self.name, self.address)
    }
}

impl InterfaceAddress {
    pub fn is_same(&self, other: &Self) -> bool {
        self.index == other.index && self.address == other.address
    }

    /// Whether this is the address of another host in the interface's subnet.
    pub fn is_neighbour(&self, host: Ipv4Addr) -> bool {
        host != self.address && host & self.netmask == self.address & self.netmask
    }

    fn is_named(&self, name_or_address: &str) -> bool {
        self.name == name_or_address || name_or_address.parse() == Ok(self.address)
    }

    pub fn is_loopback(&self) -> bool {
        self.flags.contains(InterfaceFlags::IFF_LOOPBACK)
    }

    fn can_multicast(&self) -> bool {
        self.flags.contains(InterfaceFlags::IFF_MULTICAST)
    }

    /// Whether the interface is up. Among the loopback addresses, only 127.0.0.1 counts.
    fn is_usable(&self) -> bool {
        let is_up = self.flags.contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING);
        is_up && (!self.is_loopback() || self.address == Ipv4Addr::LOCALHOST)
    }
}

/// The IPv4 addresses of an interface, given by name or as one address of it.
pub(crate) fn resolve(name_or_address: &str) -> Result<Vec<IpAddr>, BusError> {
    let interfaces = addresses();
    let found: Vec<IpAddr> = interfaces
        .iter()
        .filter(|interface| interface.is_named(name_or_address))
        .map(|interface| interface.address.into())
        .collect();
    if found.is_empty() {
        return Err(BusError::Interface(name_or_address.to_owned(), list(&interfaces)));
    }
    Ok(found)
}

/// Whether this names a device that has no address yet, like Wi-Fi at boot.
pub(crate) fn awaits_address(name: &str) -> bool {
    if_nametoindex(name).is_ok() && !addresses().iter().any(|interface| interface.is_named(name))
}

pub(crate) fn list(interfaces: &[InterfaceAddress]) -> String {
    interfaces.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

pub(crate) fn all() -> Vec<IpAddr> {
    addresses().into_iter().map(|interface| interface.address.into()).collect()
}

/// Which interfaces a participant uses, of those that the host has when it starts.
#[derive(Clone)]
pub(crate) enum InterfaceChoice {
    /// Names or addresses.
    Named(Vec<String>),
    /// Those that are up, as far as Cyclone DDS can take them. By itself it would use only one, and
    /// miss programs that keep to loopback.
    DefaultOfCyclone,
    All,
}

impl InterfaceChoice {
    /// Whether nothing but loopback is named.
    pub fn keeps_to_loopback(&self) -> bool {
        let Self::Named(names) = self else { return false };
        let mut loopback = addresses();
        loopback.retain(InterfaceAddress::is_loopback);
        names.iter().all(|name| loopback.iter().any(|interface| interface.is_named(name)))
    }

    /// What a participant would use that started now.
    pub fn current(&self) -> Vec<InterfaceAddress> {
        let mut usable = usable();
        match self {
            Self::Named(names) => {
                usable.retain(|interface| names.iter().any(|name| interface.is_named(name)));
            }
            Self::DefaultOfCyclone => usable.truncate(MAX_CYCLONE_INTERFACES),
            Self::All => {}
        }
        usable
    }
}

pub(crate) fn warn_if_too_many_for_cyclone() {
    let usable = usable();
    let unused = usable.iter().skip(MAX_CYCLONE_INTERFACES);
    let unused: Vec<&str> = unused.map(|interface| interface.name.as_str()).collect();
    if !unused.is_empty() {
        tracing::warn!(
            "Cyclone DDS uses at most {MAX_CYCLONE_INTERFACES} network interfaces, so not {}: choose with --interface",
            unused.join(", ")
        );
    }
}

/// The interfaces that are up: loopback first, and then those that can multicast.
fn usable() -> Vec<InterfaceAddress> {
    let mut usable = addresses();
    usable.retain(InterfaceAddress::is_usable);
    usable.sort_by_key(|interface| (!interface.is_loopback(), !interface.can_multicast()));
    let mut seen = BTreeSet::new();
    usable.retain(|interface| seen.insert(interface.address));
    usable
}

fn addresses() -> Vec<InterfaceAddress> {
    let Ok(interfaces) = nix::ifaddrs::getifaddrs() else {
        return Vec::new();
    };
    interfaces
        .filter_map(|entry| {
            let address = entry.address?.as_sockaddr_in()?.ip();
            let netmask = entry.netmask?.as_sockaddr_in()?.ip();
            Some(InterfaceAddress {
                index: if_nametoindex(entry.interface_name.as_str()).unwrap_or_default(),
                name: entry.interface_name,
                address,
                netmask,
                flags: entry.flags,
            })
        })
        .collect()
}
