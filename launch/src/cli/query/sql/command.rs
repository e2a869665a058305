//! Commands with a backslash, named as in psql.

use std::time::Duration;

use crate::base::error::Usage;
use crate::base::{output, time};

/// Each command and what it does.
pub const NAMES: [(&str, &str); 13] = [
    ("d", "list topics and tables"),
    ("d TABLE", "say what is in one"),
    ("x", "show each value in a line of its own, or no longer"),
    ("chart [COLUMN]", "draw a column of numbers over time"),
    ("watch [SECONDS]", "answer again and again until Ctrl-C; every 2 seconds if you do not say"),
    ("g", "answer, as ; does"),
    ("timing", "say how long answers take, or no longer"),
    ("influxql", "go on in InfluxQL"),
    ("sql", "go on in SQL"),
    ("help", "show this"),
    ("?", "show this"),
    ("quit", "leave; so does Ctrl-D"),
    ("q", "leave"),
];

/// What to do.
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

/// Reads what stands behind the backslash.
pub fn read(words: &str) -> Result<Command, Usage> {
    let (name, rest) = words.split_once(char::is_whitespace).unwrap_or((words, ""));
    // As people end statements.
    let rest = rest.trim().trim_end_matches(';').to_owned();
    Ok(match name.trim_end_matches(';') {
        "d" | "dt" | "d+" if rest.is_empty() => Command::List,
        "d" | "dt" | "d+" => Command::Describe(rest),
        "x" => Command::Expand,
        "chart" => Command::Chart(rest),
        "watch" if rest.is_empty() => Command::Watch(Duration::from_secs(2)),
        "watch" => match time::duration(&rest).map_err(Usage)? {
            Duration::ZERO => return Err(Usage("\\watch needs a time to wait, such as 2".into())),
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

/// All commands, and how statements are written.
pub fn help() -> String {
    let rows = NAMES.iter().map(|(name, does)| vec![format!("\\{name}"), (*does).to_owned()]);
    let table = output::table(&["COMMAND", "WHAT IT DOES"], rows);
    format!("A statement ends with ; and may take several lines. Tab completes names.\n\n{table}")
}
