//! Parses the command line, which has one grammar: `-d` names the recording, `--from` and `--to` a time range, `--rate` the pace.
//!
//! An older spelling of an option stays, hidden from help: as an alias, or as an argument `old_ID` that conflicts with the option `ID`.

pub mod dash;

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, CommandFactory, FromArgMatches, Parser};

use super::{Cli, help};
use crate::base::Usage;

/// All commands and options.
pub fn command() -> Command {
    help::laid_out(Cli::command())
}

/// Prints help or the version and exits, if that is asked for.
pub fn parse(args: &[OsString]) -> Result<Cli, Usage> {
    // Laying out the help of all commands takes longer than parsing, so only help and errors do it.
    if let Ok(cli) = Cli::try_parse_from(args) {
        return Ok(cli);
    }
    let mut root = command();
    let error = match root.try_get_matches_from_mut(args).and_then(|it| Cli::from_arg_matches(&it))
    {
        Ok(cli) => return Ok(cli),
        Err(error) => error,
    };
    if !error.use_stderr() || error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        error.exit();
    }
    if let Some(rewritten) = with_help_option(args, &error) {
        return parse(&rewritten);
    }
    root.build();
    let called = args.iter().skip(1).fold(&root, |it, word| it.find_subcommand(word).unwrap_or(it));
    if let Some((option, older)) = given_twice(called, &error) {
        return Err(Usage::twice(&option, &older));
    }
    Err(Usage(error.to_string().trim_start_matches("error: ").to_owned()))
}

/// Turns `tidewire help topic pub` and `tidewire topic help pub` into `tidewire topic pub --help`.
///
/// Clap's own `help` command would repeat the whole tree of commands in the manual pages and the completions.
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

/// The option that a conflict is about and its older spellings, if the conflict may be between them.
fn given_twice(command: &Command, error: &clap::Error) -> Option<(String, String)> {
    let find = |kind| {
        let shown = error.get(kind)?.to_string();
        command.get_arguments().find(|arg| arg.to_string() == shown)
    };
    if error.kind() != ErrorKind::ArgumentConflict {
        return None;
    }
    let (one, other) = (find(ContextKind::InvalidArg)?, find(ContextKind::PriorArg)?);
    let (new, old) = if one.is_hide_set() { (other, one) } else { (one, other) };
    let older = match old.get_id().as_str().strip_prefix("old_") {
        Some(id) if new.get_id() == id => vec![name(old)],
        _ if new.get_id() == old.get_id() => aliases(new),
        _ => return None,
    };
    (!older.is_empty()).then(|| (name(new), older.join(" or ")))
}

fn name(arg: &Arg) -> String {
    arg.get_long().map_or_else(|| "a folder without an option".into(), |long| format!("--{long}"))
}

fn aliases(arg: &Arg) -> Vec<String> {
    let short = arg.get_all_short_aliases().into_iter().flatten().map(|it| format!("-{it}"));
    short.chain(arg.get_all_aliases().into_iter().flatten().map(|it| format!("--{it}"))).collect()
}

#[cfg(test)]
mod tests;
