//! Lets `tidewire write` send the output of `influx_inspect export`, with its databases kept apart.
//!
//! Such an export has statements that declare databases and retention policies (DDL), and comments
//! that set the *context*: the database and policy of the points that follow. Plain line protocol
//! passes through, with an empty context.

use std::io::Read;
use std::sync::Arc;

use anyhow::anyhow;
use tidewire_client::Client;
use tidewire_edge::base::output;
use tidewire_edge::kinds::ingress::upstream::Sending;
use tidewire_files::rows::influx::{Ddl, quote, unescape_quotes};
use tidewire_line::export::{Context, Export, Part};

use super::chunks::{Chunk, ChunkReader, count_line_feeds};

/// Only this much of the answer to a statement is searched for an error.
const MAX_ANSWER_BYTES: u64 = 64 << 10;

/// Chunks of points, each with one destination.
pub struct PointReader {
    chunks: ChunkReader,
    /// The chunk that is being taken apart. Its `line` advances with `offset`.
    current: Option<Chunk>,
    offset: usize,
    /// The parser, which knows the present context.
    export: Export,
    /// What the statements so far have declared.
    ddl: Ddl,
    printed_notes: Vec<String>,
}

impl PointReader {
    pub fn new(chunks: ChunkReader, sending: &Sending) -> Self {
        Self {
            chunks,
            current: None,
            offset: 0,
            export: Export::default(),
            ddl: Ddl::new(sending.db.clone()),
            printed_notes: Vec::new(),
        }
    }

    /// The next points and their destination, which is empty if their file names none.
    pub fn next(&mut self) -> anyhow::Result<Option<(Chunk, Context)>> {
        loop {
            let Some(chunk) = self.current.as_mut().filter(|chunk| self.offset < chunk.bytes.len())
            else {
                let Some(next) = self.chunks.next()? else { return Ok(None) };
                self.begin(next);
                continue;
            };

            let (part, length) = self.export.part(&chunk.bytes[self.offset..]);
            let bytes = &chunk.bytes[self.offset..self.offset + length];
            let source = chunk.source.clone();
            let line = chunk.line;
            self.offset += length;
            chunk.line += count_line_feeds(bytes);

            let at_line = |error: String| anyhow!("{source}:{line}: {error}");
            match part {
                Part::Statement => {
                    let is_applied = self.ddl.statement(bytes).map_err(at_line)?;
                    if !is_applied {
                        output::note(&format!("{source}:{line}: the statement is not applied"));
                    }
                }
                Part::Points if tidewire_line::lines(bytes).any(is_point) => {
                    let context = if self.export.context == Context::default() {
                        Context::default()
                    } else {
                        self.ddl.destination(&self.export.context).map_err(at_line)?
                    };
                    let is_export = context != Context::default();
                    let bytes =
                        if is_export { unescape_quotes(bytes).into() } else { bytes.to_vec() };
                    return Ok(Some((Chunk { source, line, bytes }, context)));
                }
                _ => {}
            }
        }
    }

    /// Moves on to the next chunk. A context ends with its file.
    fn begin(&mut self, next: Chunk) {
        if let Some(previous) = &self.current
            && !Arc::ptr_eq(&previous.source, &next.source)
        {
            self.export = Export::default();
        }
        self.current = Some(next);
        self.offset = 0;
    }

    /// Creates the databases and retention policies that the server lacks. A statement fails if it
    /// has them with other settings, which then stay. If they are missing nevertheless, the write
    /// says so.
    pub fn create_databases(&mut self, client: &Client) {
        for declared in self.ddl.take_changed() {
            let name = quote(&declared.name);
            let default = declared.default_policy();
            let duration = |policy: &str| match declared.policies.get(policy) {
                Some(Some(ns @ 1..)) => format!("DURATION {ns}ns REPLICATION 1"),
                _ => "DURATION INF REPLICATION 1".to_owned(),
            };

            let is_as_declared = execute(
                client,
                &format!(
                    "CREATE DATABASE {name} WITH {} NAME {}",
                    duration(default),
                    quote(default)
                ),
            );
            // If that has failed, the default policy may be missing too.
            for policy in
                declared.policies.keys().filter(|policy| *policy != default || !is_as_declared)
            {
                execute(
                    client,
                    &format!(
                        "CREATE RETENTION POLICY {} ON {name} {}",
                        quote(policy),
                        duration(policy)
                    ),
                );
            }

            if is_as_declared
                && let Some(note) = declared.note_on_default()
                && !self.printed_notes.contains(&note)
            {
                output::note(&note);
                self.printed_notes.push(note);
            }
        }
    }
}

/// Whether a line is neither blank nor a comment.
fn is_point(line: &[u8]) -> bool {
    !matches!(line.trim_ascii().first(), None | Some(b'#'))
}

/// Runs an InfluxQL statement, and returns whether it has succeeded. The protocol reports the error
/// of a statement in the body of a successful response.
fn execute(client: &Client, statement: &str) -> bool {
    let Ok(response) = client.influxql(statement, &[]) else { return false };
    let mut answer = String::new();
    response.take(MAX_ANSWER_BYTES).read_to_string(&mut answer).is_ok()
        && !answer.contains("\"error\"")
}
