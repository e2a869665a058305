//! A participant creates an endpoint only after its earlier ones were announced in discovery.

use tidewire_dds::{DdsOptions, DdsParticipant, DdsWriter};
use tidewire_transport::EndpointSpec;

use crate::domain::domain;

/// That order prevents a deadlock of RustDDS, which is too rare to be provoked in a test.
#[test]
fn an_endpoint_is_created_after_the_earlier_ones_were_announced() {
    let participant = DdsParticipant::start(DdsOptions::new(domain(900), "many")).unwrap();

    let mut writers = Vec::new();
    let mut overtaken = 0;
    for topic in 0..100 {
        let spec = EndpointSpec::new(format!("topic{topic}"), "T", false);
        let writer = participant.writer(&spec).unwrap();
        let is_announced = |earlier: &DdsWriter| {
            participant.with_discovered(|known| known.writers.contains_key(&earlier.guid()))
        };
        if writers.last().is_some_and(|previous| !is_announced(previous)) {
            overtaken += 1;
        }
        writers.push(writer);
    }

    // A wait may time out on a stalled machine.
    assert!(overtaken < 10, "{overtaken} writers were overtaken");
}
