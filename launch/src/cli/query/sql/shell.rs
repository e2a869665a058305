//! The state of `tidewire sql`, and what it does with each line of input.
//!
//! Lines collect until they complete a statement (at `;`) or a backslash command. An error is
//! printed and remembered, and the shell goes on. Ctrl-C cancels the statement that is running.

use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use tidewire_edge::base::{AlreadyReported, Screen, Usage, error, output};
use tidewire_query::{Format, ROLLUP, Table};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use super::command::{self, ShellCommand};
use super::show;
use super::source::{self, QuerySource};
use super::split::{ShellInput, split, unclosed_start};
use crate::cli::query::correct::{self, CorrectionOptions};

pub struct Shell {
    /// Lets the shell wait for a result and for Ctrl-C at once.
    runtime: Runtime,
    source: QuerySource,
    format: Format,
    /// A table shows at most this many rows.
    max_rows: Option<usize>,
    /// With `--yes`, corrections run without a confirmation prompt.
    are_corrections_agreed: bool,
    /// The input that is no complete statement yet.
    pending: String,
    is_influxql: bool,
    /// Whether a table shows one value per line.
    is_expanded: bool,
    shows_timing: bool,
    latest: Option<LatestStatement>,
    has_failed: bool,
}

/// The statement that `\g`, `\chart` and `\watch` apply to.
struct LatestStatement {
    text: String,
    /// This is `None` if the statement has not run, has failed or was cancelled.
    result: Option<Table>,
}

impl Shell {
    pub fn new(
        source: QuerySource,
        format: Format,
        max_rows: Option<usize>,
        are_corrections_agreed: bool,
    ) -> io::Result<Self> {
        Ok(Self {
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build()?,
            source,
            format,
            max_rows,
            are_corrections_agreed,
            pending: String::new(),
            is_influxql: false,
            is_expanded: false,
            shows_timing: false,
            latest: None,
            has_failed: false,
        })
    }

    /// From now on Ctrl-C ends nothing but a statement: Tokio's handler stays installed after its
    /// stream is dropped.
    pub fn survive_ctrl_c(&self) -> io::Result<()> {
        self.runtime.block_on(async { signal(SignalKind::interrupt()).map(drop) })
    }

    pub fn source(&self) -> &QuerySource {
        &self.source
    }

    pub fn pending(&self) -> &str {
        &self.pending
    }

    pub fn discard_pending(&mut self) {
        self.pending.clear();
    }

    /// The prompt shows an unfinished statement, quote or comment, as that of psql does.
    pub fn prompt(&self, source_name: &str) -> String {
        let language = if self.is_influxql { " influxql" } else { "" };
        let unclosed = unclosed_start(&self.pending, self.is_influxql);
        let sign = match unclosed.map(|start| self.pending.as_bytes()[start]) {
            None if self.pending.is_empty() => "=>",
            None => "->",
            Some(b'"') => "\">",
            Some(b'\'') => "'>",
            Some(_) => "*>",
        };
        format!("{source_name}{language}{sign} ")
    }

    pub fn report_error(&mut self, error: &anyhow::Error) {
        self.has_failed = true;
        error::report(error);
    }

    /// Fails if any statement or command has failed.
    pub fn result(&self) -> anyhow::Result<()> {
        if self.has_failed { Err(AlreadyReported.into()) } else { Ok(()) }
    }

    /// Appends a line, and runs the statements and commands that are now complete. Returns `Break`
    /// if the user quits.
    pub fn feed(&mut self, line: &str) -> ControlFlow<()> {
        if self.pending.is_empty() {
            // These words also work without a backslash.
            match line.trim().trim_end_matches(';') {
                "quit" | "exit" => return ControlFlow::Break(()),
                "help" => return self.run_command("", "help"),
                _ => {}
            }
        }

        self.pending += line;
        self.pending.push('\n');
        for input in split(&mut self.pending, self.is_influxql) {
            match input {
                ShellInput::Statement(text) => self.run_statement(text),
                ShellInput::Command { statement, words } => self.run_command(&statement, &words)?,
            }
        }
        ControlFlow::Continue(())
    }

    fn run_statement(&mut self, text: String) {
        let outcome = match &self.source {
            QuerySource::Server(client) if correct::is_correction(&text) => {
                let options = CorrectionOptions {
                    is_agreed: self.are_corrections_agreed,
                    database: None,
                    is_json: self.format == Format::Json,
                };
                correct::run(client, &text, options).map(|()| None)
            }
            _ => self.query_and_print(&text, self.is_influxql),
        };
        let result = match outcome {
            Ok(result) => result,
            Err(error) => {
                self.report_error(&error);
                None
            }
        };
        self.latest = Some(LatestStatement { text, result });
    }

    /// Runs the command in `words`. `statement` is what the user has typed before the backslash.
    fn run_command(&mut self, statement: &str, words: &str) -> ControlFlow<()> {
        let outcome = match command::parse(words) {
            Ok(ShellCommand::Quit) => return ControlFlow::Break(()),
            Ok(command) => self.execute(statement, command),
            Err(usage) => Err(usage.into()),
        };
        if let Err(error) = outcome {
            self.report_error(&error);
        }
        ControlFlow::Continue(())
    }

    fn execute(&mut self, statement: &str, command: ShellCommand) -> anyhow::Result<()> {
        if !statement.is_empty() {
            self.latest = Some(LatestStatement { text: statement.to_owned(), result: None });
        }
        match command {
            ShellCommand::ListTables => self.list_tables()?,
            ShellCommand::Describe(name) => {
                self.query_and_print(&format!("DESCRIBE \"{}\"", name.trim_matches('"')), false)?;
            }
            ShellCommand::ToggleExpanded => toggle(&mut self.is_expanded, "expanded output"),
            ShellCommand::ToggleTiming => toggle(&mut self.shows_timing, "timing"),
            ShellCommand::Language { influxql } => {
                if influxql && matches!(self.source, QuerySource::Server(_)) {
                    return Err(source::no_influxql());
                }
                self.is_influxql = influxql;
            }
            ShellCommand::Help => output::print(&command::help()),
            ShellCommand::Go => self.run_statement(self.latest()?.text.clone()),
            ShellCommand::Chart(column) => self.chart(&column)?,
            ShellCommand::Watch(interval) => self.watch(interval)?,
            ShellCommand::Quit => {}
        }
        Ok(())
    }

    fn latest(&self) -> Result<&LatestStatement, Usage> {
        self.latest.as_ref().ok_or_else(|| {
            Usage("there is no statement yet: type one before the command, or run one first".into())
        })
    }

    /// Lists topics and tables, without their rollups.
    fn list_tables(&self) -> anyhow::Result<()> {
        let Some(tables) = self.query("SHOW TABLES", false)? else { return Ok(()) };
        let total = tables.len();
        let shown = tables.only(|row| row.get(1).is_none_or(|kind| *kind != ROLLUP));
        output::print(&self.render(&shown));
        if shown.len() < total {
            let rollups = output::number((total - shown.len()) as u64, "rollup");
            output::note(&format!("{rollups} not shown: SHOW TABLES; lists all"));
        }
        Ok(())
    }

    /// Charts the result of the latest statement, which runs first if it has none.
    fn chart(&mut self, column: &str) -> anyhow::Result<()> {
        let latest = self.latest()?;
        if latest.result.is_none() {
            let text = latest.text.clone();
            let result = self.query(&text, self.is_influxql)?;
            self.latest = Some(LatestStatement { text, result });
        }
        if let Some(table) = &self.latest()?.result {
            output::print(&show::chart(table, column)?);
        }
        Ok(())
    }

    /// Repeats the latest statement until Ctrl-C.
    fn watch(&self, interval: Duration) -> anyhow::Result<()> {
        let text = &self.latest()?.text;
        let mut screen = Screen::new();
        while let Some(table) = self.query(text, self.is_influxql)? {
            let now = jiff::Timestamp::now().strftime("%H:%M:%S UTC");
            screen.put(&format!(
                "{now}, every {} s\n{}",
                interval.as_secs_f64(),
                self.render(&table)
            ));
            if self.is_interrupted_within(interval)? {
                break;
            }
        }
        Ok(())
    }

    fn is_interrupted_within(&self, timeout: Duration) -> io::Result<bool> {
        self.runtime.block_on(async {
            let mut ctrl_c = signal(SignalKind::interrupt())?;
            Ok(tokio::time::timeout(timeout, ctrl_c.recv()).await.is_ok())
        })
    }

    /// Runs a statement and prints the result. Returns `None` if Ctrl-C has cancelled it.
    fn query_and_print(&self, text: &str, is_influxql: bool) -> anyhow::Result<Option<Table>> {
        let start = Instant::now();
        let Some(table) = self.query(text, is_influxql)? else { return Ok(None) };
        let elapsed = start.elapsed();

        output::print(&self.render(&table));
        if self.shows_timing {
            output::note(&format!("it took {}", output::micros(elapsed.as_secs_f64() * 1e6)));
        }
        // Damage becomes an error only now, after the rows that could be read are printed.
        if !table.damaged().is_empty() {
            table.clone().whole()?;
        }
        Ok(Some(table))
    }

    /// Runs a statement. Returns `None` if Ctrl-C has cancelled it.
    fn query(&self, text: &str, is_influxql: bool) -> anyhow::Result<Option<Table>> {
        self.runtime.block_on(async {
            let mut ctrl_c = signal(SignalKind::interrupt())?;
            tokio::select! {
                result = self.source.query(text, is_influxql) => result.map(Some),
                _ = ctrl_c.recv() => {
                    output::note("stopped");
                    Ok(None)
                }
            }
        })
    }

    fn render(&self, table: &Table) -> String {
        match self.format {
            Format::Table if self.is_expanded => show::expanded(table),
            Format::Table => show::aligned(table, self.max_rows),
            Format::Csv => table.to_csv(),
            Format::Json => {
                let mut json = Vec::new();
                // Writing to memory cannot fail.
                let _ = table.write(Format::Json, &mut json);
                String::from_utf8_lossy(&json).into_owned()
            }
        }
    }
}

/// Flips a setting, and tells the user its new state.
fn toggle(setting: &mut bool, name: &str) {
    *setting = !*setting;
    let state = if *setting { "on" } else { "off" };
    output::note(&format!("{name} is {state}"));
}
