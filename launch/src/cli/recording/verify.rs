//! `tidewire verify`: reads a whole recording and reports damage.

use std::path::Path;

use anyhow::Context;
use serde_json::json;
use tidewire_store::{Problem, StoreReader};

use super::tables;
use crate::base::output::{self, count, paint};
use crate::base::{AlreadyReported, Progress};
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
    let mut line = Progress::new(json);
    let outcome = tidewire_store::verify(dir, |p| {
        line.show(|| format!("{} of {} read", output::bytes(p.done), output::bytes(p.total)));
    });
    let failed = || format!("cannot verify {}", dir.display());
    let mut report = outcome.with_context(failed)?;
    report.problems.extend(tidewire_cluster::verify(dir).with_context(failed)?);
    match moved(dir, &mut line) {
        Ok(problems) => report.problems.extend(problems),
        // A damaged list of objects is among the problems.
        Err(_) if report.problems.iter().any(|it| it.file.starts_with(dir.join("tiers"))) => {}
        Err(error) => return Err(error.context(failed())),
    }
    let rows = rows(dir);
    if json {
        let problems: Vec<_> = report.problems.iter().map(object).collect();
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
        }))?;
    } else {
        for problem in &report.problems {
            output::say(&paint("31", &problem.to_string()));
        }
        let verdict = match report.problems.len() {
            0 => paint("32", "no damage"),
            n => paint("31", &format!("{n} problem(s)")),
        };
        output::say(&format!(
            "{verdict}: {} and {} in {} blocks of {} files and {} shards, and {} journal segments",
            output::number(report.samples(), "sample"),
            output::number(rows, "row"),
            count(report.blocks),
            report.files,
            report.shards,
            report.segments,
        ));
    }
    if report.problems.is_empty() { Ok(()) } else { Err(AlreadyReported.into()) }
}

/// What is wrong with the objects that a recording has moved to a tier.
pub fn moved(dir: &Path, line: &mut Progress) -> anyhow::Result<Vec<Problem>> {
    let wrong = tidewire_tiers::verify(dir, &mut |done, total| {
        line.show(|| {
            format!("{} of {} of tiered data read", output::bytes(done), output::bytes(total))
        });
    });
    line.clear();
    let remedy =
        format!("restore it, or abandon it: `tidewire tier -d {} --give-up`", dir.display());
    let problem = |wrong: tidewire_tiers::FailedObject| Problem {
        file: wrong.object.into(),
        offset: 0,
        what: wrong.error.to_string(),
        remedy: match wrong.error.is_loss() {
            true => remedy.clone(),
            false => "nothing is known to be lost: verify again when that is resolved".to_owned(),
        },
    };
    Ok(wrong?.into_iter().map(problem).collect())
}

pub fn object(problem: &Problem) -> serde_json::Value {
    let Problem { file, offset, what, remedy } = problem;
    json!({ "file": file, "offset": offset, "what": what, "remedy": remedy })
}

/// Rows that can be read; what cannot be is among the problems.
fn rows(dir: &Path) -> u64 {
    let reader = StoreReader::open(dir);
    reader.map_or(0, |reader| tables::list(&reader).0.iter().map(|table| table.rows).sum())
}
