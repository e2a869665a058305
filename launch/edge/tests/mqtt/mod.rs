//! Tests of `ingress` as an MQTT subscriber, each in a [`Plant`].

mod access;
mod faults;
mod hosted;
mod payloads;

use tidewire_tests::mqtt::{Plant, program};
