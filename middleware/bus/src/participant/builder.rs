//! Configures a participant, and starts its transports: first DDS, then shared memory.
//!
//! A setting of the [`Builder`] takes precedence. What it leaves open comes from its profile, from
//! the [`Scope`] that may be imposed on the whole process, or from the environment.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use tidewire_qos::{Profile, Security};
use tidewire_shm::{ShmDomain, ShmOptions};
use tidewire_transport::Prefix;
use tidewire_transport::dds::{DdsOptions, DiscoveryRange};

use super::core::{Lineage, ParticipantCore};
use super::interfaces::{self, InterfaceChoice};
use super::network_watch::Reach;
use super::{Participant, dispose};
use crate::backend::{Backend, DdsParticipant};
use crate::error::BusError;
use crate::scope::Scope;
use crate::{environment, support};

/// The transports that a participant uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transports {
    /// DDS carries samples between hosts, and to programs that are not Tidewire.
    pub dds: bool,
    /// Shared memory carries samples between processes of this host.
    pub shm: bool,
}

impl Default for Transports {
    fn default() -> Self {
        Self { dds: true, shm: true }
    }
}

/// Configures a [`Participant`].
#[derive(Clone, Debug, Default)]
pub struct Builder {
    domain: Option<u16>,
    name: Option<String>,
    transports: Option<Transports>,
    backend: Option<Backend>,
    interfaces: Vec<String>,
    peers: Vec<String>,
    security: Option<Security>,
    profile: Option<Profile>,
    shm: ShmOptions,
}

impl Builder {
    /// The DDS domain, 0 to 232. Default: `TIDEWIRE_DOMAIN`, which a launch file sets for its
    /// programs, or else 0.
    pub fn domain(mut self, domain: u16) -> Self {
        self.domain = Some(domain);
        self
    }

    /// The participant's name, for example `plant/pump1`. Default: program name and process id.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Which transports to use. Default: both; under DDS Security, DDS alone.
    pub fn transports(mut self, transports: Transports) -> Self {
        self.transports = Some(transports);
        self
    }

    /// The DDS backend. Default: [`Backend::chosen`], which is RustDDS unless the program or its
    /// environment selects another.
    pub fn dds(mut self, backend: Backend) -> Self {
        self.backend = Some(backend);
        self
    }

    /// Announce and multicast only on this interface: its name (`eth0`, `lo`) or its address. May
    /// be called more than once. Default: all; on Cyclone DDS at most four.
    pub fn interface(mut self, interface: impl Into<Option<String>>) -> Self {
        self.interfaces.extend(interface.into());
        self
    }

    /// Restricts DDS to the loopback interface.
    pub fn loopback_only(self) -> Self {
        self.interface("127.0.0.1".to_owned())
    }

    /// Unicast discovery peers, by address. This turns multicast off. The RustDDS backend rejects
    /// peers on other hosts.
    pub fn peers(mut self, peers: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.peers.extend(peers.into_iter().map(Into::into));
        self
    }

    /// Enables DDS Security: only authenticated participants with the right permissions exchange
    /// samples. It needs the Cyclone backend. Shared memory has no authentication, so it is
    /// disabled, and requesting it is an error.
    pub fn security(mut self, security: impl Into<Option<Security>>) -> Self {
        self.security = security.into();
        self
    }

    /// Applies the participant section of a profile: its DDS Security properties, if any.
    /// [`security`](Self::security) takes precedence. Other policies are rejected.
    pub fn profile(mut self, profile: impl Into<Option<Profile>>) -> Self {
        self.profile = profile.into();
        self
    }

    /// Options of the shared-memory transport.
    pub fn shm_options(mut self, options: ShmOptions) -> Self {
        self.shm = options;
        self
    }

    /// Joins the domain.
    ///
    /// # Errors
    /// [`BusError::Dds`] if the domain's ports are unavailable, or DDS Security rejects the
    /// participant: it never falls back to plain DDS. If shared memory fails while DDS runs, a
    /// warning is logged and DDS carries everything.
    pub fn build(self) -> Result<Participant, BusError> {
        self.build_in(Lineage::default())
    }

    pub(super) fn build_in(mut self, lineage: Lineage) -> Result<Participant, BusError> {
        let domain = match self.domain {
            Some(domain) => domain,
            None => environment::default_domain()?,
        };
        let name: Arc<str> = self.name.clone().unwrap_or_else(default_name).into();
        if let Some(profile) = &self.profile {
            support::check_participant(&name, &profile.participant_qos())?;
        }
        let security = self.resolve_security()?;
        let transports = self.resolve_transports(&name, security.is_some())?;

        let mut dds = None;
        let mut multicast_interfaces = Vec::new();
        let mut reach = None;
        if transports.dds {
            self.add_loopback_for_late_interfaces();
            let started = self.start_dds(domain, &name, security)?;
            dds = Some(started.participant);
            multicast_interfaces = started.multicast_interfaces;
            reach = started.reach;
        }

        // Both transports use one prefix, by which others tell that a DDS peer is local.
        let prefix = dds.as_ref().map_or_else(random_prefix, DdsParticipant::prefix);
        let shm = if transports.shm {
            self.start_shm(domain, prefix, &name, dds.is_some())?
        } else {
            None
        };
        if dds.is_some()
            && let Some(shm) = &shm
        {
            // Shared memory notices a killed process long before DDS does.
            let interfaces = multicast_interfaces.clone();
            shm.observe_deaths(move |dead| dispose::send(domain, &interfaces, dead));
        }

        let core = ParticipantCore::start(name, domain, prefix, dds, shm, multicast_interfaces);
        if let Some(reach) = reach {
            core.watch_network(reach, self, lineage);
        }
        Ok(Participant::new(core))
    }

    /// Lets the programs of this host find each other while a named device has no address. Loopback
    /// stays when the participant rejoins, since not all of them will.
    fn add_loopback_for_late_interfaces(&mut self) {
        let Some(late) = self.interfaces.iter().find(|name| interfaces::awaits_address(name))
        else {
            return;
        };
        tracing::warn!("the network interface {late} has no address yet, and is not used so far");
        let loopback = Ipv4Addr::LOCALHOST.to_string();
        if !self.interfaces.iter().any(|name| *name == loopback || name == "lo") {
            self.interfaces.push(loopback);
        }
    }

    fn resolve_security(&self) -> Result<Option<Security>, BusError> {
        if self.security.is_some() {
            return Ok(self.security.clone());
        }
        if let Some(profile) = &self.profile
            && let Some(security) = profile.security()?
        {
            return Ok(Some(security));
        }
        Ok(Scope::imposed().and_then(|scope| scope.security.clone()))
    }

    fn resolve_transports(&self, name: &str, is_secure: bool) -> Result<Transports, BusError> {
        let transports = self.transports.unwrap_or(Transports { dds: true, shm: !is_secure });
        if !transports.dds && !transports.shm {
            return Err(BusError::NoTransport(name.to_owned()));
        }
        if is_secure && transports.shm {
            return Err(BusError::SecureShm(name.to_owned()));
        }
        Ok(transports)
    }

    /// Joins the domain in shared memory. Returns `None` if that fails and DDS can take over.
    fn start_shm(
        &self,
        domain: u16,
        prefix: Prefix,
        name: &str,
        has_dds: bool,
    ) -> Result<Option<ShmDomain>, BusError> {
        match ShmDomain::join(domain, prefix, name, &self.shm) {
            Ok(shm) => Ok(Some(shm)),
            Err(error) if has_dds => {
                tracing::warn!(
                    participant = name, %error,
                    "cannot start shared memory: all traffic uses DDS"
                );
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    fn start_dds(
        &self,
        domain: u16,
        name: &str,
        security: Option<Security>,
    ) -> Result<StartedDds, BusError> {
        let backend = match self.backend {
            Some(backend) => backend,
            None => Backend::chosen()?,
        };
        let mut options = DdsOptions::new(domain, name);
        options.security = security;
        for interface in self.interfaces.iter().filter(|name| !interfaces::awaits_address(name)) {
            options.interfaces.extend(interfaces::resolve(interface)?);
        }
        for peer in &self.peers {
            let address: IpAddr = peer.parse().map_err(|_| BusError::Peer(peer.clone()))?;
            if !address.is_loopback() || backend == Backend::Cyclone {
                options.peers.push(address);
            }
        }

        let range = match Scope::imposed() {
            // Named peers replace the scope's, and turn multicast off. RustDDS gets no loopback
            // peers above, so it stays in the range.
            Some(scope) if options.peers.is_empty() => scope.complete(&mut options, backend),
            _ => None,
        };
        let is_local = range.is_some_and(|range| range != DiscoveryRange::Subnet);
        let multicast_interfaces =
            if is_local { vec![Ipv4Addr::LOCALHOST.into()] } else { options.interfaces.clone() };

        // Cyclone's own configuration may name interfaces too, but a local range does not apply it.
        let is_configured = !is_local && environment::is_cyclone_configured();
        let choice = self.interface_choice(backend, &options, is_configured);
        let reach = choice.map(|choice| Reach {
            domain,
            interfaces: choice.current(),
            choice,
            uses_multicast: !is_local && (range.is_some() || options.peers.is_empty()),
            has_remote_peers: options.peers.iter().any(|peer| !peer.is_loopback()),
        });
        if let Some(Reach { choice: InterfaceChoice::DefaultOfCyclone, interfaces, .. }) = &reach {
            interfaces::warn_if_too_many_for_cyclone();
            options.interfaces = interfaces.iter().map(|used| used.address.into()).collect();
        }

        let participant = DdsParticipant::start(backend, options, range)?;
        Ok(StartedDds { participant, multicast_interfaces, reach })
    }

    /// `None` if the choice is left to the user's configuration of Cyclone DDS.
    fn interface_choice(
        &self,
        backend: Backend,
        options: &DdsOptions,
        is_cyclone_configured: bool,
    ) -> Option<InterfaceChoice> {
        if !self.interfaces.is_empty() {
            return Some(InterfaceChoice::Named(self.interfaces.clone()));
        }
        if !options.interfaces.is_empty() {
            // The scope has named them.
            let addresses = options.interfaces.iter().map(ToString::to_string);
            return Some(InterfaceChoice::Named(addresses.collect()));
        }
        match backend {
            Backend::Cyclone if is_cyclone_configured => None,
            Backend::Cyclone => Some(InterfaceChoice::DefaultOfCyclone),
            Backend::RustDds => Some(InterfaceChoice::All),
        }
    }
}

struct StartedDds {
    participant: DdsParticipant,
    /// The interfaces on which the bus itself may multicast. An empty list stands for all.
    multicast_interfaces: Vec<IpAddr>,
    reach: Option<Reach>,
}

fn default_name() -> String {
    let path = std::env::current_exe().unwrap_or_default();
    let program = path.file_name().map_or("tidewire".into(), |name| name.to_string_lossy());
    format!("{program}-{}", std::process::id())
}

/// A GUID prefix for a participant without DDS, unique enough on one host.
fn random_prefix() -> Prefix {
    use std::hash::{BuildHasher, RandomState};
    let mut prefix = [0; 12];
    prefix[..4].copy_from_slice(b"TIDE");
    // Each RandomState has keys of its own, seeded by the operating system.
    prefix[4..].copy_from_slice(&RandomState::new().hash_one(std::process::id()).to_ne_bytes());
    prefix
}
