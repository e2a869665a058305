//! `script: |`, or `script: {file: …}`: a few lines in Rhai for what no other rule does

mod engine;
mod program;
mod rows;
mod samples;
mod scan;

use std::sync::Arc;

use rhai::{Dynamic, Map};
use tidewire_yaml::{Node, Problems, Source, Span, Unreadable, Value};

use super::{Action, RuleSource, other, text};
use program::{Program, Stop};

/// The variables of a script beside the row's fields and tags.
const TIME: &str = "time";
const TABLE: &str = "table";
const FIELDS: &str = "fields";
const TAGS: &str = "tags";
const MEMO: &str = "memo";

/// Values that a script may keep for the next row of a series. A string counts as one for each 16 bytes.
const MAX_MEMO_VALUES: usize = 256;

/// After this many consecutive rows that exceed a limit, the script is suspended.
const BREAKER_THRESHOLD: u32 = 10;

/// While it is suspended, it runs for one in this many rows.
const BREAKER_PROBE_INTERVAL: u32 = 1000;

/// Maps a line and column of a script to a span in its file.
type SpanOf<'a> = Box<dyn Fn(usize, usize) -> Span + 'a>;

pub(super) fn read(given: &RuleSource<'_>, problems: &mut Problems) -> Option<Action> {
    let (source, file);
    let (script, span_of): (&str, SpanOf<'_>) = match &given.node.value {
        Value::Scalar(scalar) => {
            let node: &Node = given.node;
            (&scalar.text, Box::new(|line, column| node.place(line, column, 1)))
        }
        _ => {
            let keys = problems.fields(given.node, "`script`", &["file"])?;
            let Some(node) = keys.get("file") else {
                let remedy = "write the script itself, after `script: |`, or `{file: clean.rhai}`";
                problems.add(&given.node.span, "`script` has no file", remedy);
                return None;
            };
            file = given.folder.join(text(node, "`file`", problems)?);
            source = match Source::read(&file) {
                Ok(source) => source,
                Err(Unreadable::System(error)) => {
                    let remedy = "give the path of a script, relative to the folder of this file";
                    problems.add(&node.span, format!("{}: {error}", file.display()), remedy);
                    return None;
                }
                Err(Unreadable::Text(problem)) => {
                    problems.extend([*problem]);
                    return None;
                }
            };
            (&source.text, Box::new(|line, column| Span::new(&source, line, column, 1)))
        }
    };
    let is_fixed = |name: &str| name == TABLE || given.of_topic && name != MEMO;
    match Program::new(script, is_fixed, |line| span_of(line, 1).line).map(Arc::new) {
        Ok(program) if given.of_topic => {
            Some(Action::Samples(Box::new(samples::Script::new(program))))
        }
        Ok(program) => other(rows::Script::new(program)),
        Err(failure) => {
            problems.add(&span_of(failure.line, failure.column), failure.what, failure.remedy);
            None
        }
    }
}

/// Suspends a script that keeps exceeding its limits.
#[derive(Clone, Debug, Default)]
struct CircuitBreaker {
    /// Rows since it last ran to completion.
    rows: u32,
    why: String,
}

impl CircuitBreaker {
    /// Why the script is skipped for this row, if it is.
    fn skips(&mut self) -> Option<String> {
        if self.rows < BREAKER_THRESHOLD {
            return None;
        }
        self.rows = self.rows.wrapping_add(1).max(BREAKER_THRESHOLD);
        (!self.rows.is_multiple_of(BREAKER_PROBE_INTERVAL))
            .then(|| format!("not tried, since for the rows before it {}", self.why))
    }

    /// Records the outcome of a run.
    fn note(&mut self, end: &Result<(), Stop>, table: &str) {
        let Err(Stop::Limit(why)) = end else {
            self.rows = 0;
            return;
        };
        self.rows = self.rows.saturating_add(1);
        if self.rows == BREAKER_THRESHOLD {
            tracing::warn!(
                table,
                "a script has exceeded its limits for {BREAKER_THRESHOLD} consecutive rows, and runs for one row in {BREAKER_PROBE_INTERVAL} from now on: {why}"
            );
            self.why.clone_from(why);
        }
    }
}

/// Checks the size of a script's memo.
fn kept(memo: Map) -> Result<Map, Stop> {
    match memo.values().map(weight).sum::<usize>() {
        ..=MAX_MEMO_VALUES => Ok(memo),
        _ => Err(Stop::Limit(format!(
            "the script keeps more than {MAX_MEMO_VALUES} values in `{MEMO}`"
        ))),
    }
}

fn no_map() -> Result<Map, Stop> {
    Err(Stop::Broken(format!("`{MEMO}` is a map: write `{MEMO}.level = level`")))
}

fn weight(value: &Dynamic) -> usize {
    if let Ok(list) = value.as_array_ref() {
        return 1 + list.iter().map(weight).sum::<usize>();
    }
    if let Ok(map) = value.as_map_ref() {
        return 1 + map.values().map(weight).sum::<usize>();
    }
    1 + value.as_immutable_string_ref().map_or(0, |text| text.len() / 16)
}
