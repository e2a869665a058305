//! Type evolution: the writer and the reader have different versions of a type.

use serde_json::Value;
use tidewire_qos::Qos;

use super::exchange::{default_like, write};
use super::{
    Load, Model, Session, Vendor, assert_same, by_instance, encoding_option, in_encoding, take,
};
use crate::TIMEOUT;

/// Sample number `i` of `written`, as a reader of version `read` sees it.
fn as_read(written: &Model, read: &Model, i: u32) -> Value {
    let written_sample = written.json(i, 0);
    let readers_sample = read.json(i, 0);
    let members = readers_sample.as_object().expect("a struct").iter();
    // A member that the writer's version lacks gets its default.
    let member = |(name, value): (&String, &Value)| {
        let value = written_sample.get(name).cloned().unwrap_or_else(|| default_like(value));
        (name.clone(), value)
    };
    Value::Object(members.map(member).collect())
}

/// The peer writes one version of a type, and Tidewire reads it as another.
///
/// # Panics
/// A member both versions have differs, or one they lack is not its default.
pub fn we_read_another_version(
    vendor: Vendor,
    theirs: &'static str,
    ours: &'static str,
    load: Load,
) {
    let Some(session) = Session::with(vendor) else { return };
    let theirs = Model::of(theirs);
    let ours = Model::of(ours);
    assert_eq!(theirs.type_name, ours.type_name);

    let reader = session.reader(&ours, "evolution", &Qos::reliable());
    let peer = &session.peer;
    let create = format!("writer w evolution {} {}", theirs.alias, encoding_option(load.encoding));
    peer.request(&create, "created");
    peer.request("await w 1", "matched");
    reader.wait_for_writers(1, TIMEOUT).expect("their writer is found");

    peer.request(&format!("write w 0 {}", load.count), "written");
    let samples = take(&reader, load.count as usize);

    let got = by_instance(&ours, samples.iter().map(|sample| ours.decode(&sample.payload)));
    let expected = by_instance(&ours, (0..load.count).map(|i| as_read(&theirs, &ours, i)));
    assert_same(&got, &expected);
    session.peer.quit();
}

/// Tidewire writes one version of a type, and the peer reads it as another.
///
/// # Panics
/// A member both versions have differs, or one they lack is not its default.
pub fn they_read_another_version(
    vendor: Vendor,
    ours: &'static str,
    theirs: &'static str,
    load: Load,
) {
    let Some(session) = Session::with(vendor) else { return };
    let theirs = Model::of(theirs);
    let ours = Model::of(ours);
    let qos = in_encoding(Qos::reliable(), load.encoding);
    let writer = session.writer(&ours, "evolution", &qos);
    let peer = &session.peer;
    let create = format!("reader r evolution {} {}", theirs.alias, encoding_option(load.encoding));
    peer.request(&create, "created");
    writer.wait_for_readers(1, TIMEOUT).expect("their reader is found");
    peer.request("await r 1", "matched");

    for i in 0..load.count {
        write(&writer, &ours.payload(i, 0, load.encoding));
    }
    let printed = peer.received(load.count as usize);

    let got = by_instance(&theirs, printed.iter().map(|line| line["value"].clone()));
    let expected = by_instance(&theirs, (0..load.count).map(|i| as_read(&ours, &theirs, i)));
    assert_same(&got, &expected);
    session.peer.quit();
}
