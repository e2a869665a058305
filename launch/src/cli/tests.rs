//! Checks that all commands share one grammar, and that their help fits and has valid examples.
//!
//! The tests walk clap's tree of commands, so they cover a new command without a change.

use clap::{Arg, Command};
use tidewire_edge::base::Usage;
use tidewire_edge::base::wrap::width;
use tidewire_edge::cli::commands::Cli;
use tidewire_edge::cli::grammar::{self, aliases};
use tidewire_edge::cli::{help, short_help};

fn command() -> Command {
    crate::edition::install();
    grammar::command::<super::Command>()
}

/// Each visible command, with the words that call it.
fn commands() -> Vec<(String, Command)> {
    let mut root = command();
    root.build();
    let mut found = vec![(String::new(), root)];
    let mut next = 0;
    while let Some((path, command)) = found.get(next).cloned() {
        let visible = command.get_subcommands().filter(|child| !child.is_hide_set());
        found
            .extend(visible.map(|child| {
                (format!("{path} {}", child.get_name()).trim().into(), child.clone())
            }));
        next += 1;
    }
    assert!(found.len() > 80, "{}", found.len());
    found
}

fn parsed(line: &str) -> Result<Cli<super::Command>, Usage> {
    grammar::parse(
        &["tidewire"].into_iter().chain(line.split(' ')).map(Into::into).collect::<Vec<_>>(),
    )
}

#[test]
fn an_option_means_the_same_in_every_command() {
    // Their folders are not recordings.
    let other_folders = ["agent", "bench", "man", "bridge status", "bridge forget"];
    let mut recordings = 0;
    for (path, command) in commands() {
        for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
            let place = format!("`{path}`: {arg}");
            let help = arg.get_help().unwrap_or_default().to_string().to_lowercase();
            let value =
                arg.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
            let is_folder = arg.get_id() == "dir"
                || arg.get_short() == Some('d')
                || arg.get_long() == Some("dir")
                || arg.is_positional() && ["DIR", "RECORDING"].contains(&value);
            if is_folder && !other_folders.contains(&&*path) {
                assert_eq!((arg.get_short(), arg.get_long()), (Some('d'), Some("dir")), "{place}");
                assert!(help.contains("recording"), "{place}: {help}");
                recordings += 1;
            }
            match arg.get_long().unwrap_or_default() {
                "from" | "to" => assert_eq!(value, "TIME", "{place}"),
                "rate" => {
                    assert_eq!(arg.get_short(), Some('r'), "{place}");
                    assert!(["FACTOR", "HZ"].contains(&value), "{place}");
                }
                "start" | "end" | "since" | "until" | "before" | "speed" | "pace" => {
                    panic!("{place}: write --from, --to or --rate");
                }
                "after" => assert_ne!(value, "TIME", "{place}: write --from"),
                _ => {}
            }
        }
    }
    assert!(recordings > 25, "{recordings}");
}

#[test]
fn every_time_range_takes_the_same_forms() {
    let lines = [
        "delete -d r --table t",
        "detect -d r",
        "export -d r -o f",
        "fleet fetch robot1",
        "forecast -d r",
        "replay -d r",
        "stream SQL",
        "train -d r -t t -o f",
        "view -d r",
    ];
    for (path, command) in commands() {
        for option in
            command.get_arguments().filter(|arg| !arg.is_hide_set()).filter_map(Arg::get_long)
        {
            if !["from", "to"].contains(&option) {
                continue;
            }
            let line = lines.iter().find(|line| line.starts_with(&path)).expect(&path);
            for time in ["2026-11-22T10:00:00Z", "2026-11-22T10:00+01:00", "2026-11-22", "10m"] {
                parsed(&format!("{line} --{option} {time}")).unwrap();
            }
            let error = parsed(&format!("{line} --{option} soon")).unwrap_err().to_string();
            assert!(error.contains("`soon` is not a time"), "{path} --{option}: {error}");
        }
    }
}

#[test]
fn two_spellings_of_one_option_are_refused() {
    for (line, words) in [
        ("info a -d b", "--dir is given twice: a folder without an option means the same"),
        ("replay -d a b", "--dir is given twice"),
        ("view -d a b", "--dir is given twice"),
        ("latency -d a b", "--dir is given twice"),
        ("cluster add a -d b", "--dir is given twice"),
        ("record -o a -d b", "--dir is given twice: -o or --output means the same"),
        ("--json sim csv f --speed 2 --rate 3", "--rate is given twice: --speed means"),
        ("delete -d r --table t --to 1d --before 2d", "--to is given twice: --before means"),
        ("stream SQL --since 1m --from 2m", "--from is given twice: --since means"),
        ("backup -d r --to a --repository b", "--repository is given twice: --to means"),
        ("tier -d r --back --give-up", "'--back' cannot be used with '--give-up'"),
        ("query -d a -d b", "cannot be used multiple times"),
    ] {
        let error = parsed(line).unwrap_err().to_string();
        assert!(error.contains(words), "{line}: {error}");
    }
}

#[test]
fn every_command_is_in_one_group() {
    let mut grouped: Vec<&str> =
        help::GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
    let mut root = command();
    let help = root.render_help().to_string();
    let mut declared: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
    grouped.sort_unstable();
    declared.sort_unstable();
    assert_eq!(grouped, declared);
    for name in declared {
        assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name}: {help}");
    }
    assert!(help.contains("dashboard"), "{help}");
}

#[test]
fn the_everyday_options_exist_and_fit_on_a_screen() {
    let commands = commands();
    for (path, options) in short_help::EVERYDAY_OPTIONS {
        let (_, command) = commands.iter().find(|(name, _)| name == path).expect(path);
        for option in options.split(' ') {
            let exists = command.get_arguments().any(|arg| arg.get_long() == Some(option));
            assert!(exists, "`{path}` has no --{option}");
        }
    }

    let mut root = grammar::everyday_command::<super::Command>();
    root.build();
    for name in short_help::EVERYDAY_COMMANDS {
        assert!(!root.find_subcommand(name).expect(name).is_hide_set());
    }
    for (path, _) in &commands {
        let words = path.split_whitespace();
        let command = words.fold(&root, |parent, word| parent.find_subcommand(word).unwrap());
        let (hidden, shown): (Vec<&Arg>, _) =
            command.get_arguments().partition(|arg| arg.is_hide_set());
        assert!(shown.len() <= 20, "`{path}` needs an entry in EVERYDAY_OPTIONS");
        assert!(!hidden.iter().any(|arg| arg.is_required_set()), "`{path}` hides what it needs");
    }
}

/// The words of a shell command up to a pipe, a redirection or a comment.
fn words(line: &str) -> Vec<String> {
    let word = regex::Regex::new(r#"'([^']*)'|"([^"]*)"|(\S+)"#).unwrap();
    let before_operator = word
        .captures_iter(line)
        .take_while(|groups| !["|", ">", ">>", "#", "&", "&&"].contains(&&groups[0]));
    // Exactly one of the three groups has matched.
    before_operator
        .filter_map(|groups| Some(groups.iter().skip(1).flatten().next()?.as_str().to_owned()))
        .collect()
}

fn assert_parses_in_current_spelling(root: &Command, line: &str) {
    let words = words(&line.replace("\\\n", ""));
    let root_matches =
        command().try_get_matches_from(&words).unwrap_or_else(|error| panic!("{line}: {error}"));

    let mut matches = &root_matches;
    let mut called = root;
    while let Some((name, inner)) = matches.subcommand() {
        matches = inner;
        called = called.find_subcommand(name).unwrap();
    }

    for arg in called.get_arguments() {
        let id = arg.get_id().as_str();
        let is_hidden = id.starts_with("old_") && matches.contains_id(id);
        let has_alias = arg.get_visible_aliases().is_none_or(|visible| visible.is_empty())
            && aliases(arg).iter().any(|alias| words.contains(alias));
        assert!(!is_hidden && !has_alias, "{line}: an older spelling of {arg}");
    }
}

#[test]
fn help_fits_80_columns_and_its_examples_parse_and_have_one_spelling() {
    let example = regex::Regex::new(r"(?m)(?:^  |\| )(tidewire .*(?:\n    .*)*)").unwrap();
    let commands = commands();
    let (_, root) = &commands[0];
    let mut examples = 0;
    for (path, mut command) in commands.clone() {
        for help in [command.render_help(), command.render_long_help()] {
            for line in help.to_string().lines() {
                assert!(width(line) <= 80, "`{path}`: {line}");
            }
        }
        let text = command.get_after_help().unwrap_or_default().to_string();
        // The parser would break a longer line, so that it could not be copied.
        assert!(text.lines().all(|line| width(line) <= 80), "`{path}`: {text}");
        for found in example.captures_iter(&text) {
            assert_parses_in_current_spelling(root, &found[1]);
            examples += 1;
        }
    }
    assert!(examples > 150, "{examples}");
}
