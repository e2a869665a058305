//! `tidewire check`: validates a launch file or a file of rules.

use std::path::{Path, PathBuf};

use serde_json::json;
use tidewire_alert::{Rules, RulesError};
use tidewire_graph::GraphError;

use crate::base::{AlreadyReported, output};
use crate::up::load;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire check launch/demo.yaml\n  tidewire check rules.yaml\n\nExit code 1 with file:line:column and the fix for each problem."
)]
pub struct Args {
    /// The launch file, or a file of rules for alerts or rows
    pub file: PathBuf,
    /// Values for the file's arguments
    #[arg(value_name = "NAME:=VALUE")]
    pub args: Vec<String>,
}

/// Prints every problem, or that there is none.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let mut warnings = Vec::new();
    let outcome = match Rules::are_in(&args.file) {
        true => rules(&args.file),
        false if tidewire_rules::Rules::are_in(&args.file) => rules_of_rows(&args.file)
            .map(|rules| output::number(rules.count() as u64, "rule") + " for rows"),
        false => load::load(&args.file, &args.args).map(|all| {
            warnings = load::warnings(&all);
            format!("{} nodes at {} site(s)", all.graph.nodes.len(), all.graph.sites.len())
        }),
    };
    if json {
        let problems = match &outcome {
            Ok(_) => Vec::new(),
            Err(GraphError::Invalid { problems }) => {
                problems.iter().map(ToString::to_string).collect()
            }
            Err(other) => vec![other.to_string()],
        };
        output::json(
            &json!({ "file": args.file, "ok": problems.is_empty(), "problems": problems, "warnings": warnings }),
        )?;
        return if problems.is_empty() { Ok(()) } else { Err(AlreadyReported.into()) };
    }
    warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}\n")));
    output::say(&format!("{}: fine, {}", args.file.display(), outcome?));
    Ok(())
}

fn rules(file: &Path) -> Result<String, GraphError> {
    match Rules::load(file) {
        Ok(rules) => Ok(output::number(rules.names().count() as u64, "alert rule")),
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
