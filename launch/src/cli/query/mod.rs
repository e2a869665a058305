//! `tidewire query`: runs one SQL or InfluxQL statement on a recording, finished or growing, or on
//! a server. The submodules are the interactive shell ([`sql`]) and continuous queries
//! ([`stream`]).
//!
//! If a part of the recording is damaged, the command prints what it can read, and then fails.

mod correct;
pub mod sql;
pub mod stream;

use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::sync::Arc;

use anyhow::Context;
use clap::ValueEnum;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use tidewire_edge::base::Usage;
use tidewire_query::{Engine, QueryError, ReadScope, Table};

use self::correct::CorrectionOptions;
use self::sql::show;
use self::sql::source::{self, QuerySource, SourceArgs};
use crate::cli::recording::file_options::FileOptions;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire query -d run1 'SELECT count(*) FROM vibration'\n  \
                  tidewire query -d run1 \"SELECT time, celsius FROM temperature\n    WHERE point = 'plant/pump1' ORDER BY time\"\n  \
                  tidewire query -d run1 --format csv 'SELECT * FROM \"plant/imu\"' > imu.csv\n  \
                  tidewire query -d run1 'SHOW TABLES'\n  \
                  tidewire query -d run1 --influxql 'SELECT mean(celsius) FROM temperature\n    GROUP BY time(1m), point'\n  \
                  tidewire query --server http://127.0.0.1:8080 'DELETE FROM oven\n    WHERE celsius > 1000'\n\n\
                  In SQL each topic is a table with the columns time, point and the fields of its type. Data written as line \
                  protocol or over HTTP is in tables with time, tags and fields. Put names with anything but lower-case \
                  letters, digits and _ in double quotes.\n\
                  In InfluxQL both are measurements. The tags of a topic are point and its key members.\n\
                  Times are UTC. For local time, select time AT TIME ZONE 'Europe/Berlin' in SQL, or end an InfluxQL \
                  statement with tz('Europe/Berlin').")]
pub struct Args {
    #[command(flatten)]
    pub source_args: SourceArgs,
    /// One SQL statement; `-` reads it from standard input, and without one a terminal gets `tidewire sql`
    pub sql: Option<String>,
    /// One InfluxQL statement instead of SQL; `-` reads it from standard input
    #[arg(long, value_name = "STATEMENT", conflicts_with_all = ["sql", "server"])]
    pub influxql: Option<String>,
    /// Leave out groups of a cluster that are unavailable, and name them, instead of failing
    #[arg(long)]
    pub partial: bool,
    /// Format of the result
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub format: Format,
    /// Run DELETE, UPDATE and ALTER TABLE on a server without asking
    #[arg(short, long, conflicts_with = "dir")]
    pub yes: bool,
    /// Database of the table that such a statement changes [default: tidewire]
    #[arg(long, value_name = "NAME", conflicts_with = "dir", requires = "sql")]
    pub db: Option<String>,
    #[command(flatten)]
    pub file_options: FileOptions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Aligned columns
    Table,
    /// Comma-separated values with a header
    Csv,
    /// An array of objects
    Json,
}

impl Format {
    /// The format of a result; `--json` turns a table into JSON.
    pub fn resolve(self, json: bool) -> tidewire_query::Format {
        match self {
            Self::Table if json => tidewire_query::Format::Json,
            Self::Table => tidewire_query::Format::Table,
            Self::Csv => tidewire_query::Format::Csv,
            Self::Json => tidewire_query::Format::Json,
        }
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let format = args.format.resolve(json);
    let Some(argument) = args.influxql.as_deref().or(args.sql.as_deref()) else {
        return open_shell(args, json);
    };
    let statement = read_statement(argument)?;

    let source = args.source_args.open(&args.file_options, json)?;
    if let QuerySource::Server(client) = &source
        && correct::is_correction(&statement)
    {
        let options = CorrectionOptions {
            is_agreed: args.yes,
            database: args.db.as_deref(),
            is_json: format == tidewire_query::Format::Json,
        };
        return correct::run(client, &statement, options);
    }
    if args.db.is_some() {
        let message =
            "--db is for DELETE, UPDATE and ALTER TABLE: in a query, write \"DATABASE.TABLE\"";
        return Err(Usage(message.into()).into());
    }

    let mut out = BufWriter::new(io::stdout().lock());
    let written = match &source {
        QuerySource::Server(client) => {
            source::query_server(client, &statement, format, args.partial, &mut out)
        }
        QuerySource::Folder(engine) => {
            clean_up_on_signals(engine, &[SIGINT, SIGTERM])?;
            query_recording(engine, &statement, args, format, &mut out)
        }
    };

    // Print the partial result before the error.
    let flushed = out.flush().map_err(QueryError::from);
    match written.and(flushed) {
        // The reader of standard output has gone (`| head`): it has what it wanted.
        Err(QueryError::Write(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        Err(error) => Err(error.into()),
        Ok(()) => Ok(()),
    }
}

/// Without a statement, a user at a terminal gets `tidewire sql`.
fn open_shell(args: &Args, json: bool) -> anyhow::Result<()> {
    if io::stdin().is_terminal() && io::stdout().is_terminal() {
        let shell_args = sql::Args {
            source_args: args.source_args.clone(),
            yes: args.yes,
            file_options: args.file_options.clone(),
            format: args.format,
        };
        return sql::run(&shell_args, json);
    }
    let message = "the statement is missing: give it after the options, or `-` to read it from \
         standard input";
    Err(Usage(message.into()).into())
}

/// The statement is the argument itself, or standard input if the argument is `-`.
fn read_statement(argument: &str) -> anyhow::Result<String> {
    let statement = if argument == "-" {
        io::read_to_string(io::stdin()).context("cannot read the statement from standard input")?
    } else {
        argument.to_owned()
    };
    if statement.trim().is_empty() {
        return Err(Usage("the statement is empty".into()).into());
    }
    Ok(statement)
}

fn query_recording(
    engine: &Engine,
    statement: &str,
    args: &Args,
    format: tidewire_query::Format,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    let is_influxql = args.influxql.is_some();
    if args.partial {
        write_partial(engine, statement, is_influxql, format, out)
    } else if is_influxql {
        write_whole(engine.influxql_past_damage(statement)?, format, out)
    } else if format == tidewire_query::Format::Table {
        write_whole(engine.sql_past_damage(statement)?, format, out)
    } else {
        // CSV and JSON need no column widths, so their rows are written as they come.
        engine.write_blocking(statement, format, out).map(drop)
    }
}

/// Writes a result, and then fails if damage has left it incomplete.
fn write_whole(
    table: Table,
    format: tidewire_query::Format,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    warn_of_notes(&table, format);
    show::write(&table, format, out)?;
    table.whole().map(drop)
}

/// Runs a statement for `--partial`: what is missing becomes a warning. The whole result is held in
/// memory.
fn write_partial(
    engine: &Engine,
    statement: &str,
    is_influxql: bool,
    format: tidewire_query::Format,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    let run = if is_influxql { Engine::influxql_for } else { Engine::sql_for };
    let table = run(engine, statement, &ReadScope::all().partial(true))?;
    show::write(&table, format, out)?;
    warn_of_notes(&table, format);
    for note in table.damaged() {
        tracing::warn!("{note}");
    }
    Ok(())
}

/// A table shows the notes of a result in its footer. Neither CSV nor JSON has a place for them.
fn warn_of_notes(table: &Table, format: tidewire_query::Format) {
    if format != tidewire_query::Format::Table {
        for note in table.notes() {
            tracing::warn!("{note}");
        }
    }
}

/// On these signals, removes the running query's temporary files and exits.
pub fn clean_up_on_signals(engine: &Arc<Engine>, signals: &[i32]) -> anyhow::Result<()> {
    // The thread outlives the query, and must not keep the engine from being dropped.
    let engine = Arc::downgrade(engine);
    let mut signals = Signals::new(signals)?;
    std::thread::spawn(move || {
        if let Some(signal) = signals.forever().next() {
            if let Some(engine) = engine.upgrade() {
                engine.abandon();
            }
            // This is the code that shells report for a process that a signal has ended.
            std::process::exit(128 + signal);
        }
    });
    Ok(())
}
