//! Commands with a backslash, named as in psql.

use std::time::Duration;

use crate::base::{Usage, output, time};

pub const NAMES: [(&str, &str); 13] = [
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

#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    List,
    Describe(String),
    Expand,
    Chart(String),
    Watch(Duration),
    Go,
    Timing,
    Language { influxql: bool },
    Help,
    Quit,
}

/// Parses the text after the backslash.
pub fn read(words: &str) -> Result<Command, Usage> {
    let (name, rest) = words.split_once(char::is_whitespace).unwrap_or((words, ""));
    // Users add a semicolon out of habit.
    let rest = rest.trim().trim_end_matches(';').to_owned();
    Ok(match name.trim_end_matches(';') {
        "d" | "dt" | "d+" if rest.is_empty() => Command::List,
        "d" | "dt" | "d+" => Command::Describe(rest),
        "x" => Command::Expand,
        "chart" => Command::Chart(rest),
        "watch" if rest.is_empty() => Command::Watch(Duration::from_secs(2)),
        "watch" => match time::duration(&rest).map_err(Usage)? {
            Duration::ZERO => return Err(Usage("\\watch needs an interval, such as 2".into())),
            pause => Command::Watch(pause),
        },
        "g" => Command::Go,
        "timing" => Command::Timing,
        "influxql" => Command::Language { influxql: true },
        "sql" => Command::Language { influxql: false },
        "help" | "h" | "?" => Command::Help,
        "q" | "quit" => Command::Quit,
        other => {
            return Err(Usage(format!(
                "there is no command \\{}: \\? lists all",
                output::plain(other)
            )));
        }
    })
}

pub fn help() -> String {
    let rows = NAMES.iter().map(|(name, does)| vec![format!("\\{name}"), (*does).to_owned()]);
    let table = output::table(&["COMMAND", "DESCRIPTION"], rows);
    format!("A statement ends with ; and may take several lines. Tab completes names.\n\n{table}")
}
