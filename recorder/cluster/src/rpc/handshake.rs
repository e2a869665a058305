//! The handshake: both sides prove that they know the secret, and check each other's protocol version and cluster.

use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use hmac::{Hmac, Mac};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::chunks::Chunks;
use crate::identity::Identity;

/// This release's protocol version, and the oldest it supports. A release supports its predecessor's.
const VERSION: u32 = 2;
const MIN_VERSION: u32 = 1;
/// The first version with groups. An earlier release would apply commands regardless of their fences.
const SHARDED_VERSION: u32 = 2;

const MAX_HELLO_BYTES: usize = 4096;

/// This recorder's identity and credentials.
#[derive(Debug, Default)]
pub struct Handshaker {
    /// Its node id.
    pub node: u64,
    /// The address that its peers connect to.
    pub name: String,
    /// Its HTTP address.
    pub http: String,
    /// The cluster's name; a joining recorder learns it from the first handshake.
    pub cluster: Mutex<Option<String>>,
    /// Its group's name, once it knows that.
    pub group: Mutex<Option<String>>,
    /// Whether the cluster has a shard map.
    pub is_sharded: AtomicBool,
    pub secret: String,
    pub tls: Option<super::Tls>,
    /// Members that restarted at another address than the committed one: the old and the new address.
    pub moved: Mutex<HashMap<u64, (String, String)>>,
    /// Recorders of other clusters that have connected.
    pub foreign_peers: Mutex<HashSet<String>>,
}

/// Who must respond at an address.
#[derive(Clone, Copy, Debug)]
pub enum Expect {
    /// A recorder that has lost its disk has a new node id, and must not respond in place of the old one.
    Node(u64),
    OwnGroup,
    AnyGroup,
}

/// Peers of all releases match this text and [`TLS_ONLY`] exactly.
pub const OTHER_CLUSTER: &str = "it belongs to another cluster";

pub const TLS_ONLY: &str = "it accepts only TLS, which needs the cluster's secret";

pub const WRONG_SECRET: &str =
    "the secret does not match: give all recorders of a cluster the same one";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Hello {
    speaks: u32,
    understands: u32,
    release: String,
    node: u64,
    name: String,
    cluster: Option<String>,
    group: Option<String>,
    /// A nonce.
    once: String,
    /// The HMAC that proves that this side knows the secret.
    proof: String,
    error: Option<String>,
}

impl Handshaker {
    /// For a process that reads a recorder's folder, and is not a member.
    pub fn client(identity: &Identity, secret: &str) -> Self {
        Self {
            name: "client".into(),
            cluster: Mutex::new(identity.cluster.clone()),
            secret: secret.to_owned(),
            tls: super::Tls::new(secret, false),
            ..Self::default()
        }
    }

    fn min_version(&self) -> u32 {
        if self.is_sharded.load(Ordering::Acquire) { SHARDED_VERSION } else { MIN_VERSION }
    }

    fn hello(&self) -> Hello {
        Hello {
            speaks: VERSION,
            understands: self.min_version(),
            release: env!("CARGO_PKG_VERSION").into(),
            node: self.node,
            name: self.name.clone(),
            cluster: self.cluster.lock().clone(),
            group: self.group.lock().clone(),
            once: format!("{:032x}", rand::random::<u128>()),
            ..Hello::default()
        }
    }

    fn mac(&self, side: &str, caller: &str, other: &str) -> Hmac<Sha256> {
        let mac = Hmac::<Sha256>::new_from_slice(self.secret.as_bytes());
        let mut mac = mac.expect("a key may have any length");
        mac.update(format!("tidewire {side} {caller} {other}").as_bytes());
        mac
    }

    fn proof(&self, side: &str, caller: &str, other: &str) -> String {
        let bytes = self.mac(side, caller, other).finalize().into_bytes();
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn check(&self, proof: &str, side: &str, caller: &str, other: &str) -> Result<(), String> {
        let digit =
            |at: usize| proof.get(at..at + 2).and_then(|two| u8::from_str_radix(two, 16).ok());
        let bytes: Option<Vec<u8>> = (0..proof.len()).step_by(2).map(digit).collect();
        let known = self.mac(side, caller, other).verify_slice(&bytes.unwrap_or_default());
        known.map_err(|_| WRONG_SECRET.into())
    }

    fn check_compatible(&self, other: &Hello) -> Result<(), String> {
        if other.speaks < self.min_version() || other.understands > VERSION {
            return Err(format!(
                "release {} and release {} are incompatible: upgrade the older one first",
                env!("CARGO_PKG_VERSION"),
                other.release
            ));
        }
        match (&*self.cluster.lock(), &other.cluster) {
            (Some(own), Some(other)) if own != other => Err(OTHER_CLUSTER.to_owned()),
            _ => Ok(()),
        }
    }

    /// The connecting side.
    pub async fn connect(
        &self,
        to: &mut (impl AsyncRead + AsyncWrite + Unpin),
        expect: Expect,
    ) -> io::Result<()> {
        let own = self.hello();
        send(to, &own).await?;
        let other = receive(to).await?;
        self.check_compatible(&other).map_err(io::Error::other)?;
        self.check(&other.proof, "called", &own.once, &other.once).map_err(io::Error::other)?;
        let is_expected = match expect {
            Expect::Node(node) => node == other.node,
            Expect::OwnGroup => {
                self.group.lock().as_ref().zip(other.group.as_ref()).is_none_or(|(a, b)| a == b)
            }
            Expect::AnyGroup => true,
        };
        if !is_expected {
            return Err(io::Error::other("another recorder has this address now"));
        }
        let proof = self.proof("caller", &own.once, &other.once);
        send(to, &Hello { proof, ..self.hello() }).await?;
        receive(to).await?;
        let mut cluster = self.cluster.lock();
        if cluster.is_none() {
            *cluster = other.cluster;
        }
        Ok(())
    }

    /// Rejects a handshake with a reason.
    pub async fn refuse(
        &self,
        to: &mut (impl AsyncRead + AsyncWrite + Unpin),
        reason: &str,
    ) -> io::Error {
        if receive(to).await.is_ok() {
            let _ = send(to, &Hello { error: Some(reason.to_owned()), ..Hello::default() }).await;
        }
        io::Error::other(reason)
    }

    /// The accepting side.
    pub async fn accept(&self, to: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
        let other = receive(to).await?;
        let mut own = self.hello();
        own.proof = self.proof("called", &other.once, &own.once);
        own.error = self.check_compatible(&other).err();
        // The peer is not authenticated yet.
        let plain = |c: &char| c.is_ascii_alphanumeric() || "-._:[]".contains(*c);
        let name: String = other.name.chars().filter(plain).take(100).collect();
        let is_new = {
            let mut foreign_peers = self.foreign_peers.lock();
            foreign_peers.len() < 10 && foreign_peers.insert(name.clone())
        };
        if own.error.as_deref() == Some(OTHER_CLUSTER) && is_new {
            tracing::warn!(
                "{name} of another cluster looks for a recorder at this address: if this one has lost its disk, stop it, \
                 remove its folder, and start it with --join {name}"
            );
        }
        send(to, &own).await?;
        if let Some(error) = own.error {
            return Err(io::Error::other(error));
        }
        let proof = receive(to).await?.proof;
        let error = self.check(&proof, "caller", &other.once, &own.once).err();
        send(to, &Hello { error: error.clone(), ..self.hello() }).await?;
        error.map_or(Ok(()), |error| Err(io::Error::other(error)))
    }
}

async fn send(to: &mut (impl AsyncWrite + Unpin), hello: &Hello) -> io::Result<()> {
    super::frame(0, hello, Chunks::default()).send(to).await
}

async fn receive(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Hello> {
    let (head, _) = super::read(from, MAX_HELLO_BYTES).await?;
    let head: super::FrameHeader<Hello> = serde_json::from_slice(&head)?;
    match head.say.error {
        Some(error) => Err(io::Error::other(error)),
        None => Ok(head.say),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn meet(
        one: Handshaker,
        other: Handshaker,
        node: Option<u64>,
    ) -> (io::Result<()>, io::Result<()>, Handshaker) {
        let (mut here, mut there) = tokio::io::duplex(1 << 16);
        let accepted = async {
            let met = other.accept(&mut there).await;
            drop(there);
            met
        };
        let caller = async {
            let met = one.connect(&mut here, node.map_or(Expect::OwnGroup, Expect::Node)).await;
            drop(here);
            met
        };
        let (accepted, caller) = tokio::join!(accepted, caller);
        (caller, accepted, one)
    }

    fn handshaker(cluster: Option<&str>, secret: &str) -> Handshaker {
        Handshaker {
            node: 7,
            name: "127.0.0.1:9000".into(),
            cluster: Mutex::new(cluster.map(str::to_owned)),
            secret: secret.to_owned(),
            ..Handshaker::default()
        }
    }

    #[tokio::test]
    async fn only_those_who_know_the_secret_come_in() {
        let (caller, accepted, one) =
            meet(handshaker(None, "s"), handshaker(Some("c"), "s"), Some(7)).await;
        assert!(caller.is_ok() && accepted.is_ok());
        assert_eq!(one.cluster.lock().as_deref(), Some("c"));
        let (caller, accepted, _) =
            meet(handshaker(None, "t"), handshaker(Some("c"), "s"), Some(7)).await;
        assert!(caller.unwrap_err().to_string().contains("secret") && accepted.is_err());
        let (caller, accepted, _) =
            meet(handshaker(Some("d"), "s"), handshaker(Some("c"), "s"), Some(7)).await;
        assert!(caller.unwrap_err().to_string().contains("another cluster") && accepted.is_err());
        let (caller, _, _) = meet(handshaker(None, "s"), handshaker(None, "s"), Some(8)).await;
        assert!(caller.unwrap_err().to_string().contains("another recorder"));
    }

    #[tokio::test]
    async fn a_recorder_of_another_group_is_not_taken_for_a_member() {
        let of = |group: &str| Handshaker {
            group: Mutex::new(Some(group.into())),
            ..handshaker(Some("c"), "s")
        };
        assert!(meet(of("a"), of("a"), None).await.0.is_ok());
        assert!(meet(of("a"), of("b"), None).await.0.is_err());
    }

    #[test]
    fn a_sharded_cluster_refuses_releases_without_groups() {
        let (own, old) = (handshaker(None, "s"), Hello { speaks: 1, ..Hello::default() });
        assert!(own.check_compatible(&old).is_ok());
        own.is_sharded.store(true, Ordering::Release);
        assert!(own.check_compatible(&old).unwrap_err().contains("upgrade the older one"));
    }
}
