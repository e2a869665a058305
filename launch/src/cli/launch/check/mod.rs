//! `tidewire check`: validates a launch file, a board of the dashboard, or a file of rules.
//!
//! The keys in the file decide which of these it is. The errors of both kinds of rules are
//! converted to [`GraphError`], so that they are printed as those of a launch file are.

mod boards;

use std::path::{Path, PathBuf};

use anyhow::bail;
use serde_json::json;
use tidewire_alert::{Rules, RulesError};
use tidewire_graph::GraphError;

use crate::base::AlreadyReported;
use crate::base::output::{self, number};
use crate::up::load;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire check launch/demo.yaml\n  tidewire check boards/pumps.yaml\n  tidewire check rules.yaml\n\n\
                  Exit code 1 with file:line:column and the fix for each problem."
)]
pub struct Args {
    /// A launch file, a board, or a file of rules for alerts or rows
    pub file: PathBuf,
    /// Values for the file's arguments
    #[arg(value_name = "NAME:=VALUE")]
    pub args: Vec<String>,
}

/// What a check has found besides the errors of the file's own parser.
#[derive(Default)]
struct Findings {
    /// A summary of what the file holds, such as `3 alert rules`.
    contents: String,
    /// The problems in boards. Those in other files are errors of their parsers.
    problems: Vec<String>,
    warnings: Vec<String>,
}

impl Findings {
    fn fine(contents: String) -> Self {
        Self { contents, ..Self::default() }
    }
}

/// Prints every problem, or that there is none.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let outcome = check(&args.file, &args.args);
    if json {
        return print_json(&args.file, outcome);
    }

    let Findings { contents, problems, warnings } = outcome?;
    for warning in &warnings {
        output::note(&format!("warning: {warning}\n"));
    }
    if !problems.is_empty() {
        bail!(problems.join("\n\n"));
    }
    output::say(&output::plain(&format!("{}: fine, {contents}", args.file.display())));
    Ok(())
}

fn print_json(file: &Path, outcome: Result<Findings, GraphError>) -> anyhow::Result<()> {
    let (problems, warnings) = match outcome {
        Ok(findings) => (findings.problems, findings.warnings),
        Err(GraphError::Invalid { problems }) => {
            (problems.iter().map(ToString::to_string).collect(), Vec::new())
        }
        Err(other) => (vec![other.to_string()], Vec::new()),
    };
    let is_ok = problems.is_empty();
    output::json(
        &json!({ "file": file, "ok": is_ok, "problems": problems, "warnings": warnings }),
    )?;
    if is_ok { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn check(file: &Path, args: &[String]) -> Result<Findings, GraphError> {
    if Rules::are_in(file) {
        check_alert_rules(file)
    } else if tidewire_rules::Rules::are_in(file) {
        check_row_rules(file)
    } else if boards::is_board(file) {
        Ok(check_board(file))
    } else {
        check_launch_file(file, args)
    }
}

fn check_alert_rules(file: &Path) -> Result<Findings, GraphError> {
    match Rules::load(file) {
        Ok(rules) => Ok(Findings::fine(number(rules.names().count() as u64, "alert rule"))),
        Err(RulesError::Invalid { problems }) => Err(GraphError::Invalid { problems }),
        Err(RulesError::Read { path, source }) => Err(GraphError::Read { path, source }),
    }
}

fn check_row_rules(file: &Path) -> Result<Findings, GraphError> {
    use tidewire_rules::RulesError::{Invalid, Read};
    match tidewire_rules::Rules::load(file) {
        Ok(rules) => Ok(Findings::fine(number(rules.count() as u64, "rule") + " for rows")),
        Err(Invalid { problems }) => Err(GraphError::Invalid { problems }),
        Err(Read { path, source }) => Err(GraphError::Read { path, source }),
    }
}

fn check_board(file: &Path) -> Findings {
    match tidewire_server::check_board(file) {
        Ok(charts) => Findings::fine(format!("a board of {}", number(charts as u64, "chart"))),
        Err(problems) => Findings { problems: vec![problems], ..Findings::default() },
    }
}

fn check_launch_file(file: &Path, args: &[String]) -> Result<Findings, GraphError> {
    let deployment = load::load(file, args)?;
    let (board_count, problems) = boards::check_folders(&deployment);
    let mut contents = load::size(&deployment.graph);
    if board_count > 0 {
        contents += &format!(", {}", number(board_count, "board"));
    }
    Ok(Findings { contents, problems, warnings: load::warnings(&deployment) })
}
