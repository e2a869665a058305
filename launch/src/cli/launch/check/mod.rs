//! `tidewire check`: validates a launch file, a board or a file of rules.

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
    /// What the file holds.
    contents: String,
    /// Of boards.
    problems: Vec<String>,
    warnings: Vec<String>,
}

/// Prints every problem, or that there is none.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let outcome = check(&args.file, &args.args);
    if json {
        let (problems, warnings) = match outcome {
            Ok(found) => (found.problems, found.warnings),
            Err(GraphError::Invalid { problems }) => {
                (problems.iter().map(ToString::to_string).collect(), Vec::new())
            }
            Err(other) => (vec![other.to_string()], Vec::new()),
        };
        output::json(
            &json!({ "file": args.file, "ok": problems.is_empty(), "problems": problems, "warnings": warnings }),
        )?;
        return if problems.is_empty() { Ok(()) } else { Err(AlreadyReported.into()) };
    }
    let Findings { contents, problems, warnings } = outcome?;
    warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}\n")));
    if !problems.is_empty() {
        bail!(problems.join("\n\n"));
    }
    output::say(&output::plain(&format!("{}: fine, {contents}", args.file.display())));
    Ok(())
}

fn check(file: &Path, args: &[String]) -> Result<Findings, GraphError> {
    let mut found = Findings::default();
    if Rules::are_in(file) {
        found.contents = rules(file)?;
    } else if tidewire_rules::Rules::are_in(file) {
        found.contents = number(rules_of_rows(file)?.count() as u64, "rule") + " for rows";
    } else if boards::is_board(file) {
        match tidewire_server::check_board(file) {
            Ok(charts) => found.contents = format!("a board of {}", number(charts as u64, "chart")),
            Err(problems) => found.problems.push(problems),
        }
    } else {
        let all = load::load(file, args)?;
        let (count, problems) = boards::check_folders(&all);
        let boards =
            if count > 0 { format!(", {}", number(count, "board")) } else { String::new() };
        let contents = format!("{}{boards}", load::size(&all.graph));
        found = Findings { contents, problems, warnings: load::warnings(&all) };
    }
    Ok(found)
}

fn rules(file: &Path) -> Result<String, GraphError> {
    match Rules::load(file) {
        Ok(rules) => Ok(number(rules.names().count() as u64, "alert rule")),
        Err(RulesError::Invalid { problems }) => Err(GraphError::Invalid { problems }),
        Err(RulesError::Read { path, source }) => Err(GraphError::Read { path, source }),
    }
}

fn rules_of_rows(file: &Path) -> Result<tidewire_rules::Rules, GraphError> {
    use tidewire_rules::RulesError::{Invalid, Read};
    tidewire_rules::Rules::load(file).map_err(|error| match error {
        Invalid { problems } => GraphError::Invalid { problems },
        Read { path, source } => GraphError::Read { path, source },
    })
}
