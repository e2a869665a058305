//! Parses the command line, which has one grammar: `-d` names the recording, `--from` and `--to` a
//! time range, `--rate` the pace.
//!
//! An older spelling of an option stays, hidden from help: as an alias, or as an argument `old_ID`
//! that conflicts with the option `ID`.

pub mod dash;
pub(crate) mod data_dir;

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, CommandFactory, FromArgMatches, Parser};

use super::commands::{Cli, Commands};
use super::{help, short_help};
use crate::base::{Usage, edition};

/// The tree of all commands and options, with their help laid out.
pub fn command<C: Commands>() -> Command {
    help::laid_out(C::describe(Cli::<C>::command()))
}

/// The same tree as `-h` shows it.
pub fn everyday_command<C: Commands>() -> Command {
    help::laid_out(short_help::everyday(C::describe(Cli::<C>::command())))
}

/// Parses a command line. If that asks for help or the version, this prints it and exits.
pub fn parse<C: Commands>(args: &[OsString]) -> Result<Cli<C>, Usage> {
    // Laying out the help of all commands takes longer than parsing, so only help and errors do it.
    if let Ok(cli) = Cli::try_parse_from(args) {
        return Ok(cli);
    }

    let mut root = command::<C>();
    let parsed =
        root.try_get_matches_from_mut(args).and_then(|matches| Cli::from_arg_matches(&matches));
    let error = match parsed {
        Ok(cli) => return Ok(cli),
        Err(error) => error,
    };
    // Clap returns help and the version as errors.
    if error.kind() == ErrorKind::DisplayHelp
        && !args.iter().any(|word| word == "--help")
        && let Err(short_help) = everyday_command::<C>().try_get_matches_from(args)
    {
        short_help.exit();
    }
    if !error.use_stderr() || error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        error.exit();
    }
    if let Some(rewritten) = with_help_option(args, &error) {
        return parse(&rewritten);
    }

    if let Some(usage) = lacking_command(&root, args, &error) {
        return Err(usage);
    }

    root.build();
    if let Some(usage) = given_twice(called_command(&root, args), &error) {
        return Err(usage);
    }
    Err(Usage(error.to_string().trim_start_matches("error: ").to_owned()))
}

/// Explains an unknown command that the full program has.
fn lacking_command(root: &Command, args: &[OsString], error: &clap::Error) -> Option<Usage> {
    let name = error.get(ContextKind::InvalidSubcommand)?.to_string();
    // The word may also have been taken for a subcommand, as in `topic query`.
    let before = args.split(|word| *word == *name).next()?;
    let is_top_level = std::ptr::eq(called_command(root, before), root);
    (is_top_level && help::is_command(&name))
        .then(|| Usage(edition::lacks(&format!("the command `{name}`"))))
}

/// The innermost subcommand that the words of a command line name, even if the line is invalid.
fn called_command<'a>(root: &'a Command, args: &[OsString]) -> &'a Command {
    args.iter().skip(1).fold(root, |command, word| command.find_subcommand(word).unwrap_or(command))
}

/// Turns `tidewire help topic pub` and `tidewire topic help pub` into `tidewire topic pub --help`.
///
/// Clap's own `help` command would repeat the whole tree of commands in the manual pages and the
/// completions.
fn with_help_option(args: &[OsString], error: &clap::Error) -> Option<Vec<OsString>> {
    if error.get(ContextKind::InvalidSubcommand)?.to_string() != "help" {
        return None;
    }
    let position = args.iter().rposition(|word| word == "help")?;
    let mut rewritten = args.to_vec();
    rewritten.remove(position);
    rewritten.push("--help".into());
    Some(rewritten)
}

/// Explains a conflict that may be between two spellings of one option. Clap's own message would
/// not say that they mean the same.
fn given_twice(command: &Command, error: &clap::Error) -> Option<Usage> {
    if error.kind() != ErrorKind::ArgumentConflict {
        return None;
    }
    let later = argument_in_error(command, error, ContextKind::InvalidArg)?;
    let earlier = argument_in_error(command, error, ContextKind::PriorArg)?;
    let (current, old) = if later.is_hide_set() { (earlier, later) } else { (later, earlier) };

    let older_spellings = match old.get_id().as_str().strip_prefix("old_") {
        Some(id) if current.get_id() == id => vec![display_name(old)],
        // An option and its alias are one argument, which then conflicts with itself.
        _ if current.get_id() == old.get_id() => aliases(current),
        _ => return None,
    };
    if older_spellings.is_empty() {
        return None;
    }
    Some(Usage::twice(&display_name(current), &older_spellings.join(" or ")))
}

/// Finds the argument that an error names in `role`. The error has only its displayed form.
fn argument_in_error<'a>(
    command: &'a Command,
    error: &clap::Error,
    role: ContextKind,
) -> Option<&'a Arg> {
    let displayed = error.get(role)?.to_string();
    command.get_arguments().find(|arg| arg.to_string() == displayed)
}

fn display_name(arg: &Arg) -> String {
    arg.get_long().map_or_else(|| "a folder without an option".into(), |long| format!("--{long}"))
}

/// The aliases of an option as a user types them, the short ones first.
pub fn aliases(arg: &Arg) -> Vec<String> {
    let short =
        arg.get_all_short_aliases().into_iter().flatten().map(|letter| format!("-{letter}"));
    let long = arg.get_all_aliases().into_iter().flatten().map(|name| format!("--{name}"));
    short.chain(long).collect()
}
