//! `tidewire topic pub`: writes samples that are given as JSON or YAML to a topic.
//!
//! The samples are one value from the command line, repeated, or the lines of standard input. The
//! command adapts its QoS to the existing readers, waits for them, writes, and waits for their
//! acknowledgments.

use std::io::{BufRead, IsTerminal};
use std::time::{Duration, Instant};

use anyhow::Context;
use crossbeam_channel::{Receiver, RecvTimeoutError};
use serde_json::json;
use tidewire_bus::{RawTopic, RawWriter, now_ns};
use tidewire_idl::{InstanceState, TypeDescriptor, TypeRegistry, nearest};
use tidewire_qos::Qos;

use super::offer;
use super::value::{EncodedSample, PayloadEncoder};
use crate::base::output::{self, number};
use crate::base::{Activity, Bus, Progress, Remedy, Stop, Usage, bus, time};
use crate::cli::bus::ros::Names;
use crate::cli::bus::written;

/// How long readers get to acknowledge the last sample. The summary names this time.
const ACKNOWLEDGMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// The waits for a line and for a sample's turn are cut into steps, to notice Ctrl-C.
const INPUT_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_SLEEP: Duration = Duration::from_millis(50);

/// Standard input is read at most this many lines ahead of the writer.
const MAX_QUEUED_LINES: usize = 64;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topic name
    pub topic: String,
    /// Type of its samples: a shipped one (`tidewire idl print`) or one from --types
    #[arg(value_name = "TYPE")]
    pub type_name: String,
    /// The sample as JSON or YAML; omitted members have their defaults. `-`, or no value with a pipe: one sample per JSON line of standard
    /// input
    pub value: Option<String>,
    /// Samples per second; `inf`: as fast as readers take them [default: 1, from a pipe as they come]
    #[arg(short, long, value_name = "HZ")]
    pub rate: Option<f64>,
    /// Write the value once
    #[arg(short = '1', long, conflicts_with = "count")]
    pub once: bool,
    /// Write the value N times [default: until Ctrl-C]
    #[arg(short = 'n', short_alias = 't', long, alias = "times", value_name = "N")]
    pub count: Option<u64>,
    /// Dispose the instance the value's key members name, instead of writing a sample
    #[arg(long)]
    pub dispose: bool,
    /// Wait for N readers before the first sample [default: 1, but 0 where it writes until Ctrl-C]
    #[arg(short, long, value_name = "N", num_args = 0..=1, default_missing_value = "1")]
    pub wait: Option<usize>,
    /// Give up when there are not enough readers within this time [default: wait]
    #[arg(long, value_name = "TIME", value_parser = time::duration)]
    pub timeout: Option<Duration>,
    /// Stay this long after the last sample, for late joiners of durable topics
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub keep_alive: Duration,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

/// Writes until all samples are written, or until Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if args.rate.is_some_and(|rate| rate.is_nan() || rate <= 0.0) {
        return Err(Usage("--rate is samples per second, more than 0, or `inf`".into()).into());
    }
    let registry = args.bus.registry()?;
    let ty = find_type(&registry, &args.type_name)?;
    let profile = args.bus.profile()?;
    let mut qos =
        profile.as_ref().map_or_else(Qos::reliable, |profile| profile.writer_qos(&args.on_bus()));
    let source = SampleSource::new(args)?;

    // Report an invalid value before waiting for readers.
    if let SampleSource::Argument(text) = &source {
        args.encode(&PayloadEncoder::new(&ty, bus::encoding(&qos))?, "VALUE", 1, text)?;
    }

    let stop = Stop::at_keyboard()?;
    let participant = args.bus.participant("topic-pub")?;
    let type_name = args.names.type_on_bus(&ty.name);
    if let Some(found) = offer::discover_topic(args, &participant, &stop) {
        offer::warn_of_other_types(args, &type_name, &found);
        if profile.is_none() {
            offer::adapt_qos(&mut qos, &found);
        }
    }
    let encoder = PayloadEncoder::new(&ty, bus::encoding(&qos))?;
    let topic = RawTopic::new(args.on_bus(), type_name, encoder.keyed());
    let writer = participant.raw_writer_of(&topic, &ty, &qos)?;

    let end = match source {
        SampleSource::Argument(_) => {
            args.repetitions().map(|n| format!("after {}", number(n, "sample")))
        }
        SampleSource::Lines => Some("at the end of its input".to_owned()),
    };
    // Samples that go on until Ctrl-C also reach a reader that comes later.
    let wanted = args.wait.unwrap_or(if end.is_some() { 1 } else { 0 });
    Activity::new(format!("writing `{}` in domain {}", args.topic, args.bus.domain))
        .ending(end)
        .announce();
    offer::wait_for_readers(args, &participant, &writer, wanted, &stop)?;

    let mut publisher = Publisher {
        writer: &writer,
        stop: &stop,
        progress: Progress::new(json),
        pace: Pace::new(args.rate.unwrap_or(source.default_rate())),
    };
    let outcome = match &source {
        SampleSource::Argument(text) => publisher.repeat(args, &encoder, text),
        SampleSource::Lines => publisher.write_lines(args, &encoder),
    };
    publisher.progress.clear();
    outcome?;

    let acknowledged = writer.wait_for_acknowledgments(ACKNOWLEDGMENT_TIMEOUT);
    let finished_at = Instant::now();
    stop.wait_or(|| finished_at.elapsed() >= args.keep_alive);
    print_summary(args, &ty, &writer, acknowledged, json)
}

fn print_summary(
    args: &Args,
    ty: &TypeDescriptor,
    writer: &RawWriter,
    acknowledged: bool,
    json: bool,
) -> anyhow::Result<()> {
    let readers = writer.matched_readers();
    if json {
        return output::json(&json!({
            "topic": args.topic,
            "type": ty.name,
            "written": writer.written(),
            "unread": writer.unread(),
            "readers": readers,
            "acknowledged": acknowledged,
        }));
    }

    let written = writer.written();
    let unread = writer.unread();
    let unread_note = written::unread_suffix(&args.topic, written, unread, args.bus.domain);
    let are_all_unread = unread > 0 && unread == written;
    let readers_note = if are_all_unread {
        unread_note
    } else {
        format!(", {}{unread_note}", number(readers as u64, "reader"))
    };
    output::say(&format!(
        "{}: {} written{readers_note}{}",
        args.topic,
        number(written, if args.dispose { "dispose" } else { "sample" }),
        if acknowledged { "" } else { ", not all acknowledged within 5 s" }
    ));
    Ok(())
}

impl Args {
    /// The topic's name on the bus.
    pub fn on_bus(&self) -> String {
        self.names.on_bus(&self.topic)
    }

    /// How often the value of the command line is written. `None` means until Ctrl-C.
    fn repetitions(&self) -> Option<u64> {
        if self.once || (self.dispose && self.count.is_none()) { Some(1) } else { self.count }
    }

    /// Encodes a sample, or a dispose. Errors say that `text` is line `line` of `origin`.
    fn encode(
        &self,
        encoder: &PayloadEncoder,
        origin: &str,
        line: usize,
        text: &str,
    ) -> anyhow::Result<EncodedSample> {
        let encoded = if self.dispose {
            encoder.dispose(origin, line, text)
        } else {
            encoder.sample(origin, line, text)
        };
        Ok(encoded?)
    }
}

enum SampleSource {
    /// The value of the command line, which is repeated.
    Argument(String),
    /// Each line of standard input is one sample.
    Lines,
}

impl SampleSource {
    fn new(args: &Args) -> anyhow::Result<Self> {
        let piped = match args.value.as_deref() {
            Some("-") => true,
            Some(_) => false,
            None => !std::io::stdin().is_terminal(),
        };
        if !piped {
            let text = args.value.clone().unwrap_or_else(|| "{}".to_owned());
            if text.trim().is_empty() {
                return Err(
                    Usage("VALUE is empty; write `{}` for a sample of defaults".into()).into()
                );
            }
            return Ok(Self::Argument(text));
        }
        if args.count.is_some() || args.once {
            let text =
                "--count and --once repeat VALUE; from standard input, every line is written once";
            return Err(Usage(text.into()).into());
        }
        Ok(Self::Lines)
    }

    /// The samples per second without `--rate`.
    fn default_rate(&self) -> f64 {
        match self {
            Self::Argument(_) => 1.0,
            Self::Lines => f64::INFINITY,
        }
    }
}

/// Writes samples at a pace, and shows the progress.
struct Publisher<'a> {
    writer: &'a RawWriter,
    stop: &'a Stop,
    progress: Progress,
    pace: Pace,
}

impl Publisher<'_> {
    fn repeat(&mut self, args: &Args, encoder: &PayloadEncoder, text: &str) -> anyhow::Result<()> {
        let encoded = args.encode(encoder, "VALUE", 1, text)?;
        let mut remaining = args.repetitions().unwrap_or(u64::MAX);
        while remaining > 0 && !self.stop.is_set() {
            self.write(&encoded)?;
            remaining -= 1;
        }
        Ok(())
    }

    fn write_lines(&mut self, args: &Args, encoder: &PayloadEncoder) -> anyhow::Result<()> {
        let lines = spawn_line_reader();
        let mut line_number = 0;
        while !self.stop.is_set() {
            let line = match lines.recv_timeout(INPUT_POLL_INTERVAL) {
                Ok(line) => line.context("cannot read standard input")?,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => break,
            };
            line_number += 1;
            if !line.trim().is_empty() {
                self.write(&args.encode(encoder, "stdin", line_number, &line)?)?;
            }
        }
        Ok(())
    }

    fn write(&mut self, encoded: &EncodedSample) -> anyhow::Result<()> {
        self.pace.wait(self.stop);
        if self.stop.is_set() {
            return Ok(());
        }
        let writer = self.writer;
        match encoded.state {
            InstanceState::Alive => writer.write(&encoded.payload, now_ns(), encoded.key)?,
            _ => writer.dispose(&encoded.payload, encoded.key, now_ns())?,
        }
        self.progress.show(|| {
            let readers = number(writer.matched_readers() as u64, "reader");
            format!("{} written, {readers}", output::count(writer.written()))
        });
        Ok(())
    }
}

/// Lines of standard input, read on a thread of their own so that Ctrl-C need not wait for one.
fn spawn_line_reader() -> Receiver<std::io::Result<String>> {
    let (sender, receiver) = crossbeam_channel::bounded(MAX_QUEUED_LINES);
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines() {
            let has_failed = line.is_err();
            if sender.send(line).is_err() || has_failed {
                break;
            }
        }
    });
    receiver
}

/// Spreads samples evenly. Each is due at a fixed time after the start, so delays do not add up.
struct Pace {
    start: Instant,
    rate: f64,
    count: u64,
}

impl Pace {
    fn new(rate: f64) -> Self {
        Self { start: Instant::now(), rate, count: 0 }
    }

    /// Sleeps until the next sample is due.
    fn wait(&mut self, stop: &Stop) {
        let due =
            Duration::try_from_secs_f64(self.count as f64 / self.rate).unwrap_or(Duration::MAX);
        self.count += 1;
        while !stop.is_set() {
            let remaining = due.saturating_sub(self.start.elapsed());
            if remaining.is_zero() {
                return;
            }
            std::thread::sleep(remaining.min(MAX_SLEEP));
        }
    }
}

fn find_type(
    registry: &TypeRegistry,
    name: &str,
) -> anyhow::Result<std::sync::Arc<TypeDescriptor>> {
    if let Some(ty) = registry.get(name) {
        return Ok(ty);
    }
    let suggestion = match nearest_type(registry, name) {
        Some(nearest) => format!("; did you mean `{nearest}`?"),
        None => String::new(),
    };
    Err(anyhow::anyhow!("no type `{name}`{suggestion}"))
        .remedy("`tidewire idl print` lists the names; give the folder of other types with --types")
}

/// The type whose name is most like `name`. Modules do not count, because users often omit them.
fn nearest_type(registry: &TypeRegistry, name: &str) -> Option<String> {
    let names = registry.names();
    let best = nearest(without_modules(name), names.iter().map(|full| without_modules(full)))?;
    names.iter().find(|full| without_modules(full) == best).cloned()
}

fn without_modules(type_name: &str) -> &str {
    type_name.rsplit(['/', ':']).next().unwrap_or(type_name)
}
