//! Finds the network interface of a UDP endpoint, which multicast groups and AF_XDP need.

use std::net::Ipv4Addr;

use nix::ifaddrs::getifaddrs;
use nix::net::if_::if_nametoindex;

use super::UdpOptions;
use crate::IngressError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Interface {
    pub name: String,
    /// The number by which the kernel knows the interface.
    pub index: u32,
    pub addresses: Vec<Ipv4Addr>,
}

impl Interface {
    /// Returns the interface that the options name, or else the one that has their address. No
    /// interface has `0.0.0.0` or the address of a group.
    pub fn select(options: &UdpOptions) -> Result<Option<Self>, IngressError> {
        let interfaces =
            Self::list().map_err(IngressError::system(options.url(), "list interfaces"))?;
        if options.interface.is_empty() {
            let ip = options.address.ip();
            return Ok(interfaces.into_iter().find(|interface| interface.addresses.contains(ip)));
        }
        if let Some(named) = interfaces.iter().find(|interface| interface.name == options.interface)
        {
            return Ok(Some(named.clone()));
        }

        let names: Vec<_> = interfaces.iter().map(|interface| interface.name.as_str()).collect();
        let remedy = format!("the interfaces here are {}", names.join(", "));
        Err(IngressError::invalid_option("udp_interface", &options.interface, remedy))
    }

    fn list() -> std::io::Result<Vec<Self>> {
        let mut interfaces: Vec<Self> = Vec::new();
        // There is an entry for each address of any family, so an interface appears several times.
        for entry in getifaddrs()? {
            let name = entry.interface_name;
            let socket_address =
                entry.address.as_ref().and_then(|address| address.as_sockaddr_in());
            let ipv4 = socket_address.map(|address| address.ip());

            match interfaces.iter_mut().find(|interface| interface.name == name) {
                Some(interface) => interface.addresses.extend(ipv4),
                None => {
                    let index = if_nametoindex(name.as_str())?;
                    interfaces.push(Self { name, index, addresses: Vec::from_iter(ipv4) });
                }
            }
        }
        Ok(interfaces)
    }
}
