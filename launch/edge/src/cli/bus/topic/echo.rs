//! `tidewire topic echo`: prints the samples of a topic as they arrive.
//!
//! Samples are decoded with a local type of the same name, or with the one that the writer
//! announces. Without either, they are shown as bytes. A sample's *point* is the machine, robot or
//! gateway that it comes from.

use std::time::{Duration, Instant};

use anyhow::bail;
use serde_json::json;
use tidewire_bus::origin::point_of_key;
use tidewire_bus::{BusError, Filter, FilterError, Participant, RawReader, TopicInfo};
use tidewire_idl::{InstanceState, KeyReader, Sample, SampleInfo, TypeDescriptor, TypeHandle};
use tidewire_qos::Qos;

use super::{TYPE_LOOKUP_TIMEOUT, discovery, subscribe};
use crate::base::output::DIM;
use crate::base::{Activity, Bus, Counts, Remedy, Stop, Usage, late_network, output, time};
use crate::cli::bus::ros::Names;

/// The wait for a sample is interrupted this often, to notice Ctrl-C and `--timeout`.
const RECEIVE_TIMEOUT: Duration = Duration::from_millis(100);

/// Text shows this much of a payload that cannot be decoded. JSON has all of it.
const MAX_SHOWN_BYTES: usize = 64;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topic name
    pub topic: String,
    /// Print only samples that match this DDS filter expression
    #[arg(long, value_name = "EXPR")]
    pub filter: Option<String>,
    /// Stop after this many samples
    #[arg(short, value_name = "N")]
    pub n: Option<u64>,
    /// Give up when no sample comes for this long
    #[arg(long, value_name = "TIME", value_parser = time::duration)]
    pub timeout: Option<Duration>,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(expression) = &args.filter {
        Filter::check_grammar(expression).map_err(wrong_filter)?;
    }
    let stop = Stop::at_keyboard()?;
    let registry = args.bus.registry()?;
    let profile = args.bus.profile()?;
    let mut remaining = args.n.unwrap_or(u64::MAX);
    late_network::run(&stop, &Counts::default(), |attempt| {
        let participant = attempt.participant(|| args.bus.participant("topic-echo"))?;

        let topic = args.names.on_bus(&args.topic);
        // A new writer of the topic waits for the reader below.
        let _follower = participant.follow_topics(&[&topic], &[""; 0])?;
        announce(args);
        let Some(info) =
            discovery::wait_for_writer(&participant, &topic, args.timeout, &attempt.stop)?
        else {
            return Ok(());
        };

        let ty = registry.get(&info.type_name).or_else(|| request_type(&participant, &info));
        let qos = subscribe::reader_qos(&info, profile.as_ref());
        let reader = open_reader(args, &participant, &info, ty.as_ref(), &qos)?;
        print_samples(args, &reader, ty.as_deref(), &mut remaining, &attempt.stop, json)
    })
}

fn announce(args: &Args) {
    Activity::new(format!("waiting for samples of `{}` in domain {}", args.topic, args.bus.domain))
        .ending(args.n.map(|n| format!("after {}", output::number(n, "sample"))))
        .announce();
}

/// Asks the topic's endpoints for their type, and tells the user if that fails.
fn request_type(participant: &Participant, info: &TopicInfo) -> Option<TypeHandle> {
    match participant.discovered_type(&info.name, TYPE_LOOKUP_TIMEOUT) {
        Ok(announced) => Some(announced),
        Err(error) => {
            output::note(&format!(
                "note: type `{}` is not known here, so samples are shown as bytes; give the \
                 folder of its IDL with --types DIR ({error})",
                info.type_name
            ));
            None
        }
    }
}

fn open_reader(
    args: &Args,
    participant: &Participant,
    info: &TopicInfo,
    ty: Option<&TypeHandle>,
    qos: &Qos,
) -> anyhow::Result<RawReader> {
    let Some(expression) = &args.filter else {
        return Ok(subscribe::open(participant, info, ty, qos)?);
    };
    let Some(ty) = ty else {
        let text =
            format!("samples of `{}` cannot be filtered: their type is not known", args.topic);
        return Err(anyhow::anyhow!(text)).remedy("give the folder of its IDL with --types DIR");
    };
    match participant.raw_reader_filtered(&subscribe::raw_topic(info), ty, qos, expression, &[]) {
        Ok(reader) => Ok(reader),
        Err(BusError::Filter(error)) => Err(wrong_filter(error).into()),
        Err(other) => Err(other.into()),
    }
}

/// Prints samples until `-n`, `--timeout` or Ctrl-C ends it.
fn print_samples(
    args: &Args,
    reader: &RawReader,
    ty: Option<&TypeDescriptor>,
    remaining: &mut u64,
    stop: &Stop,
    json: bool,
) -> anyhow::Result<()> {
    let keys = ty.and_then(KeyReader::new);
    let mut last_sample = Instant::now();
    while *remaining > 0 && !stop.is_set() {
        let Some(mut sample) = reader.recv_timeout(RECEIVE_TIMEOUT)? else {
            if let Some(timeout) = args.timeout
                && last_sample.elapsed() >= timeout
            {
                bail!(timeout_message(&args.topic, timeout, reader));
            }
            continue;
        };
        if let Some(keys) = &keys {
            take_point_from_key(&mut sample, keys);
        }
        last_sample = Instant::now();
        *remaining -= 1;
        if json {
            print_json(&sample, ty)?;
        } else {
            print_text(&sample, ty);
        }
    }
    Ok(())
}

fn timeout_message(topic: &str, timeout: Duration, reader: &RawReader) -> String {
    let seconds = timeout.as_secs_f64();
    match reader.filtered() {
        0 => format!("no sample on `{topic}` for {seconds:.1} s"),
        count => format!(
            "no sample on `{topic}` passes the filter for {seconds:.1} s; {count} filtered out"
        ),
    }
}

/// The sample's own member `point` takes precedence over the name of its writer's participant, as
/// it does in a recorder.
fn take_point_from_key(sample: &mut Sample, keys: &KeyReader) {
    let point = match sample.info.state {
        InstanceState::Alive => keys.point(&sample.payload),
        _ => keys.point_of_key(&sample.payload),
    };
    if let Ok(Some(point)) = point {
        sample.info.point = point_of_key(&sample.info.point, &point).into();
    }
}

/// Reports an invalid filter expression as wrong usage.
fn wrong_filter(error: FilterError) -> Usage {
    let text = error.to_string();
    Usage(format!("--filter: {}", text.strip_prefix("error: ").unwrap_or(&text)))
}

fn state_name(state: InstanceState) -> &'static str {
    match state {
        InstanceState::Alive => "alive",
        InstanceState::Disposed => "disposed",
        InstanceState::Unregistered => "unregistered",
    }
}

/// Returns `None` if the type is unknown or the sample has no value.
fn decode(
    sample: &Sample,
    ty: Option<&TypeDescriptor>,
) -> Option<Result<tidewire_idl::Value, tidewire_idl::CdrError>> {
    // A dispose carries the key alone, which is not a value of the type.
    if sample.info.state != InstanceState::Alive {
        return None;
    }
    Some(tidewire_idl::decode(ty?, &sample.payload))
}

fn print_json(sample: &Sample, ty: Option<&TypeDescriptor>) -> anyhow::Result<()> {
    let info = &sample.info;
    let mut line = json!({
        "time": info.source_time,
        "received": info.reception_time,
        "point": &*info.point,
        "writer": info.writer.to_string(),
        "sequence": info.sequence,
        "state": state_name(info.state),
        "value": null,
    });
    match decode(sample, ty) {
        Some(Ok(value)) => line["value"] = value.to_json(),
        Some(Err(error)) => line["error"] = json!(error.to_string()),
        None => {}
    }
    if line["value"].is_null() {
        line["payload"] = json!(tidewire_text::hex(&sample.payload));
    }
    output::say(&serde_json::to_string(&line)?);
    Ok(())
}

fn print_text(sample: &Sample, ty: Option<&TypeDescriptor>) {
    let Sample { info, payload } = sample;
    output::event(&output::paint(DIM, &heading(info, state_name(info.state))));
    match decode(sample, ty) {
        Some(Ok(value)) => output::event(output::plain_lines(&value.to_string()).trim_end()),
        Some(Err(error)) => {
            let error = output::plain_lines(&error.to_string()).into_owned();
            output::say(&format!("not decoded: {error}\n{}", hex_preview(payload)));
        }
        None => output::event(&format!("{} bytes: {}", payload.len(), hex_preview(payload))),
    }
}

/// The line above a sample.
fn heading(info: &SampleInfo, state: &str) -> String {
    // A writer may set any source time.
    let latency_us = info.reception_time.saturating_sub(info.source_time) as f64 / 1e3;
    format!(
        "--- {}  {}  #{}  {state}  {}",
        output::time(info.source_time),
        output::plain(&info.point),
        info.sequence,
        output::micros(latency_us)
    )
}

/// The start of a payload, in hexadecimal.
fn hex_preview(bytes: &[u8]) -> String {
    let mut text = tidewire_text::hex(&bytes[..bytes.len().min(MAX_SHOWN_BYTES)]);
    if bytes.len() > MAX_SHOWN_BYTES {
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use tidewire_idl::{Guid, KeyHash};

    use super::*;

    fn info(source_time: i64, point: &str) -> SampleInfo {
        SampleInfo {
            source_time,
            reception_time: 1_700_000_000_000_000_000,
            writer: Guid::default(),
            sequence: 7,
            key: KeyHash::default(),
            state: InstanceState::Alive,
            point: point.into(),
        }
    }

    #[test]
    fn a_point_cannot_drive_the_terminal() {
        let heading = heading(&info(0, "pump\x1b[2J\r\n1"), "alive");
        assert!(heading.contains("  pump\\u{1b}[2J\\r\\n1  #7  alive"), "{heading:?}");
    }

    #[test]
    fn any_source_time_can_be_shown() {
        for time in [i64::MIN, i64::MAX] {
            assert!(heading(&info(time, "p"), "alive").contains("  p  #7  alive  "));
        }
    }
}
