//! Several hosts with a link between each two, for tests of network partitions. On each host the
//! interface `toN` leads to host `N`.

use crate::network::impaired_link;
use crate::{Child, Impairment, Namespace};

/// A full mesh of hosts, each in its own network namespace.
pub struct Mesh {
    /// The hosts.
    pub hosts: Vec<Namespace>,
    /// The link emulators, if the links are impaired.
    emulators: Vec<Child>,
}

impl Mesh {
    /// Creates the hosts. `None`, with the reason printed, where that is not permitted.
    ///
    /// # Panics
    /// `ip` fails.
    pub fn of(count: usize, impairment: Impairment) -> Option<Self> {
        let hosts: Option<Vec<Namespace>> = (0..count).map(|_| Namespace::new()).collect();
        let hosts = hosts?;
        for (index, host) in hosts.iter().enumerate() {
            host.ip(&format!("addr add {}/32 dev lo", Self::address(index)));
        }

        let mut mesh = Self { hosts, emulators: Vec::new() };
        for one in 0..count {
            for other in one + 1..count {
                mesh.connect(one, other, impairment)?;
            }
        }
        Some(mesh)
    }

    /// Links two hosts. Returns `None` if the impairment cannot be emulated here.
    fn connect(&mut self, one: usize, other: usize, impairment: Impairment) -> Option<()> {
        let hosts = &self.hosts;
        let ends = [(one, other), (other, one)];
        if impairment == Impairment::default() {
            let pid = hosts[other].pid;
            let pair = format!("link add to{other} type veth peer name to{one} netns {pid}");
            hosts[one].ip(&pair);
        } else {
            let names = ends.map(|(here, there)| format!("tw{}to{there}", hosts[here].pid));
            self.emulators.push(impaired_link([&hosts[one], &hosts[other]], &names, impairment)?);
            for ((here, there), name) in ends.iter().zip(names) {
                hosts[*here].ip(&format!("link set {name} name to{there}"));
            }
        }

        for (here, there) in ends {
            let from = Self::address(here);
            let to = Self::address(there);
            hosts[here].ip(&format!("link set to{there} up"));
            hosts[here].ip(&format!("route add {to}/32 dev to{there} src {from}"));
        }
        for (here, there) in ends {
            hosts[here].wait_for_carrier(&format!("to{there}"));
        }
        Some(())
    }

    /// The address of a host.
    pub fn address(host: usize) -> String {
        format!("10.79.0.{}", host + 1)
    }

    /// Silently drops all packets from one host to another, or restores the link.
    ///
    /// # Panics
    /// `ip` fails.
    pub fn cut(&self, from: usize, to: usize, is_cut: bool) {
        let there = format!("{} dev to{to}", Self::address(to));
        if is_cut {
            // No interface has this MAC address.
            self.hosts[from]
                .ip(&format!("neigh replace {there} lladdr 02:00:00:00:00:01 nud permanent"));
        } else {
            self.hosts[from].ip(&format!("neigh del {there}"));
        }
    }
}
