//! Gives `-` its meaning in every command: standard input or output in place of a file, and a
//! refusal in place of a folder.
//!
//! Commands need no code of their own for this. [`resolve`] finds each `-` in the parsed command
//! line, connects the streams, and parses the line again with `/dev/stdin` or `/dev/stdout` in its
//! place. Here a command is named by its words (`topic pub`), and an argument by its clap id, which
//! is the name of its field.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, StringValueParser, TypedValueParser};
use clap::{Arg, ArgMatches, Command, CommandFactory, FromArgMatches};

use crate::base::Usage;
use crate::base::stdio::{self, FileOutput, WhenUnread};
use crate::cli::commands::{Cli, Commands};

/// What `-` stands for as the value of an argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DashMeaning {
    /// The command reads a copy of standard input, as it would read a file.
    Input,
    /// The command reads standard input by itself, as it arrives.
    Stream,
    /// The command writes its file to standard output.
    Output(WhenUnread),
    /// It stands for nothing, for this reason.
    Refused(&'static str),
}

const REFUSED_AS_FOLDER: DashMeaning = DashMeaning::Refused("it names a folder");

/// The meaning for an argument that is a path. One that is not listed is refused, so no command
/// creates a file named `-`.
fn meaning_for_path(command: &str, id: &str) -> DashMeaning {
    match (command, id) {
        ("write", "files") => DashMeaning::Stream,
        ("export", "output") | ("view", "save") => DashMeaning::Output(WhenUnread::Exit),
        ("init" | "train", "output") | (_, "html" | "rejected" | "idl_out") => {
            DashMeaning::Output(WhenUnread::Continue)
        }
        ("init", "source") => DashMeaning::Refused("the launch file has to name the table's file"),
        ("up" | "demo", "types") => DashMeaning::Refused("each node reads the types by itself"),
        ("agent", "key") | ("alert", "state") | ("model swap" | "model back", "model") => {
            DashMeaning::Refused("that file is both read and written")
        }
        (
            "query" | "sql" | "info" | "export" | "replay" | "view" | "train" | "detect"
            | "forecast",
            "dir" | "old_dir",
        )
        | (_, "file" | "files" | "paths" | "types" | "rules" | "alerts" | "mapping")
        | (_, "models" | "new" | "base" | "qos_profile_overrides_path") => DashMeaning::Input,
        _ if id.ends_with("_file") || id.starts_with("tls_") => DashMeaning::Input,
        _ => REFUSED_AS_FOLDER,
    }
}

/// The meaning for an argument that is text. For most, `-` is a value like any other.
fn meaning_for_text(command: &str, arg: &Arg) -> Option<DashMeaning> {
    let value_name = arg.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
    match (command, arg.get_id().as_str()) {
        ("query", "sql" | "influxql") | ("topic pub", "value") => Some(DashMeaning::Stream),
        ("qos check", "offered" | "requested") | (_, "qos") => Some(DashMeaning::Input),
        _ if value_name.starts_with("PLACE") || value_name.ends_with("DIR") => {
            Some(REFUSED_AS_FOLDER)
        }
        _ => None,
    }
}

/// What a command reads from standard input although no argument says `-`.
fn implicit_input(command: &str, matches: &ArgMatches) -> Option<&'static str> {
    match command {
        "sql" => Some("the statements (`tidewire query` takes one as an argument)"),
        "write" if !matches.contains_id("files") => Some("the lines"),
        "topic pub" if !matches.contains_id("value") => Some("the samples"),
        "rules test" if !matches.contains_id("file") && !matches.contains_id("dir") => {
            Some("the rows")
        }
        _ => None,
    }
}

/// One `-` of a command line.
struct Dash {
    id: clap::Id,
    /// The argument as messages name it.
    name: String,
    is_path: bool,
    meaning: DashMeaning,
}

/// The subcommand that a command line calls.
struct Invocation<'command, 'matches> {
    /// The names that lead to it, such as `["topic", "pub"]`.
    words: Vec<&'matches str>,
    called: &'command Command,
    matches: &'matches ArgMatches,
}

impl<'command, 'matches> Invocation<'command, 'matches> {
    fn innermost(root: &'command Command, mut matches: &'matches ArgMatches) -> Self {
        let mut words = Vec::new();
        let mut called = root;
        while let Some((word, inner)) = matches.subcommand() {
            words.push(word);
            called = called.find_subcommand(word).unwrap_or(called);
            matches = inner;
        }
        Self { words, called, matches }
    }
}

/// Connects the standard streams that a valid command line asks for, and returns the command with
/// their paths in place of `-`.
pub fn resolve<C: Commands>(
    cli: Cli<C>,
    args: &[OsString],
) -> anyhow::Result<(Cli<C>, Option<FileOutput>)> {
    // Most command lines have no dash, and are spared a second parse.
    let data_dir = std::env::var_os(super::data_dir::VARIABLE);
    if !args.iter().chain(&data_dir).any(|word| may_hold_dash(word)) {
        return Ok((cli, None));
    }

    let root = Cli::<C>::command();
    let all_matches = root.clone().try_get_matches_from(args)?;
    let Invocation { words, called, matches } = Invocation::innermost(&root, &all_matches);
    let command = words.join(" ");
    let dashes = find_dashes(&command, called, matches);
    check(&dashes, implicit_input(&command, matches))?;

    let mut output = None;
    for dash in &dashes {
        match dash.meaning {
            DashMeaning::Input => stdio::spool_input()?,
            DashMeaning::Output(when_unread) => output = Some(FileOutput::start(when_unread)?),
            DashMeaning::Stream | DashMeaning::Refused(_) => {}
        }
    }
    let replaced = with_stream_paths(root, &words, &dashes).try_get_matches_from(args)?;
    Ok((Cli::from_arg_matches(&replaced)?, output))
}

/// A value may be joined to its option, as in `-o-` and `--tier=-=30d`.
fn may_hold_dash(word: &OsStr) -> bool {
    let word = word.to_string_lossy();
    word.ends_with('-') || word.contains("=-")
}

/// `FILE::PROFILE` and `PLACE=AGE` begin with a path.
fn begins_with_dash(text: &str) -> bool {
    text == "-" || text.starts_with("-::") || text.starts_with("-=")
}

fn find_dashes(command: &str, called: &Command, matches: &ArgMatches) -> Vec<Dash> {
    let mut dashes = Vec::new();
    for arg in called.get_arguments() {
        let id = arg.get_id().as_str();
        let is_path = matches.try_get_many::<PathBuf>(id).is_ok();
        for value in matches.get_raw(id).into_iter().flatten() {
            let meaning = if is_path && value == "-" {
                Some(meaning_for_path(command, id))
            } else if !is_path && begins_with_dash(&value.to_string_lossy()) {
                meaning_for_text(command, arg)
            } else {
                None
            };
            if let Some(meaning) = meaning {
                dashes.push(Dash {
                    id: arg.get_id().clone(),
                    name: display_name(arg),
                    is_path,
                    meaning,
                });
            }
        }
    }
    dashes
}

fn display_name(arg: &Arg) -> String {
    match (arg.get_long(), arg.get_value_names()) {
        (Some(long), _) => format!("--{long}"),
        (None, Some([value_name, ..])) => format!("<{value_name}>"),
        (None, _) => format!("<{}>", arg.get_id()),
    }
}

/// Refuses a `-` that stands for nothing, and two arguments that both need standard input.
fn check(dashes: &[Dash], implicit_input: Option<&str>) -> Result<(), Usage> {
    let mut readers = Vec::new();
    for Dash { name, meaning, .. } in dashes {
        match meaning {
            DashMeaning::Refused(reason) => {
                return Err(Usage(format!(
                    "{name} cannot be `-`, which is standard input or output, because {reason}: \
                     give a path"
                )));
            }
            DashMeaning::Input | DashMeaning::Stream => readers.push(name.as_str()),
            DashMeaning::Output(_) => {}
        }
    }
    readers.extend(implicit_input);
    if let [first, second, ..] = readers[..] {
        return Err(Usage(format!(
            "standard input cannot hold both {first} and {second}: put one of them in a file"
        )));
    }
    Ok(())
}

/// Makes the parser of the subcommand at `words` replace the dashes. Only the parser knows which
/// words are values of what.
fn with_stream_paths(command: Command, words: &[&str], dashes: &[Dash]) -> Command {
    if let [word, rest @ ..] = words {
        return command.mut_subcommand(word, |inner| with_stream_paths(inner, rest, dashes));
    }
    command.mut_args(|arg| match dashes.iter().find(|dash| dash.id == *arg.get_id()) {
        Some(dash) => with_stream_path(arg, dash),
        None => arg,
    })
}

/// Gives an argument a value parser that turns `-` into the path of its stream.
fn with_stream_path(arg: Arg, dash: &Dash) -> Arg {
    let stream = match dash.meaning {
        DashMeaning::Input => stdio::INPUT,
        DashMeaning::Output(_) => stdio::OUTPUT,
        DashMeaning::Stream | DashMeaning::Refused(_) => return arg,
    };
    if dash.is_path {
        let replace =
            move |path: PathBuf| if path.as_os_str() == "-" { PathBuf::from(stream) } else { path };
        return arg.value_parser(PathBufValueParser::new().map(replace));
    }
    arg.value_parser(
        StringValueParser::new().map(move |text: String| text.replacen('-', stream, 1)),
    )
}
