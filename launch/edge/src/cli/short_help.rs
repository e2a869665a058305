//! What `-h` shows: the everyday commands and options, with their examples. `--help` shows all.
//!
//! Only the help differs, so every command and option works after either.

use clap::{Arg, Command};

use crate::base::edition;

/// The commands that a new user needs first.
pub const EVERYDAY_COMMANDS: [&str; 16] = [
    "demo", "init", "doctor", "up", "check", "topic", "bridge", "record", "info", "replay",
    "import", "export", "query", "sql", "serve", "detect",
];

/// The everyday options of each command that has too many for one screen. Other commands show all.
pub const EVERYDAY_OPTIONS: [(&str, &str); 19] = [
    ("bench", "runs only"),
    ("bridge", "site listen connect send receive durable bandwidth ros domain"),
    ("detect", "dir live topic field tag sensitivity from to plot html state ros domain"),
    ("forecast", "dir live topic field tag steps every from to plot html domain"),
    ("import", "dir table tag time time-format zone exact sheet types"),
    ("ingress", "listen pattern mapping tag-member dry-run server buffer domain"),
    ("query", "dir server token-file influxql format yes db"),
    ("record", "dir exclude for ros http alerts keep max-size domain types"),
    ("replay", "dir rate loop topics exclude from to clock ros domain"),
    ("rules test", "dir table tags rows"),
    (
        "serve",
        "dir http alerts keep max-size events mqtt pattern mapping tag-member zone username password-file",
    ),
    ("sim arm", "point faults for domain"),
    ("sim csv", "topic point rate loop domain"),
    ("sim gateway", "rate point faults for domain"),
    ("sim pump", "point faults for domain"),
    ("sql", "dir server token-file format yes"),
    ("topic pub", "rate once count ros domain types"),
    ("train", "dir topic output field point tag from to base"),
    ("view", "dir rate from to save web ros domain"),
];

/// Hides all but the everyday commands and options.
pub fn everyday(root: Command) -> Command {
    let program = edition::current().program();
    let count = root.get_subcommands().count();
    let below = root.get_after_help().unwrap_or_default().to_string();
    let examples = examples_without(&below, &[]);
    root.mut_arg("dds", |dds| dds.hide(true))
        .mut_subcommands(|command| {
            let is_everyday = EVERYDAY_COMMANDS.contains(&command.get_name());
            with_everyday_options(command, "").hide(!is_everyday)
        })
        .after_help(format!("{examples}`{program} --help` lists all {count} commands."))
}

/// Hides the rare options of a command and of those below it. `parents` are the words before it.
fn with_everyday_options(command: Command, parents: &str) -> Command {
    let path = format!("{parents} {}", command.get_name()).trim_start().to_owned();
    let command = command.mut_subcommands(|child| with_everyday_options(child, &path));
    let Some((_, everyday)) = EVERYDAY_OPTIONS.iter().find(|(name, _)| *name == path) else {
        return command;
    };

    let is_rare = |arg: &Arg| {
        arg.get_long().is_some_and(|long| !everyday.split(' ').any(|option| option == long))
    };
    let rare = command.get_arguments().filter(|arg| is_rare(arg));
    let rare_spellings: Vec<String> = rare.flat_map(spellings).collect();
    let below = command.get_after_help().unwrap_or_default().to_string();
    let examples = examples_without(&below, &rare_spellings);

    let program = edition::current().program();
    command
        .mut_args(|arg| if is_rare(&arg) { arg.hide(true) } else { arg })
        .after_help(format!("{examples}`{program} {path} --help` shows all options."))
}

fn spellings(arg: &Arg) -> impl Iterator<Item = String> {
    let short = arg.get_short().map(|letter| format!("-{letter}"));
    let long = arg.get_long().map(|name| format!("--{name}"));
    short.into_iter().chain(long)
}

/// The first paragraph of the text below a command's options, which has its examples, without those
/// that use one of `options`.
fn examples_without(text: &str, options: &[String]) -> String {
    let paragraph = text.split("\n\n").next().unwrap_or_default();
    let mut examples: Vec<String> = Vec::new();
    for line in paragraph.lines().filter(|line| line.starts_with("  ")) {
        match examples.last_mut() {
            // A deeper indent continues an example.
            Some(example) if line.starts_with("   ") => example.extend(["\n", line]),
            _ => examples.push(line.to_owned()),
        }
    }
    let is_one_of_them = |word: &str| options.iter().any(|option| option == word);
    examples.retain(|example| !example.split([' ', '\n', '=']).any(is_one_of_them));
    if examples.is_empty() {
        return String::new();
    }
    format!("Examples:\n{}\n\n", examples.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_example_goes_with_its_continuation() {
        let text =
            "Examples:\n  t a --keep 1d\n  t b \"x\n    y\" --join=z\n  t c \"x\n    y\"\n\nProse.";
        assert_eq!(
            examples_without(text, &["--join".to_owned()]),
            "Examples:\n  t a --keep 1d\n  t c \"x\n    y\"\n\n"
        );
    }
}
