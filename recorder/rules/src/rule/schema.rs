//! The rule `schema: {tags: {site: string}, fields: {level: float}, others: keep}`.
//!
//! A declared field is converted to its type, and fails if that would lose something. A tag is
//! always stored as a string, so it is only checked. `others` says what happens to undeclared tags
//! and fields. A declared one may be missing.

use std::sync::Arc;

use tidewire_table::{Cells, Column, Kind, Value};
use tidewire_yaml::{Fields, Node, Problems};

use super::yaml::{parse_pairs, parse_text};
use super::{RowStep, RuleAction, RuleRef, RuleSource};
use crate::cells::rows_with_value;
use crate::quality::QualifiedFields;
use crate::rows::{RuleColumn, RuleRows};
use crate::series::{RetagCache, TagError, Tags};
use tidewire_table::cast::{cast_to_scalar, cast_to_text, type_name};

#[derive(Clone, Debug)]
struct SchemaRule {
    tags: Declarations,
    fields: Declarations,
    others: Undeclared,
    retagged: RetagCache,
}

/// Names with their types.
#[derive(Clone, Debug, Default)]
struct Declarations(Vec<(String, Kind)>);

/// What happens to undeclared tags and fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Undeclared {
    Keep,
    Drop,
    Fail,
}

const OTHERS_NAMES: [(&str, Undeclared); 3] =
    [("keep", Undeclared::Keep), ("drop", Undeclared::Drop), ("quarantine", Undeclared::Fail)];

const TYPE_NAMES: [(&str, Kind); 4] = [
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

pub(super) fn parse(source: &RuleSource<'_>, problems: &mut Problems) -> Option<RuleAction> {
    let keys = problems.fields(source.node, "`schema`", &["tags", "fields", "others"])?;
    let tags = Declarations::parse(&keys, "tags", problems);
    let fields = Declarations::parse(&keys, "fields", problems);
    let others = match keys.get("others") {
        Some(node) => parse_others(node, problems),
        None => Some(Undeclared::Keep),
    };
    // After another problem, the lists may only be empty because of that.
    if tags.is_empty() && fields.is_empty() && problems.is_empty() {
        let remedy = "write `{fields: {level: float}}`, with one of int, float, string, bool";
        problems.add(&source.node.span, "`schema` declares nothing", remedy);
    }

    let rule = SchemaRule { tags, fields, others: others?, retagged: RetagCache::default() };
    Some(RuleAction::Rows(Box::new(rule)))
}

fn parse_others(node: &Node, problems: &mut Problems) -> Option<Undeclared> {
    let text = parse_text(node, "`others`", problems)?;
    problems.choice(&text, &node.span, "way to treat other fields", &OTHERS_NAMES)
}

fn parse_type(node: &Node, problems: &mut Problems) -> Option<Kind> {
    let name = parse_text(node, "a type", problems)?;
    if let Some((_, our_name)) = SYNONYMS.iter().find(|(synonym, _)| *synonym == name) {
        let message = format!("there is no type `{name}`");
        problems.add(&node.span, message, format!("it is called `{our_name}` here"));
        return None;
    }
    problems.choice(&name, &node.span, "type", &TYPE_NAMES)
}

impl Declarations {
    fn parse(keys: &Fields, key: &str, problems: &mut Problems) -> Self {
        let Some(map) = keys.get(key) else { return Self::default() };
        let mut declared = Vec::new();
        for (name, node) in parse_pairs(map, &format!("`{key}`"), problems) {
            if let Some(kind) = parse_type(&node, problems) {
                declared.push((name, kind));
            }
        }
        Self(declared)
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn kind_of(&self, name: &str) -> Option<Kind> {
        self.0.iter().find(|(declared, _)| declared == name).map(|(_, kind)| *kind)
    }

    fn contains(&self, name: &str) -> bool {
        self.kind_of(name).is_some()
    }
}

impl RowStep for SchemaRule {
    /// The count of changed rows is that of the tags or of one column, whichever is largest.
    fn apply(&mut self, rule: RuleRef, rows: &mut RuleRows) -> usize {
        let mut changed = 0;
        if !self.tags.is_empty() || self.others != Undeclared::Keep {
            changed = rows
                .retag(rule, &mut self.retagged, |tags| check_tags(tags, &self.tags, self.others));
        }

        // Columns are merged and removed on the way, so each is looked up when its turn comes.
        let headers: Vec<Column> =
            rows.columns.iter().map(|column| column.header.clone()).collect();
        let qualified = QualifiedFields::find_in(rows);
        for header in headers {
            let Some(index) = rows.index_of(&header) else { continue };
            // The fields `x_bad` and `x_quality` count as declared with `x`.
            let is_companion =
                qualified.owner(&header.name).is_some_and(|owner| self.fields.contains(owner));
            let declared_kind = self.fields.kind_of(&header.name);
            rows.declared.extend(declared_kind.map(|kind| Column { kind, ..header.clone() }));
            let changed_in_column = match declared_kind {
                Some(kind) if kind == header.kind => continue,
                Some(kind) => convert_column(rule, rows, index, kind),
                None if is_companion => continue,
                None => treat_undeclared(rule, rows, index, self.others),
            };
            changed = changed.max(changed_in_column);
        }
        changed
    }

    fn fresh_copy(&self) -> Box<dyn RowStep> {
        Box::new(self.clone())
    }
}

fn check_tags(
    tags: &mut Tags,
    declared: &Declarations,
    others: Undeclared,
) -> Result<(), TagError> {
    for (name, value) in tags.iter() {
        let Some(kind) = declared.kind_of(name) else { continue };
        if kind != Kind::Text && cast_to_scalar(Value::Text(value), kind).is_none() {
            let expected = describe_type(kind);
            return Err(TagError::WrongType { tag: name.clone(), value: value.clone(), expected });
        }
    }

    match others {
        Undeclared::Keep => {}
        Undeclared::Drop => tags.retain(|(name, _)| declared.contains(name)),
        Undeclared::Fail => {
            if let Some((name, _)) = tags.iter().find(|(name, _)| !declared.contains(name)) {
                return Err(TagError::Undeclared { tag: name.clone() });
            }
        }
    }
    Ok(())
}

/// Keeps, drops or fails an undeclared column. Returns how many rows have changed.
fn treat_undeclared(rule: RuleRef, rows: &mut RuleRows, index: usize, others: Undeclared) -> usize {
    match others {
        Undeclared::Keep => 0,
        Undeclared::Drop => {
            let column = rows.columns.remove(index);
            rows_with_value(&column.cells).count()
        }
        Undeclared::Fail => {
            let column = rows.columns[index].clone();
            for row in rows_with_value(&column.cells) {
                rows.fail(rule, row, Some(index), format!("{} is not declared", column.name()));
            }
            0
        }
    }
}

/// Converts a column to another type, and returns how many values were converted. The others fail.
fn convert_column(rule: RuleRef, rows: &mut RuleRows, index: usize, kind: Kind) -> usize {
    let RuleColumn { header, cells } = rows.columns[index].clone();
    let mut converted = Cells::new(kind);
    let mut converted_count = 0;
    let mut stays_in_old_column = vec![false; rows.len()];
    for (row, stays) in stays_in_old_column.iter_mut().enumerate() {
        let Some(value) = cells.get(row) else { continue };
        if kind == Kind::Text {
            converted.put(row, Value::Text(&cast_to_text(value)));
            converted_count += 1;
        } else if let Some(value) = cast_to_scalar(value, kind) {
            converted.put(row, value);
            converted_count += 1;
        } else {
            rows.fail(rule, row, Some(index), mismatch_reason(&header.name, value, kind));
            // With `else: flag` or `keep`, the value is neither removed nor cleared.
            *stays = !rows.removed[row] && rows.columns[index].cells.has(row);
        }
    }

    converted.fill_to(rows.len());
    let new_header = Column { kind, ..header };
    if stays_in_old_column.contains(&true) {
        Arc::make_mut(&mut rows.columns[index].cells).valid = Some(stays_in_old_column);
        rows.add_column(new_header, Arc::new(converted));
    } else {
        rows.replace_column(index, new_header, Arc::new(converted));
    }
    converted_count
}

fn mismatch_reason(field: &str, value: Value<'_>, expected: Kind) -> String {
    let shown = match value {
        Value::Text(text) => format!("`{text}`"),
        other => cast_to_text(other),
    };
    format!("{field} is {shown}, not {}", describe_type(expected))
}

fn describe_type(kind: Kind) -> &'static str {
    match kind {
        Kind::Integer | Kind::Unsigned => "an integer",
        other => type_name(other),
    }
}
