//! The fixture of the Flux tests: the bucket `plant`, in memory.
//!
//! Flux reads its data through InfluxQL statements, so this reuses the store of the InfluxQL tests.

#![allow(dead_code)]

#[path = "../../../influxql/tests/support/lines.rs"]
mod lines;
#[path = "../../../influxql/tests/support/memory.rs"]
mod memory;

use tidewire_flux::{FluxError, Options, Request, execute};
use tidewire_influxql::result::{QueryResult, Series};
use tidewire_influxql::statement::{Listing, Statement};
use tidewire_influxql::{QueryError, run};

/// What `now()` is: 2024-01-01T00:10:00Z
pub const NOW: i64 = 1_704_067_800_000_000_000;

const SECOND: i64 = 1_000_000_000;
const START_OF_2024: i64 = 1_704_067_200 * SECOND;

/// The timestamps are seconds since 2024-01-01T00:00:00Z.
const POINTS: &str = "\
pump,site=oslo flow=1.5,turns=10i,state=\"warm\",on=true 0
pump,site=oslo flow=2.5,turns=20i,state=\"warm\",on=true 30
pump,site=oslo flow=4.5,turns=40i,on=false 60
pump,site=oslo flow=3.5,turns=30i,state=\"hot, \\\"red\\\"\",on=true 200
pump,site=bergen,line=b flow=10 10
pump,site=bergen,line=b flow=30 70
tank level=7u 5
tank level=9u 65
";

pub struct Plant(memory::Store);

impl Plant {
    pub fn new() -> Self {
        Self::of(POINTS)
    }

    /// A bucket with these lines, whose timestamps are seconds since 2024.
    pub fn of(points: &str) -> Self {
        let mut store = memory::Store::default();
        let mut points = lines::read(points, SECOND);
        for point in &mut points {
            point.time = point.time.map(|time| time + START_OF_2024);
        }
        store.write("autogen", points, NOW);
        Self(store)
    }

    /// Returns the response as a server would send it.
    pub fn execute(&self, request: &Request, options: &Options) -> Result<String, FluxError> {
        let rows_per_chunk = 2;
        let offers_summaries = true;
        let view = self.0.view(rows_per_chunk, offers_summaries);
        let mut run_query =
            |statement: &Statement, database: &str| -> Result<QueryResult, QueryError> {
                match statement {
                    Statement::Show(show) if show.what == Listing::Databases => {
                        let names = ["plant".to_owned()];
                        Ok(Series::list("databases", "name", names).into())
                    }
                    _ if database != "plant" => Err(QueryError::NoDatabase(database.to_owned())),
                    _ => run(statement, &view, options),
                }
            };

        let mut out = Vec::new();
        execute(request, options, &mut run_query, &mut out)?;
        Ok(String::from_utf8(out).unwrap())
    }

    /// The result as the Python client requests it.
    pub fn annotated(&self, text: &str) -> String {
        let json = serde_json::json!({
            "query": text,
            "dialect": {"annotations": ["datatype", "group", "default"], "header": true},
        });
        let request = Request::read(json.to_string().as_bytes()).unwrap();
        self.execute(&request, &options()).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    /// Applies the steps in `text` to the first four minutes of the bucket, as [`Self::query`]
    /// does.
    pub fn pipe(&self, text: &str) -> String {
        let from =
            r#"from(bucket: "plant") |> range(start: 2024-01-01, stop: 2024-01-01T00:04:00Z)"#;
        self.query(&format!("{from} {text}"))
    }

    /// Runs a query. Shortens its CSV by the date 2024-01-01 and by the default name of the result.
    pub fn query(&self, text: &str) -> String {
        let result = self.execute(&Request::new(text), &options());
        let result = result.unwrap_or_else(|error| panic!("{text}: {error}"));

        let result =
            result.replace("2024-01-01T", "").replace(",_result", "").replace("\r\n", "\n");
        let lines = result.lines().map(|line| line.strip_prefix(",result,").unwrap_or(line));
        let lines: Vec<&str> = lines.map(|line| line.strip_prefix(',').unwrap_or(line)).collect();
        lines.join("\n").trim_end().to_owned()
    }

    /// Returns the message of a query that has to fail.
    pub fn error(&self, text: &str) -> String {
        match self.execute(&Request::new(text), &options()) {
            Ok(result) => panic!("{text}: {result}"),
            Err(error) => error.to_string(),
        }
    }
}

pub fn options() -> Options {
    Options { now: NOW, ..Options::default() }
}
