//! InfluxQL over the tables of an open recording, for a server: questions and changes.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_influxql::answer::{Epoch, json};
//! use tidewire_influxql::{Options, parse};
//! use tidewire_query::influx::Influx;
//! use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Arc::new(Store::open(dir.path(), StoreOptions::default())?);
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("cpu"));
//! let (host, usage) = (rows.series([("host", "a")]), rows.column("usage", Kind::Float));
//! for second in 0..10 {
//!     rows.set(usage, Value::Float(second as f64));
//!     rows.end(host, second * 1_000_000_000);
//! }
//! store.write(batch)?;
//!
//! let influx = Influx::new(store);
//! let ask = |text: &str| -> Result<String, Box<dyn std::error::Error>> {
//!     let answer = |statement| influx.run(statement, None, &Options::default());
//!     let answers: Vec<_> = parse(text)?.iter().map(answer).collect();
//!     Ok(String::from_utf8(json(&answers, Epoch::Seconds))?)
//! };
//! assert_eq!(
//!     ask("SELECT max(usage) FROM cpu WHERE host = 'a' AND time < 5s")?,
//!     r#"{"results":[{"statement_id":0,"series":[{"name":"cpu","columns":["time","max"],"values":[[4,4]]}]}]}"#
//! );
//! assert_eq!(ask("DROP MEASUREMENT cpu")?, r#"{"results":[{"statement_id":0}]}"#);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod change;
mod database;
mod names;
mod pieces;
pub(crate) mod table;
mod watched;

use std::sync::Arc;

use tidewire_influxql::answer::{Answer, Series};
use tidewire_influxql::statement::{Listing, Measurement, Origin, Select, Statement, Which};
use tidewire_influxql::{Options, QueryError, Source};
use tidewire_store::tables::Catalog;
use tidewire_store::{DATABASE, Store, TableName};

use crate::damage::Damage;
use crate::pool::Pool;
use crate::{Sight, measurement};

pub use change::{Gone, deletion_from, gone};
pub(crate) use database::Database;
pub(crate) use names::with_bus_names;
pub(crate) use watched::Watched;
pub use watched::{Stop, Stopped};

/// Whether a statement reads tables of rows alone, each by its name. Where a topic has the same one, the topic is
/// meant.
fn asks_only(statement: &Statement, store: &Store, catalog: &Catalog) -> bool {
    let known = |from: &Measurement| match &from.which {
        Which::Name(name) => {
            let is_table = || catalog.tables.contains(&TableName::new(name.as_str()));
            from.policy.is_some() || is_table() && !store.has_topic(name)
        }
        Which::Pattern(_) => false,
    };
    fn all(select: &Select, known: &dyn Fn(&Measurement) -> bool) -> bool {
        select.from.iter().all(|from| match from {
            Origin::Measurement(measurement) => known(measurement),
            Origin::Select(inner) => all(inner, known),
        })
    }
    match statement {
        Statement::Select(select) => all(select, &known),
        Statement::Show(show) => !show.from.is_empty() && show.from.iter().all(known),
        _ => true,
    }
}

/// What a warning begins with if rows are missing because of damage.
pub const DAMAGE: &str = "the answer lacks what is damaged: ";

/// An answer that says what it lacks.
fn told(mut answer: Answer, damage: &Damage) -> Result<Answer, QueryError> {
    damage.check().map_err(|error| QueryError::Read(error.into()))?;
    let lacks = |what| format!("{DAMAGE}{what}");
    answer.warnings.extend(damage.told().into_iter().map(lacks));
    answer.warnings.extend(damage.remarks());
    Ok(answer)
}

/// Answers InfluxQL about a store's tables and carries out what changes them.
#[derive(Clone, Debug)]
pub struct Influx {
    store: Arc<Store>,
    /// Samples of topics are read from the recording's files, as anybody does.
    pool: Arc<Pool>,
}

impl Influx {
    /// For the tables of this store.
    pub fn new(store: Arc<Store>) -> Self {
        let pool = Arc::new(Pool::new(store.dir().to_owned()));
        if let Some(others) = store.others() {
            pool.borrow_from(others);
        }
        Self { store, pool }
    }

    /// Answers one statement, or carries it out: then the answer is empty. A question sees all rows
    /// that were written before.
    ///
    /// `database` is the one of statements that name none; without it that is [`DATABASE`].
    ///
    /// # Errors
    /// [`QueryError::NoDatabase`] if there is no such database, [`QueryError::Write`] if the disk
    /// refuses a change, else as [`tidewire_influxql::run`].
    pub fn run(
        &self,
        statement: &Statement,
        database: Option<&str>,
        options: &Options,
    ) -> Result<Answer, QueryError> {
        self.run_for(statement, database, options, &Sight::all(), &|| false)
    }

    /// The same for somebody who may not see everything, until `stop` says that the answer is not wanted any more.
    ///
    /// # Errors
    /// As [`Influx::run`], and [`QueryError::Read`] with [`Stopped`].
    pub fn run_for(
        &self,
        statement: &Statement,
        database: Option<&str>,
        options: &Options,
        sight: &Sight,
        stop: &Stop<'_>,
    ) -> Result<Answer, QueryError> {
        let database = statement.database().or(database).unwrap_or(DATABASE);
        let is_topic =
            |name: &str| database == DATABASE && sight.sees(name) && self.store.has_topic(name);
        let is_table = |name: &str| self.store.catalog().tables.contains(&TableName::new(name));
        let statement = &*with_bus_names(statement, &is_topic, &is_table);
        match statement {
            Statement::Show(show) if show.what == Listing::Databases => {
                let tables = sight.tables(self.store.tables());
                let names = tables.catalog().databases.keys().cloned();
                Ok(Series::list("databases", "name", names).into())
            }
            _ if statement.is_change() => {
                let source = || self.source(database, options);
                change::carry_out(
                    &self.store,
                    statement,
                    (database, sight.policy()),
                    &source,
                    options,
                )?;
                Ok(Answer::default())
            }
            _ => loop {
                let lost = self.pool.lost();
                match self.ask(statement, database, options, sight, stop) {
                    Err(QueryError::Read(error)) if error.is::<table::Changed>() => {}
                    // Others have what a lost recorder had lent.
                    Err(QueryError::Read(_)) if self.pool.lost() != lost => {}
                    answer => return answer,
                }
            },
        }
    }

    /// The tables and topics of a database.
    fn source(&self, database: &str, options: &Options) -> Result<Box<dyn Source>, QueryError> {
        if database != DATABASE || !self.store.has_topics() {
            return Ok(Box::new(Database::new(self.store.tables(), database, Arc::default())?));
        }
        let snapshot = self.store.sync().and_then(|_| Pool::snapshot(&self.pool, &Sight::all()));
        let snapshot = Arc::new(snapshot.map_err(|error| QueryError::Read(error.into()))?);
        measurement::source(&snapshot, database, options.most_bytes)
            .map_err(|error| QueryError::Read(error.into()))
    }

    fn ask(
        &self,
        statement: &Statement,
        database: &str,
        options: &Options,
        sight: &Sight,
        stop: &Stop<'_>,
    ) -> Result<Answer, QueryError> {
        let (tables, damage) = (sight.tables(self.store.tables()), Arc::new(Damage::default()));
        let rows_only = database != DATABASE || !self.store.has_topics();
        if rows_only || asks_only(statement, &self.store, tables.catalog()) {
            let source = Database::new(tables, database, damage.clone())?;
            let source = Watched { source: &source, stop };
            return told(tidewire_influxql::run(statement, &source, options)?, &damage);
        }
        let snapshot =
            Pool::snapshot(&self.pool, sight).map_err(|error| QueryError::Read(error.into()))?;
        let damage = snapshot.damage.clone();
        let all = measurement::source(&Arc::new(snapshot), database, options.most_bytes)
            .map_err(|error| QueryError::Read(error.into()))?;
        let all = Watched { source: &*all, stop };
        told(tidewire_influxql::run(statement, &all, options)?, &damage)
    }
}
