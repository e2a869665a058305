//! The query benchmark: how long each database takes, and whether their results match.

use super::comparison::{Better, Comparison};
use super::database::Database;
use super::query::{Kind, Query, SHAPES, Shape};
use super::result::QueryResult;
use super::server::{Server, excerpt};
use super::{Listener, Options, fail, interrupted};
use crate::BenchError;

/// Results of each shape that are compared.
const COMPARED_RESULTS: usize = 5;

/// Runs the queries of each shape on all databases in turn.
pub fn measure(
    servers: &mut [Server],
    options: &Options,
    listener: &mut Listener<'_>,
) -> Result<Vec<Comparison>, BenchError> {
    if options.questions == 0 {
        return Ok(Vec::new());
    }
    let shapes = SHAPES.iter().filter(|shape| shape.name.contains(&options.only));
    shapes.map(|shape| measure_shape(shape, servers, options, listener)).collect()
}

fn measure_shape(
    shape: &Shape,
    servers: &mut [Server],
    options: &Options,
    listener: &mut Listener<'_>,
) -> Result<Comparison, BenchError> {
    (listener.progress)(shape.name);
    let mut runs: Vec<(Database, Vec<f64>)> =
        servers.iter().map(|server| (server.database, Vec::new())).collect();
    let mut difference = None;
    for (round, query) in shape.questions(&options.load).take(options.questions).enumerate() {
        let mut results = vec![QueryResult::default(); servers.len()];
        // A different database goes first each time.
        for turn in 0..servers.len() {
            interrupted(listener.stop)?;
            let index = (round + turn) % servers.len();
            let (database, times) = &mut runs[index];
            let response = servers[index].query(&database.request(&query))?;
            times.push(response.ms);
            if round < COMPARED_RESULTS {
                results[index] = database.result(&query, &response.body).ok_or_else(|| {
                    let body = excerpt(&response.body);
                    fail(format!("{} answers {}: {body}", database.name(), shape.name))
                })?;
            }
        }
        if round < COMPARED_RESULTS && difference.is_none() {
            difference = first_difference(&query, servers, results, options);
        }
    }

    if let Some(what) = &difference {
        (listener.note)(&format!("{}: the results differ: {what}", shape.name));
    }
    let mut comparison = Comparison::of_runs(shape.name.to_owned(), "ms", Better::Less, &runs);
    comparison.agree = Some(difference.is_none());
    Ok(comparison)
}

/// Where results differ from the first one, or that one from what was written.
fn first_difference(
    query: &Query,
    servers: &[Server],
    mut results: Vec<QueryResult>,
    options: &Options,
) -> Option<String> {
    let (ours, others) = results.split_first_mut()?;
    if query.kind == Kind::Count {
        let mut written = QueryResult::default();
        for field in query.fields {
            written.push("", 0, field, options.load.rows() as f64);
        }
        if let Some(what) = ours.differs(&mut written) {
            return Some(format!("{} finds and was given: {what}", servers[0].database.name()));
        }
    }
    servers[1..].iter().zip(others).find_map(|(server, theirs)| {
        let what = ours.differs(theirs)?;
        Some(format!("{} and {}: {what}", servers[0].database.name(), server.database.name()))
    })
}
