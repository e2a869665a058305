//! The [`Database`] trait, on which recorded queries run, and [`Server`], which implements it in
//! memory. The tests of the query and server crates include this module too.

#![allow(dead_code)]

pub mod cases;
pub mod compare;
pub mod lines;
pub mod memory;

use std::rc::Rc;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value as Json, json};
use tidewire_influxql::result::{QueryResult, json};
use tidewire_influxql::{Options, Parameters, QueryError, Statement, affected, parse_with, run};

use lines::Line;
use memory::{Store, View};

/// One database, and what a server does around it.
pub trait Database {
    /// The name by which statements refer to the database.
    fn name(&self) -> &str {
        "conformance"
    }

    /// Stores points. Those without a time get the present.
    fn take(&mut self, policy: &str, lines: Vec<Line>);

    /// Executes a statement.
    fn run(&mut self, statement: &Statement, options: &Options) -> Result<QueryResult, QueryError>;

    /// Stores line protocol, as `/write` does with this `precision`.
    fn write(&mut self, policy: &str, text: &str, precision: &str) {
        let unit = match precision {
            "u" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => 1,
        };
        self.take(policy, lines::read(text, unit));
    }

    /// Sends a query without parameters. `epoch` is the unit of the times in the response.
    fn query_with_epoch(&mut self, text: &str, epoch: &str) -> (u64, Json) {
        self.request(text, "", epoch)
    }

    /// Returns the status and the body that `/query` would. `parameters` is JSON, or empty.
    fn request(&mut self, text: &str, parameters: &str, epoch: &str) -> (u64, Json) {
        let parsed = match parameters {
            "" => parse_with(text, &Parameters::default()),
            parameters => parse_with(text, &parameters.parse().unwrap()),
        };
        let statements = match parsed {
            Ok(statements) => statements,
            Err(error) => return (400, json!({"error": error.to_string()})),
        };

        let options = Options::default();
        let answers: Vec<_> =
            statements.iter().map(|statement| self.run(statement, &options)).collect();
        let json = json(&answers, epoch.parse().unwrap());
        (200, serde_json::from_slice(&json).unwrap())
    }
}

pub fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as i64
}

/// A database in memory.
#[derive(Clone, Default)]
pub struct Server {
    pub store: Store,
    /// How many rows a scan delivers at a time.
    pub chunk: usize,
    /// Whether tables offer summaries in place of rows.
    pub summaries: bool,
    /// The cached view, which every change discards.
    view: Option<Rc<View>>,
}

impl Server {
    pub fn new(chunk: usize, summaries: bool) -> Self {
        Self { chunk, summaries, ..Self::default() }
    }

    /// A server without summaries, whose chunks are so short that most series have several.
    pub fn with_small_chunks() -> Self {
        Self { chunk: 7, ..Self::default() }
    }

    pub fn with_summaries(rows_per_chunk: usize) -> Self {
        Self::new(rows_per_chunk, true)
    }

    /// The current points, as a source on which statements can run.
    pub fn snapshot(&self) -> View {
        self.store.view(self.chunk, self.summaries)
    }

    /// Executes a statement that changes the database.
    fn change(
        &mut self,
        statement: &Statement,
        view: &View,
        options: &Options,
    ) -> Result<QueryResult, QueryError> {
        match statement {
            Statement::CreatePolicy { policy, .. } => self.store.policies.push(policy.name.clone()),
            Statement::CreateDatabase { .. } | Statement::DropDatabase(_) => {}
            _ => {
                for found in affected(statement, view, options)? {
                    self.store.delete(
                        &found.policy,
                        &found.measurement,
                        &found.series,
                        &found.times,
                    );
                }
            }
        }
        Ok(QueryResult::default())
    }
}

impl Database for Server {
    fn take(&mut self, policy: &str, lines: Vec<Line>) {
        self.view = None;
        self.store.write(policy, lines, now());
    }

    fn run(&mut self, statement: &Statement, options: &Options) -> Result<QueryResult, QueryError> {
        let view = self.view.take().unwrap_or_else(|| Rc::new(self.snapshot()));
        if statement.is_change() {
            return self.change(statement, &view, options);
        }
        let response = run(statement, &*view, options);
        self.view = Some(view);
        response
    }
}
