//! Finds the IPv4 network interfaces that DDS uses: those that the user names, or a default set.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use nix::net::if_::InterfaceFlags;

use crate::error::BusError;

/// How many interfaces a participant of Cyclone DDS can use, loopback included.
const MAX_CYCLONE_INTERFACES: usize = 4;

/// One IPv4 address of an interface, which may have several.
struct InterfaceAddress {
    name: String,
    address: IpAddr,
    flags: InterfaceFlags,
}

impl InterfaceAddress {
    fn is_loopback(&self) -> bool {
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
    let address = name_or_address.parse::<IpAddr>().ok();
    let found: Vec<IpAddr> = interfaces
        .iter()
        .filter(|interface| interface.name == name_or_address || Some(interface.address) == address)
        .map(|interface| interface.address)
        .collect();
    if found.is_empty() {
        let known: Vec<String> = interfaces
            .iter()
            .map(|interface| format!("{} ({})", interface.name, interface.address))
            .collect();
        return Err(BusError::Interface(name_or_address.to_owned(), known.join(", ")));
    }
    Ok(found)
}

pub(crate) fn all() -> Vec<IpAddr> {
    addresses().into_iter().map(|interface| interface.address).collect()
}

/// The interfaces that are up. By itself Cyclone DDS would use only one, and miss programs that
/// keep to loopback.
pub(crate) fn default_for_cyclone() -> Vec<IpAddr> {
    let mut usable = addresses();

    usable.retain(InterfaceAddress::is_usable);
    // If there are too many, loopback is kept first, and then those that can multicast.
    usable.sort_by_key(|interface| (!interface.is_loopback(), !interface.can_multicast()));
    let mut seen = BTreeSet::new();
    usable.retain(|interface| seen.insert(interface.address));

    if usable.len() > MAX_CYCLONE_INTERFACES {
        let unused = usable.split_off(MAX_CYCLONE_INTERFACES);
        let unused: Vec<&str> = unused.iter().map(|interface| interface.name.as_str()).collect();
        tracing::warn!(
            "Cyclone DDS uses at most {MAX_CYCLONE_INTERFACES} network interfaces, so not {}: choose with --interface",
            unused.join(", ")
        );
    }
    usable.iter().map(|interface| interface.address).collect()
}

fn addresses() -> Vec<InterfaceAddress> {
    let Ok(interfaces) = nix::ifaddrs::getifaddrs() else {
        return Vec::new();
    };
    interfaces
        .filter_map(|entry| {
            let address = entry.address?;
            let address = address.as_sockaddr_in()?.ip();
            Some(InterfaceAddress {
                name: entry.interface_name,
                address: address.into(),
                flags: entry.flags,
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_is_found_by_name_and_address_and_others_are_listed() {
        let loopback: IpAddr = [127, 0, 0, 1].into();
        assert_eq!(resolve("lo").unwrap(), [loopback]);
        assert_eq!(resolve("127.0.0.1").unwrap(), [loopback]);
        let error = resolve("nothere7").unwrap_err().to_string();
        assert!(error.contains("lo (127.0.0.1)"), "{error}");
    }
}
