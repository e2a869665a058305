//! The rule `script`: a few lines of Rhai for what no other rule does, inline or as `{file: …}`.
//!
//! A script sees fields and tags as variables. `program` compiles it, with the help of `scan`, for
//! the sandbox in `engine`. `rows` and `samples` run it for each row or sample. This file parses
//! the rule, and has the circuit breaker that both use.

mod changes;
mod engine;
mod memo;
mod program;
mod rows;
mod samples;
mod scan;

use std::sync::Arc;

use tidewire_yaml::{Problems, Source, Span, Unreadable, Value};

use super::yaml::parse_text;
use super::{RuleAction, RuleSource};
use program::{Program, ScriptStop};
use rows::RowScript;
use samples::SampleScript;

// A script has these variables beside the row's fields and tags.
const TIME: &str = "time";
const TABLE: &str = "table";
const FIELDS: &str = "fields";
const TAGS: &str = "tags";
const MEMO: &str = "memo";

/// After this many consecutive rows that exceed a limit, the script is suspended.
const BREAKER_THRESHOLD: u32 = 10;

/// While it is suspended, it runs for one in this many rows.
const BREAKER_PROBE_INTERVAL: u32 = 1000;

pub(super) fn parse(source: &RuleSource<'_>, problems: &mut Problems) -> Option<RuleAction> {
    if let Value::Scalar(inline) = &source.node.value {
        let span_at = |line, column| source.node.place(line, column, 1);
        return compile(&inline.text, &span_at, source.is_for_topics, problems);
    }

    let file = read_script_file(source, problems)?;
    let span_at = |line, column| Span::new(&file, line, column, 1);
    compile(&file.text, &span_at, source.is_for_topics, problems)
}

fn read_script_file(source: &RuleSource<'_>, problems: &mut Problems) -> Option<Arc<Source>> {
    let keys = problems.fields(source.node, "`script`", &["file"])?;
    let Some(node) = keys.get("file") else {
        let remedy = "write the script itself, after `script: |`, or `{file: clean.rhai}`";
        problems.add(&source.node.span, "`script` has no file", remedy);
        return None;
    };

    let path = source.files.resolve(&parse_text(node, "`file`", problems)?);
    match Source::read(&path) {
        Ok(file) => return Some(file),
        Err(Unreadable::System(error)) => {
            let remedy = "give the path of a script, relative to the folder of this file";
            problems.add(&node.span, format!("{}: {error}", path.display()), remedy);
        }
        Err(Unreadable::Text(problem)) => problems.extend([*problem]),
    }
    None
}

/// Compiles a script. `span_at` maps a line and a column of it to the place in its file.
fn compile(
    script: &str,
    span_at: &dyn Fn(usize, usize) -> Span,
    is_for_topics: bool,
    problems: &mut Problems,
) -> Option<RuleAction> {
    // Samples are recorded unchanged, so a script for topics may only write to its memo.
    let is_read_only = |name: &str| if is_for_topics { name != MEMO } else { name == TABLE };
    let program = match Program::compile(script, is_read_only, |line| span_at(line, 1).line) {
        Ok(program) => Arc::new(program),
        Err(error) => {
            problems.add(&span_at(error.line, error.column), error.message, error.remedy);
            return None;
        }
    };
    if is_for_topics {
        Some(RuleAction::Samples(Box::new(SampleScript::new(program))))
    } else {
        Some(RuleAction::Rows(Box::new(RowScript::new(program))))
    }
}

/// Suspends a script that keeps exceeding its limits, since each such run holds up the write. Rows
/// then fail without a run, until an occasional probe stays within the limits.
#[derive(Clone, Debug, Default)]
struct CircuitBreaker {
    /// Counts runs over a limit and suspended rows, since the last run within the limits.
    strikes: u32,
    /// The limit that has suspended the script.
    reason: String,
}

impl CircuitBreaker {
    /// Is called once before each row. Returns why the script is skipped for it, if it is.
    fn skip_reason(&mut self) -> Option<String> {
        if self.strikes < BREAKER_THRESHOLD {
            return None;
        }
        // The script stays suspended when the count wraps around.
        self.strikes = self.strikes.wrapping_add(1).max(BREAKER_THRESHOLD);
        let is_probe = self.strikes.is_multiple_of(BREAKER_PROBE_INTERVAL);
        if is_probe {
            return None;
        }
        Some(format!("not tried, since for the rows before it {}", self.reason))
    }

    /// Records the outcome of a run.
    fn record(&mut self, outcome: &Result<(), ScriptStop>, table: &str) {
        let Err(ScriptStop::Limit(reason)) = outcome else {
            self.strikes = 0;
            return;
        };
        self.strikes = self.strikes.saturating_add(1);
        if self.strikes == BREAKER_THRESHOLD {
            tracing::warn!(
                table,
                "a script has exceeded its limits for {BREAKER_THRESHOLD} consecutive rows, and \
                 runs for one row in {BREAKER_PROBE_INTERVAL} from now on: {reason}"
            );
            self.reason.clone_from(reason);
        }
    }
}
