//! The program `tidewire-edge`: the common commands alone.
//!
//! It parses every option of theirs, so that it can refuse by name those that take the full
//! program. Its help is the full program's, without these options and with its own name.

use std::ffi::OsString;
use std::path::Path;

use tidewire_graph::GraphError;
use tidewire_yaml::{Content, Problems, Source};

use crate::base::edition::{self, EDGE};
use crate::base::{Usage, error};
use crate::cli::commands::Commands;
use crate::cli::launch::check::Findings;
use crate::cli::tools::completion;
use crate::cli::{Command, grammar, help};
use crate::kinds::record;
use crate::program;
use crate::up::load;

const ABOUT: &str =
    "Tidewire for robots and gateways: record, replay, bridge and inspect telemetry.";

const AFTER_HELP: &str = "Examples:\n  tidewire-edge doctor\n  tidewire-edge topic list --ros\n  \
    tidewire-edge record --ros -d run1 --for 10s\n  \
    tidewire-edge up fleet-robot.yaml --for 0 name:=robot1 office:=10.0.0.7:7447\n\n\
    The full program, `tidewire`, adds queries, the dashboard, clusters, import and export, and detection. \
    Both take the same options, launch files and recordings.\n\
    Exit codes: 0 success, 1 failure, 2 wrong usage.";

/// An example with one of these works on a file that only the full program reads.
const FULL_ONLY_FILES: [&str; 3] = ["drive.mcap", "boards/pumps.yaml", "rules.yaml"];

/// The names in examples that differ here. The demo needs the full program, and completions and
/// manual pages are named after theirs.
const OWN_FILE_NAMES: [(&str, &str); 5] = [
    ("launch/demo.yaml", "robot.yaml"),
    ("demo", "robot"),
    ("completions/tidewire", "completions/tidewire-edge"),
    ("/_tidewire", "/_tidewire-edge"),
    ("man tidewire-", "man tidewire-edge-"),
];

/// The top-level keys that mark a file of alerts, one of rules, and a board.
const FULL_ONLY_FILE_KEYS: [&str; 4] = ["alerts", "send", "rules", "charts"];

/// Runs a command line, and returns its exit code.
pub fn run(args: Vec<OsString>) -> u8 {
    // This precedes the parser, so that nobody corrects the value of an option that is missing.
    if let Err(usage) = refuse_full_only_options(&args) {
        return error::report(&usage.into());
    }
    program::run(args, |command: Command, json| match command {
        Command::Completion(args) => completion::run(&args, commands_to_complete(), json),
        Command::Record(_) => {
            refuse_full_only_variables()?;
            command.run::<Command>(json)
        }
        _ => command.run::<Command>(json),
    })
}

impl Commands for Command {
    fn is_launched(&self) -> bool {
        Command::is_launched(self)
    }

    fn exit_code_is_result(&self) -> bool {
        Command::exit_code_is_result(self)
    }

    fn check_file(file: &Path, args: &[String]) -> Result<Findings, GraphError> {
        if has_rules_or_charts(file) {
            let refusal = edition::lacks("alerts, rules and boards");
            let problem = format!("{} is not a launch file, and {refusal}", file.display());
            return Ok(Findings { problems: vec![problem], ..Findings::default() });
        }
        Ok(Findings::of_deployment(&load::load(file, args)?))
    }

    fn describe(root: clap::Command) -> clap::Command {
        root.mut_subcommands(describe_command)
            .mut_subcommand("check", |check| {
                check.about("Check a launch file").mut_args(|arg| match arg.get_id().as_str() {
                    "file" => arg.help("The launch file"),
                    _ => arg,
                })
            })
            .about(ABOUT)
            .after_help(AFTER_HELP)
    }
}

/// The ids of a command's options that take the full program.
fn full_only_options(command: &str) -> Vec<&'static str> {
    match command {
        "record" => record::Params::full_only_keys().iter().map(|key| key.spec.name).collect(),
        "up" => vec!["keep_dashboard"],
        _ => Vec::new(),
    }
}

/// Whether a word of a command line is one of the options with these ids.
fn is_option(word: &str, ids: &[&str]) -> bool {
    word.strip_prefix("--").is_some_and(|name| ids.contains(&name.replace('-', "_").as_str()))
}

fn refuse_full_only_options(args: &[OsString]) -> Result<(), Usage> {
    let words = args.iter().skip(1).filter_map(|word| word.to_str());
    let mut words = words.take_while(|word| *word != "--");
    let Some(command) = words.find(|word| help::is_command(word)) else { return Ok(()) };

    let full_only = full_only_options(command);
    let mut names = words.map(|word| word.split_once('=').map_or(word, |(name, _)| name));
    match names.find(|name| is_option(name, &full_only)) {
        Some(name) => Err(Usage(edition::lacks(&format!("the option {name}")))),
        None => Ok(()),
    }
}

/// A variable of the environment that is not empty counts as the recorder's option.
fn refuse_full_only_variables() -> Result<(), Usage> {
    for option in record::Params::full_only_keys().into_iter().filter_map(|key| key.option) {
        if let (Some(variable), Some(long)) = (option.get_env(), option.get_long())
            && std::env::var_os(variable).is_some_and(|value| !value.is_empty())
        {
            let what = format!("the option --{long}, which {} sets", variable.display());
            return Err(Usage(edition::lacks(&what)));
        }
    }
    Ok(())
}

/// Scripts of completion offer hidden options too, so those of the full program are left out. Clap
/// cannot remove an option, so their commands are built anew.
fn commands_to_complete() -> clap::Command {
    grammar::command::<Command>().mut_subcommands(|command| {
        let name = ["record", "up"].into_iter().find(|name| command.get_name() == *name);
        let Some(name) = name else { return command };
        let full_only = full_only_options(name);
        let own = command.get_arguments().filter(|arg| !full_only.contains(&arg.get_id().as_str()));
        let about = command.get_about().cloned().unwrap_or_default();
        clap::Command::new(name).about(about).args(own.cloned())
    })
}

fn has_rules_or_charts(file: &Path) -> bool {
    let Ok(source) = Source::read(file) else { return false };
    let Ok(root) = tidewire_yaml::read(&source, Content::Value) else { return false };
    let Some(fields) = Problems::default().map(&root, "a file") else { return false };
    fields.get("nodes").is_none() && FULL_ONLY_FILE_KEYS.iter().any(|key| fields.get(key).is_some())
}

/// Hides what takes the full program from the help of a command and of those below it.
fn describe_command(command: clap::Command) -> clap::Command {
    let hidden = full_only_options(command.get_name());
    let after_help = command.get_after_help().map(|text| own_examples(&text.to_string(), &hidden));
    let command = command.mut_subcommands(describe_command).mut_args(|arg| {
        if hidden.contains(&arg.get_id().as_str()) {
            return arg.hide(true);
        }
        let Some(help) = arg.get_help().map(ToString::to_string) else { return arg };
        let help = help.replace(", or a file that can be imported", "");
        arg.help(edition::with_own_name(&help).into_owned())
    });
    match after_help {
        Some(text) => command.after_help(text),
        None => command,
    }
}

/// The text below a command's options, with the examples that work here, under this program's name.
fn own_examples(text: &str, hidden_options: &[&str]) -> String {
    let is_full_only =
        |word: &str| is_option(word, hidden_options) || FULL_ONLY_FILES.contains(&word);
    let lines: Vec<&str> = text.lines().filter(|line| !line.split(' ').any(is_full_only)).collect();

    let mut text = lines.join("\n");
    for (of_full, own) in OWN_FILE_NAMES {
        text = text.replace(of_full, own);
    }
    edition::command_after(r"\b").replace_all(&text, format!("{EDGE} $command")).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_is_renamed_for_exactly_the_commands_of_this_program() {
        let root = grammar::command::<Command>();
        let mut declared: Vec<&str> = root.get_subcommands().map(clap::Command::get_name).collect();
        let mut listed = edition::COMMON_COMMANDS;
        declared.sort_unstable();
        listed.sort_unstable();
        assert_eq!(declared, listed);
    }
}
