//! `tidewire fleet fetch` and `cancel`.

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use serde_json::json;
use tidewire_capture::snapshots;
use tidewire_capture::upload::fleet::{self, Link};
use tidewire_capture::upload::requests::{self, Request, RequestProgress, RequestState};
use tidewire_edge::base::output::{self, bytes};
use tidewire_edge::base::{Progress, Usage, time};

use super::Recording;
use crate::kinds::shared::fleet::times_at;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The robot's name
    robot: String,
    /// Begin at this time of the robot's clock: 2026-11-22T10:00:00Z, or 10m for 10 minutes ago
    #[arg(long, value_name = "TIME", value_parser = checked_time)]
    from: Option<String>,
    /// End before this time [default: now]
    #[arg(long, value_name = "TIME", value_parser = checked_time)]
    to: Option<String>,
    /// Take the range of this snapshot, which the robot has left out
    #[arg(long, value_name = "ID", conflicts_with_all = ["from", "to"])]
    snapshot: Option<String>,
    /// Names or patterns [default: all topics that do not cross live]
    #[arg(long, num_args = 1.., value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only make the request; `tidewire fleet status` shows its progress
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    recording: Recording,
}

#[derive(Debug, clap::Args)]
pub struct CancelArgs {
    /// The request's id
    id: String,
    #[command(flatten)]
    recording: Recording,
}

/// The text is kept, since an age can be resolved only when the robot's clock is known.
fn checked_time(text: &str) -> Result<String, Usage> {
    time::instant(text).map(|_| text.to_owned())
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let dir = args.recording.existing()?;
    let request = Request::new(&args.robot, times(args, dir)?, args.topics.clone());
    requests::add(dir, &request)?;
    let id = &request.id;
    if args.no_wait {
        if json {
            return output::json(&request);
        }
        output::say(&format!("request {id}: `tidewire fleet status` shows its progress"));
        return Ok(());
    }

    output::note(&format!(
        "request {id} goes on after Ctrl-C; `tidewire fleet cancel {id}` ends it"
    ));
    let answer = await_answer(dir, &request, json)?;
    if json {
        output::json(&answer)?;
    } else {
        output::say(&format!("{}: {}", request.site, describe(&answer)));
        answer.missing.iter().for_each(|missing| output::note(missing));
    }
    if answer.state == RequestState::Cancelled {
        bail!("the request was cancelled");
    }
    if answer.samples == 0 {
        bail!("{} has nothing of that", request.site);
    }
    Ok(())
}

fn times(args: &Args, dir: &Path) -> anyhow::Result<Range<i64>> {
    if let Some(id) = &args.snapshot {
        let listed = snapshots::finished(dir)?;
        let snapshot = listed
            .iter()
            .find(|snapshot| snapshot.id == *id && snapshot.site() == Some(&args.robot))
            .with_context(|| {
                format!("{} has no snapshot {id}: see `tidewire fleet status`", args.robot)
            })?;
        return Ok(snapshot.start_ns..snapshot.end_ns.saturating_add(1));
    }
    let Some(from) = &args.from else {
        return Err(Usage("say what to fetch, with --from or --snapshot".into()).into());
    };
    let times = times_at(dir, &args.robot, from, args.to.as_deref())?;
    if times.is_empty() {
        return Err(Usage("the time range is empty: --to is not after --from".into()).into());
    }
    Ok(times)
}

fn await_answer(dir: &Path, request: &Request, json: bool) -> anyhow::Result<RequestProgress> {
    let mut progress = Progress::new(json);
    let mut last_link = Link::Up;
    loop {
        let all = requests::progress(dir)?;
        let answer = all.into_iter().find(|answer| answer.request.id == request.id);
        let answer = answer.context("the request has vanished from the recording's folder")?;
        if matches!(answer.state, RequestState::Done | RequestState::Cancelled) {
            progress.clear();
            return Ok(answer);
        }

        let robots = fleet::read(dir)?;
        let robot = robots.iter().find(|robot| robot.robot == request.site);
        let link = robot.map_or(Link::Unknown, |robot| robot.link);
        if std::mem::replace(&mut last_link, link) != link {
            progress.clear();
            output::note(&match link {
                Link::Up => format!("{} is back", request.site),
                Link::Down => format!("waiting for {}, which is away", request.site),
                Link::Unknown => "waiting for the office's bridge, which is not running".to_owned(),
            });
        }
        progress.show(|| format!("{}: {}", request.site, describe(&answer)));
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// How far an answer has come, in words.
pub fn describe(answer: &RequestProgress) -> String {
    let arrived = bytes(answer.bytes);
    match answer.state {
        RequestState::Waiting => "waiting".to_owned(),
        RequestState::Receiving => {
            format!("{arrived} of {}", bytes(answer.expected_bytes.unwrap_or(answer.bytes)))
        }
        RequestState::Done => {
            format!("fetched {}, {arrived}", output::number(answer.samples, "sample"))
        }
        RequestState::Cancelled => format!("cancelled after {arrived}"),
    }
}

pub fn cancel(CancelArgs { id, recording }: &CancelArgs, json: bool) -> anyhow::Result<()> {
    requests::cancel(recording.existing()?, id)?;
    if json {
        return output::json(&json!({ "cancelled": id }));
    }
    output::say(&format!("request {id} is cancelled"));
    Ok(())
}
