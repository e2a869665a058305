//! `tidewire verify`: reads a whole recording and reports damage. It changes nothing.
//!
//! Three checks add to one list of problems: that of the store's files, that of a cluster's log,
//! and that of the objects that were moved to a tier.

use std::path::Path;

use anyhow::Context;
use serde_json::json;
use tidewire_store::{Problem, VerifyReport};

use crate::base::output::{self, GREEN, RED, paint};
use crate::base::{AlreadyReported, Progress, edition, tables};
use crate::cli::folder::Folder;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  tidewire verify -d run1\n\nExit code 1 if anything is damaged; nothing is changed."
)]
pub struct Args {
    #[command(flatten)]
    pub folder: Folder,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let dir = args.folder.path();
    let report = find_problems(dir, json)?;
    let rows = readable_rows(dir);
    if json {
        print_json(dir, &report, rows)?;
    } else {
        print_text(&report, rows);
    }
    if report.problems.is_empty() { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn find_problems(dir: &Path, json: bool) -> anyhow::Result<VerifyReport> {
    let failed = || format!("cannot verify {}", dir.display());
    // The small program may refuse these two, so they precede the long read.
    edition::current().tier_access(dir)?;
    let log_problem = edition::current().verify_cluster_log(dir).with_context(failed)?;

    let mut progress = Progress::new(json);
    let outcome = tidewire_store::verify(dir, |read| {
        progress
            .show(|| format!("{} of {} read", output::bytes(read.done), output::bytes(read.total)));
    });
    let mut report = outcome.with_context(failed)?;
    report.problems.extend(log_problem);
    match tier_problems(dir, &mut progress) {
        Ok(problems) => report.problems.extend(problems),
        // A damaged list of objects is among the problems already.
        Err(_)
            if report
                .problems
                .iter()
                .any(|problem| problem.file.starts_with(dir.join("tiers"))) => {}
        Err(error) => return Err(error.context(failed())),
    }
    Ok(report)
}

fn print_json(dir: &Path, report: &VerifyReport, rows: u64) -> anyhow::Result<()> {
    let problems: Vec<_> = report.problems.iter().map(problem_json).collect();
    output::json(&json!({
        "dir": dir,
        "ok": problems.is_empty(),
        "samples": report.samples(),
        "rows": rows,
        "blocks": report.blocks,
        "files": report.files,
        "shards": report.shards,
        "journal_segments": report.segments,
        "problems": problems,
    }))
}

fn print_text(report: &VerifyReport, rows: u64) {
    for problem in &report.problems {
        output::say(&paint(RED, &problem.to_string()));
    }
    let verdict = match report.problems.len() {
        0 => paint(GREEN, "no damage"),
        n => paint(RED, &output::number(n as u64, "problem")),
    };
    output::say(&format!(
        "{verdict}: {} and {} in {} of {}, and {}",
        output::number(report.samples(), "sample"),
        output::number(rows, "row"),
        output::number(report.blocks, "block"),
        // Each LMDB environment of format 1 has one file of data.
        output::number(report.files + report.shards, "file"),
        output::number(report.segments, "journal segment"),
    ));
}

/// What is wrong with the objects that a recording has moved to a tier.
pub fn tier_problems(dir: &Path, progress: &mut Progress) -> anyhow::Result<Vec<Problem>> {
    let problems = edition::current().verify_tier(dir, &mut |done, total| {
        progress.show(|| {
            format!("{} of {} of tiered data read", output::bytes(done), output::bytes(total))
        });
    });
    progress.clear();
    problems
}

pub fn problem_json(problem: &Problem) -> serde_json::Value {
    let Problem { file, offset, what, remedy } = problem;
    json!({ "file": file, "offset": offset, "what": what, "remedy": edition::with_own_name(remedy) })
}

/// Counts the rows that can be read. What cannot be read is among the problems already.
fn readable_rows(dir: &Path) -> u64 {
    let Ok(reader) = edition::open_reader(dir) else { return 0 };
    let (tables, _problems) = tables::list(&reader);
    tables.iter().map(|table| table.rows).sum()
}
