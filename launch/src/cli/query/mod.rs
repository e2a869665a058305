//! `tidewire query`: SQL and InfluxQL over a recording, finished or growing.

pub mod sql;
pub mod stream;

use std::io::{self, BufWriter, ErrorKind, IsTerminal, Read, Write};
use std::sync::Arc;

use anyhow::Context;
use clap::ValueEnum;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use tidewire_query::{Engine, QueryError, ReadScope, Table};

use self::sql::show;
use self::sql::source::{self, Source, SourceArgs};
use crate::base::Usage;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire query -d run1 'SELECT count(*) FROM vibration'\n  \
                  tidewire query -d run1 \"SELECT time, celsius FROM temperature\n    WHERE point = 'plant/pump1' ORDER BY time\"\n  \
                  tidewire query -d run1 --format csv 'SELECT * FROM \"plant/imu\"' > imu.csv\n  \
                  tidewire query -d run1 'SHOW TABLES'\n  \
                  tidewire query -d run1 --influxql 'SELECT mean(celsius) FROM temperature\n    GROUP BY time(1m), point'\n\n\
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
    pub fn of(self, json: bool) -> tidewire_query::Format {
        match self {
            Self::Table if json => tidewire_query::Format::Json,
            Self::Table => tidewire_query::Format::Table,
            Self::Csv => tidewire_query::Format::Csv,
            Self::Json => tidewire_query::Format::Json,
        }
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let format = args.format.of(json);
    let Some(mut text) = args.influxql.clone().or(args.sql.clone()) else {
        if io::stdin().is_terminal() && io::stdout().is_terminal() {
            return sql::run(
                &sql::Args { source_args: args.source_args.clone(), format: args.format },
                json,
            );
        }
        return Err(Usage("the statement is missing: give it after the options, or `-` to read it from standard input".into()).into());
    };
    if text == "-" {
        text.clear();
        std::io::stdin()
            .read_to_string(&mut text)
            .context("cannot read the statement from standard input")?;
    }
    if text.trim().is_empty() {
        return Err(Usage("the statement is empty".into()).into());
    }
    let source = args.source_args.open(json)?;
    let mut out = BufWriter::new(io::stdout().lock());
    let written = match &source {
        Source::Server(client) => source::write(client, &text, format, args.partial, &mut out),
        Source::Folder(engine) => {
            clean_up_on_signals(engine, &[SIGINT, SIGTERM])?;
            match args.influxql {
                _ if args.partial => {
                    write_partial(engine, &text, args.influxql.is_some(), format, &mut out)
                }
                Some(_) => engine
                    .influxql_past_damage(&text)
                    .and_then(|it| write_whole(it, format, &mut out)),
                None if format == tidewire_query::Format::Table => {
                    engine.sql_past_damage(&text).and_then(|it| write_whole(it, format, &mut out))
                }
                None => engine.write_blocking(&text, format, &mut out).map(drop),
            }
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

fn write_whole(
    table: Table,
    format: tidewire_query::Format,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    if format != tidewire_query::Format::Table {
        // Neither CSV nor JSON has a place for them.
        table.notes().iter().for_each(|note| tracing::warn!("{note}"));
    }
    show::write(&table, format, out)?;
    // Report damage only after the result.
    table.whole().map(drop)
}

/// What is missing becomes a warning. The whole result is held in memory.
fn write_partial(
    engine: &Engine,
    text: &str,
    is_influxql: bool,
    format: tidewire_query::Format,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    let run = if is_influxql { Engine::influxql_for } else { Engine::sql_for };
    let table = run(engine, text, &ReadScope::all().partial(true))?;
    show::write(&table, format, out)?;
    let notes = table.notes().iter().filter(|_| format != tidewire_query::Format::Table);
    notes.chain(table.damaged()).for_each(|note| tracing::warn!("{note}"));
    Ok(())
}

/// On these signals, removes the running query's temporary files and exits.
pub fn clean_up_on_signals(engine: &Arc<Engine>, signals: &[i32]) -> anyhow::Result<()> {
    let engine = Arc::downgrade(engine);
    let mut signals = Signals::new(signals)?;
    std::thread::spawn(move || {
        if let Some(signal) = signals.forever().next() {
            if let Some(engine) = engine.upgrade() {
                engine.abandon();
            }
            std::process::exit(128 + signal);
        }
    });
    Ok(())
}
