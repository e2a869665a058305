//! DDS Security with other vendors: the Cyclone backend and a secured Fast DDS or Cyclone DDS 0.10
//! exchange samples, and those vendors' programs without a certificate are kept out.
//!
//! A [`NativePeer`] is a vendor's program that obeys commands, such as `write WRITER FIRST COUNT`.
//! A [`Model`] computes the value of each numbered sample, as the peers do.

#[path = "../../../middleware/cyclone/tests/common/keys.rs"]
mod keys;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use keys::Keys;
use parking_lot::Mutex;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{KeyHash, now_ns};
use tidewire_cyclone::{DdsOptions, DdsParticipant, DdsSample, Sink};
use tidewire_idl::{Encoding, KeyReader};
use tidewire_qos::{Durability, Qos};
use tidewire_tests::interop::{Model, NativePeer, Vendor, by_instance};
use tidewire_tests::{text, tidewire, until};
use tidewire_transport::EndpointSpec;

const COUNT: u32 = 100;

/// The size that the model's samples are generated with.
const SAMPLE_SIZE: usize = 64;

/// Collects what a reader gets.
struct CollectingSink {
    keys: KeyReader,
    samples: Mutex<Vec<DdsSample>>,
}

impl Sink for CollectingSink {
    fn key_of(&self, payload: &[u8]) -> KeyHash {
        self.keys.key_hash(payload).unwrap_or_default()
    }
    fn key_of_disposed(&self, _key_payload: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn deliver(&self, sample: DdsSample) {
        self.samples.lock().push(sample);
    }
    fn flush(&self) {}
}

/// Lists a folder. One that cannot be read is empty.
fn entries(dir: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Finds the security plugins of the system's Cyclone DDS, up to two levels below `/usr/lib`.
fn find_cyclone_plugins() -> Option<PathBuf> {
    entries(Path::new("/usr/lib"))
        .into_iter()
        .flat_map(|dir| entries(&dir).into_iter().chain([dir]))
        .find(|dir| dir.join("libdds_security_auth.so").exists())
}

/// The vendor's program, with the credentials in `folder`.
fn start_secured_peer(vendor: Vendor, domain: u16, folder: &Path) -> Option<NativePeer> {
    let mut command = format!("participant {domain} keys={}", folder.display());
    let program = vendor.build()?;
    if vendor == Vendor::Cyclone010 {
        let Some(plugins) = find_cyclone_plugins() else {
            tidewire_skip::skip!("this system's Cyclone DDS has no security plugins");
            return None;
        };
        command += &format!(" plugins={}", plugins.display());
    }
    let peer = NativePeer::spawn(&mut std::process::Command::new(program));
    peer.request(&command, "joined");
    Some(peer)
}

fn endpoint_spec(model: &Model, topic: &str) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, &*model.type_name, model.keyed);
    // A VOLATILE reader of Cyclone takes up with a writer at its first HEARTBEAT, which may follow
    // some samples.
    spec.qos = Qos { durability: Durability::TransientLocal, ..Qos::reliable() };
    spec
}

/// Exchanges samples with a secured peer, while a stranger without a certificate uses the same
/// topics. `protection` is the `rtps_protection_kind` of the domain.
fn check_secured_exchange(vendor: Vendor, protection: &str) {
    let keys = Keys::new(&["us", "them"]);
    keys.edit(
        "governance.xml",
        "<rtps_protection_kind>SIGN",
        &format!("<rtps_protection_kind>{protection}"),
    );
    let domain = free_domain();
    let Some(peer) = start_secured_peer(vendor, domain, &keys.folder("them")) else { return };
    let stranger = vendor.start(domain).expect("the same program");
    let mut options = DdsOptions::new(domain, "us");
    options.security = Some(keys.of("us"));
    let us = DdsParticipant::start(options).unwrap();

    // All three create a reader and a writer, but only the secured ones match.
    let model = Model::of("Valve");
    let key_reader = || KeyReader::new(&model.ty).expect("a type with a key");
    let sink = Arc::new(CollectingSink { keys: key_reader(), samples: Mutex::default() });
    let reader = us.reader(&endpoint_spec(&model, "theirs"), sink.clone()).unwrap();
    let writer = us.writer(&endpoint_spec(&model, "ours")).unwrap();
    for peer in [&stranger, &peer] {
        peer.request("writer w theirs Valve xcdr1 transient_local", "created");
        peer.request("reader r ours Valve xcdr1 transient_local", "created");
    }
    stranger.request("write w 1000 3", "written");
    peer.request("await w 1", "matched");
    peer.request("await r 1", "matched");
    until("their endpoints match", || !reader.matched().is_empty() && !writer.matched().is_empty());

    // The peer writes to us.
    peer.request(&format!("write w 0 {COUNT}"), "written");
    until("their samples arrive", || sink.samples.lock().len() >= COUNT as usize);

    // We write to the peer.
    for i in 0..COUNT {
        let payload = model.payload(i, SAMPLE_SIZE, Encoding::XCDR1);
        let key = key_reader().key_hash(&payload).unwrap();
        assert_eq!(writer.write(payload.into(), key, now_ns()).unwrap(), u64::from(i) + 1);
    }
    let printed = peer.received(COUNT as usize).into_iter().map(|line| line["value"].clone());
    let expected = by_instance(&model, (0..COUNT).map(|i| model.json(i, SAMPLE_SIZE)));
    assert_eq!(by_instance(&model, printed), expected);

    // The stranger writes again. One more sample of the peer marks the end.
    stranger.request("write w 1000 3", "written");
    peer.request("write w 100 1", "written");
    until("one more arrives", || sink.samples.lock().len() > COUNT as usize);
    let samples = sink.samples.lock();
    for (i, sample) in samples.iter().enumerate() {
        assert_eq!(sample.sequence, i as u64 + 1);
        assert_eq!(model.decode(&sample.payload), model.json(i as u32, SAMPLE_SIZE));
    }

    // The peer without a certificate has received nothing, and none of its samples was delivered.
    assert_eq!(samples.len(), COUNT as usize + 1);
    let received = stranger.unread_events();
    assert!(received.iter().all(|line| line["event"] != "received"), "{received:?}");
    assert_eq!((reader.matched().len(), writer.matched().len()), (1, 1));
    stranger.quit();
    peer.quit();
}

#[test]
fn a_secured_cyclone_exchanges_samples_with_us() {
    check_secured_exchange(Vendor::Cyclone010, "SIGN");
    check_secured_exchange(Vendor::Cyclone010, "ENCRYPT");
}

#[test]
fn a_secured_fast_dds_exchanges_samples_with_us() {
    check_secured_exchange(Vendor::FastDds, "SIGN");
    check_secured_exchange(Vendor::FastDds, "ENCRYPT");
}

/// Returns a QoS file in XML that asks for DDS Security with the credentials in `folder`.
fn security_profile(folder: &Path) -> String {
    let properties = tidewire_qos::Security::in_folder(folder);
    let properties: String = properties
        .properties()
        .map(|(name, uri)| format!("<element><name>{name}</name><value>{uri}</value></element>"))
        .collect();
    format!(
        "<dds><qos_library name=\"L\"><qos_profile name=\"Secure\">\
         <domain_participant_qos><property><value>{properties}</value></property>\
         </domain_participant_qos></qos_profile></qos_library></dds>"
    )
}

#[test]
fn rustdds_refuses_a_security_profile_and_joins_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("secure.xml");
    std::fs::write(&file, security_profile(dir.path())).unwrap();
    let domain = free_domain().to_string();
    let qos = text(&file);

    for command in [
        &["topic", "list", "--domain", &domain, "--qos", qos][..],
        &["topic", "echo", "t", "--domain", &domain, "--qos", qos],
        &["record", "-o", text(&dir.path().join("run")), "--domain", &domain, "--qos", qos],
    ] {
        let output = tidewire(command).env("TIDEWIRE_DDS", "rustdds").output().unwrap();

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{command:?}");
        assert!(
            stderr.contains("DDS Security is not supported by the RustDDS backend"),
            "{stderr}"
        );
        assert!(stderr.contains("--dds cyclone"), "{stderr}");
    }
}
