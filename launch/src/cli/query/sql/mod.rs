//! `tidewire sql`: an interactive shell for a recording or a server.
//!
//! This file reads lines, from a line editor on a terminal or else from standard input, and feeds
//! them to the [`Shell`], which runs them.

mod command;
mod complete;
mod shell;
pub mod show;
pub mod source;
mod split;

use std::fs;
use std::io::{self, BufRead, IsTerminal};
use std::path::PathBuf;

use anyhow::Context;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, Editor};
use signal_hook::consts::{SIGINT, SIGTERM};
use tidewire_edge::base::{Usage, output, process};

use self::complete::NameCompleter;
use self::shell::Shell;
use self::source::{QuerySource, SourceArgs};
use super::{Format, clean_up_on_signals};
use crate::cli::recording::file_options::FileOptions;

/// A terminal shows at most this many rows of a result.
const MAX_TERMINAL_ROWS: usize = 1000;

const MAX_HISTORY_ENTRIES: usize = 10_000;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire sql -d run1\n  \
                  tidewire sql --server http://plant.example:8080 --token-file token\n  \
                  echo 'SHOW TABLES; SELECT count(*) FROM vibration;' | tidewire sql -d run1\n\n\
                  Statements end with a semicolon and may take several lines. \\? lists the commands, which are named as in \
                  psql: \\d, \\x, \\timing, \\watch, \\q. Tab completes names, Ctrl-C stops a statement.\n\
                  On a server, DELETE, UPDATE and ALTER TABLE show what will change, and ask.\n\
                  On a pipe there is no prompt, and the exit code is 1 if a statement failed.")]
pub struct Args {
    #[command(flatten)]
    pub source_args: SourceArgs,
    /// Format of results
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub format: Format,
    /// Run DELETE, UPDATE and ALTER TABLE on a server without asking
    #[arg(short, long, conflicts_with = "dir")]
    pub yes: bool,
    #[command(flatten)]
    pub file_options: FileOptions,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let source = args.source_args.open(&args.file_options, json)?;
    let is_interactive = io::stdin().is_terminal() && io::stdout().is_terminal();
    if let QuerySource::Folder(engine) = &source {
        // At a terminal Ctrl-C stops a statement only.
        clean_up_on_signals(engine, if is_interactive { &[SIGTERM] } else { &[SIGINT, SIGTERM] })?;
    }

    let max_rows = is_interactive.then_some(MAX_TERMINAL_ROWS);
    let format = args.format.resolve(json);
    let mut shell = Shell::new(source, format, max_rows, args.yes)?;
    if is_interactive {
        shell.survive_ctrl_c()?;
        interact(&mut shell, &args.source_args.name())
    } else {
        run_script(&mut shell)
    }
}

/// Runs all of standard input, and fails at its end if any statement has failed.
fn run_script(shell: &mut Shell) -> anyhow::Result<()> {
    for line in io::stdin().lock().lines() {
        let line = line.context("cannot read statements from standard input")?;
        if shell.feed(&line).is_break() {
            return shell.result();
        }
    }
    // The last statement may do without its semicolon.
    if shell.feed(";").is_continue() && !shell.pending().is_empty() {
        let error = Usage("the last statement has an unterminated quote or comment".into());
        shell.report_error(&error.into());
    }
    shell.result()
}

/// Prompts for lines until the user quits. A failed statement does not fail the command.
fn interact(shell: &mut Shell, source_name: &str) -> anyhow::Result<()> {
    let config = Config::builder()
        .completion_type(CompletionType::List)
        .max_history_size(MAX_HISTORY_ENTRIES)?
        .build();
    let mut editor = Editor::<NameCompleter, FileHistory>::with_config(config)?;
    editor.set_helper(Some(NameCompleter::new(shell.source().clone())));
    let history_file = history_file();
    if let Some(file) = &history_file {
        // The file does not exist before the first session.
        let _ = editor.load_history(file);
    }
    output::say("\\? lists the commands, ; ends a statement, \\q quits.");

    // All lines of a statement become one entry of the history.
    let mut history_entry = String::new();
    loop {
        if let Some(completer) = editor.helper_mut() {
            completer.set_earlier_lines(shell.pending());
        }
        let line = match editor.readline(&shell.prompt(source_name)) {
            Ok(line) => line,
            Err(ReadlineError::Interrupted) => {
                shell.discard_pending();
                history_entry.clear();
                continue;
            }
            Err(ReadlineError::Eof) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        history_entry = format!("{history_entry}\n{line}").trim().to_owned();
        let has_quit = shell.feed(&line).is_break();

        if shell.pending().is_empty() && !history_entry.is_empty() {
            editor.add_history_entry(std::mem::take(&mut history_entry))?;
            if let Some(file) = &history_file
                && let Err(error) = editor.append_history(file)
            {
                tracing::debug!(%error, "{} is not written", file.display());
            }
        }
        if has_quit {
            return Ok(());
        }
    }
}

/// The file that keeps the history between sessions, if its folder can be created.
fn history_file() -> Option<PathBuf> {
    let dir = process::xdg_dir("XDG_STATE_HOME", ".local/state")?;
    fs::create_dir_all(&dir).ok()?;
    Some(dir.join("sql_history"))
}
