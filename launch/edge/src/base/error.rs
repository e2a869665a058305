//! How a command fails. Commands return `anyhow` errors, and [`report`] prints them in one form and
//! picks the exit code:
//!
//! ```text
//! error: cannot write
//!   because: the disk is full
//!   try: free some space
//! ```

use std::fmt;
use std::path::Path;

use anyhow::anyhow;
use tidewire_store::replication::shards::Share;

use super::output;

/// Wrong usage: exit code 2.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Usage(pub String);

impl Usage {
    /// An option is given together with an older spelling of it.
    pub fn twice(option: &str, older: &str) -> Self {
        Self(format!("{option} is given twice: {older} means the same; keep one of them"))
    }
}

/// Stands in for `source` in a chain of errors, with the same message and the same causes. Only
/// [`render`] sees the remedy.
#[derive(Debug)]
struct ErrorWithRemedy {
    remedy: String,
    source: anyhow::Error,
}

impl fmt::Display for ErrorWithRemedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.source)
    }
}

impl std::error::Error for ErrorWithRemedy {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.source.source()
    }
}

/// Attaches advice to an error, which is printed after `try:`.
pub trait Remedy<T> {
    /// `hint` is a sentence in the imperative.
    fn remedy(self, hint: impl Into<String>) -> anyhow::Result<T>;
}

impl<T, E: Into<anyhow::Error>> Remedy<T> for Result<T, E> {
    fn remedy(self, hint: impl Into<String>) -> anyhow::Result<T> {
        self.map_err(|error| ErrorWithRemedy { remedy: hint.into(), source: error.into() }.into())
    }
}

/// The command has already printed its negative result, such as the problems that a check found:
/// exit code 1.
#[derive(Debug, thiserror::Error)]
#[error("the problems above")]
pub struct AlreadyReported;

/// Fails with exit code 1 if a command skipped damaged parts of a recording. Warnings have already
/// named them.
pub fn left_out(damaged: u64, dir: &Path) -> anyhow::Result<()> {
    let parts = match damaged {
        0 => return Ok(()),
        1 => "1 damaged part was".to_owned(),
        n => format!("{n} damaged parts were"),
    };
    // In a sharded cluster, the skipped parts may be those of groups that are not reachable.
    let lacks = Share::lacks(dir);
    let dir = dir.display();
    if let Some(lacks) = lacks {
        return Err(anyhow!("the result is incomplete: {lacks}")).remedy(format!(
            "start all groups, and set TIDEWIRE_CLUSTER_SECRET if they have one; `tidewire verify -d {dir}` finds damaged files"
        ));
    }
    Err(anyhow!("{dir}: {parts} skipped"))
        .remedy(format!("run `tidewire verify -d {dir}` for details"))
}

/// Prints an error the one way all commands do and returns the exit code.
pub fn report(error: &anyhow::Error) -> u8 {
    if error.is::<AlreadyReported>() {
        return 1;
    }
    output::note(render(error).trim_end());
    if error.chain().any(|cause| cause.is::<Usage>()) { 2 } else { 1 }
}

/// An error with its causes and its remedies, a line each.
pub fn render(error: &anyhow::Error) -> String {
    let mut text = format!("error: {error}\n");
    let mut previous = error.to_string();
    for cause in error.chain().skip(1) {
        let cause = cause.to_string();
        // Many errors already quote their source.
        if !previous.contains(&cause) {
            text.push_str(&format!("  because: {cause}\n"));
        }
        previous = cause;
    }

    for cause in error.chain() {
        if let Some(ErrorWithRemedy { remedy, .. }) = cause.downcast_ref() {
            text.push_str(&format!("  try: {remedy}\n"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use anyhow::Context;

    use super::*;

    #[test]
    fn an_error_says_what_why_and_what_to_do() {
        let io = std::io::Error::other("disk on fire");
        let error =
            Err::<(), _>(io).remedy("call the fire brigade").context("cannot write").unwrap_err();
        assert_eq!(
            render(&error),
            "error: cannot write\n  because: disk on fire\n  try: call the fire brigade\n"
        );
    }
}
