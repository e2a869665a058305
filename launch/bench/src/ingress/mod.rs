//! UDP by each receive method of the ingress, beside blocking `recv`.
//!
//! Two network namespaces of this process, joined by a veth pair. Rates are those of one CPU that
//! does everything in turn: it sends a burst, the kernel carries it over, the receiver takes it.
//! Nothing sleeps and nothing overlaps, so the time is the work, and blocking `recv` is at its
//! best. The sender's part is the same for all, and belongs to another machine in practice. So it
//! is measured too (the same bursts to an unused MAC address, which the far kernel drops on
//! arrival) and subtracted in a second result. Latency is one way, by one clock: once for datagrams
//! that come every millisecond to a sleeping receiver, once for a steady stream.
//!
//! Not measured: network cards, zero-copy, the bus behind the ingress.

mod traffic;

use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

use tidewire_ingress::Rung;
use tidewire_ingress::testing::Pair;
use tidewire_ingress::udp::{self, Receiver, UdpOptions};

use crate::{BenchError, Figure, median};
use traffic::{BURST, Sender};

/// A rate is measured over this many datagrams.
const RATE_DATAGRAMS: usize = 60_000;
/// Datagrams per latency measurement: with the receiver asleep, and awake.
const ASLEEP_DATAGRAMS: usize = 200;
const AWAKE_DATAGRAMS: usize = 4000;
const DATAGRAM_BYTES: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(2);

/// The contenders. Blocking `recv`, the baseline, is last.
const METHODS: [(Rung, &str); 4] = [
    (Rung::XdpNative, "AF_XDP native"),
    (Rung::XdpGeneric, "AF_XDP generic"),
    (Rung::BusyPoll, "busy-poll recvmmsg"),
    (Rung::Blocking, "blocking recv"),
];

/// This is the sender's end of the veth pair.
const SENDER_LINK: &str = "vb";

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "ingress", what: what.to_string() }
}

/// What one contender did in one run.
#[derive(Clone, Copy, Default)]
struct IngressRun {
    /// The seconds for one datagram, sending included.
    datagram_seconds: f64,
    asleep_ns: f64,
    awake_ns: f64,
}

/// Runs all methods `runs` times, interleaved, for the measurements whose name contains `only`. A
/// method that does not work here is left out; `note` gets the available methods and the reasons.
///
/// # Errors
/// Namespaces are not permitted (it takes root), or ordinary sockets do not work.
pub fn run(
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
    note: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let pair = Pair::new().map_err(fail)?;
    let mut methods = available_methods(&pair, note)?;

    let mut sending_seconds = Vec::new();
    for round in 0..runs {
        // Every other round is reversed, so that no contender is always first.
        let mut order: Vec<&mut ReceiveMethod> = methods.iter_mut().collect();
        if round % 2 == 1 {
            order.reverse();
        }
        for method in order {
            progress(&format!("run {} of {runs}: {}", round + 1, method.name));
            method.runs.push(measure(&pair, method.rung)?);
        }
        sending_seconds.push(send_only(&pair)?);
    }

    let mut figures = compare(&methods, median(&sending_seconds), note);
    figures.retain(|figure| figure.name.contains(only));
    Ok(figures)
}

struct ReceiveMethod {
    rung: Rung,
    name: &'static str,
    runs: Vec<IngressRun>,
}

fn available_methods(
    pair: &Pair,
    note: &mut dyn FnMut(&str),
) -> Result<Vec<ReceiveMethod>, BenchError> {
    let mut methods = Vec::new();
    for (rung, name) in METHODS {
        match open(pair, rung) {
            Ok(receiver) => {
                note(&receiver.description());
                methods.push(ReceiveMethod { rung, name, runs: Vec::new() });
            }
            Err(error) if rung == Rung::Blocking => return Err(error),
            Err(error) => note(&format!("left out: {error}")),
        }
    }
    Ok(methods)
}

/// A quantity has a name, a unit, and a way to read it from a run.
type Quantity<'a> = (&'a str, &'static str, &'a dyn Fn(&IngressRun) -> f64);

fn compare(
    methods: &[ReceiveMethod],
    sending_seconds: f64,
    note: &mut dyn FnMut(&str),
) -> Vec<Figure> {
    let quantities: [Quantity<'_>; 4] = [
        ("datagrams a second of one processor, receiving", "1/s", &|run| {
            1.0 / (run.datagram_seconds - sending_seconds)
        }),
        ("datagrams a second of one processor, sending included", "1/s", &|run| {
            1.0 / run.datagram_seconds
        }),
        ("one-way latency, receiver asleep", "ns", &|run| run.asleep_ns),
        ("one-way latency, steady stream", "ns", &|run| run.awake_ns),
    ];
    let (baseline, others) = methods.split_last().expect("blocking recv is never left out");

    let mut figures = Vec::new();
    for (quantity, unit, value) in quantities {
        let theirs: Vec<f64> = baseline.runs.iter().map(value).collect();
        for method in others {
            let ours: Vec<f64> = method.runs.iter().map(value).collect();
            let name = format!("{quantity}, {}", method.name);
            // The sender's part is measured at another moment, when the CPU may be slower.
            if ours.iter().chain(&theirs).any(|value| *value <= 0.0) {
                note(&format!("left out, since the machine is too busy to measure it: {name}"));
                continue;
            }
            figures.push(Figure::of_runs(name, unit, &ours, baseline.name, &theirs));
        }
    }
    figures
}

fn address() -> SocketAddrV4 {
    SocketAddrV4::new([10, 9, 0, 1].into(), 7500)
}

fn open(pair: &Pair, rung: Rung) -> Result<Receiver, BenchError> {
    let options = UdpOptions { rung, ..UdpOptions::at(address()) };
    pair.here.run(move || udp::open(&options)).map_err(fail)
}

fn measure(pair: &Pair, rung: Rung) -> Result<IngressRun, BenchError> {
    let mut receiver = open(pair, rung)?;
    let mut sender = pair.there.run(|| Sender::new(SENDER_LINK, DATAGRAM_BYTES)).map_err(fail)?;
    let datagram_seconds = time_datagram(&mut receiver, &mut sender)?;
    let (receiver, sender, asleep_ns) =
        latency(receiver, sender, ASLEEP_DATAGRAMS, Duration::from_millis(1))?;
    let (_, _, awake_ns) = latency(receiver, sender, AWAKE_DATAGRAMS, Duration::from_micros(20))?;
    Ok(IngressRun { datagram_seconds, asleep_ns, awake_ns })
}

/// The seconds for one datagram in the median burst, one thread doing everything.
fn time_datagram(receiver: &mut Receiver, sender: &mut Sender) -> Result<f64, BenchError> {
    let mut sum = 0_u64;
    let datagram_seconds = median_burst(|| {
        sender.burst().map_err(fail)?;
        let mut left = BURST;
        while left > 0 {
            // Every byte is read, as a decoder would.
            let take = |datagram: udp::Datagram<'_>| {
                sum += datagram.bytes.iter().map(|byte| u64::from(*byte)).sum::<u64>();
            };
            let count = receiver.receive(TIMEOUT, take).map_err(fail)?;
            if count == 0 {
                let dropped = receiver.dropped();
                return Err(fail(format!("a datagram is missing ({dropped} dropped)")));
            }
            left = left.saturating_sub(count);
        }
        Ok(())
    });
    std::hint::black_box(sum);
    datagram_seconds
}

/// The seconds for one datagram of a burst, after a warm-up. The median leaves out bursts in which
/// the thread was preempted.
fn median_burst(mut burst: impl FnMut() -> Result<(), BenchError>) -> Result<f64, BenchError> {
    (0..RATE_DATAGRAMS / BURST / 10).try_for_each(|_| burst())?;
    let mut times = Vec::with_capacity(RATE_DATAGRAMS / BURST);
    for _ in 0..RATE_DATAGRAMS / BURST {
        let start = Instant::now();
        burst()?;
        times.push(start.elapsed().as_secs_f64() / BURST as f64);
    }
    Ok(median(&times))
}

/// The seconds for only sending one datagram: the far kernel drops it on arrival for its MAC
/// address.
fn send_only(pair: &Pair) -> Result<f64, BenchError> {
    let mut sender = pair.there.run(|| Sender::new(SENDER_LINK, DATAGRAM_BYTES)).map_err(fail)?;
    sender.use_unknown_mac();
    median_burst(|| sender.burst().map_err(fail))
}

/// Measures the median one-way time in ns of datagrams that come every `pause`. Each carries the
/// time at which it was sent.
fn latency(
    mut receiver: Receiver,
    mut sender: Sender,
    count: usize,
    pause: Duration,
) -> Result<(Receiver, Sender, f64), BenchError> {
    let epoch = Instant::now();
    let receiving = std::thread::spawn(move || {
        receive_latencies(&mut receiver, count, epoch).map(|times| (receiver, times))
    });

    let mut due = Instant::now() + Duration::from_millis(5);
    for _ in 0..count {
        // A sleep would overshoot a short pause, so then the sender only spins.
        if pause >= Duration::from_millis(1) {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        while Instant::now() < due {
            std::hint::spin_loop();
        }
        due += pause;
        let now = epoch.elapsed().as_nanos() as u64;
        sender.send_one(&now.to_le_bytes()).map_err(fail)?;
        if receiving.is_finished() {
            break;
        }
    }
    let (receiver, times) = receiving.join().map_err(|_| fail("the receiver panicked"))??;
    Ok((receiver, sender, median(&times)))
}

fn receive_latencies(
    receiver: &mut Receiver,
    count: usize,
    epoch: Instant,
) -> Result<Vec<f64>, BenchError> {
    let mut times = Vec::with_capacity(count);
    while times.len() < count {
        let received = receiver.receive(TIMEOUT, |datagram| {
            let now = epoch.elapsed().as_nanos() as u64;
            if let Some(sent) = datagram.bytes.first_chunk::<8>() {
                times.push(now.saturating_sub(u64::from_le_bytes(*sent)) as f64);
            }
        });
        if received.map_err(fail)? == 0 {
            return Err(fail("a datagram is missing"));
        }
    }
    Ok(times)
}
