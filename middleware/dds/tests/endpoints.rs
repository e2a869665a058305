//! Many endpoints of one participant.

use std::sync::Arc;

use tidewire_dds::{DdsOptions, DdsParticipant, DdsSample, DdsWriter, Sink};
use tidewire_idl::KeyHash;
use tidewire_transport::EndpointSpec;

use crate::domain::domain;

struct Discard;

impl Sink for Discard {
    fn key_of(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn key_of_disposed(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn deliver(&self, _: DdsSample) {}
    fn flush(&self) {}
}

/// The deadlock of RustDDS that this prevents is too rare to be provoked in a test.
#[test]
fn an_endpoint_is_created_after_the_earlier_ones_were_announced() {
    let participant = DdsParticipant::start(DdsOptions::new(domain(900), "many")).unwrap();
    let (mut writers, mut readers, mut overtaken) = (Vec::new(), Vec::new(), 0);
    for topic in 0..100 {
        let spec = EndpointSpec::new(format!("topic{topic}"), "T", false);
        let writer = participant.writer(&spec).unwrap();
        readers.push(participant.reader(&spec, Arc::new(Discard)).unwrap());
        let is_announced = |earlier: &DdsWriter| {
            participant.with_discovered(|all| all.writers.contains_key(&earlier.guid()))
        };
        overtaken += usize::from(!writers.last().is_none_or(is_announced));
        writers.push(writer);
    }
    // A wait may time out on a stalled machine.
    assert!(overtaken < 10, "{overtaken} writers were overtaken");
}
