//! A *job* is one run of the bus benchmark: a transport, and what is measured on it. The second
//! process gets it as text on its command line, and both build the same contender from it.

use std::fmt;
use std::str::FromStr;

use tidewire_types::bench::{Block1K, Block1M, Block64, Block64K, KeyedBlock64};

#[cfg(feature = "cyclone")]
use super::cyclone;
use super::{iceoryx, ours, rustdds, wake};
use crate::BenchError;
use crate::contender::{Contender, Measure};
use crate::process::fail;
use crate::side::{Pinned, Side};

pub const KB: usize = 1 << 10;
pub const KB_64: usize = 64 * KB;
pub const MB: usize = 1 << 20;

/// A transport with its settings. Without `bytes`, its samples have 64.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Ours {
        bytes: usize,
        dds: bool,
    },
    Iceoryx {
        bytes: usize,
    },
    RustDds {
        bytes: usize,
    },
    /// This pair and the next two use DDS, and wait for samples instead of polling.
    OursWaits {
        bytes: usize,
    },
    RustDdsWaits {
        bytes: usize,
    },
    /// This pair has a key.
    OursKeyed,
    RustDdsKeyed,
    /// This pair has the history KEEP_ALL.
    OursAll,
    RustDdsAll,
    /// Ours by shared memory, 64 B, waiting instead of polling.
    OursWoken,
    Futex,
    /// iceoryx2's samples and events.
    Events,
    /// Ours on the Cyclone backend.
    #[cfg(feature = "cyclone")]
    OursCyclone {
        bytes: usize,
    },
    #[cfg(feature = "cyclone")]
    Cyclone {
        bytes: usize,
    },
    /// This pair batches samples into packets.
    #[cfg(feature = "cyclone")]
    OursPacked,
    #[cfg(feature = "cyclone")]
    Packed,
}

impl Transport {
    /// Returns the name that results show.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ours { .. }
            | Self::OursWaits { .. }
            | Self::OursKeyed
            | Self::OursAll
            | Self::OursWoken => "tidewire",
            Self::Futex => "futex",
            Self::Events => "iceoryx2 event",
            Self::Iceoryx { .. } => "iceoryx2",
            Self::RustDds { .. } | Self::RustDdsWaits { .. } | Self::RustDdsKeyed => "rustdds",
            Self::RustDdsAll => "rustdds, paced",
            #[cfg(feature = "cyclone")]
            Self::OursCyclone { .. } | Self::OursPacked => "tidewire",
            #[cfg(feature = "cyclone")]
            Self::Cyclone { .. } | Self::Packed => "cyclone",
        }
    }

    /// Both contenders of a row about Cyclone DDS.
    #[cfg(feature = "cyclone")]
    pub fn cyclone(bytes: usize) -> [Self; 2] {
        [Self::OursCyclone { bytes }, Self::Cyclone { bytes }]
    }

    /// Both contenders of the row about small samples that share packets.
    #[cfg(feature = "cyclone")]
    pub fn packed() -> [Self; 2] {
        [Self::OursPacked, Self::Packed]
    }
}

/// Everything both processes must agree on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Job {
    pub kind: Transport,
    pub measure: Measure,
    pub domain: u16,
    /// Distinguishes consecutive runs.
    pub run: u32,
}

impl Job {
    /// Unthrottled and paced writers need different CPUs, so both get all of them.
    pub fn pin(self, side: Side) -> Option<Pinned> {
        (!matches!(self.kind, Transport::OursAll | Transport::RustDdsAll)).then(|| side.pin())
    }

    pub fn contender(self) -> Result<Box<dyn Contender>, BenchError> {
        let Self { domain, run, .. } = self;
        Ok(match self.kind {
            Transport::Ours { bytes: 64, dds } => {
                Box::new(ours::Typed::<Block64>::new(domain, dds))
            }
            Transport::Ours { bytes: KB_64, dds } => {
                Box::new(ours::Typed::<Block64K>::new(domain, dds))
            }
            Transport::Ours { bytes: MB, dds } => {
                Box::new(ours::Typed::<Block1M>::new(domain, dds))
            }
            Transport::Iceoryx { bytes: 64 } => Box::new(iceoryx::Raw::<64>(run)),
            Transport::Iceoryx { bytes: KB_64 } => Box::new(iceoryx::Raw::<KB_64>(run)),
            Transport::Iceoryx { bytes: MB } => Box::new(iceoryx::Raw::<MB>(run)),
            Transport::OursWaits { bytes } => match bytes {
                64 => Box::new(ours::Typed::<Block64>::waiting(domain)),
                KB => Box::new(ours::Typed::<Block1K>::waiting(domain)),
                KB_64 => Box::new(ours::Typed::<Block64K>::waiting(domain)),
                MB => Box::new(ours::Typed::<Block1M>::waiting(domain)),
                _ => return Err(unsupported_size(bytes)),
            },
            Transport::RustDds { bytes } => {
                Box::new(rustdds::Raw { bytes, ..rustdds::Raw::new(domain) })
            }
            Transport::RustDdsWaits { bytes } => {
                Box::new(rustdds::Raw { bytes, waits: true, ..rustdds::Raw::new(domain) })
            }
            Transport::OursKeyed => Box::new(ours::Typed::<KeyedBlock64>::waiting(domain)),
            Transport::RustDdsKeyed => {
                Box::new(rustdds::Raw { keyed: true, waits: true, ..rustdds::Raw::new(domain) })
            }
            Transport::OursAll => Box::new(ours::Typed::<Block64>::keep_all(domain)),
            Transport::RustDdsAll => {
                Box::new(rustdds::Raw { waits: true, keep_all: true, ..rustdds::Raw::new(domain) })
            }
            Transport::OursWoken => Box::new(ours::Typed::<Block64>::woken(domain)),
            Transport::Futex => Box::new(wake::Futex { run }),
            Transport::Events => Box::new(wake::Events { run }),
            #[cfg(feature = "cyclone")]
            Transport::OursCyclone { bytes } => match bytes {
                64 => Box::new(ours::Typed::<Block64>::cyclone(domain)),
                KB => Box::new(ours::Typed::<Block1K>::cyclone(domain)),
                KB_64 => Box::new(ours::Typed::<Block64K>::cyclone(domain)),
                MB => Box::new(ours::Typed::<Block1M>::cyclone(domain)),
                _ => return Err(unsupported_size(bytes)),
            },
            #[cfg(feature = "cyclone")]
            Transport::OursPacked => Box::new(ours::Typed::<Block64>::packed(domain)),
            #[cfg(feature = "cyclone")]
            Transport::Packed => Box::new(cyclone::Raw::<64> { domain, packed: true }),
            #[cfg(feature = "cyclone")]
            Transport::Cyclone { bytes } => match bytes {
                64 => Box::new(cyclone::Raw::<64> { domain, packed: false }),
                KB => Box::new(cyclone::Raw::<KB> { domain, packed: false }),
                KB_64 => Box::new(cyclone::Raw::<KB_64> { domain, packed: false }),
                MB => Box::new(cyclone::Raw::<MB> { domain, packed: false }),
                _ => return Err(unsupported_size(bytes)),
            },
            Transport::Ours { bytes, .. } | Transport::Iceoryx { bytes } => {
                return Err(unsupported_size(bytes));
            }
        })
    }
}

/// The size of a sample is a part of its type, so only some sizes exist.
fn unsupported_size(bytes: usize) -> BenchError {
    fail(format!("there is no contender for {bytes} bytes"))
}

/// The text is `kind:bytes:measure:count:domain:run`. A paced measure is named by its rate.
impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, bytes) = match self.kind {
            Transport::Ours { bytes, dds: false } => ("ours-shm", bytes),
            Transport::Ours { bytes, dds: true } => ("ours-dds", bytes),
            Transport::Iceoryx { bytes } => ("iceoryx2", bytes),
            Transport::RustDds { bytes } => ("rustdds", bytes),
            Transport::OursWaits { bytes } => ("ours-waits", bytes),
            Transport::RustDdsWaits { bytes } => ("rustdds-waits", bytes),
            Transport::OursKeyed => ("ours-keyed", 64),
            Transport::RustDdsKeyed => ("rustdds-keyed", 64),
            Transport::OursAll => ("ours-all", 64),
            Transport::RustDdsAll => ("rustdds-all", 64),
            Transport::OursWoken => ("ours-woken", 64),
            Transport::Futex => ("futex", 64),
            Transport::Events => ("iceoryx2-event", 64),
            #[cfg(feature = "cyclone")]
            Transport::OursCyclone { bytes } => ("ours-cyclone", bytes),
            #[cfg(feature = "cyclone")]
            Transport::Cyclone { bytes } => ("cyclone", bytes),
            #[cfg(feature = "cyclone")]
            Transport::OursPacked => ("ours-packed", 64),
            #[cfg(feature = "cyclone")]
            Transport::Packed => ("packed", 64),
        };
        let (measure, count) = match self.measure {
            Measure::Latency(count) => ("latency".to_owned(), count),
            Measure::Wake(count) => ("wake".to_owned(), count),
            Measure::Throughput(count) => ("throughput".to_owned(), count),
            Measure::Paced { count, per_second } => (per_second.to_string(), count),
        };
        write!(f, "{kind}:{bytes}:{measure}:{count}:{}:{}", self.domain, self.run)
    }
}

impl FromStr for Job {
    type Err = BenchError;

    fn from_str(text: &str) -> Result<Self, BenchError> {
        let invalid = || fail(format!("`{text}` is no job"));
        let fields: Vec<&str> = text.split(':').collect();
        let [kind, bytes, measure, count, domain, run] = fields[..] else { return Err(invalid()) };
        let bytes = bytes.parse().map_err(|_| invalid())?;
        let count = count.parse().map_err(|_| invalid())?;
        Ok(Self {
            kind: match kind {
                "ours-shm" => Transport::Ours { bytes, dds: false },
                "ours-dds" => Transport::Ours { bytes, dds: true },
                "iceoryx2" => Transport::Iceoryx { bytes },
                "rustdds" => Transport::RustDds { bytes },
                "ours-waits" => Transport::OursWaits { bytes },
                "rustdds-waits" => Transport::RustDdsWaits { bytes },
                "ours-keyed" => Transport::OursKeyed,
                "rustdds-keyed" => Transport::RustDdsKeyed,
                "ours-all" => Transport::OursAll,
                "rustdds-all" => Transport::RustDdsAll,
                "ours-woken" => Transport::OursWoken,
                "futex" => Transport::Futex,
                "iceoryx2-event" => Transport::Events,
                #[cfg(feature = "cyclone")]
                "ours-cyclone" => Transport::OursCyclone { bytes },
                #[cfg(feature = "cyclone")]
                "cyclone" => Transport::Cyclone { bytes },
                #[cfg(feature = "cyclone")]
                "ours-packed" => Transport::OursPacked,
                #[cfg(feature = "cyclone")]
                "packed" => Transport::Packed,
                _ => return Err(invalid()),
            },
            measure: match measure {
                "latency" => Measure::Latency(count),
                "wake" => Measure::Wake(count),
                "throughput" => Measure::Throughput(count),
                rate => Measure::Paced { count, per_second: rate.parse().map_err(|_| invalid())? },
            },
            domain: domain.parse().map_err(|_| invalid())?,
            run: run.parse().map_err(|_| invalid())?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_survives_the_command_line() {
        for kind in [
            Transport::Ours { bytes: 64, dds: true },
            Transport::Ours { bytes: MB, dds: false },
            Transport::Iceoryx { bytes: KB_64 },
            Transport::RustDds { bytes: KB },
            Transport::OursWaits { bytes: MB },
            Transport::RustDdsWaits { bytes: 64 },
            Transport::OursKeyed,
            Transport::RustDdsKeyed,
            Transport::OursAll,
            Transport::RustDdsAll,
            Transport::OursWoken,
            Transport::Futex,
            Transport::Events,
        ] {
            for measure in [
                Measure::Latency(7),
                Measure::Wake(8),
                Measure::Throughput(9),
                Measure::Paced { count: 10, per_second: 11 },
            ] {
                let job = Job { kind, measure, domain: 77, run: 3 };
                assert_eq!(job.to_string().parse::<Job>().unwrap(), job);
            }
        }
        assert!("ours-shm:64:latency:9".parse::<Job>().is_err());
    }
}
