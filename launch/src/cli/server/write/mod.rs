//! `tidewire write`: sends line protocol from files or standard input to a server.
//!
//! The lines go directly, or with `--buffer` through a folder in which they wait while the server
//! is unreachable. An export of InfluxDB names the database and retention policy of its lines,
//! their [`Context`]; that of other input is empty.

mod chunks;
mod exports;

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::anyhow;
use chunks::ChunkReader;
use exports::PointReader;
use serde_json::json;
use tidewire_client::{Buffer, Client, Status};
use tidewire_edge::base::{Activity, AlreadyReported, Progress, Remedy, output, time};
use tidewire_edge::kinds::ingress::Precision;
use tidewire_edge::kinds::ingress::upstream::{Sending, Upstream};
use tidewire_line::export::Context;

const MAX_REPORTED_ERRORS: usize = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire write points.txt --server http://plant.example:8080 --db plant\n  \
                  echo 'pump,site=oslo flow=1.5' | tidewire write\n  \
                  tail -f points.txt | tidewire write --server http://plant.example:8080 --buffer waiting\n\n\
                  Lines that the server rejects are reported on standard error, and the exit code is 1. The others are stored.\n\
                  With --buffer, lines wait in a folder while the server is unreachable. The next `write` with it sends them."
)]
pub struct Args {
    /// Files with line protocol, or exports of InfluxDB; `-` or none: standard input
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Unit of timestamps
    #[arg(long, value_enum, default_value_t = Precision::Ns)]
    pub precision: Precision,
    /// How long to retry while the server does not accept lines
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "30s")]
    pub timeout: Duration,
    /// The server's address
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:8080")]
    pub server: String,
    #[command(flatten)]
    pub sending: Sending,
}

#[derive(Debug, Default)]
struct LineCounts {
    stored: u64,
    refused: u64,
    /// The lines that are still in the buffer.
    waiting: u64,
    /// The lines that were dropped because the buffer was full.
    dropped: u64,
}

/// Sends all lines, and reports those that were not stored.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let upstream = Upstream { server: args.server.clone(), sending: args.sending.clone() };
    let input = ChunkReader::open(&args.files)?;
    let names: Vec<_> = args.files.iter().map(|file| file.to_string_lossy()).collect();
    let names = names.join(", ");
    let source = if matches!(&*names, "" | "-") { "standard input" } else { &names };
    Activity::new(format!("sending {source} to {}", args.server))
        .ending(Some("at the end"))
        .announce();

    let mut progress = Progress::new(json);
    let outcome = match &upstream.sending.buffer {
        Some(dir) => send_through_buffer(args, &upstream, dir, input, &mut progress),
        None => send_directly(args, &upstream, input, &mut progress),
    };
    progress.clear();
    report(outcome?, &upstream, json)
}

/// Prints the counts, and fails unless all lines are stored.
fn report(counts: LineCounts, upstream: &Upstream, json: bool) -> anyhow::Result<()> {
    let LineCounts { stored, refused, waiting, dropped } = counts;
    let server = &upstream.server;
    if json {
        let counts = json!({
            "server": server,
            "stored": stored,
            "refused": refused,
            "waiting": waiting,
            "dropped": dropped,
        });
        output::json(&counts)?;
    } else {
        output::say(&format!("{} written to {server}", output::number(stored, "line")));
    }

    if refused > 0 {
        output::note(&format!("error: {} refused", output::number(refused, "line")));
    }
    if dropped > 0 {
        let lines = output::number(dropped, "line");
        output::note(&format!("error: {lines} dropped, the oldest, as the folder was full"));
    }
    if waiting > 0
        && let Some(dir) = &upstream.sending.buffer
    {
        let dir = dir.to_string_lossy();
        return Err(anyhow!("{} wait in {dir}", output::number(waiting, "line"))).remedy(format!(
            "send them later: tidewire write /dev/null --buffer {} {}",
            output::shell_word(&dir),
            upstream.words()
        ));
    }
    if refused + dropped > 0 { Err(AlreadyReported.into()) } else { Ok(()) }
}

/// Each chunk is stored before the next is sent.
fn send_directly(
    args: &Args,
    upstream: &Upstream,
    input: ChunkReader,
    progress: &mut Progress,
) -> anyhow::Result<LineCounts> {
    let mut client = upstream.client(args.precision.into(), args.timeout)?;
    let mut input = PointReader::new(input, &upstream.sending);
    let mut destination = Context::default();
    let mut counts = LineCounts::default();
    let mut reported_errors = 0;
    while let Some((chunk, context)) = input.next()? {
        if context != destination {
            input.create_databases(&client);
            client = client_for(args, upstream, &context)?;
            destination = context;
        }

        let written = client.write(&chunk.bytes).remedy(format!(
            "{} were stored before; with --buffer DIR the others wait until the server accepts \
             them",
            output::number(counts.stored, "line")
        ))?;
        for error in written.mistakes.iter().take(MAX_REPORTED_ERRORS - reported_errors) {
            progress.clear();
            // The server counts the lines of the request, from 1.
            let line =
                error.line.map(|line| format!(":{}", chunk.line + line - 1)).unwrap_or_default();
            output::note(&format!("{}{line}: {}", chunk.source, error.reason));
            reported_errors += 1;
        }
        counts.stored += written.stored;
        counts.refused += written.refused;
        progress.show(|| format!("{} written", output::number(counts.stored, "line")));
    }

    // An export may also declare databases that get no points.
    input.create_databases(&client);
    Ok(counts)
}

fn client_for(args: &Args, upstream: &Upstream, context: &Context) -> anyhow::Result<Client> {
    let client = upstream.client(args.precision.into(), args.timeout)?;
    Ok(if *context == Context::default() {
        client
    } else {
        client.with_destination(&context.database, &context.policy)
    })
}

/// Appends to the disk buffer, which sends in the background.
fn send_through_buffer(
    args: &Args,
    upstream: &Upstream,
    dir: &Path,
    input: ChunkReader,
    progress: &mut Progress,
) -> anyhow::Result<LineCounts> {
    let buffer = upstream.open(dir, args.precision.into())?;
    let max_bytes = upstream.piece();
    let mut input = PointReader::new(input, &upstream.sending);
    let mut first_context = None;
    while let Some((chunk, context)) = input.next()? {
        // A buffer has one destination. So an export fits only with `--db`, and with one context.
        let first_context = first_context.get_or_insert_with(|| context.clone());
        let is_named = context != Context::default() && upstream.sending.db.is_none();
        if is_named || *first_context != context {
            buffer.close(Duration::ZERO)?;
            return Err(anyhow!(
                "{}:{}: an export names its databases and retention policies, and a buffer has one",
                chunk.source,
                chunk.line
            ))
            .remedy("send it without --buffer");
        }
        for piece in chunks::pieces(&chunk.bytes, max_bytes) {
            while let Err(error) = buffer.push(piece) {
                // A full buffer gets room again as long as the server takes lines.
                if !(error.is_full() && is_sending(&buffer, args.timeout)) {
                    return Err(error.into());
                }
                std::thread::sleep(POLL_INTERVAL);
                progress.show(|| upstream.note(&buffer.status()));
            }
        }
        progress.show(|| upstream.note(&buffer.status()));
    }

    buffer.sync()?;
    while is_sending(&buffer, args.timeout) {
        progress.show(|| upstream.note(&buffer.status()));
        std::thread::sleep(POLL_INTERVAL);
    }
    let status = buffer.close(Duration::ZERO)?;
    progress.clear();
    Ok(report_buffer(status, upstream, dir))
}

/// Says why a closed buffer has not sent everything, and returns its counts.
fn report_buffer(status: Status, upstream: &Upstream, dir: &Path) -> LineCounts {
    if let Some(reason) = status.last_refusal {
        output::note(&format!("refused: {reason}"));
        output::note(&format!("{} has the lines", dir.join("refused.txt").display()));
    }
    if let Some(away) = status.away {
        output::note(&format!("{}: {}", upstream.server, away.why));
    }
    LineCounts {
        stored: status.sent_lines,
        refused: status.refused_lines,
        waiting: status.waiting_lines,
        dropped: status.dropped_lines,
    }
}

/// Whether lines wait, and the server may still take them.
fn is_sending(buffer: &Buffer, timeout: Duration) -> bool {
    let status = buffer.status();
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let time_since =
        |time_ns: i64| now.saturating_sub(Duration::from_nanos(time_ns.unsigned_abs()));
    status.waiting_lines > 0 && status.away.is_none_or(|outage| time_since(outage.since) < timeout)
}
