//! Our typed path on the Cyclone backend, doing what ddsperf does: the same type, the same
//! policies.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tidewire_bus::{Backend, Participant, Reader, Transports, TypedSample, Writer};
use tidewire_qos::{self as qos, History, Qos};
use tidewire_types::bench::KeyedSeq;

use super::ddsperf::ReadMode;
use super::fail;
use crate::{BenchError, median};

/// The bytes of a sample besides `baggage`: sequence number, key, length.
const FIXED_BYTES: usize = 12;
/// The duration of each phase of a run.
const WARM_UP: Duration = Duration::from_millis(500);
const MEASURED: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a writer batches small samples; ddsperf batches until a packet is full.
const LATENCY_BUDGET: qos::Duration = qos::Duration::from_millis(20);

type Sample = TypedSample<KeyedSeq>;

fn participant(domain: u16, name: &str) -> Result<Participant, BenchError> {
    Participant::builder()
        .domain(domain)
        .name(name)
        .transports(Transports { dds: true, shm: false })
        .dds(Backend::Cyclone)
        .build()
        .map_err(fail)
}

/// One sample goes back and forth: ddsperf's ping and pong keep the last one.
fn ping_pong_qos() -> Qos {
    Qos { history: History::KeepLast(1), ..Qos::reliable() }
}

fn stream_qos() -> Qos {
    Qos { history: History::KeepAll, latency_budget: LATENCY_BUDGET, ..Qos::reliable() }
}

fn blank_sample(bytes: usize) -> KeyedSeq {
    KeyedSeq { seq: 0, keyval: 0, baggage: vec![0xee; bytes.saturating_sub(FIXED_BYTES)] }
}

/// Calls `on_sample` with each sample, from a listener or from a waiting thread.
fn subscribe(
    bus: &Participant,
    reader: Reader<KeyedSeq>,
    mode: ReadMode,
    mut on_sample: impl FnMut(Sample) + Send + 'static,
) -> Result<Subscription, BenchError> {
    let stop = Arc::new(AtomicBool::new(false));
    match mode {
        ReadMode::Listener => {
            reader
                .on_data(move |reader| {
                    while let Ok(Some(sample)) = reader.take() {
                        on_sample(sample);
                    }
                })
                .map_err(fail)?;
            Ok(Subscription { stop, thread: None, _reader: Some(reader) })
        }
        ReadMode::WaitSet => {
            let bus = bus.clone();
            let is_stopped = stop.clone();
            let thread = std::thread::spawn(move || {
                while !is_stopped.load(Ordering::Relaxed) {
                    // The epoch is read first, so a sample that arrives in between ends the wait.
                    let epoch = bus.epoch();
                    match reader.take() {
                        Ok(Some(sample)) => on_sample(sample),
                        Ok(None) => drop(bus.wait_since(epoch, Duration::from_millis(100))),
                        Err(_) => return,
                    }
                }
            });
            Ok(Subscription { stop, thread: Some(thread), _reader: None })
        }
    }
}

struct Subscription {
    stop: Arc<AtomicBool>,
    thread: Option<std::thread::JoinHandle<()>>,
    _reader: Option<Reader<KeyedSeq>>,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn await_match(reader: &Reader<KeyedSeq>, writer: &Writer<KeyedSeq>) -> Result<(), BenchError> {
    reader.wait_for_writers(1, TIMEOUT).map_err(fail)?;
    writer.wait_for_readers(1, TIMEOUT).map_err(fail)
}

/// Echoes samples, from when `ready` is called until it returns.
pub fn pong(
    domain: u16,
    mode: ReadMode,
    ready: impl FnOnce() -> Result<(), BenchError>,
) -> Result<(), BenchError> {
    let bus = participant(domain, "bench/pong")?;
    let qos = ping_pong_qos();
    let reader = bus.reader::<KeyedSeq>("ping", &qos).map_err(fail)?;
    let writer = bus.writer::<KeyedSeq>("pong", &qos).map_err(fail)?;
    await_match(&reader, &writer)?;
    let subscription = subscribe(&bus, reader, mode, move |sample| {
        let _ = writer.write(&sample.data);
    })?;
    ready()?;
    drop(subscription);
    Ok(())
}

/// Returns the median one-way latency in ns. `await_ready` returns once the other side echoes.
pub fn ping(
    domain: u16,
    bytes: usize,
    mode: ReadMode,
    await_ready: impl FnOnce() -> Result<String, BenchError>,
) -> Result<f64, BenchError> {
    let bus = participant(domain, "bench/ping")?;
    let qos = ping_pong_qos();
    let reader = bus.reader::<KeyedSeq>("pong", &qos).map_err(fail)?;
    let writer = Arc::new(bus.writer::<KeyedSeq>("ping", &qos).map_err(fail)?);
    await_match(&reader, &writer)?;
    await_ready()?;

    // This thread sends the first ping. From then on, each pong triggers the next.
    let (done, results) = mpsc::channel();
    let sent = Arc::new(Mutex::new(Instant::now()));
    let ping_writer = writer.clone();
    let last_ping = sent.clone();
    let begin = Instant::now();
    let mut latencies = Vec::with_capacity(1 << 20);
    let subscription = subscribe(&bus, reader, mode, move |mut sample| {
        let Ok(mut last_ping) = last_ping.lock() else { return };
        let now = Instant::now();
        if now - begin > WARM_UP {
            latencies.push((now - *last_ping).as_nanos() as f64 / 2.0);
        }
        if now - begin > WARM_UP + MEASURED {
            let _ = done.send(std::mem::take(&mut latencies));
            return;
        }
        sample.data.seq += 1;
        *last_ping = Instant::now();
        let _ = ping_writer.write(&sample.data);
    })?;
    *sent.lock().map_err(fail)? = Instant::now();
    writer.write(&blank_sample(bytes)).map_err(fail)?;
    let latencies = results.recv_timeout(TIMEOUT).map_err(|_| fail("a sample did not come back"));
    drop(subscription);
    Ok(median(&latencies?))
}

/// Samples that arrive per second while another process writes unthrottled.
pub fn count(
    domain: u16,
    mode: ReadMode,
    ready: impl FnOnce() -> Result<(), BenchError>,
) -> Result<f64, BenchError> {
    let bus = participant(domain, "bench/sub")?;
    let reader = bus.reader::<KeyedSeq>("data", &stream_qos()).map_err(fail)?;
    reader.wait_for_writers(1, TIMEOUT).map_err(fail)?;

    let seen = Arc::new(AtomicU64::new(0));
    let missed = Arc::new(AtomicU64::new(0));
    let counted = seen.clone();
    let gaps = missed.clone();
    let mut expected = None;
    let subscription = subscribe(&bus, reader, mode, move |sample| {
        let seq = sample.data.seq;
        gaps.fetch_add(u64::from(expected.is_some_and(|next| next != seq)), Ordering::Relaxed);
        expected = Some(seq.wrapping_add(1));
        counted.fetch_add(1, Ordering::Relaxed);
    })?;
    ready()?;
    std::thread::sleep(WARM_UP);

    let start = Instant::now();
    let before = seen.load(Ordering::Relaxed);
    std::thread::sleep(MEASURED);
    let time = start.elapsed();
    let after = seen.load(Ordering::Relaxed);
    drop(subscription);
    match missed.load(Ordering::Relaxed) {
        0 => Ok((after - before) as f64 / time.as_secs_f64()),
        gaps => Err(fail(format!("{gaps} gaps in the samples of a RELIABLE writer"))),
    }
}

/// Writes unthrottled until `await_result` returns, and returns its result.
pub fn flood<R: Send>(
    domain: u16,
    bytes: usize,
    await_result: impl FnOnce() -> Result<R, BenchError> + Send,
) -> Result<R, BenchError> {
    let bus = participant(domain, "bench/pub")?;
    let writer = bus.writer::<KeyedSeq>("data", &stream_qos()).map_err(fail)?;
    writer.wait_for_readers(1, TIMEOUT).map_err(fail)?;
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| {
            let result = await_result();
            stop.store(true, Ordering::Relaxed);
            result
        });
        let mut sample = blank_sample(bytes);
        while !stop.load(Ordering::Relaxed) {
            // The receiving side checks delivery.
            if writer.write(&sample).is_ok() {
                sample.seq = sample.seq.wrapping_add(1);
            }
        }
        waiting.join().map_err(|_| fail("the thread that waits has panicked"))?
    })
}
