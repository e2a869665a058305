//! Lets `TIDEWIRE_DATA_DIR` name the recording for every command that needs one, as it does for the
//! server. Where `-d` is optional, leaving it out has a meaning of its own, and keeps it.

use std::ffi::OsString;

use clap::Parser;
use clap::error::ErrorKind;

use crate::cli::commands::{Cli, Commands};

pub(crate) const VARIABLE: &str = "TIDEWIRE_DATA_DIR";

/// Adds `--dir` from the environment to a command line that lacks nothing else.
pub(crate) fn complete<C: Commands>(args: Vec<OsString>) -> Vec<OsString> {
    let Some(dir) = std::env::var_os(VARIABLE).filter(|dir| !dir.is_empty()) else { return args };
    let lacks_argument = Cli::<C>::try_parse_from(&args)
        .is_err_and(|error| error.kind() == ErrorKind::MissingRequiredArgument);
    if !lacks_argument {
        return args;
    }

    let mut option = OsString::from("--dir=");
    option.push(dir);
    let mut completed = args.clone();
    completed.insert(args.iter().position(|word| word == "--").unwrap_or(args.len()), option);
    if Cli::<C>::try_parse_from(&completed).is_ok() { completed } else { args }
}
