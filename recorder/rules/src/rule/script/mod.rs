//! `script: |`, or `script: {file: …}`: a few lines in Rhai for what no other rule does

mod code;
mod engine;
mod program;
mod rows;
mod samples;

use std::sync::Arc;

use rhai::{Dynamic, Map};
use tidewire_yaml::{Node, Problems, Source, Span, Unreadable, Value};

use super::{Does, Given, other, text};
use program::{Program, Stop};

/// What a script finds beside the fields and tags of the row.
const TIME: &str = "time";
const TABLE: &str = "table";
const FIELDS: &str = "fields";
const TAGS: &str = "tags";
const MEMO: &str = "memo";

/// Values that a script may keep for the next row of a series. A text counts as one for each 16 bytes.
const KEPT: usize = 256;

/// After so many rows in a row that were too much for it, a script rests.
const PATIENCE: u32 = 10;

/// One of so many rows is tried while it rests.
const REST: u32 = 1000;

/// Where a line and column of a script stand in their file.
type Place<'a> = Box<dyn Fn(usize, usize) -> Span + 'a>;

pub(super) fn read(given: &Given<'_>, problems: &mut Problems) -> Option<Does> {
    let (source, file);
    let (script, place): (&str, Place<'_>) = match &given.node.value {
        Value::Scalar(scalar) => {
            let node: &Node = given.node;
            (&scalar.text, Box::new(|line, column| node.place(line, column, 1)))
        }
        _ => {
            let keys = problems.fields(given.node, "`script`", &["file"])?;
            let Some(node) = keys.get("file") else {
                let remedy = "write the script itself, behind `script: |`, or `{file: clean.rhai}`";
                problems.add(&given.node.span, "`script` has no file", remedy);
                return None;
            };
            file = given.folder.join(text(node, "`file`", problems)?);
            source = match Source::read(&file) {
                Ok(source) => source,
                Err(Unreadable::System(error)) => {
                    let remedy = "give the path of a script, as seen from the folder of this file";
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
    match Program::new(script, is_fixed, |line| place(line, 1).line).map(Arc::new) {
        Ok(program) if given.of_topic => {
            Some(Does::Samples(Box::new(samples::Script::new(program))))
        }
        Ok(program) => other(rows::Script::new(program)),
        Err(mistake) => {
            problems.add(&place(mistake.line, mistake.column), mistake.what, mistake.remedy);
            None
        }
    }
}

/// Has a script rest that is always stopped by its limits.
#[derive(Clone, Debug, Default)]
struct Rest {
    /// Rows since it last came to an end.
    rows: u32,
    why: String,
}

impl Rest {
    /// Why a row is not tried, if so.
    fn skips(&mut self) -> Option<String> {
        if self.rows < PATIENCE {
            return None;
        }
        self.rows = self.rows.wrapping_add(1).max(PATIENCE);
        (!self.rows.is_multiple_of(REST))
            .then(|| format!("not tried, since for the rows before it {}", self.why))
    }

    /// Notes how a row went.
    fn note(&mut self, end: &Result<(), Stop>, table: &str) {
        let Err(Stop::Limit(why)) = end else {
            self.rows = 0;
            return;
        };
        self.rows = self.rows.saturating_add(1);
        if self.rows == PATIENCE {
            tracing::warn!(
                table,
                "a script is too much for {PATIENCE} rows one after the other, and looks at one of {REST} from now on: {why}"
            );
            self.why.clone_from(why);
        }
    }
}

/// What a script has noted, or why that is too much.
fn kept(memo: Map) -> Result<Map, Stop> {
    match memo.values().map(weight).sum::<usize>() {
        ..=KEPT => Ok(memo),
        _ => Err(Stop::Limit(format!("the script keeps more than {KEPT} values in `{MEMO}`"))),
    }
}

fn no_map() -> Result<Map, Stop> {
    Err(Stop::Broken(format!("`{MEMO}` has names in it: write `{MEMO}.level = level`")))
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
