//! Cyclone DDS refuses some types that we can describe. That must not spoil its participant for
//! other types.

use std::fmt::Write as _;
use std::sync::Arc;

use tidewire_idl::TypeRegistry;
use tidewire_qos::Qos;
use tidewire_transport::EndpointSpec;

use crate::common::{CollectingSink, numbered, participant_pair, until, write_keyed};

const VALID_TYPES: u32 = 40;

/// Defines `Outer`, which is refused because a member of its key is optional, and the valid types
/// `Plain0`, `Plain1` and so on.
fn define_types() -> TypeRegistry {
    let mut idl = "@final struct Inner { @optional long x; };\n\
                   @final struct Outer { @key Inner inner; };\n"
        .to_owned();
    for i in 0..VALID_TYPES {
        let _ = writeln!(idl, "@final struct Plain{i} {{ @key long instance; long count; }};");
    }
    let mut types = TypeRegistry::new();
    types.add_str("refused.idl", &idl).unwrap();
    types
}

#[test]
fn after_types_that_are_refused_others_work() {
    let types = define_types();
    let spec = |topic: &str, ty: &str| {
        let mut spec = EndpointSpec::new(topic, ty, true);
        spec.qos = Qos::reliable();
        spec.ty = Some(types.get(ty).unwrap());
        spec
    };
    let (publisher, subscriber) = participant_pair(61);

    let refused = spec("refused", "Outer");
    for _ in 0..3 {
        let errors = [
            publisher.writer(&refused).err().expect("refused").to_string(),
            subscriber
                .reader(&refused, Arc::new(CollectingSink::default()))
                .err()
                .expect("refused")
                .to_string(),
        ];
        assert!(errors.iter().all(|error| error.contains("`refused`")), "{errors:?}");
    }

    let endpoints: Vec<_> = (0..VALID_TYPES)
        .map(|i| {
            let spec = spec(&format!("plain/{i}"), &format!("Plain{i}"));
            let sink = Arc::new(CollectingSink::default());
            let reader = subscriber.reader(&spec, sink.clone()).unwrap();
            (publisher.writer(&spec).unwrap(), reader, sink)
        })
        .collect();
    for (writer, _, sink) in &endpoints {
        until("a match", || !writer.matched().is_empty());
        write_keyed(writer, &numbered(1, 1));
        until("a sample", || sink.len() == 1);
    }
}
