//! UDP on one host and across network namespaces, on every receive path.
//!
//! A [`Rung`] is a receive path, from AF_XDP down to a blocking socket. A [`Pair`] is two network
//! namespaces with a link between them: `here` (10.9.0.1, interface `va`) receives, and `there`
//! (10.9.0.2, `vb`) sends. Tests are skipped where the system allows no namespaces or no AF_XDP.
//! Each frame carries a number, by which a test tells what has arrived.

use std::collections::BTreeSet;
use std::net::{SocketAddrV4, UdpSocket};
use std::ops::Range;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_bus::{Participant, RawReader, RawTopic};
use tidewire_ingress::frame::Frame;
use tidewire_ingress::testing::{Host, Pair};
use tidewire_ingress::udp::{self, Receiver, UdpOptions};
use tidewire_ingress::{EndpointReport, IngressOptions, Rung, Running};
use tidewire_qos::Qos;

use crate::common::{self, CDR_HEADER, TIMEOUT, encode_frame};

const RUNGS: [Rung; 4] = [Rung::XdpNative, Rung::XdpGeneric, Rung::BusyPoll, Rung::Blocking];

/// An ingress with one UDP endpoint, and a reader of what comes there.
struct Fixture {
    ingress: Running,
    reader: RawReader,
    port: u16,
}

/// Starts the ingress in the namespace of `host`, or else in that of the test.
fn start_fixture(
    bus: &Participant,
    options: IngressOptions,
    host: Option<&Host>,
) -> Result<Fixture, String> {
    let start = {
        let bus = bus.clone();
        move || Running::start(&bus, options).map_err(|error| error.to_string())
    };
    let ingress = match host {
        Some(host) => host.run(start),
        None => start(),
    }?;
    let endpoint = ingress.stats().endpoints().remove(0).endpoint;
    let port = endpoint.rsplit_once(':').unwrap().1.parse().unwrap();
    let reader =
        bus.raw_reader(&RawTopic::new("numbers", "t::Number", false), &Qos::reliable()).unwrap();
    Ok(Fixture { ingress, reader, port })
}

impl Fixture {
    fn report(&self) -> EndpointReport {
        self.ingress.stats().endpoints().remove(0)
    }

    /// Waits for a report in which `done` holds.
    fn await_report(&self, done: impl Fn(&EndpointReport) -> bool) -> EndpointReport {
        let start = Instant::now();
        loop {
            let report = self.report();
            if done(&report) {
                return report;
            }
            assert!(start.elapsed() < TIMEOUT, "{report:?}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Sends probes until one reaches the reader, and discards them. From then on nothing is
    /// missed.
    fn await_match(&self, send: impl Fn(&[u8])) {
        let start = Instant::now();
        loop {
            send(&numbered_frame(u32::MAX, 0));
            if self.reader.recv_timeout(Duration::from_millis(50)).unwrap().is_some() {
                while self.reader.recv_timeout(Duration::from_millis(50)).unwrap().is_some() {}
                return;
            }
            assert!(start.elapsed() < TIMEOUT, "{:#?}", self.report());
        }
    }

    /// Waits for `count` numbers, and briefly for any more. Asserts that each comes once and
    /// intact.
    fn receive_numbers(&self, count: usize) -> BTreeSet<u32> {
        let mut numbers = BTreeSet::new();
        let timeout = |so_far| if so_far < count { TIMEOUT } else { Duration::from_millis(300) };
        while let Some(sample) = self.reader.recv_timeout(timeout(numbers.len())).unwrap() {
            let number = u32::from_le_bytes(sample.payload[4..8].try_into().unwrap());
            // Larger numbers belong to probes and to malformed packets.
            if number < 1 << 16 {
                assert!(sample.payload[8..].iter().all(|byte| *byte == number as u8), "{number}");
                assert!(numbers.insert(number), "{number} came twice");
            }
        }
        numbers
    }
}

/// A frame whose payload is the CDR header, `number`, and `size` copies of its lowest byte.
fn numbered_frame(number: u32, size: usize) -> Vec<u8> {
    let mut payload = CDR_HEADER.to_vec();
    payload.extend_from_slice(&number.to_le_bytes());
    payload.resize(8 + size, number as u8);
    encode_frame(Frame {
        topic: "numbers",
        type_name: "t::Number",
        payload: &payload,
        ..Frame::default()
    })
}

fn options(endpoint: &str, rung: Rung) -> IngressOptions {
    IngressOptions { listen: vec![endpoint.into()], rung, ..IngressOptions::default() }
}

fn sender(host: &Host) -> UdpSocket {
    host.run(|| {
        let socket = UdpSocket::bind("10.9.0.2:0").unwrap();
        socket.set_multicast_ttl_v4(1).unwrap();
        socket
    })
}

fn send_datagram(socket: &UdpSocket, bytes: &[u8], address: impl std::net::ToSocketAddrs) {
    socket.send_to(bytes, address).unwrap();
}

/// A pair of hosts; skips the test where there can be none.
fn pair_or_skip() -> Option<Pair> {
    Pair::new().map_err(|error| tidewire_skip::skip!("{error}")).ok()
}

/// Slows a sending loop down enough for a receiver on two busy CPUs.
fn pace(i: u32) {
    if i.is_multiple_of(16) {
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn loopback_takes_limits_and_counts() {
    let bus = common::bus();
    for rung in [Rung::BusyPoll, Rung::Blocking] {
        let mut options = options("udp://127.0.0.1:0", rung);
        options.sources = vec!["127.0.0.0/8".into()];
        options.max_frame = 2000;
        let fixture = start_fixture(&bus, options, None).unwrap();
        assert_ne!(fixture.port, 0, "the port that was assigned is reported");
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let send =
            |bytes: &[u8]| send_datagram(&socket, bytes, format!("127.0.0.1:{}", fixture.port));
        fixture.await_match(send);
        for i in 0..200 {
            send(&[numbered_frame(2 * i, 10), numbered_frame(2 * i + 1, 1000)].concat());
            pace(i);
        }

        // One of these is too large. The other three are malformed, as is the noise after them.
        for bad in [
            &b"noise, nothing else"[..],
            b"",
            &numbered_frame(7, 3000),
            &numbered_frame(7, 10)[..40],
        ] {
            send(bad);
        }
        send(&[&numbered_frame(400, 10)[..], b"and then noise"].concat());
        assert_eq!(fixture.receive_numbers(401), (0..=400).collect());
        // The noise behind the last number is counted after it.
        let report = fixture.await_report(|report| report.rejected["malformed"] >= 4);
        assert!(report.datagrams >= 205, "{report:?}");
        assert_eq!(report.rejected["malformed"], 4, "{report:?}");
        assert_eq!(report.rejected["too_large"], 1, "{report:?}");
        assert_eq!((report.foreign, report.over_rate), (0, 0));
    }
}

#[test]
fn unknown_sources_and_floods_are_dropped_and_counted() {
    let bus = common::bus();
    let mut other_sources_only = options("udp://127.0.0.1:0", Rung::Auto);
    other_sources_only.sources = vec!["10.0.0.0/8".into()];
    let mut rate_limited = options("udp://127.0.0.1:0", Rung::Auto);
    rate_limited.max_rate = 10.0;
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();

    let fixture = start_fixture(&bus, other_sources_only, None).unwrap();
    assert!(fixture.report().rung.contains("loopback"), "{}", fixture.report().rung);

    socket.send_to(&numbered_frame(1, 1), ("127.0.0.1", fixture.port)).unwrap();
    fixture.await_report(|report| report.foreign == 1);
    assert_eq!(fixture.report().received, 0);

    let fixture = start_fixture(&bus, rate_limited, None).unwrap();
    for i in 0..100 {
        socket.send_to(&numbered_frame(i, 1), ("127.0.0.1", fixture.port)).unwrap();
    }

    fixture.await_report(|report| report.datagrams == 100);
    assert!(fixture.report().over_rate > 50, "{:?}", fixture.report());
}

/// What overflows while the receiver is idle is lost, but counted.
#[test]
fn what_the_kernel_drops_is_counted() {
    for rung in [Rung::BusyPoll, Rung::Blocking] {
        let options = UdpOptions { rung, ..UdpOptions::at("127.0.0.1:0".parse().unwrap()) };
        assert_overflow_is_counted(
            udp::open(&options).unwrap(),
            &UdpSocket::bind("127.0.0.1:0").unwrap(),
        );
    }

    let Some(pair) = pair_or_skip() else { return };
    let socket = sender(&pair.there);

    for rung in [Rung::XdpNative, Rung::XdpGeneric] {
        let options = UdpOptions { rung, ..UdpOptions::at("10.9.0.1:7601".parse().unwrap()) };
        match pair.here.run(move || udp::open(&options).map_err(|error| error.to_string())) {
            Ok(receiver) => assert_overflow_is_counted(receiver, &socket),
            Err(error) => tidewire_skip::skip!("{error}"),
        }
    }
}

fn assert_overflow_is_counted(mut receiver: Receiver, socket: &UdpSocket) {
    let count = 20_000;
    let bytes = [7; 1200];

    for _ in 0..count {
        // A full queue of the sender is no loss of the receiver.
        while socket.send_to(&bytes, receiver.address()).is_err() {}
    }

    // Drain the datagrams that did fit.
    loop {
        let drained = receiver
            .receive(Duration::from_millis(300), |datagram| assert_eq!(datagram.bytes, bytes));
        if drained.unwrap() == 0 {
            break;
        }
    }

    let mut received = 0;
    socket.send_to(&bytes, receiver.address()).unwrap();
    tidewire_skip::until("the datagram after the overflow", || {
        while receiver.receive(Duration::from_millis(300), |_| received += 1).unwrap() > 0 {}
        received > 0
    });

    assert_eq!(received, 1, "it still receives");
    assert!(receiver.dropped() > 0, "{:?} lost nothing of {count}", receiver.rung());
}

/// Runs `test` for every receive path that works here, and reports those that do not.
fn on_every_receive_path(
    pair: &Pair,
    endpoint: &str,
    interface: &str,
    test: impl Fn(Fixture, Rung),
) {
    let bus = common::bus();
    let mut worked = 0;
    for rung in RUNGS {
        let mut options = options(endpoint, rung);
        options.udp_interface = interface.into();
        match start_fixture(&bus, options, Some(&pair.here)) {
            Ok(fixture) => {
                eprintln!("{rung:?}: {}", fixture.report().rung);
                test(fixture, rung);
                worked += 1;
            }
            Err(error) => tidewire_skip::skip!("{error}"),
        }
    }

    assert!(worked >= 2, "ordinary sockets work everywhere");
}

#[test]
fn samples_cross_namespaces_on_every_receive_path() {
    let Some(pair) = pair_or_skip() else { return };
    on_every_receive_path(&pair, "udp://10.9.0.1:7500", "", |fixture, rung| {
        let socket = sender(&pair.there);
        let send = |bytes: &[u8]| send_datagram(&socket, bytes, "10.9.0.1:7500");
        fixture.await_match(send);
        for i in 0..300 {
            // Up to what fits a packet; every tenth is longer and comes in fragments.
            let size = if i % 10 == 9 { 5000 } else { (i as usize * 97) % 1300 };
            send(&numbered_frame(i, size));
            pace(i);
        }
        send(b"noise");
        assert_eq!(fixture.receive_numbers(300), (0..300).collect(), "{rung:?}");
        let report = fixture.await_report(|report| report.rejected["malformed"] >= 1);
        assert_eq!(report.rejected["malformed"], 1, "{report:?}");
        assert_eq!(report.dropped_by_kernel, 0, "{report:?}");
        // Other ports of the interface work as ever.
        let other = pair.here.run(|| UdpSocket::bind("10.9.0.1:7501").unwrap());
        other.set_read_timeout(Some(TIMEOUT)).unwrap();
        socket.send_to(b"to another", "10.9.0.1:7501").unwrap();
        let mut buffer = [0; 100];
        assert_eq!(other.recv(&mut buffer).unwrap(), "to another".len(), "{rung:?}");
    });
}

#[test]
fn multicast_groups_are_joined_on_every_receive_path() {
    let Some(pair) = pair_or_skip() else { return };
    on_every_receive_path(&pair, "udp://239.255.7.9:7500", "va", |fixture, rung| {
        let socket = sender(&pair.there);
        fixture.await_match(|bytes| send_datagram(&socket, bytes, "239.255.7.9:7500"));
        for i in 0..100 {
            socket.send_to(&numbered_frame(i, 100), "239.255.7.9:7500").unwrap();
            // Another group, another port, our address: not for us.
            socket.send_to(&numbered_frame(1000 + i, 100), "239.255.7.8:7500").unwrap();
            socket.send_to(&numbered_frame(2000 + i, 100), "239.255.7.9:7501").unwrap();
            socket.send_to(&numbered_frame(3000 + i, 100), "10.9.0.1:7500").ok();
            pace(i);
        }
        assert_eq!(fixture.receive_numbers(100), (0..100).collect(), "{rung:?}");
    });
}

/// What is lost on the way is missing, what is not comes once, and nothing is invented.
#[test]
fn packet_loss_costs_the_lost_ones_only() {
    let Some(pair) = pair_or_skip() else { return };
    let netem = pair.there.command("tc", "qdisc add dev vb root netem loss 10%");
    if let Err(error) = &netem {
        eprintln!("no netem here ({error}): every ninth datagram is left out instead");
    }

    let netem = netem.is_ok();
    on_every_receive_path(&pair, "udp://10.9.0.1:7500", "", |fixture, rung| {
        let socket = sender(&pair.there);
        fixture.await_match(|bytes| send_datagram(&socket, bytes, "10.9.0.1:7500"));
        let sent: BTreeSet<u32> = (0..500).filter(|i| netem || i % 9 != 0).collect();
        for &i in &sent {
            socket.send_to(&numbered_frame(i, 200), "10.9.0.1:7500").unwrap();
            pace(i);
        }
        // With netem the count is random. Fewer than 350 would be far from a loss of 10 %.
        let received = fixture.receive_numbers(if netem { 350 } else { sent.len() });
        if netem {
            assert!(
                received.is_subset(&sent) && received.len() > 350 && received.len() < 500,
                "{rung:?}"
            );
        } else {
            assert_eq!(received, sent, "{rung:?}");
        }
    });
}

#[test]
fn malformed_packets_do_no_harm() {
    let Some(pair) = pair_or_skip() else { return };
    on_every_receive_path(&pair, "udp://10.9.0.1:7500", "", |fixture, rung| {
        let socket = sender(&pair.there);
        fixture.await_match(|bytes| send_datagram(&socket, bytes, "10.9.0.1:7500"));
        let packets = malformed_packets();
        pair.there.run(move || inject("vb", &packets));
        for i in 0..50 {
            socket.send_to(&numbered_frame(i, 200), "10.9.0.1:7500").unwrap();
            pace(i);
        }
        // A damaged packet may still be delivered, but its number is too large to be listed.
        assert_eq!(
            fixture.receive_numbers(50),
            (0..50).collect(),
            "{rung:?} {:#?}",
            fixture.report()
        );
    });
}

// Offsets in an Ethernet frame that holds a UDP datagram.
const IP_HEADER: Range<usize> = 14..34;
const IP_CHECKSUM: Range<usize> = 24..26;
const UDP_PAYLOAD_START: usize = 42;

/// An Ethernet frame from 10.9.0.2:5000 to 10.9.0.1:7500, without checksums.
fn udp_packet(payload: &[u8]) -> Vec<u8> {
    let udp_length = (payload.len() + 8) as u16;
    let ip_length = udp_length + IP_HEADER.len() as u16;

    let mut packet = vec![0xff; 6]; // Ethernet: broadcast
    packet.extend([2, 0, 0, 0, 0, 1]); // source
    packet.extend([0x08, 0x00]); // IPv4 follows

    packet.extend([0x45, 0]); // IP: version and header length, type of service
    packet.extend(ip_length.to_be_bytes());
    packet.extend([0, 1, 0, 0]); // id, not fragmented
    packet.extend([64, 17, 0, 0]); // time to live, UDP follows, checksum
    packet.extend([10, 9, 0, 2]);
    packet.extend([10, 9, 0, 1]);

    // UDP: the two ports, the length, and the checksum.
    for word in [5000, 7500, udp_length, 0] {
        packet.extend(word.to_be_bytes());
    }

    packet.extend(payload);
    packet
}

fn set_ip_checksum(packet: &mut [u8]) {
    packet[IP_CHECKSUM].fill(0);
    let words = packet[IP_HEADER].chunks(2).map(|word| u16::from_be_bytes([word[0], word[1]]));
    let sum: u32 = words.map(u32::from).sum();
    let checksum = !((sum & 0xffff) + (sum >> 16)) as u16;
    packet[IP_CHECKSUM].copy_from_slice(&checksum.to_be_bytes());
}

/// Changes a few bytes behind the Ethernet header, and sometimes cuts the packet short.
fn damage(rng: &mut StdRng, packet: &mut Vec<u8>) {
    for _ in 0..rng.random_range(1..4) {
        // The headers matter most.
        let end = if rng.random() { UDP_PAYLOAD_START } else { packet.len() };
        let offset = rng.random_range(IP_HEADER.start..end);
        packet[offset] =
            if rng.random() { rng.random() } else { [0, 0xff][rng.random_range(0..2)] };
    }

    if rng.random_range(0..3) == 0 {
        packet.truncate(rng.random_range(IP_HEADER.start..packet.len()));
    }

    // Half of the packets get a valid checksum, so that they get further.
    if packet.len() >= IP_HEADER.end && rng.random() {
        set_ip_checksum(packet);
    }
}

fn malformed_packets() -> Vec<Vec<u8>> {
    let mut rng = StdRng::seed_from_u64(7);
    let mut packets = vec![udp_packet(&numbered_frame(0x0101_0101, 60)); 2000];
    for packet in &mut packets {
        damage(&mut rng, packet);
    }
    packets
}

/// Sends Ethernet frames as they are.
fn inject(link: &str, packets: &[Vec<u8>]) {
    let index = nix::net::if_::if_nametoindex(link).unwrap();
    // SAFETY: the call takes no pointers; the descriptor is checked, and closed below.
    let fd = unsafe { libc::socket(libc::AF_PACKET, libc::SOCK_RAW, 0) };
    assert!(fd >= 0, "{}", std::io::Error::last_os_error());

    // SAFETY: the struct has only integers, for which zero is valid.
    let mut to: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
    to.sll_family = libc::AF_PACKET as u16;
    to.sll_ifindex = index as i32;

    for packet in packets {
        // SAFETY: packet and address have the lengths given and outlive the call.
        unsafe {
            libc::sendto(
                fd,
                packet.as_ptr().cast(),
                packet.len(),
                0,
                (&raw const to).cast::<libc::sockaddr>(),
                size_of::<libc::sockaddr_ll>() as libc::socklen_t,
            )
        };
    }

    // SAFETY: it is ours, and not used again.
    unsafe { libc::close(fd) };
}

#[test]
fn the_receive_path_is_reported_with_reasons() {
    let local: SocketAddrV4 = "127.0.0.1:0".parse().unwrap();
    let receiver = udp::open(&UdpOptions::at(local)).unwrap();
    assert_eq!(receiver.rung(), Rung::BusyPoll);

    let text = receiver.description();
    assert!(text.starts_with("busy-poll recvmmsg; not AF_XDP native"), "{text}");

    let unknown_interface = UdpOptions { interface: "nowhere0".into(), ..UdpOptions::at(local) };
    let error = udp::open(&unknown_interface).map(drop).unwrap_err().to_string();
    assert!(error.contains("the interfaces here are") && error.contains("lo"), "{error}");

    let any_address =
        UdpOptions { rung: Rung::XdpGeneric, ..UdpOptions::at("0.0.0.0:0".parse().unwrap()) };
    let error = udp::open(&any_address).map(drop).unwrap_err().to_string();
    assert!(error.contains("udp_interface"), "{error}");

    let Some(pair) = pair_or_skip() else { return };
    let open = |port: u16| {
        let options = UdpOptions::at(format!("10.9.0.1:{port}").parse().unwrap());
        pair.here.run(move || udp::open(&options).unwrap())
    };
    let first = open(7500);

    assert!(matches!(first.rung(), Rung::XdpNative | Rung::XdpGeneric), "{}", first.description());

    // An interface has one program: the next port uses another receive path and reports it.
    let second = open(7501);
    assert_ne!(first.rung(), second.rung());
    assert!(second.description().contains("not AF_XDP"), "{}", second.description());

    drop(first);
    let deadline = Instant::now() + TIMEOUT;
    while open(7502).rung() == Rung::BusyPoll {
        assert!(Instant::now() < deadline, "the program goes with its receiver");
    }
}

#[test]
fn an_interface_that_goes_away_is_an_error_not_silence() {
    for rung in [Rung::XdpNative, Rung::XdpGeneric] {
        let Some(pair) = pair_or_skip() else { return };
        let options = UdpOptions { rung, ..UdpOptions::at("10.9.0.1:7500".parse().unwrap()) };
        let mut receiver = match pair.here.run(move || udp::open(&options)) {
            Ok(receiver) => receiver,
            Err(error) => {
                tidewire_skip::skip!("{error}");
                continue;
            }
        };
        receiver.receive(Duration::from_millis(1), |_| ()).unwrap();
        pair.here.command("ip", "link del va").unwrap();
        let start = Instant::now();
        while receiver.receive(Duration::from_millis(20), |_| ()).is_ok() {
            assert!(start.elapsed() < TIMEOUT, "{rung:?}");
        }
    }
}
