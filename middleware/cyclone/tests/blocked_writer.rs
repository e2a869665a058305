//! A blocked writer holds Cyclone's lock on itself for its whole wait. That must not affect other
//! writers.

use std::sync::Arc;

use tidewire_qos::policy::Reliability;
use tidewire_qos::{Duration, Qos};
use tidewire_transport::EndpointSpec;

use crate::common::{
    BlockingSink, CollectingSink, numbered, participant, until, while_blocked, write_keyed,
};

fn spec(topic: &str) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, "T", true);
    spec.qos = Qos::reliable();
    spec.qos.reliability = Reliability::Reliable { max_blocking_time: Duration::from_secs(25) };
    spec
}

#[test]
fn readers_are_found_while_a_writer_is_blocked() {
    let publisher = participant(60, "a");
    let slow_host = participant(60, "b");
    let late_host = participant(60, "c");
    let (slow, gate) = BlockingSink::new();
    let _slow = slow_host.reader(&spec("held"), slow).unwrap();
    let [held, free] = ["held", "free"].map(|topic| publisher.writer(&spec(topic)).unwrap());
    until("a match", || !held.matched().is_empty());

    while_blocked(&held, gate, || {
        // The blocked writer itself is matched with a new reader.
        let _another =
            late_host.reader(&spec("held"), Arc::new(CollectingSink::default())).unwrap();
        until("another reader of what is held", || held.matched().len() == 2);

        // The other writer finds a reader, serves it, and notices its end.
        let sink = Arc::new(CollectingSink::default());
        let free_reader = late_host.reader(&spec("free"), sink.clone()).unwrap();
        until("a reader of the other topic", || free.matched() == [free_reader.guid()]);
        write_keyed(&free, &numbered(1, 1));
        until("the other's sample", || sink.len() == 1);
        drop(free_reader);
        until("its reader to go", || free.matched().is_empty());
    });
}
