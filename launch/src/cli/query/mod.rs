//! `tidewire query`: SQL and InfluxQL over a recording, finished or growing.

pub mod sql;
pub mod stream;

use std::io::{self, BufWriter, ErrorKind, IsTerminal, Read, Write};
use std::sync::Arc;

use anyhow::Context;
use clap::ValueEnum;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use tidewire_query::{Engine, QueryError};

use self::sql::source::{self, Source, SourceArgs};
use crate::base::error::Usage;

/// `tidewire query`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire query -d run1 'SELECT count(*) FROM vibration'\n  \
                  tidewire query -d run1 \"SELECT time, celsius FROM temperature WHERE point = 'plant/pump1' ORDER BY time\"\n  \
                  tidewire query -d run1 --format csv 'SELECT * FROM \"plant/imu\"' > imu.csv\n  \
                  tidewire query -d run1 'SHOW TABLES'\n  \
                  tidewire query -d run1 --influxql 'SELECT mean(celsius) FROM temperature GROUP BY time(1m), point'\n\n\
                  In SQL each topic is a table with the columns time, point and the fields of its type. What came as \
                  lines or over HTTP is in tables with time, tags and fields. Quote names with anything but lower-case \
                  letters, digits and _ in double quotes.\n\
                  In InfluxQL both are measurements. The tags of a topic are point and the members that are keys.\n\
                  Times are UTC. To see them as the clocks in Berlin show them, ask for time AT TIME ZONE \
                  'Europe/Berlin' in SQL, and end a statement of InfluxQL with tz('Europe/Berlin').")]
pub struct Args {
    #[command(flatten)]
    pub source_args: SourceArgs,
    /// One SQL statement; `-` reads it from standard input, and without one a terminal gets `tidewire sql`
    pub sql: Option<String>,
    /// One statement of InfluxQL in place of SQL; `-` reads it from standard input
    #[arg(long, value_name = "STATEMENT", conflicts_with_all = ["sql", "server"])]
    pub influxql: Option<String>,
    /// How to print the answer
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub format: Format,
}

/// Output formats.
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
    /// The same for an answer, with `--json`.
    pub fn of(self, json: bool) -> tidewire_query::Format {
        match self {
            Self::Table if json => tidewire_query::Format::Json,
            Self::Table => tidewire_query::Format::Table,
            Self::Csv => tidewire_query::Format::Csv,
            Self::Json => tidewire_query::Format::Json,
        }
    }
}

/// Runs the statement.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let format = args.format.of(json);
    let Some(mut text) = args.influxql.clone().or(args.sql.clone()) else {
        if io::stdin().is_terminal() && io::stdout().is_terminal() {
            return sql::run(
                &sql::Args { source_args: args.source_args.clone(), format: args.format },
                json,
            );
        }
        return Err(Usage("the statement is missing: write it behind the options, or `-` to read it from standard input".into()).into());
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
        Source::Server(client) => source::write(client, &text, format, &mut out),
        Source::Folder(engine) => {
            clean_up_on_signals(engine, &[SIGINT, SIGTERM])?;
            match args.influxql {
                Some(_) => write_influxql(engine, &text, format, &mut out),
                None => engine.write_blocking(&text, format, &mut out).map(drop),
            }
        }
    };
    // What there is comes before what is missing.
    let flushed = out.flush().map_err(QueryError::from);
    match written.and(flushed) {
        // The reader of standard output has gone (`| head`): it has what it wanted.
        Err(QueryError::Write(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        Err(error) => Err(error.into()),
        Ok(()) => Ok(()),
    }
}

fn write_influxql(
    engine: &Engine,
    text: &str,
    format: tidewire_query::Format,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    let table = engine.influxql_past_damage(text)?;
    if format != tidewire_query::Format::Table {
        // Neither CSV nor JSON has a place for them.
        table.notes().iter().for_each(|note| tracing::warn!("{note}"));
    }
    table.write(format, out)?;
    // Only now, after the rest.
    table.whole().map(drop)
}

/// Ctrl-C ends a statement at once, but for its temporary files, which go first.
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
