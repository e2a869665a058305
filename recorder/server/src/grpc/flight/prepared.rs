//! The prepared statements of Flight SQL. A client refers to one by its *handle*.
//!
//! A handle holds the text of its statement, and binding values returns a new handle that has them
//! too. So any recorder can run it. Some clients, such as SQLAlchemy's `flightsql-dbapi`, go on
//! with the first handle. For them the server remembers the last values.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tonic::Status;

/// These precede the optional parts of a handle. No statement begins with one.
const ID_MARK: char = '\u{1}';
const BOUND_MARK: char = '\0';

/// A client needs its values only until its next call, but may never close the statement. Beyond
/// these limits, the oldest are dropped.
const MAX_BINDINGS: usize = 1024;
const MAX_BINDING_BYTES: usize = 16 << 20;

/// The encoded form is text with these parts:
/// 1. If there is an id: [`ID_MARK`], the id and a space.
/// 2. If values are bound: [`BOUND_MARK`], the length of `prepared` and a space.
/// 3. `prepared`, directly followed by `bound`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StatementHandle<'a> {
    /// Only a statement with parameters has one. It is random, so that no client can use the values
    /// of another.
    id: Option<u128>,
    /// The statement as the client has sent it.
    pub prepared: &'a str,
    /// The text with values in place of the parameters.
    pub bound: Option<&'a str>,
}

impl<'a> StatementHandle<'a> {
    pub fn without_parameters(sql: &'a str) -> Self {
        Self { id: None, prepared: sql, bound: None }
    }

    pub fn with_parameters(sql: &'a str) -> Self {
        Self { id: Some(rand::random()), prepared: sql, bound: None }
    }

    pub fn with_bound(self, sql: &'a str) -> Self {
        Self { bound: Some(sql), ..self }
    }

    pub fn decode(bytes: &'a [u8]) -> Result<Self, Status> {
        let handle = std::str::from_utf8(bytes).ok().and_then(Self::parse);
        handle.ok_or_else(|| {
            Status::invalid_argument("this is not the handle of a prepared statement")
        })
    }

    fn parse(mut text: &'a str) -> Option<Self> {
        let mut id = None;
        if let Some(rest) = text.strip_prefix(ID_MARK) {
            let (digits, rest) = rest.split_once(' ')?;
            id = Some(digits.parse().ok()?);
            text = rest;
        }

        let Some(rest) = text.strip_prefix(BOUND_MARK) else {
            return Some(Self { id, prepared: text, bound: None });
        };
        let (length, texts) = rest.split_once(' ')?;
        let (prepared, bound) = texts.split_at_checked(length.parse().ok()?)?;
        Some(Self { id, prepared, bound: Some(bound) })
    }

    pub fn encode(&self) -> String {
        let id = self.id.map(|id| format!("{ID_MARK}{id} ")).unwrap_or_default();
        let prepared = self.prepared;
        match self.bound {
            Some(bound) => format!("{id}{BOUND_MARK}{} {prepared}{bound}", prepared.len()),
            None => format!("{id}{prepared}"),
        }
    }
}

/// The values that were last bound to the open statements, oldest first.
#[derive(Debug, Default)]
pub struct StatementBindings(Mutex<VecDeque<Binding>>);

#[derive(Debug)]
struct Binding {
    id: u128,
    sql: String,
}

impl StatementBindings {
    pub(super) fn remember(&self, handle: &StatementHandle<'_>) {
        let (Some(id), Some(sql)) = (handle.id, handle.bound) else { return };
        let mut bindings = self.0.lock();
        bindings.retain(|binding| binding.id != id);
        bindings.push_back(Binding { id, sql: sql.to_owned() });

        let mut bytes: usize = bindings.iter().map(|binding| binding.sql.len()).sum();
        while (bindings.len() > MAX_BINDINGS || bytes > MAX_BINDING_BYTES)
            && let Some(oldest) = bindings.pop_front()
        {
            bytes -= oldest.sql.len();
        }
    }

    pub(super) fn forget(&self, handle: &StatementHandle<'_>) {
        if let Some(id) = handle.id {
            self.0.lock().retain(|binding| binding.id != id);
        }
    }

    /// The text to run for a handle. If it has no values, the engine names the first parameter that
    /// lacks one.
    pub(super) fn statement(&self, handle: &StatementHandle<'_>) -> String {
        if let Some(bound) = handle.bound {
            return bound.to_owned();
        }
        let bindings = self.0.lock();
        let binding = bindings.iter().find(|binding| Some(binding.id) == handle.id);
        binding.map_or(handle.prepared, |binding| &binding.sql).to_owned()
    }
}
