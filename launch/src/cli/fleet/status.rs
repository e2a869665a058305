//! `tidewire fleet status`.

use std::path::Path;

use serde_json::json;
use tidewire_bus::now_ns;
use tidewire_capture::upload::fleet::{self, Link, Robot};
use tidewire_capture::upload::requests::{self, RequestProgress};
use tidewire_edge::base::output::{self, bytes, count};

use super::fetch::describe;
use crate::kinds::shared::fleet::{LeftOutSnapshot, left_out, uploads};

/// `--json` has all.
const MAX_ROWS: usize = 10;

pub fn run(dir: &Path, json: bool) -> anyhow::Result<()> {
    let robots = fleet::read(dir)?;
    if json {
        let mut status = uploads(dir)?;
        status["robots"] = json!(robots);
        return output::json(&status);
    }
    if robots.is_empty() {
        let dir = dir.display();
        output::say(&format!("no robot has connected to a bridge that uploads to {dir}"));
        return Ok(());
    }

    let headers =
        ["ROBOT", "LINK", ">LAST CONTACT", ">BACKLOG", ">CLOCK", "VERSION", ">FREE", ">TODAY"];
    output::print(&output::table(&headers, robots.iter().map(robot_row)));
    if robots.iter().any(|robot| robot.link == Link::Unknown) {
        output::note("the office's bridge is not running");
    }
    for robot in robots.iter().filter(|robot| robot.twins > 0) {
        output::note(&format!("a second robot calls itself {}, and is refused", robot.robot));
    }

    print_latest(
        &["REQUEST", "ROBOT", "FROM", ">LASTS", "STATE"],
        &requests::progress(dir)?,
        request_row,
    );
    print_latest(
        &["LEFT OUT", "ROBOT", "FROM", ">LASTS", ">SIZE", "WHY"],
        &left_out(dir)?,
        left_out_row,
    );
    Ok(())
}

fn print_latest<T>(headers: &[&str], items: &[T], row: fn(&T) -> Vec<String>) {
    let earlier = items.len().saturating_sub(MAX_ROWS);
    if !items.is_empty() {
        output::say("");
        output::print(&output::table(headers, items[earlier..].iter().map(row)));
    }
    if earlier > 0 {
        output::say(&format!("and {earlier} earlier ones, which --json lists"));
    }
}

fn robot_row(robot: &Robot) -> Vec<String> {
    let link = match robot.link {
        Link::Up => "up",
        Link::Down => "down",
        Link::Unknown => "unknown",
    };
    vec![
        robot.robot.clone(),
        link.to_owned(),
        robot.last_contact_ns.map_or_else(|| "never".to_owned(), age),
        count(robot.backlog),
        format!("{:+.1} s", robot.clock_offset_ms / 1e3),
        robot.version.clone().unwrap_or_else(|| "-".to_owned()),
        robot.free_bytes.map_or_else(|| "-".to_owned(), bytes),
        bytes(robot.bytes_today),
    ]
}

fn age(time_ns: i64) -> String {
    match now_ns().saturating_sub(time_ns).max(0) / 1_000_000_000 {
        seconds @ ..120 => format!("{seconds} s ago"),
        seconds @ ..7200 => format!("{} min ago", seconds / 60),
        seconds => format!("{} h ago", seconds / 3600),
    }
}

fn request_row(progress: &RequestProgress) -> Vec<String> {
    let request = &progress.request;
    let mut state = vec![describe(progress)];
    state.extend_from_slice(&progress.missing);
    vec![
        request.id.clone(),
        request.site.clone(),
        output::time(request.start_ns),
        seconds(request.start_ns, request.end_ns),
        state.join("; "),
    ]
}

fn left_out_row(snapshot: &LeftOutSnapshot) -> Vec<String> {
    vec![
        snapshot.id.clone(),
        snapshot.site.clone(),
        output::time(snapshot.start_ns),
        seconds(snapshot.start_ns, snapshot.end_ns),
        bytes(snapshot.bytes),
        snapshot.why.to_string(),
    ]
}

fn seconds(start_ns: i64, end_ns: i64) -> String {
    format!("{:.1} s", end_ns.saturating_sub(start_ns) as f64 / 1e9)
}
