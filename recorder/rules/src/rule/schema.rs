//! `schema: {tags: {site: string}, fields: {level: float}, others: keep}`

use std::sync::Arc;

use tidewire_table::{Cells, Column, Kind, Value};
use tidewire_yaml::Problems;

use super::{Action, RuleSource, Step, other, pairs, text};
use crate::quality::QualifiedFields;
use crate::rows::{Rows, RuleRef, SeriesCache, type_name};

#[derive(Clone, Debug)]
struct Schema {
    tags: Vec<(String, Kind)>,
    fields: Vec<(String, Kind)>,
    others: Others,
    known: SeriesCache,
}

/// What happens to undeclared tags and fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Others {
    Keep,
    Drop,
    Refuse,
}

const KINDS: [(&str, Kind); 4] = [
    ("int", Kind::Integer),
    ("float", Kind::Float),
    ("string", Kind::Text),
    ("bool", Kind::Boolean),
];

/// Type names of other languages, for suggestions.
const SYNONYMS: [(&str, &str); 9] = [
    ("integer", "int"),
    ("long", "int"),
    ("double", "float"),
    ("number", "float"),
    ("real", "float"),
    ("text", "string"),
    ("str", "string"),
    ("boolean", "bool"),
    ("unsigned", "int"),
];

pub(super) fn read(given: &RuleSource<'_>, problems: &mut Problems) -> Option<Action> {
    let parts = problems.fields(given.node, "`schema`", &["tags", "fields", "others"])?;
    let mut declared = |name: &str| {
        let Some(node) = parts.get(name) else { return Vec::new() };
        let mut all = Vec::new();
        for (column, node) in pairs(node, &format!("`{name}`"), problems) {
            let Some(kind) = text(&node, "a type", problems) else { continue };
            if let Some((_, ours)) = SYNONYMS.iter().find(|(other, _)| *other == kind) {
                let what = format!("there is no type `{kind}`");
                problems.add(&node.span, what, format!("it is called `{ours}` here"));
            } else if let Some(kind) = problems.choice(&kind, &node.span, "type", &KINDS) {
                all.push((column, kind));
            }
        }
        all
    };
    let (tags, fields) = (declared("tags"), declared("fields"));
    let words = [("keep", Others::Keep), ("drop", Others::Drop), ("quarantine", Others::Refuse)];
    let others = parts.get("others").map_or(Some(Others::Keep), |node| {
        let text = text(node, "`others`", problems)?;
        problems.choice(&text, &node.span, "way to treat other fields", &words)
    });
    if tags.is_empty() && fields.is_empty() && problems.is_empty() {
        let remedy = "write `{fields: {level: float}}`, with one of int, float, string, bool";
        problems.add(&given.node.span, "`schema` declares nothing", remedy);
    }
    other(Schema { tags, fields, others: others?, known: SeriesCache::new() })
}

impl Step for Schema {
    fn apply(&mut self, at: RuleRef, rows: &mut Rows) -> usize {
        let Self { tags, fields, others, known } = self;
        let mut changed = 0;
        if !tags.is_empty() || *others != Others::Keep {
            changed = rows.retag(at, known, |own| {
                for (name, value) in own.iter_mut() {
                    let Some((_, kind)) = tags.iter().find(|(declared, _)| declared == name) else {
                        continue;
                    };
                    // Tags are stored as strings.
                    if cast(Value::Text(value), *kind).is_none() {
                        return Err(format!("the tag {name} is `{value}`, not {}", word(*kind)));
                    }
                }
                let is_other = |name: &str| !tags.iter().any(|(declared, _)| declared == name);
                match others {
                    Others::Keep => {}
                    Others::Drop => own.retain(|(name, _)| !is_other(name)),
                    Others::Refuse => {
                        if let Some((name, _)) = own.iter().find(|(name, _)| is_other(name)) {
                            return Err(format!("the tag {name} is not declared"));
                        }
                    }
                }
                Ok(())
            });
        }
        let columns: Vec<Column> = rows.columns.iter().map(|(column, _)| column.clone()).collect();
        let qualified = QualifiedFields::of(rows);
        for column in columns {
            let Some(index) = rows.index_of(&column) else { continue };
            let owner = qualified.owner(&column.name);
            match fields.iter().find(|(declared, _)| **declared == *column.name) {
                Some((_, kind)) if *kind == column.kind => {}
                Some((_, kind)) => changed = changed.max(convert(at, rows, index, *kind)),
                None if *others == Others::Keep => {}
                None if fields.iter().any(|(declared, _)| Some(&**declared) == owner) => {}
                None if *others == Others::Drop => {
                    let (_, cells) = rows.columns.remove(index);
                    changed = changed.max((0..rows.len()).filter(|row| cells.has(*row)).count());
                }
                None => {
                    let cells = rows.columns[index].1.clone();
                    for row in (0..rows.len()).filter(|row| cells.has(*row)) {
                        rows.fail(at, row, Some(index), format!("{} is not declared", column.name));
                    }
                }
            }
        }
        changed
    }

    fn fresh_copy(&self) -> Box<dyn Step> {
        Box::new(self.clone())
    }
}

/// Converts a column to another type. Values that cannot be converted losslessly fail, and stay in the old column.
fn convert(at: RuleRef, rows: &mut Rows, index: usize, kind: Kind) -> usize {
    let (column, cells) = rows.columns[index].clone();
    let (mut output, mut left) = (Cells::new(kind), vec![false; rows.len()]);
    let mut changed = 0;
    for (row, left) in left.iter_mut().enumerate() {
        let Some(value) = cells.get(row) else { continue };
        match cast(value, kind) {
            Some(Cast::Other(value)) => output.put(row, value),
            Some(Cast::Text(text)) => output.put(row, Value::Text(&text)),
            None => {
                *left = true;
                let value = match value {
                    Value::Text(text) => format!("`{text}`"),
                    Value::Float(value) => value.to_string(),
                    Value::Integer(value) => value.to_string(),
                    Value::Unsigned(value) => value.to_string(),
                    Value::Boolean(value) => value.to_string(),
                };
                let reason = format!("{} is {value}, not {}", column.name, word(kind));
                rows.fail(at, row, Some(index), reason);
                continue;
            }
        }
        changed += 1;
    }
    // Cleared values stay cleared.
    let is_left = |row: usize| left[row] && !rows.removed[row] && rows.columns[index].1.has(row);
    let valid: Vec<bool> = (0..rows.len()).map(is_left).collect();
    output.fill_to(rows.len());
    let column = Column { kind, ..column };
    if valid.contains(&true) {
        Arc::make_mut(&mut rows.columns[index].1).valid = Some(valid);
        rows.put(column, output);
    } else {
        rows.replace(index, column, Arc::new(output));
    }
    changed
}

fn word(kind: Kind) -> &'static str {
    match kind {
        Kind::Integer | Kind::Unsigned => "an integer",
        other => type_name(other),
    }
}

pub(crate) enum Cast {
    Text(String),
    Other(Value<'static>),
}

/// Beyond it, not every integer is exactly representable as a float.
const MAX_EXACT_INTEGER: i64 = 1 << 53;

/// Converts a value, if the conversion is reversible.
pub(crate) fn cast(value: Value<'_>, to: Kind) -> Option<Cast> {
    let whole = |value: f64| value.fract() == 0.0 && value.abs() <= MAX_EXACT_INTEGER as f64;
    let float = |value: f64| match to {
        Kind::Float => Some(Value::Float(value)),
        Kind::Integer if whole(value) => Some(Value::Integer(value as i64)),
        Kind::Unsigned if whole(value) && value >= 0.0 => Some(Value::Unsigned(value as u64)),
        Kind::Boolean if value == 0.0 || value == 1.0 => Some(Value::Boolean(value == 1.0)),
        _ => None,
    };
    let integer = |value: i64| match to {
        Kind::Integer => Some(Value::Integer(value)),
        Kind::Unsigned => u64::try_from(value).ok().map(Value::Unsigned),
        _ if value.unsigned_abs() <= MAX_EXACT_INTEGER as u64 => float(value as f64),
        _ => None,
    };
    if to == Kind::Text {
        return Some(Cast::Text(match value {
            Value::Text(text) => text.to_owned(),
            Value::Float(value) => value.to_string(),
            Value::Integer(value) => value.to_string(),
            Value::Unsigned(value) => value.to_string(),
            Value::Boolean(value) => value.to_string(),
        }));
    }
    let output = match value {
        Value::Float(value) => float(value),
        Value::Integer(value) => integer(value),
        Value::Unsigned(value) => integer(i64::try_from(value).ok()?),
        Value::Boolean(value) if to == Kind::Boolean => Some(Value::Boolean(value)),
        Value::Boolean(value) => integer(value.into()),
        Value::Text(text) => {
            let text = text.trim();
            if to == Kind::Boolean && text.eq_ignore_ascii_case("true") {
                Some(Value::Boolean(true))
            } else if to == Kind::Boolean && text.eq_ignore_ascii_case("false") {
                Some(Value::Boolean(false))
            } else if let Ok(value) = text.parse::<i64>() {
                integer(value)
            } else {
                // `inf` and `nan` do not count as numbers.
                text.parse::<f64>().ok().filter(|value| value.is_finite()).and_then(float)
            }
        }
    };
    output.map(Cast::Other)
}
