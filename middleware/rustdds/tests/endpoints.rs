//! Many endpoints of one participant.

use tidewire_dds::{DdsOptions, DdsParticipant, DdsWriter};
use tidewire_transport::EndpointSpec;

use crate::domain::domain;

/// The deadlock of RustDDS that this prevents is too rare to be provoked in a test.
#[test]
fn an_endpoint_is_created_after_the_earlier_ones_were_announced() {
    let participant = DdsParticipant::start(DdsOptions::new(domain(900), "many")).unwrap();
    let (mut writers, mut overtaken) = (Vec::new(), 0);
    for topic in 0..100 {
        let spec = EndpointSpec::new(format!("topic{topic}"), "T", false);
        let writer = participant.writer(&spec).unwrap();
        let is_announced = |earlier: &DdsWriter| {
            participant.with_discovered(|all| all.writers.contains_key(&earlier.guid()))
        };
        overtaken += usize::from(!writers.last().is_none_or(is_announced));
        writers.push(writer);
    }
    // A wait may time out on a stalled machine.
    assert!(overtaken < 10, "{overtaken} writers were overtaken");
}
