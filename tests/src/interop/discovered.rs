//! Publishers of types that Tidewire knows only from discovery, and recorders of them.
//!
//! The publisher is `tests/interop/peer.py`, on Cyclone DDS. It prints each value that it writes,
//! and the tests compare Tidewire's output with those.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_idl::{TypeHandle, TypeRegistry};

use super::tools::recorded;
use crate::{Child, CommandOutput, Peer, TIMEOUT, root, text, tidewire, until};

/// The number of samples that a publisher writes.
pub const COUNT: usize = 60;

/// Returns the type `works::{type_name}` from the IDL that describes the peers' types.
pub fn peer_type(type_name: &str) -> TypeHandle {
    let mut types = TypeRegistry::new();
    types.add_file(root().join("tests/interop/machine.idl")).expect("the IDL is right");
    types.get(&format!("works::{type_name}")).expect("a type of the IDL")
}

pub fn on_cyclone(args: &[&str]) -> Command {
    let mut command = tidewire(args);
    command.env("TIDEWIRE_DDS", "cyclone");
    command
}

pub fn run(args: &[&str]) -> CommandOutput {
    CommandOutput::of(&mut on_cyclone(args)).succeeds()
}

/// A publisher that begins when it has found a reader, and the values it writes.
pub struct Publisher(Child);

impl Publisher {
    pub fn start(domain: u16, topic: &str, ty: &str, policies: &[&str]) -> Self {
        let args = ["pub", &domain.to_string(), topic, ty, &COUNT.to_string()].map(str::to_owned);
        Self(Child::spawn(Peer::python("peer.py").args(args).args(policies)))
    }

    /// Waits until the publisher has written all its values, and returns them.
    pub fn await_values(&self) -> Vec<Value> {
        let sent = (0..COUNT).map(|_| self.0.event("sent", TIMEOUT)["value"].take()).collect();
        self.0.event("done", TIMEOUT);
        sent
    }

    pub fn leave(mut self) {
        self.0.close_stdin();
        assert!(self.0.wait(TIMEOUT).success());
    }
}

/// Records a topic without its IDL.
pub fn start_recorder(domain: u16, topic: &str, dir: &Path) -> Child {
    let domain = domain.to_string();
    Child::spawn(&mut on_cyclone(&["record", topic, "-o", text(dir), "--domain", &domain]))
}

/// Records all that a publisher of `ty` writes, and returns its values.
pub fn record_published(topic: &str, ty: &str, dir: &Path) -> Vec<Value> {
    let domain = free_domain();
    let mut recorder = start_recorder(domain, topic, dir);
    let publisher = Publisher::start(domain, topic, ty, &[]);
    let sent = publisher.await_values();
    until("all samples are recorded", || recorded(dir, topic).len() >= COUNT);
    recorder.stop(libc::SIGINT);
    publisher.leave();
    sent
}
