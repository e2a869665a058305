//! Parses the commands of the SQL shell that begin with a backslash. They are named as in psql.

use std::time::Duration;

use tidewire_edge::base::{Usage, output, time};

/// The synopsis and the description of each command, for help and tab completion.
pub const COMMAND_HELP: [(&str, &str); 13] = [
    ("d", "list topics and tables"),
    ("d TABLE", "describe a table"),
    ("x", "toggle expanded output: one value per line"),
    ("chart [COLUMN]", "plot a numeric column over time"),
    ("watch [SECONDS]", "repeat the query until Ctrl-C, by default every 2 seconds"),
    ("g", "run the query, as ; does"),
    ("timing", "toggle the timing of queries"),
    ("influxql", "switch to InfluxQL"),
    ("sql", "switch to SQL"),
    ("help", "show this"),
    ("?", "show this"),
    ("quit", "quit (also Ctrl-D)"),
    ("q", "leave"),
];

const DEFAULT_WATCH_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq)]
pub enum ShellCommand {
    ListTables,
    /// Shows the columns of this table.
    Describe(String),
    ToggleExpanded,
    /// Plots this column of the latest result, or the first numeric one if the name is empty.
    Chart(String),
    /// Repeats the latest statement at this interval.
    Watch(Duration),
    /// Runs the latest statement.
    Go,
    ToggleTiming,
    Language {
        influxql: bool,
    },
    Help,
    Quit,
}

/// Parses the text after the backslash.
pub fn parse(words: &str) -> Result<ShellCommand, Usage> {
    let (name, argument) = words.split_once(char::is_whitespace).unwrap_or((words, ""));
    // Users add a semicolon out of habit.
    let argument = argument.trim().trim_end_matches(';').to_owned();
    Ok(match name.trim_end_matches(';') {
        "d" | "dt" | "d+" if argument.is_empty() => ShellCommand::ListTables,
        "d" | "dt" | "d+" => ShellCommand::Describe(argument),
        "x" => ShellCommand::ToggleExpanded,
        "chart" => ShellCommand::Chart(argument),
        "watch" if argument.is_empty() => ShellCommand::Watch(DEFAULT_WATCH_INTERVAL),
        "watch" => match time::duration(&argument).map_err(|error| Usage(error.to_string()))? {
            Duration::ZERO => return Err(Usage("\\watch needs an interval, such as 2".into())),
            interval => ShellCommand::Watch(interval),
        },
        "g" => ShellCommand::Go,
        "timing" => ShellCommand::ToggleTiming,
        "influxql" => ShellCommand::Language { influxql: true },
        "sql" => ShellCommand::Language { influxql: false },
        "help" | "h" | "?" => ShellCommand::Help,
        "q" | "quit" => ShellCommand::Quit,
        other => {
            return Err(Usage(format!(
                "there is no command \\{}: \\? lists all",
                output::plain(other)
            )));
        }
    })
}

pub fn help() -> String {
    let rows = COMMAND_HELP
        .iter()
        .map(|(name, description)| vec![format!("\\{name}"), (*description).to_owned()]);
    let table = output::table(&["COMMAND", "DESCRIPTION"], rows);
    format!("A statement ends with ; and may take several lines. Tab completes names.\n\n{table}")
}
