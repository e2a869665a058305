//! Recorded queries, run on any database.

#![allow(dead_code)]

pub mod cases;
pub mod compare;
pub mod lines;
pub mod memory;

use std::rc::Rc;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value as Json, json};
use tidewire_influxql::result::{QueryResult, json};
use tidewire_influxql::{
    Options, Parameters, QueryError, Statement, affected, parse_with, run as response,
};

use lines::Line;
use memory::{Store, View};

/// One database, and what a server does around it.
pub trait Database {
    /// What statements call it.
    fn name(&self) -> &str {
        "conformance"
    }

    /// Takes points in. Those without a time are of now.
    fn take(&mut self, policy: &str, lines: Vec<Line>);

    /// Executes a statement.
    fn run(&mut self, statement: &Statement, options: &Options) -> Result<QueryResult, QueryError>;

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

    /// Status and JSON, as a server would respond.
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
    /// How many rows a chunk has, and whether tables know summaries.
    pub chunk: usize,
    pub summaries: bool,
    /// What the store has shown since it was last changed.
    view: Option<Rc<View>>,
}

impl Server {
    pub fn new(chunk: usize, summaries: bool) -> Self {
        Self { chunk, summaries, ..Self::default() }
    }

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
                    let (policy, name) = (&found.policy, &found.measurement);
                    self.store.delete(policy, name, &found.series, &found.times);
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
        let new = || Rc::new(self.store.view(self.chunk, self.summaries));
        let view = self.view.take().unwrap_or_else(new);
        if statement.is_change() {
            return self.change(statement, &view, options);
        }
        let response = response(statement, &*view, options);
        self.view = Some(view);
        response
    }
}
