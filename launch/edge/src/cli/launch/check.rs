//! `tidewire check`: validates a launch file. The full program also checks boards of the dashboard
//! and files of rules.

use std::path::{Path, PathBuf};

use anyhow::bail;
use serde_json::json;
use tidewire_graph::{Deployment, GraphError};

use crate::base::{AlreadyReported, output};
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
pub struct Findings {
    /// A summary of what the file holds, such as `3 alert rules`.
    pub contents: String,
    /// The problems in boards. Those in other files are errors of their parsers.
    pub problems: Vec<String>,
    pub warnings: Vec<String>,
}

impl Findings {
    pub fn fine(contents: String) -> Self {
        Self { contents, ..Self::default() }
    }

    /// The findings in a launch file that has been loaded.
    pub fn of_deployment(deployment: &Deployment) -> Self {
        let contents = load::size(&deployment.graph);
        Self { contents, problems: Vec::new(), warnings: load::warnings(deployment) }
    }
}

/// Prints every problem, or that there is none.
pub fn report(
    args: &Args,
    outcome: Result<Findings, GraphError>,
    json: bool,
) -> anyhow::Result<()> {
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
