//! The layout of `--help`: commands grouped by task, and examples that fit the width and can be
//! copied into a shell.

use std::fmt::Write;

use clap::Command;

use crate::base::output::DEFAULT_COLUMNS;
use crate::base::wrap;

/// Every command of the full program, under the task that it serves.
pub const GROUPS: [(&str, &[&str]); 9] = [
    ("Get started", &["demo", "init", "doctor"]),
    ("Run a system", &["up", "check", "graph", "latency", "agent", "fleet", "health"]),
    (
        "Inspect and feed the bus",
        &["topic", "node", "why", "sim", "bridge", "ingress", "qos", "idl"],
    ),
    ("Record and replay", &["record", "info", "replay", "import", "export"]),
    ("Query and view", &["query", "sql", "stream", "view"]),
    ("Serve the database and dashboard", &["serve", "write", "token", "rules", "cluster"]),
    ("Detect and forecast", &["detect", "incident", "alert", "forecast", "train", "model"]),
    (
        "Maintain a recording",
        &["verify", "repair", "compact", "delete", "backup", "restore", "prune", "tier"],
    ),
    ("Tools", &["bench", "completion", "man"]),
];

/// Whether the full program has a command of this name.
pub fn is_command(name: &str) -> bool {
    GROUPS.iter().any(|(_, names)| names.contains(&name))
}

/// Lays out the help of the root command and of all below it.
pub fn laid_out(root: Command) -> Command {
    let header = *root.get_styles().get_header();
    let commands = list_by_task(&root);
    // Clap fills in the doubled braces. `{header}` turns a style on, and `{header:#}` turns it off.
    let template = format!(
        "{{about}}\n\n{{usage-heading}} \
         {{usage}}\n\n{commands}{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    fit_after_help(root.help_template(template).max_term_width(DEFAULT_COLUMNS))
}

/// The list of commands, under the headings of [`GROUPS`].
fn list_by_task(root: &Command) -> String {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let name_width =
        root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut text = String::new();
    for (task, names) in GROUPS {
        let present = names.iter().filter_map(|name| root.find_subcommand(name));
        let commands: Vec<_> = present.filter(|command| !command.is_hide_set()).collect();
        if commands.is_empty() {
            continue;
        }
        let _ = writeln!(text, "{header}{task}:{header:#}");
        for command in commands {
            let name = command.get_name();
            let about = command.get_about().unwrap_or_default();
            let _ = writeln!(text, "  {literal}{name:name_width$}{literal:#}  {about}");
        }
        text.push('\n');
    }
    text
}

/// Applies [`fit`] to the text below the options, in a command and all its subcommands.
fn fit_after_help(command: Command) -> Command {
    let text = command.get_after_help().map(|text| fit(&text.to_string()));
    let command = command.mut_subcommands(fit_after_help);
    match text {
        Some(text) => command.after_help(text),
        None => command,
    }
}

/// Fits a text to the width of help. Prose is refilled, and an example is continued with
/// backslashes, as in a shell.
fn fit(text: &str) -> String {
    let lines: Vec<String> = join_sentences(text).iter().map(|line| fit_line(line)).collect();
    lines.join("\n")
}

/// The lines of a text, without the line breaks that stand within a sentence of prose.
fn join_sentences(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines() {
        match lines.last_mut() {
            Some(last) if is_prose(last) && is_prose(line) && !last.ends_with(['.', ':']) => {
                last.extend([" ", line]);
            }
            _ => lines.push(line.to_owned()),
        }
    }
    lines
}

fn fit_line(line: &str) -> String {
    if is_prose(line) {
        wrap::lines(line, DEFAULT_COLUMNS, DEFAULT_COLUMNS).join("\n")
    } else {
        wrap::continued(line, DEFAULT_COLUMNS)
    }
}

/// Indented lines are examples, and the others are prose.
fn is_prose(line: &str) -> bool {
    !line.is_empty() && !line.starts_with(' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_are_continued_as_in_a_shell_and_prose_is_refilled() {
        let start = "  tidewire export -d recordings/run1 -o high.csv --zone Europe/Berlin";
        let sql = "--sql 'SELECT time, level FROM tank'";
        assert_eq!(
            fit(&format!("Examples:\n{start} {sql}\n\nOne\nsentence.\nAnother.")),
            format!("Examples:\n{start} \\\n    {sql}\n\nOne sentence.\nAnother.")
        );
    }
}
