//! A blocked writer holds Cyclone's lock on itself for its whole wait. That must not affect other writers.

use crate::common;
use std::sync::Arc;

use crate::common::{Collect, Slow, domain, numbered, until};
use tidewire_cyclone::{DdsOptions, DdsParticipant};
use tidewire_qos::policy::Reliability;
use tidewire_qos::{Duration, Qos};
use tidewire_transport::EndpointSpec;

fn spec(topic: &str) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, "T", true);
    spec.qos = Qos::reliable();
    spec.qos.reliability = Reliability::Reliable { max_blocking_time: Duration::from_secs(25) };
    spec
}

#[test]
fn readers_are_found_while_a_writer_is_blocked() {
    let start = |name| DdsParticipant::start(DdsOptions::new(domain(60), name)).unwrap();
    let (a, b, c) = (start("a"), start("b"), start("c"));
    let (slow, inside, release) = Slow::new();
    let _slow = b.reader(&spec("held"), slow).unwrap();
    let [held, free] = ["held", "free"].map(|topic| a.writer(&spec(topic)).unwrap());
    until("a match", || !held.matched().is_empty());
    common::while_blocked(&held, &inside, release, || {
        let _another = c.reader(&spec("held"), Arc::new(Collect::default())).unwrap();
        until("another reader of what is held", || held.matched().len() == 2);
        let sink = Arc::new(Collect::default());
        let others = c.reader(&spec("free"), sink.clone()).unwrap();
        until("a reader of the other topic", || free.matched() == [others.guid()]);
        let sample = numbered(1, 1);
        free.write(sample.clone(), common::key(&sample), 1).unwrap();
        until("the other's sample", || sink.len() == 1);
        drop(others);
        until("its reader to go", || free.matched().is_empty());
    });
}
