//! A steady source of samples, since the small program has no simulator.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_bus::{Backend, Participant, WriteError};
use tidewire_qos::Qos;
use tidewire_types::sensor::{Temperature, Vibration};

const VIBRATION_PERIOD: Duration = Duration::from_millis(1);
const VIBRATIONS_PER_TEMPERATURE: u32 = 100;

/// A thread that writes `vibration` at 1 kHz and `temperature` at 10 Hz, until it is dropped.
pub struct Pump {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<u64>>,
}

impl Pump {
    /// Starts it on the DDS that the commands use.
    pub fn start(domain: u16, point: &'static str) -> Self {
        let backend =
            std::env::var("TIDEWIRE_DDS").map_or(Backend::Cyclone, |name| name.parse().unwrap());
        let bus = Participant::builder().domain(domain).name(point).dds(backend).build().unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let thread = std::thread::spawn({
            let stop = stop.clone();
            move || write_until_stopped(&bus, point, &stop)
        });
        Self { stop, thread: Some(thread) }
    }

    /// Stops it, asserts that it has not failed, and returns the number of its vibrations.
    pub fn finish(mut self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.take().unwrap().join().unwrap()
    }
}

impl Drop for Pump {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}

fn write_until_stopped(bus: &Participant, point: &str, stop: &AtomicBool) -> u64 {
    let vibration = bus.writer::<Vibration>("vibration", &Qos::reliable()).unwrap();
    let temperature = bus.writer::<Temperature>("temperature", &Qos::reliable()).unwrap();
    let started = Instant::now();
    let mut tick = 0;
    while !stop.load(Ordering::Relaxed) {
        // Noise makes each sample unique, and keeps it from being compressed to nothing.
        let [x, y, z] = std::array::from_fn(|_| rand::random_range(-1.0..1.0));
        tolerate_timeout(vibration.write(&Vibration { point: point.into(), x, y, z }));
        if tick % VIBRATIONS_PER_TEMPERATURE == 0 {
            let celsius = rand::random_range(60.0..61.0);
            tolerate_timeout(temperature.write(&Temperature { point: point.into(), celsius }));
        }
        tick += 1;
        std::thread::sleep((VIBRATION_PERIOD * tick).saturating_sub(started.elapsed()));
    }
    vibration.written()
}

/// A machine goes on while a reader is blocked.
fn tolerate_timeout(written: Result<(), WriteError>) {
    if let Err(error) = written {
        assert!(matches!(error, WriteError::Timeout { .. }), "{error}");
    }
}
