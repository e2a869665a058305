//! Who is there: both sides prove that they know the secret, and that they speak the same way.

use std::collections::{HashMap, HashSet};
use std::io;

use hmac::{Hmac, Mac};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::pieces::Pieces;

/// How this release talks, and the oldest way that it understands. A release understands the one before it.
const SPEAKS: u32 = 1;
const UNDERSTANDS: u32 = 1;

/// Longest greeting.
const MOST: usize = 4096;

/// What a recorder says of itself.
#[derive(Debug)]
pub struct Greeter {
    /// This recorder.
    pub node: u64,
    /// Where the others reach it.
    pub name: String,
    /// Where programs write and ask.
    pub http: String,
    /// The cluster's name; a recorder that joins learns it from the first answer.
    pub cluster: Mutex<Option<String>>,
    pub secret: String,
    pub tls: Option<super::Tls>,
    /// Recorders that have started again at another address than the one that all have agreed on: this one, and the
    /// new one.
    pub moved: Mutex<HashMap<u64, (String, String)>>,
    /// Recorders of other clusters that have called.
    pub strangers: Mutex<HashSet<String>>,
}

/// Why somebody is not spoken to.
pub const STRANGER: &str = "it belongs to another cluster";

pub const TLS_ONLY: &str = "it accepts only TLS, which needs the cluster's secret";

pub const WRONG_SECRET: &str =
    "the secret is another one: give all recorders of a cluster the same";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Hello {
    speaks: u32,
    understands: u32,
    release: String,
    node: u64,
    name: String,
    cluster: Option<String>,
    /// A text that was never used before.
    once: String,
    /// That this side knows the secret.
    proof: String,
    error: Option<String>,
}

impl Greeter {
    fn hello(&self) -> Hello {
        Hello {
            speaks: SPEAKS,
            understands: UNDERSTANDS,
            release: env!("CARGO_PKG_VERSION").into(),
            node: self.node,
            name: self.name.clone(),
            cluster: self.cluster.lock().clone(),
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

    fn agrees(&self, other: &Hello) -> Result<(), String> {
        if other.speaks < UNDERSTANDS || other.understands > SPEAKS {
            return Err(format!(
                "release {} and release {} do not understand each other: bring the older one closer first",
                env!("CARGO_PKG_VERSION"),
                other.release
            ));
        }
        match (&*self.cluster.lock(), &other.cluster) {
            (Some(own), Some(other)) if own != other => Err(STRANGER.to_owned()),
            _ => Ok(()),
        }
    }

    /// Greets somebody who was called, and maybe has to be a certain recorder: one that has lost its disk is another
    /// one, and must not answer for what the old one had.
    pub async fn call(
        &self,
        to: &mut (impl AsyncRead + AsyncWrite + Unpin),
        node: Option<u64>,
    ) -> io::Result<()> {
        let own = self.hello();
        say(to, &own).await?;
        let other = hear(to).await?;
        self.agrees(&other).map_err(io::Error::other)?;
        self.check(&other.proof, "called", &own.once, &other.once).map_err(io::Error::other)?;
        if node.is_some_and(|node| node != other.node) {
            return Err(io::Error::other("another recorder has this address now"));
        }
        let proof = self.proof("caller", &own.once, &other.once);
        say(to, &Hello { proof, ..self.hello() }).await?;
        hear(to).await?;
        let mut cluster = self.cluster.lock();
        if cluster.is_none() {
            *cluster = other.cluster;
        }
        Ok(())
    }

    /// Answers a greeting with a reason, and nothing else.
    pub async fn refuse(
        &self,
        to: &mut (impl AsyncRead + AsyncWrite + Unpin),
        reason: &str,
    ) -> io::Error {
        if hear(to).await.is_ok() {
            let _ = say(to, &Hello { error: Some(reason.to_owned()), ..Hello::default() }).await;
        }
        io::Error::other(reason)
    }

    /// Answers the greeting of somebody who calls.
    pub async fn answer(&self, to: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
        let other = hear(to).await?;
        let mut own = self.hello();
        own.proof = self.proof("called", &other.once, &own.once);
        own.error = self.agrees(&other).err();
        // Nobody knows yet who this is.
        let plain = |c: &char| c.is_ascii_alphanumeric() || "-._:[]".contains(*c);
        let name: String = other.name.chars().filter(plain).take(100).collect();
        let is_new = {
            let mut strangers = self.strangers.lock();
            strangers.len() < 10 && strangers.insert(name.clone())
        };
        if own.error.as_deref() == Some(STRANGER) && is_new {
            tracing::warn!(
                "{name} of another cluster looks for a recorder at this address: if this one has lost its disk, stop it, \
                 remove its folder, and start it with --join {name}"
            );
        }
        say(to, &own).await?;
        if let Some(error) = own.error {
            return Err(io::Error::other(error));
        }
        let proof = hear(to).await?.proof;
        let error = self.check(&proof, "caller", &other.once, &own.once).err();
        say(to, &Hello { error: error.clone(), ..self.hello() }).await?;
        error.map_or(Ok(()), |error| Err(io::Error::other(error)))
    }
}

async fn say(to: &mut (impl AsyncWrite + Unpin), hello: &Hello) -> io::Result<()> {
    super::frame(0, hello, Pieces::default()).send(to).await
}

async fn hear(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Hello> {
    let (head, _) = super::read(from, MOST).await?;
    let head: super::Head<Hello> = serde_json::from_slice(&head)?;
    match head.say.error {
        Some(error) => Err(io::Error::other(error)),
        None => Ok(head.say),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn meet(
        one: Greeter,
        other: Greeter,
        node: Option<u64>,
    ) -> (io::Result<()>, io::Result<()>, Greeter) {
        let (mut here, mut there) = tokio::io::duplex(1 << 16);
        let called = async {
            let met = other.answer(&mut there).await;
            drop(there);
            met
        };
        let caller = async {
            let met = one.call(&mut here, node).await;
            drop(here);
            met
        };
        let (called, caller) = tokio::join!(called, caller);
        (caller, called, one)
    }

    fn greeter(cluster: Option<&str>, secret: &str) -> Greeter {
        Greeter {
            node: 7,
            name: "127.0.0.1:9000".into(),
            http: String::new(),
            cluster: Mutex::new(cluster.map(str::to_owned)),
            secret: secret.to_owned(),
            tls: None,
            moved: Mutex::default(),
            strangers: Mutex::default(),
        }
    }

    #[tokio::test]
    async fn only_those_who_know_the_secret_come_in() {
        let (caller, called, one) =
            meet(greeter(None, "s"), greeter(Some("c"), "s"), Some(7)).await;
        assert!(caller.is_ok() && called.is_ok());
        assert_eq!(one.cluster.lock().as_deref(), Some("c"));
        let (caller, called, _) = meet(greeter(None, "t"), greeter(Some("c"), "s"), Some(7)).await;
        assert!(caller.unwrap_err().to_string().contains("secret") && called.is_err());
        let (caller, called, _) =
            meet(greeter(Some("d"), "s"), greeter(Some("c"), "s"), Some(7)).await;
        assert!(caller.unwrap_err().to_string().contains("another cluster") && called.is_err());
        let (caller, _, _) = meet(greeter(None, "s"), greeter(None, "s"), Some(8)).await;
        assert!(caller.unwrap_err().to_string().contains("another recorder"));
    }
}
