//! DDS between two network namespaces, over a link that loses, delays and reorders frames. RELIABLE loses no sample.

use tidewire_bus::Participant;
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_tests::interop::{self, Load, Model, NativePeer, Session, Vendor};
use tidewire_tests::{Impairment, Namespace, TIMEOUT, TwoHosts};

/// How a host joins a domain. The same scenarios run on every backend and kind of discovery.
type Join = fn(u16) -> Participant;

/// A participant and the host it is on: endpoints announce the addresses of the thread that makes them.
type Site<'a> = (&'a Namespace, &'a Participant);

/// A keyed topic one way: small samples, then samples of many datagrams.
fn one_way(from: Site, to: Site, topic: &str, loads: &[Load]) {
    let model = Model::of("View");
    let reader = to.0.enter(|| interop::reader(to.1, &model, topic, &Qos::reliable()));
    let writer = from.0.enter(|| interop::writer(from.1, &model, topic, &Qos::reliable()));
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

/// Both directions at once; gives the frames that were lost and reordered.
fn both_ways(impairment: Impairment, join: Join, loads: &[Load]) -> Option<(u64, u64)> {
    let hosts = TwoHosts::joined(impairment)?;
    let domain = free_domain();
    {
        let bus = [&hosts.left, &hosts.right].map(|host| host.enter(|| join(domain)));
        let (left, right) = ((&hosts.left, &bus[0]), (&hosts.right, &bus[1]));
        std::thread::scope(|scope| {
            scope.spawn(|| one_way(left, right, "there", loads));
            scope.spawn(|| one_way(right, left, "back", loads));
        });
    }
    Some(hosts.finish())
}

/// The first samples let RustDDS size its cache, which bounds untaken samples by number.
const LOADS: [Load; 3] = [Load::small(300), Load::small(2000), Load::large(20, 200_000)];

fn impairment(loss: f64, delay: f64, reorder: f64) -> Impairment {
    Impairment { loss, delay, reorder, ..Impairment::default() }
}

#[test]
fn multicast_discovery_and_large_samples_cross_an_unimpaired_link() {
    both_ways(
        Impairment::default(),
        interop::participant,
        &[Load::small(300), Load::large(1, 4 << 20)],
    );
}

#[test]
fn nothing_is_lost_at_5_percent_packet_loss() {
    let seen = both_ways(impairment(5.0, 0.0, 0.0), interop::participant, &LOADS);
    assert!(seen.is_none_or(|(lost, _)| lost > 0), "{seen:?}");
}

#[test]
fn nothing_is_lost_at_50_ms_of_latency() {
    both_ways(impairment(0.0, 50.0, 0.0), interop::participant, &LOADS);
}

#[test]
fn nothing_is_lost_or_out_of_order_with_packet_reordering() {
    let seen = both_ways(impairment(0.0, 1.0, 10.0), interop::participant, &LOADS);
    assert!(seen.is_none_or(|(_, reordered)| reordered > 0), "{seen:?}");
}

/// RustDDS has no unicast discovery.
#[test]
fn unicast_discovery_works_without_multicast() {
    let impairment = Impairment { loss: 1.0, multicast_loss: 100.0, ..Impairment::default() };
    let seen = both_ways(impairment, interop::participant_with_peers, &LOADS);
    assert!(seen.is_none_or(|(lost, _)| lost > 0), "{seen:?}");
}

/// Another vendor's program on the other host.
fn with_vendor(vendor: Vendor, impairment: Impairment, from_us: Load, from_them: Load) {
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
    // It sends datagrams of 64 KB, and one of their 45 frames lost is all lost.
    let (from_us, from_them) = (Load::large(5, 100_000), Load::large(5, 20_000));
    with_vendor(Vendor::FastDds, impairment(1.0, 0.0, 0.0), from_us, from_them);
}

#[test]
fn nothing_is_lost_between_us_and_cyclone_dds() {
    let large = Load::large(5, 200_000);
    with_vendor(Vendor::Cyclone010, impairment(5.0, 0.0, 0.0), large, large);
}
