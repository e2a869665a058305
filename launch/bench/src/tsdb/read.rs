//! The query benchmark: how long each database takes, and whether their results match.

use super::comparison::{Better, Comparison};
use super::database::Database;
use super::query::{Kind, Query, SHAPES, Shape};
use super::result::QueryResult;
use super::server::Server;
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
    shapes.map(|shape| of_shape(shape, servers, options, listener)).collect()
}

fn of_shape(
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
            let at = (round + turn) % servers.len();
            let database = servers[at].database;
            let (took, body) = servers[at].query(&database.request(&query))?;
            runs[at].1.push(took);
            if round < COMPARED_RESULTS {
                let wrong = || {
                    let words = String::from_utf8_lossy(&body[..body.len().min(300)]).into_owned();
                    fail(format!("{} answers {}: {words}", database.name(), shape.name))
                };
                results[at] = database.result(&query, &body).ok_or_else(wrong)?;
            }
        }
        if round < COMPARED_RESULTS {
            difference = difference.or_else(|| compare(&query, servers, results, options));
        }
    }
    if let Some(what) = &difference {
        (listener.note)(&format!("{}: the results differ: {what}", shape.name));
    }
    let mut found = Comparison::of_runs(shape.name.to_owned(), "ms", Better::Less, &runs);
    found.agree = Some(difference.is_none());
    Ok(found)
}

/// Where results differ from the first one, or that one from what was written.
fn compare(
    query: &Query,
    servers: &[Server],
    mut results: Vec<QueryResult>,
    options: &Options,
) -> Option<String> {
    let (ours, others) = results.split_first_mut()?;
    if query.kind == Kind::Count {
        let mut written = QueryResult::default();
        query.fields.iter().for_each(|f| written.push("", 0, f, options.load.rows() as f64));
        if let Some(what) = ours.differs(&mut written) {
            return Some(format!("{} finds and was given: {what}", servers[0].database.name()));
        }
    }
    servers[1..].iter().zip(others).find_map(|(server, theirs)| {
        let what = ours.differs(theirs)?;
        let names = [&servers[0], server].map(|server| server.database.name());
        Some(format!("{} and {}: {what}", names[0], names[1]))
    })
}
