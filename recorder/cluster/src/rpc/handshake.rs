//! The handshake: both sides prove that they know the secret, and check each other's protocol
//! version and cluster.
//!
//! It has four messages, each a [`Hello`]:
//!
//! 1. The caller introduces itself, with a nonce.
//! 2. The called side does the same, and adds its *proof*: an HMAC of both nonces under the secret.
//! 3. The caller sends its own proof.
//! 4. The called side accepts or rejects that.

use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use hmac::{Hmac, KeyInit, Mac};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tokio::io::{AsyncRead, AsyncWrite};

use super::frame::{self, FrameHeader};
use crate::chunks::Chunks;
use crate::identity::Identity;

/// This release's protocol version, and the oldest it supports. A release supports its
/// predecessor's.
const VERSION: u32 = 2;
const MIN_VERSION: u32 = 1;

/// The first version with groups. An earlier release would apply commands regardless of their
/// fences.
const SHARDED_VERSION: u32 = 2;

/// A hello comes from a peer that is not authenticated yet, so its size is bounded.
const MAX_HELLO_BYTES: usize = 4096;

/// These bound what unauthenticated peers can put into the memory and the log.
const MAX_FOREIGN_PEERS: usize = 10;
const MAX_ADDRESS_CHARS: usize = 260;

/// An old peer that has not called for this long has been stopped, or has removed this address.
const OLD_PEER_TIMEOUT: Duration = Duration::from_secs(5);

/// The name of a process that is no recorder.
const CLIENT_NAME: &str = "client";

/// This recorder's identity and credentials.
#[derive(Debug, Default)]
pub struct Handshaker {
    pub node: u64,
    /// The address that its peers connect to.
    pub address: String,
    /// The address of its HTTP server.
    pub http: String,
    /// The cluster's name; a joining recorder learns it from the first handshake.
    pub cluster: Mutex<Option<String>>,
    /// The name of its group, once it knows that.
    pub group: Mutex<Option<String>>,
    /// Whether the cluster has a shard map.
    pub is_sharded: AtomicBool,
    pub secret: String,
    /// This is `None` if there is no secret.
    pub tls: Option<super::Tls>,
    /// The members that have restarted at another address than the committed one, by node id.
    pub address_changes: Mutex<HashMap<u64, AddressChange>>,
    /// The names of the first callers from other clusters, so that each is logged only once.
    pub foreign_peers: Mutex<HashSet<String>>,
    /// Whether this recorder founds a cluster in this run, and so may have [old peers](crate::old_peers).
    pub is_founder: AtomicBool,
    /// The last of those that has called, and when.
    pub last_old_peer: Mutex<Option<(String, Instant)>>,
}

#[derive(Debug)]
pub struct AddressChange {
    pub old: String,
    pub new: String,
}

/// Who must respond at an address.
#[derive(Clone, Copy, Debug)]
pub enum ExpectedPeer {
    /// A recorder that has lost its disk has a new node id, and must not respond in place of the
    /// old one.
    Node(u64),
    OwnGroup,
    AnyGroup,
}

/// Why a handshake fails.
///
/// A rejection travels as its text. Peers of all releases match those of `OtherCluster` and
/// `TlsOnly` exactly, so these must not change.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    #[error("it belongs to another cluster")]
    OtherCluster,
    #[error("it accepts only TLS, which needs the cluster's secret")]
    TlsOnly,
    #[error("the secret does not match: give all recorders of a cluster the same one")]
    WrongSecret,
    #[error(
        "release {own_release} and release {peer_release} are incompatible: upgrade the older one \
         first"
    )]
    Incompatible { own_release: String, peer_release: String },
    #[error("another recorder has this address now")]
    UnexpectedPeer,
    /// The peer has sent a reason on which no decision depends.
    #[error("{0}")]
    Rejected(String),
}

impl HandshakeError {
    fn from_wire(text: String) -> Self {
        let known =
            [Self::OtherCluster, Self::TlsOnly].into_iter().find(|error| error.to_string() == text);
        known.unwrap_or(Self::Rejected(text))
    }

    /// Whether a connection has failed for this reason.
    pub fn is_cause_of(&self, error: &io::Error) -> bool {
        error.get_ref().and_then(|cause| cause.downcast_ref::<Self>()) == Some(self)
    }
}

impl From<HandshakeError> for io::Error {
    fn from(error: HandshakeError) -> Self {
        Self::other(error)
    }
}

/// A proof names the side that gives it, so that the other side cannot simply send it back.
#[derive(Clone, Copy)]
enum HandshakeSide {
    Caller,
    Called,
}

struct Nonces<'a> {
    caller: &'a str,
    called: &'a str,
}

/// One message of the handshake. The names of its fields are the wire format.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Hello {
    /// The sender's protocol version.
    speaks: u32,
    /// The oldest protocol version that the sender accepts.
    understands: u32,
    release: String,
    node: u64,
    /// The address at which the sender's peers reach it.
    name: String,
    cluster: Option<String>,
    group: Option<String>,
    /// A nonce.
    once: String,
    /// The HMAC that proves that this side knows the secret.
    proof: String,
    /// Why the sender rejects the connection.
    error: Option<String>,
}

impl Handshaker {
    /// Returns the credentials for a process that reads a recorder's folder, and is not a member.
    pub fn client(identity: &Identity, secret: &str) -> Self {
        Self {
            address: CLIENT_NAME.into(),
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
            name: self.address.clone(),
            cluster: self.cluster.lock().clone(),
            group: self.group.lock().clone(),
            once: format!("{:032x}", rand::random::<u128>()),
            ..Hello::default()
        }
    }

    fn mac(&self, side: HandshakeSide, nonces: &Nonces<'_>) -> Hmac<Sha256> {
        let side = match side {
            HandshakeSide::Caller => "caller",
            HandshakeSide::Called => "called",
        };
        let mac = Hmac::<Sha256>::new_from_slice(self.secret.as_bytes());
        let mut mac = mac.expect("a key may have any length");
        mac.update(format!("tidewire {side} {} {}", nonces.caller, nonces.called).as_bytes());
        mac
    }

    fn proof(&self, side: HandshakeSide, nonces: &Nonces<'_>) -> String {
        tidewire_text::hex(&self.mac(side, nonces).finalize().into_bytes())
    }

    fn check_proof(
        &self,
        proof: &str,
        side: HandshakeSide,
        nonces: &Nonces<'_>,
    ) -> Result<(), HandshakeError> {
        let bytes = decode_hex(proof).unwrap_or_default();
        // Unlike a comparison of the texts, this takes constant time.
        self.mac(side, nonces).verify_slice(&bytes).map_err(|_| HandshakeError::WrongSecret)
    }

    fn check_compatible(&self, peer: &Hello) -> Result<(), HandshakeError> {
        if peer.speaks < self.min_version() || peer.understands > VERSION {
            return Err(HandshakeError::Incompatible {
                own_release: env!("CARGO_PKG_VERSION").into(),
                peer_release: peer.release.clone(),
            });
        }
        match (&*self.cluster.lock(), &peer.cluster) {
            (Some(ours), Some(theirs)) if ours != theirs => Err(HandshakeError::OtherCluster),
            _ => Ok(()),
        }
    }

    fn is_expected(&self, peer: &Hello, expected: ExpectedPeer) -> bool {
        match expected {
            ExpectedPeer::Node(node) => node == peer.node,
            ExpectedPeer::OwnGroup => match (&*self.group.lock(), &peer.group) {
                (Some(ours), Some(theirs)) => ours == theirs,
                // One side is still joining, or has a release without groups.
                _ => true,
            },
            ExpectedPeer::AnyGroup => true,
        }
    }

    /// Shakes hands as the caller.
    pub async fn connect(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        expected: ExpectedPeer,
    ) -> io::Result<()> {
        let hello = self.hello();
        send(stream, &hello).await?;

        let peer = receive(stream).await?;
        let nonces = Nonces { caller: &hello.once, called: &peer.once };
        self.check_compatible(&peer)?;
        self.check_proof(&peer.proof, HandshakeSide::Called, &nonces)?;
        if !self.is_expected(&peer, expected) {
            return Err(HandshakeError::UnexpectedPeer.into());
        }

        let proof = self.proof(HandshakeSide::Caller, &nonces);
        send(stream, &Hello { proof, ..self.hello() }).await?;
        receive(stream).await?;

        let mut cluster = self.cluster.lock();
        if cluster.is_none() {
            *cluster = peer.cluster;
        }
        Ok(())
    }

    /// Rejects a handshake with a reason.
    pub async fn refuse(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        reason: HandshakeError,
    ) -> io::Error {
        if receive(stream).await.is_ok() {
            let _ =
                send(stream, &Hello { error: Some(reason.to_string()), ..Hello::default() }).await;
        }
        reason.into()
    }

    /// Shakes hands as the called side.
    pub async fn accept(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> io::Result<()> {
        let peer = receive(stream).await?;
        let mut hello = self.hello();
        let nonces = Nonces { caller: &peer.once, called: &hello.once };
        hello.proof = self.proof(HandshakeSide::Called, &nonces);

        let compatible = self.check_compatible(&peer);
        self.note_caller(&peer.name, compatible == Err(HandshakeError::OtherCluster));
        let may_be_old_peer = self.may_be_old_peer(&peer);
        if may_be_old_peer {
            // It counts only with its proof, which it would not send to a stranger.
            hello.cluster = None;
            hello.group = None;
        } else {
            hello.error = compatible.as_ref().err().map(ToString::to_string);
        }
        send(stream, &hello).await?;
        if hello.error.is_some() {
            return Ok(compatible?);
        }

        let proof = receive(stream).await?.proof;
        let proven = self.check_proof(&proof, HandshakeSide::Caller, &nonces);
        if may_be_old_peer && proven.is_ok() {
            *self.last_old_peer.lock() = Some((plain_address(&peer.name), Instant::now()));
        }
        let accepted = proven.and(compatible);
        let error = accepted.as_ref().err().map(ToString::to_string);
        send(stream, &Hello { error, ..self.hello() }).await?;
        Ok(accepted?)
    }

    pub fn expect_old_peers(&self) {
        self.is_founder.store(true, Ordering::Release);
    }

    fn may_be_old_peer(&self, peer: &Hello) -> bool {
        let is_of_other_cluster = peer.cluster.is_some() && peer.cluster != *self.cluster.lock();
        self.is_founder.load(Ordering::Acquire) && is_of_other_cluster && peer.name != CLIENT_NAME
    }

    /// The address of a recorder of another cluster that keeps calling this founder.
    pub fn old_peer(&self) -> Option<String> {
        let (address, called_at) = self.last_old_peer.lock().clone()?;
        (called_at.elapsed() < OLD_PEER_TIMEOUT).then_some(address)
    }

    /// Warns about a caller from another cluster, once for each name.
    fn note_caller(&self, name: &str, is_of_other_cluster: bool) {
        if !is_of_other_cluster {
            return;
        }
        let name = plain_address(name);
        let is_new = {
            let mut foreign_peers = self.foreign_peers.lock();
            foreign_peers.len() < MAX_FOREIGN_PEERS && foreign_peers.insert(name.clone())
        };
        if is_new {
            tracing::warn!("{}", crate::old_peers::refusal(&name));
        }
    }
}

/// A caller may not be authenticated, so only the characters of an address are kept of its name.
fn plain_address(name: &str) -> String {
    let is_plain = |c: &char| c.is_ascii_alphanumeric() || "-._:[]".contains(*c);
    name.chars().filter(is_plain).take(MAX_ADDRESS_CHARS).collect()
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let byte_at = |start: usize| u8::from_str_radix(text.get(start..start + 2)?, 16).ok();
    (0..text.len()).step_by(2).map(byte_at).collect()
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), hello: &Hello) -> io::Result<()> {
    frame::encode(0, hello, Chunks::default()).send(stream).await
}

/// Reads the next hello. One that rejects the connection becomes an error.
async fn receive(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Hello> {
    let frame = frame::read(stream, MAX_HELLO_BYTES).await?;
    let FrameHeader::<Hello> { message: hello, .. } = serde_json::from_slice(&frame.header)?;
    match hello.error {
        Some(reason) => Err(HandshakeError::from_wire(reason).into()),
        None => Ok(hello),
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
            let met = one
                .connect(&mut here, node.map_or(ExpectedPeer::OwnGroup, ExpectedPeer::Node))
                .await;
            drop(here);
            met
        };
        let (accepted, caller) = tokio::join!(accepted, caller);
        (caller, accepted, one)
    }

    fn handshaker(cluster: Option<&str>, secret: &str) -> Handshaker {
        Handshaker {
            node: 7,
            address: "127.0.0.1:9000".into(),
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
        let own = handshaker(None, "s");
        let old = Hello { speaks: 1, ..Hello::default() };
        assert!(own.check_compatible(&old).is_ok());
        own.is_sharded.store(true, Ordering::Release);
        let error = own.check_compatible(&old).unwrap_err();
        assert!(error.to_string().contains("upgrade the older one"));
    }

    #[test]
    fn members_do_not_use_up_the_warnings_about_other_clusters() {
        let own = handshaker(Some("c"), "s");
        for member in 0..MAX_FOREIGN_PEERS {
            own.note_caller(&format!("member{member}"), false);
        }
        own.note_caller("stranger", true);
        assert_eq!(*own.foreign_peers.lock(), HashSet::from(["stranger".to_owned()]));
    }
}
