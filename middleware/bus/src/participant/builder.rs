//! Participant configuration.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use tidewire_qos::{Profile, Security};
use tidewire_shm::{ShmDomain, ShmOptions};
use tidewire_transport::dds::{DdsOptions, DiscoveryRange};

use super::core::ParticipantCore;
use super::{Participant, dispose, interfaces};
use crate::backend::{Backend, DdsParticipant};
use crate::error::BusError;
use crate::scope::Scope;
use crate::{environment, support};

/// The transports that a participant uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transports {
    /// Between hosts, and to programs that are not Tidewire.
    pub dds: bool,
    /// Between processes of this host.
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
    /// The DDS domain, 0 to 232. Default: `TIDEWIRE_DOMAIN`, which a launch file sets for its programs, or else 0.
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

    /// Announce and multicast only on this interface: its name (`eth0`, `lo`) or its address. May be
    /// called more than once. Default: all; on Cyclone DDS at most four.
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
        let domain = self.domain.map_or_else(environment::default_domain, Ok)?;
        let name: Arc<str> = self.name.clone().unwrap_or_else(default_name).into();
        if let Some(profile) = &self.profile {
            support::check_participant(&name, &profile.participant_qos())?;
        }
        let security = match (self.security.clone(), &self.profile) {
            (None, Some(profile)) => profile.security()?,
            (security, _) => security,
        };
        let security = security.or_else(|| Scope::imposed()?.security.clone());
        let usual = Transports { dds: true, shm: security.is_none() };
        let transports = self.transports.unwrap_or(usual);
        if !transports.dds && !transports.shm {
            return Err(BusError::NoTransport(name.to_string()));
        }
        if security.is_some() && transports.shm {
            return Err(BusError::SecureShm(name.to_string()));
        }
        let (dds, chosen) = if transports.dds {
            let (dds, chosen) = self.start_dds(domain, &name, security)?;
            (Some(dds), chosen)
        } else {
            (None, Vec::new())
        };
        let prefix = match &dds {
            Some(dds) => dds.prefix(),
            None => random_prefix(),
        };
        let shm = if transports.shm {
            match ShmDomain::join(domain, prefix, &name, &self.shm) {
                Ok(shm) => {
                    if dds.is_some() {
                        let chosen = chosen.clone();
                        shm.observe_deaths(move |dead| dispose::send(domain, &chosen, dead));
                    }
                    Some(shm)
                }
                Err(error) if dds.is_some() => {
                    tracing::warn!(
                        participant = &*name, %error,
                        "cannot start shared memory: all traffic uses DDS"
                    );
                    None
                }
                Err(error) => return Err(error.into()),
            }
        } else {
            None
        };
        Ok(Participant::new(ParticipantCore::start(name, domain, prefix, dds, shm, chosen)))
    }

    /// Also returns the interfaces on which the bus itself may multicast; none stands for all.
    fn start_dds(
        &self,
        domain: u16,
        name: &str,
        security: Option<Security>,
    ) -> Result<(DdsParticipant, Vec<IpAddr>), BusError> {
        let backend = self.backend.map_or_else(Backend::chosen, Ok)?;
        let mut options = DdsOptions::new(domain, name);
        options.security = security;
        for interface in &self.interfaces {
            options.interfaces.extend(interfaces::resolve(interface)?);
        }
        for peer in &self.peers {
            let address: IpAddr = peer.parse().map_err(|_| BusError::Peer(peer.clone()))?;
            if !address.is_loopback() || backend == Backend::Cyclone {
                options.peers.push(address);
            }
        }
        let range = match Scope::imposed() {
            // Named peers replace the scope's, and turn multicast off. RustDDS has none, so it stays in the range.
            Some(scope) if options.peers.is_empty() => scope.complete(&mut options, backend),
            _ => None,
        };
        let is_local = range.is_some_and(|range| range != DiscoveryRange::Subnet);
        let multicast_interfaces =
            if is_local { vec![Ipv4Addr::LOCALHOST.into()] } else { options.interfaces.clone() };
        // Cyclone's own configuration may name interfaces too, but a local range does not apply it.
        let is_configured = !is_local && environment::is_cyclone_configured();
        if backend == Backend::Cyclone && options.interfaces.is_empty() && !is_configured {
            options.interfaces = interfaces::default_for_cyclone();
        }
        Ok((DdsParticipant::start(backend, options, range)?, multicast_interfaces))
    }
}

fn default_name() -> String {
    let program = std::env::current_exe()
        .ok()
        .and_then(|path| Some(path.file_name()?.to_string_lossy().into_owned()))
        .unwrap_or_else(|| "tidewire".to_owned());
    format!("{program}-{}", std::process::id())
}

/// A GUID prefix for a participant without DDS, unique enough on one host.
fn random_prefix() -> [u8; 12] {
    use std::hash::{BuildHasher, RandomState};
    let mut prefix = [0; 12];
    prefix[..4].copy_from_slice(b"TIDE");
    // Each RandomState has keys of its own, seeded by the operating system.
    prefix[4..].copy_from_slice(&RandomState::new().hash_one(std::process::id()).to_ne_bytes());
    prefix
}
