//! `tidewire sql`: an interactive shell for a recording or a server.

mod command;
mod complete;
pub mod show;
pub mod source;
mod split;

use std::fs;
use std::io::{self, BufRead, IsTerminal};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, Editor};
use signal_hook::consts::{SIGINT, SIGTERM};
use tidewire_query::{ROLLUP, Table};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use super::{Format, clean_up_on_signals};
use crate::base::{AlreadyReported, Screen, Usage, error, output, process};
use command::Command;
use complete::NameCompleter;
use source::{Source, SourceArgs};
use split::{Typed, open, split};

/// A terminal shows at most this many rows of a result.
const MAX_TERMINAL_ROWS: usize = 1000;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire sql -d run1\n  \
                  tidewire sql --server http://plant.example:8080 --token-file token\n  \
                  echo 'SHOW TABLES; SELECT count(*) FROM vibration;' | tidewire sql -d run1\n\n\
                  Statements end with a semicolon and may take several lines. \\? lists the commands, which are named as in \
                  psql: \\d, \\x, \\timing, \\watch, \\q. Tab completes names, Ctrl-C stops a statement.\n\
                  On a pipe there is no prompt, and the exit code is 1 if a statement failed.")]
pub struct Args {
    #[command(flatten)]
    pub source_args: SourceArgs,
    /// Format of results
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub format: Format,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let source = args.source_args.open(json)?;
    let is_typed = io::stdin().is_terminal() && io::stdout().is_terminal();
    if let Source::Folder(engine) = &source {
        // At a terminal Ctrl-C stops a statement only.
        clean_up_on_signals(engine, if is_typed { &[SIGTERM] } else { &[SIGINT, SIGTERM] })?;
    }
    let mut shell = Shell {
        runtime: tokio::runtime::Builder::new_current_thread().enable_all().build()?,
        source,
        format: args.format.of(json),
        typed: String::new(),
        influxql: false,
        expanded: false,
        timing: false,
        max_rows: is_typed.then_some(MAX_TERMINAL_ROWS),
        latest: None,
        failed: false,
    };
    if is_typed {
        // From now on Ctrl-C ends nothing but a statement.
        shell.runtime.block_on(async { signal(SignalKind::interrupt()).map(drop) })?;
        return shell.interact(&args.source_args.name());
    }
    for line in io::stdin().lock().lines() {
        let line = line.context("cannot read statements from standard input")?;
        if shell.take(&line).is_break() {
            return shell.end();
        }
    }
    // The last one may do without its semicolon.
    if shell.take(";").is_continue() && !shell.typed.is_empty() {
        let error = Usage("the last statement has an unterminated quote or comment".into());
        shell.fail(&error.into());
    }
    shell.end()
}

struct Shell {
    runtime: Runtime,
    source: Source,
    format: tidewire_query::Format,
    typed: String,
    influxql: bool,
    expanded: bool,
    timing: bool,
    max_rows: Option<usize>,
    /// The last statement, and its result.
    latest: Option<(String, Option<Table>)>,
    failed: bool,
}

impl Shell {
    fn interact(&mut self, name: &str) -> anyhow::Result<()> {
        let config =
            Config::builder().completion_type(CompletionType::List).max_history_size(10_000);
        let mut editor = Editor::<NameCompleter, FileHistory>::with_config(config?.build())?;
        editor.set_helper(Some(NameCompleter::new(self.source.clone())));
        let history = history();
        if let Some(file) = &history {
            // There is none at first.
            let _ = editor.load_history(file);
        }
        output::say("\\? lists the commands, ; ends a statement, \\q quits.");
        let mut whole = String::new();
        loop {
            let language = if self.influxql { " influxql" } else { "" };
            // As in psql, the prompt shows an open quote or comment.
            let sign = match open(&self.typed, self.influxql).map(|at| self.typed.as_bytes()[at]) {
                None if self.typed.is_empty() => "=>",
                None => "->",
                Some(b'"') => "\">",
                Some(b'\'') => "'>",
                Some(_) => "*>",
            };
            if let Some(words) = editor.helper_mut() {
                words.follow(&self.typed);
            }
            let line = match editor.readline(&format!("{name}{language}{sign} ")) {
                Ok(line) => line,
                Err(ReadlineError::Interrupted) => {
                    self.typed.clear();
                    whole.clear();
                    continue;
                }
                Err(ReadlineError::Eof) => return Ok(()),
                Err(error) => return Err(error.into()),
            };
            whole = format!("{whole}\n{line}").trim().to_owned();
            let next = self.take(&line);
            if self.typed.is_empty() && !whole.is_empty() {
                editor.add_history_entry(std::mem::take(&mut whole))?;
                if let Some(file) = &history
                    && let Err(error) = editor.append_history(file)
                {
                    tracing::debug!(%error, "{} is not written", file.display());
                }
            }
            if next.is_break() {
                return Ok(());
            }
        }
    }

    fn end(&self) -> anyhow::Result<()> {
        if self.failed { Err(AlreadyReported.into()) } else { Ok(()) }
    }

    /// Appends a line, and runs the statements and commands that are now complete.
    fn take(&mut self, line: &str) -> ControlFlow<()> {
        let word = line.trim().trim_end_matches(';');
        if self.typed.is_empty() && ["quit", "exit", "help"].contains(&word) {
            return self.run_command("", word.replace("exit", "quit").as_str());
        }
        self.typed += line;
        self.typed.push('\n');
        for typed in split(&mut self.typed, self.influxql) {
            match typed {
                Typed::Statement(text) => self.answer(text),
                Typed::Command { about, words } => self.run_command(&about, &words)?,
            }
        }
        ControlFlow::Continue(())
    }

    fn run_command(&mut self, about: &str, words: &str) -> ControlFlow<()> {
        let done = command::read(words).map_err(Into::into).and_then(|command| match command {
            Command::Quit => Ok(ControlFlow::Break(())),
            command => self.follow(about, command).map(ControlFlow::Continue),
        });
        done.unwrap_or_else(|error| {
            self.fail(&error);
            ControlFlow::Continue(())
        })
    }

    fn follow(&mut self, about: &str, command: Command) -> anyhow::Result<()> {
        if !about.is_empty() {
            self.latest = Some((about.to_owned(), None));
        }
        let report_setting = |what: &str, on: bool| {
            output::note(&format!("{what} is {}", if on { "on" } else { "off" }))
        };
        match command {
            Command::List => self.list()?,
            Command::Describe(name) => {
                let name = format!("\"{}\"", name.trim_matches('"'));
                self.print(&format!("DESCRIBE {name}"), false).map(drop)?;
            }
            Command::Expand => {
                self.expanded = !self.expanded;
                report_setting("expanded output", self.expanded);
            }
            Command::Timing => {
                self.timing = !self.timing;
                report_setting("timing", self.timing);
            }
            Command::Language { influxql } => {
                if influxql && matches!(self.source, Source::Server(_)) {
                    return Err(source::no_influxql());
                }
                self.influxql = influxql;
            }
            Command::Help => output::print(&command::help()),
            Command::Go => {
                let text = self.latest()?.0.clone();
                self.answer(text);
            }
            Command::Chart(column) => {
                if self.latest()?.1.is_none() {
                    let (text, influxql) = (self.latest()?.0.clone(), self.influxql);
                    let Some(table) = self.wait(&text, influxql)? else { return Ok(()) };
                    self.latest = Some((text, Some(table)));
                }
                if let (_, Some(table)) = self.latest()? {
                    output::print(&show::chart(table, &column)?);
                }
            }
            Command::Watch(pause) => self.watch(pause)?,
            Command::Quit => {}
        }
        Ok(())
    }

    fn latest(&self) -> anyhow::Result<&(String, Option<Table>)> {
        let none = || {
            Usage("there is no statement yet: type one before the command, or run one first".into())
        };
        self.latest.as_ref().ok_or_else(|| none().into())
    }

    fn answer(&mut self, text: String) {
        match self.print(&text, self.influxql) {
            Ok(table) => self.latest = Some((text, table)),
            Err(error) => {
                self.latest = Some((text, None));
                self.fail(&error);
            }
        }
    }

    fn fail(&mut self, error: &anyhow::Error) {
        self.failed = true;
        let _ = error::report(error);
    }

    /// Lists topics and tables, without their rollups.
    fn list(&mut self) -> anyhow::Result<()> {
        let Some(all) = self.wait("SHOW TABLES", false)? else { return Ok(()) };
        let count = all.len();
        let table = all.only(|row| row.get(1).is_none_or(|kind| *kind != ROLLUP));
        output::print(&self.text(&table));
        if table.len() < count {
            let rollups = output::number((count - table.len()) as u64, "rollup");
            output::note(&format!("{rollups} not shown: SHOW TABLES; lists all"));
        }
        Ok(())
    }

    /// Runs a statement and prints the result. `None` if Ctrl-C cancelled it.
    fn print(&mut self, text: &str, influxql: bool) -> anyhow::Result<Option<Table>> {
        let began = Instant::now();
        let Some(table) = self.wait(text, influxql)? else { return Ok(None) };
        let took = began.elapsed();
        output::print(&self.text(&table));
        if self.timing {
            output::note(&format!("it took {}", output::micros(took.as_secs_f64() * 1e6)));
        }
        // Print the partial result before the error.
        if !table.damaged().is_empty() {
            table.clone().whole()?;
        }
        Ok(Some(table))
    }

    fn text(&self, table: &Table) -> String {
        match self.format {
            tidewire_query::Format::Table if self.expanded => show::expanded(table),
            tidewire_query::Format::Table => show::aligned(table, self.max_rows),
            tidewire_query::Format::Csv => table.to_csv(),
            tidewire_query::Format::Json => {
                let mut out = Vec::new();
                // Writing to memory cannot fail.
                let _ = table.write(tidewire_query::Format::Json, &mut out);
                String::from_utf8_lossy(&out).into_owned()
            }
        }
    }

    /// Waits for a result, or until Ctrl-C.
    fn wait(&self, text: &str, influxql: bool) -> anyhow::Result<Option<Table>> {
        self.runtime.block_on(async {
            let mut stop = signal(SignalKind::interrupt())?;
            tokio::select! {
                answer = self.source.ask(text, influxql) => answer.map(Some),
                _ = stop.recv() => {
                    output::note("stopped");
                    Ok(None)
                }
            }
        })
    }

    /// Repeats the last statement until Ctrl-C.
    fn watch(&mut self, pause: Duration) -> anyhow::Result<()> {
        let (text, mut screen) = (self.latest()?.0.clone(), Screen::new());
        loop {
            let Some(table) = self.wait(&text, self.influxql)? else { return Ok(()) };
            let now = jiff::Timestamp::now().strftime("%H:%M:%S UTC");
            screen.put(&format!("{now}, every {} s\n{}", pause.as_secs_f64(), self.text(&table)));
            let is_stopped = self.runtime.block_on(async {
                let mut stop = signal(SignalKind::interrupt())?;
                let stopped = tokio::time::timeout(pause, stop.recv()).await;
                io::Result::Ok(stopped.is_ok())
            })?;
            if is_stopped {
                return Ok(());
            }
        }
    }
}

fn history() -> Option<PathBuf> {
    let dir = process::xdg_dir("XDG_STATE_HOME", ".local/state")?;
    fs::create_dir_all(&dir).ok()?;
    Some(dir.join("sql_history"))
}
