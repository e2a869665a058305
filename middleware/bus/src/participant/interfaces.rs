//! Network interfaces by name or address.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use nix::net::if_::InterfaceFlags;

use crate::error::BusError;

/// Interfaces that a participant of Cyclone DDS can use, loopback included.
const MAX_CYCLONE_INTERFACES: usize = 4;

struct Interface {
    name: String,
    address: IpAddr,
    flags: InterfaceFlags,
}

/// The IPv4 addresses of `interface`, given by name or as one address of it.
pub(crate) fn resolve(interface: &str) -> Result<Vec<IpAddr>, BusError> {
    let all = addresses();
    let address = interface.parse::<IpAddr>().ok();
    let found: Vec<IpAddr> = all
        .iter()
        .filter(|it| it.name == interface || Some(it.address) == address)
        .map(|it| it.address)
        .collect();
    if found.is_empty() {
        let known: Vec<String> =
            all.iter().map(|it| format!("{} ({})", it.name, it.address)).collect();
        return Err(BusError::Interface(interface.to_owned(), known.join(", ")));
    }
    Ok(found)
}

pub(crate) fn all() -> Vec<IpAddr> {
    addresses().into_iter().map(|it| it.address).collect()
}

/// The interfaces that are up. By itself Cyclone DDS would use only one, and miss programs that keep to loopback.
pub(crate) fn default_for_cyclone() -> Vec<IpAddr> {
    let mut usable = addresses();
    let is_loopback = |it: &Interface| it.flags.contains(InterfaceFlags::IFF_LOOPBACK);
    usable.retain(|it| {
        it.flags.contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING)
            && (!is_loopback(it) || it.address == Ipv4Addr::LOCALHOST)
    });
    usable.sort_by_key(|it| (!is_loopback(it), !it.flags.contains(InterfaceFlags::IFF_MULTICAST)));
    let mut seen = BTreeSet::new();
    usable.retain(|it| seen.insert(it.address));
    if let Some(unused @ [_, ..]) = usable.get(MAX_CYCLONE_INTERFACES..) {
        let unused: Vec<&str> = unused.iter().map(|it| it.name.as_str()).collect();
        tracing::warn!(
            "Cyclone DDS uses at most {MAX_CYCLONE_INTERFACES} network interfaces, so not {}: choose with --interface",
            unused.join(", ")
        );
    }
    usable.iter().take(MAX_CYCLONE_INTERFACES).map(|it| it.address).collect()
}

fn addresses() -> Vec<Interface> {
    let Ok(all) = nix::ifaddrs::getifaddrs() else {
        return Vec::new();
    };
    all.filter_map(|entry| {
        let address = entry.address?;
        let address = address.as_sockaddr_in()?.ip();
        Some(Interface { name: entry.interface_name, address: address.into(), flags: entry.flags })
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
