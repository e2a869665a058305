//! DDS between two network namespaces, over a link that loses, delays and reorders frames. RELIABLE
//! loses no sample.
//!
//! [`TwoHosts`] emulates the link. The tests are skipped where namespaces cannot be created.

use tidewire_bus::Participant;
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_tests::interop::{self, Load, Model, NativePeer, Session, Vendor};
use tidewire_tests::{Impairment, Namespace, TIMEOUT, TwoHosts};

/// How a host joins a domain. The same scenarios run on every backend and kind of discovery.
type Join = fn(u16) -> Participant;

/// A participant and the host it is on: endpoints announce the addresses of the thread that makes
/// them.
#[derive(Clone, Copy)]
struct Site<'a> {
    host: &'a Namespace,
    bus: &'a Participant,
}

/// How many frames the link has impaired. They show that a test has met its fault.
#[derive(Debug)]
struct ImpairedFrames {
    lost: u64,
    reordered: u64,
}

/// Sends each load on a keyed topic, and asserts that exactly its samples arrive.
fn check_one_way(from: Site, to: Site, topic: &str, loads: &[Load]) {
    let model = Model::of("View");
    let reader = to.host.enter(|| interop::reader(to.bus, &model, topic, &Qos::reliable()));
    let writer = from.host.enter(|| interop::writer(from.bus, &model, topic, &Qos::reliable()));
    writer.wait_for_readers(1, TIMEOUT).expect("the reader is found");
    reader.wait_for_writers(1, TIMEOUT).expect("the writer is found");

    for load in loads {
        std::thread::scope(|scope| {
            let samples = scope.spawn(|| interop::take(&reader, load.count as usize));
            for i in 0..load.count {
                interop::write(&writer, &model.payload(i, load.size, load.encoding));
            }
            let samples = samples.join().expect("every sample comes");
            interop::check(&model, &samples, *load);
        });
    }

    assert_eq!(reader.lost(), 0);
    assert!(reader.take().expect("readable").is_none(), "a sample too many");
}

/// Checks both directions at once. Returns `None` if the test is skipped.
fn check_both_ways(impairment: Impairment, join: Join, loads: &[Load]) -> Option<ImpairedFrames> {
    let hosts = TwoHosts::joined(impairment)?;
    let domain = free_domain();
    {
        let bus = [&hosts.left, &hosts.right].map(|host| host.enter(|| join(domain)));
        let left = Site { host: &hosts.left, bus: &bus[0] };
        let right = Site { host: &hosts.right, bus: &bus[1] };
        std::thread::scope(|scope| {
            scope.spawn(|| check_one_way(left, right, "there", loads));
            scope.spawn(|| check_one_way(right, left, "back", loads));
        });
    }
    let (lost, reordered) = hosts.finish();
    Some(ImpairedFrames { lost, reordered })
}

/// Small samples, and then 20 of 200 KB, which take many datagrams each.
/// The first samples let RustDDS size its cache, which bounds untaken samples by number.
const LOADS: [Load; 3] = [Load::small(300), Load::small(2000), Load::large(20, 200_000)];

fn percent_lost(loss: f64) -> Impairment {
    Impairment { loss, ..Impairment::default() }
}

#[test]
fn multicast_discovery_and_large_samples_cross_an_unimpaired_link() {
    check_both_ways(
        Impairment::default(),
        interop::participant,
        &[Load::small(300), Load::large(1, 4 << 20)],
    );
}

#[test]
fn nothing_is_lost_at_5_percent_packet_loss() {
    let impaired = check_both_ways(percent_lost(5.0), interop::participant, &LOADS);
    assert!(impaired.as_ref().is_none_or(|frames| frames.lost > 0), "{impaired:?}");
}

#[test]
fn nothing_is_lost_at_50_ms_of_latency() {
    let impairment = Impairment { delay: 50.0, ..Impairment::default() };
    check_both_ways(impairment, interop::participant, &LOADS);
}

#[test]
fn nothing_is_lost_or_out_of_order_with_packet_reordering() {
    let impairment = Impairment { delay: 1.0, reorder: 10.0, ..Impairment::default() };
    let impaired = check_both_ways(impairment, interop::participant, &LOADS);
    assert!(impaired.as_ref().is_none_or(|frames| frames.reordered > 0), "{impaired:?}");
}

/// RustDDS has no unicast discovery.
#[test]
fn unicast_discovery_works_without_multicast() {
    let impairment = Impairment { loss: 1.0, multicast_loss: 100.0, ..Impairment::default() };
    let impaired = check_both_ways(impairment, interop::participant_with_peers, &LOADS);
    assert!(impaired.as_ref().is_none_or(|frames| frames.lost > 0), "{impaired:?}");
}

/// Exchanges small samples, and then the two loads, with another vendor's program on the other
/// host.
fn check_with_vendor(vendor: Vendor, impairment: Impairment, from_us: Load, from_them: Load) {
    let Some(program) = vendor.build() else { return };
    let Some(hosts) = TwoHosts::joined(impairment) else { return };
    let domain = free_domain();
    let peer = NativePeer::spawn(&mut hosts.right.command(program));
    peer.request(&format!("participant {domain}"), "joined");

    hosts.left.enter(|| {
        let bus = interop::participant(domain);
        let session = Session { domain, bus, peer };
        let model = Model::of("View");
        interop::check_incoming(&session, &model, Load::small(200));
        interop::check_outgoing(&session, &model, Load::small(200));
        interop::check_outgoing(&session, &model, from_us);
        interop::check_incoming(&session, &model, from_them);
        session.peer.quit();
    });

    let (lost, _) = hosts.finish();
    assert!(lost > 0);
}

#[test]
fn nothing_is_lost_between_us_and_fast_dds() {
    // Fast DDS sends datagrams of 64 KB, which are lost with any one of their 45 frames.
    let from_us = Load::large(5, 100_000);
    let from_them = Load::large(5, 20_000);
    check_with_vendor(Vendor::FastDds, percent_lost(1.0), from_us, from_them);
}

#[test]
fn nothing_is_lost_between_us_and_cyclone_dds() {
    let large = Load::large(5, 200_000);
    check_with_vendor(Vendor::Cyclone010, percent_lost(5.0), large, large);
}
