//! Evaluates `WHERE` without its time range. What a series' tags decide is not evaluated for each row.

use indexmap::IndexSet;

use crate::formula::{Formula, binary, literal};
use crate::plan::Read;
use crate::plan::compile::read;
use crate::plan::expand::kind_of;
use crate::plan::input::Kind;
use crate::run::read::{Binding, BoundTable, Rows};
use crate::source::{Cells, Column};
use crate::statement::{Expr, Literal, Name, Op, Pattern};
use crate::value::{FieldType, Value};

/// A condition on series and rows.
#[derive(Clone, Debug)]
pub(crate) enum Filter {
    Known(bool),
    All(Vec<Filter>),
    Any(Vec<Filter>),
    /// A tag or a string field. A missing tag is an empty string; a missing field fails.
    Text {
        read: usize,
        is_tag: bool,
        test: TextTest,
    },
    /// Two tags are equal, or not.
    Same {
        reads: [usize; 2],
        equal: bool,
    },
    Number {
        read: usize,
        op: Op,
        with: Value,
    },
    /// Anything else, with what it reads.
    Row {
        formula: Formula,
        reads: Vec<usize>,
    },
}

#[derive(Clone, Debug)]
pub(crate) enum TextTest {
    Is(String),
    IsNot(String),
    Matches(Pattern),
    MatchesNot(Pattern),
}

impl TextTest {
    fn holds(&self, text: &str) -> bool {
        match self {
            Self::Is(wanted) => text == wanted,
            Self::IsNot(unwanted) => text != unwanted,
            Self::Matches(pattern) => pattern.is_match(text),
            Self::MatchesNot(pattern) => !pattern.is_match(text),
        }
    }
}

impl Filter {
    /// Compiles a checked and typed condition.
    pub fn new(condition: Option<&Expr>, reads: &mut IndexSet<Read>) -> Self {
        match condition {
            None => Self::Known(true),
            Some(Expr::Literal(Literal::Boolean(value))) => Self::Known(*value),
            Some(Expr::Binary(op @ (Op::And | Op::Or), left, right)) => {
                let mut sides = Vec::new();
                for side in [left, right] {
                    match (Self::new(Some(side), reads), op) {
                        (Self::All(more), Op::And) | (Self::Any(more), Op::Or) => {
                            sides.extend(more)
                        }
                        (side, _) => sides.push(side),
                    }
                }
                if *op == Op::And { Self::All(sides) } else { Self::Any(sides) }
            }
            Some(expr) => Self::comparison(expr, reads),
        }
    }

    fn comparison(expr: &Expr, reads: &mut IndexSet<Read>) -> Self {
        if let Expr::Binary(op, left, right) = expr {
            let simple = match (&**left, &**right) {
                (Expr::Name(name), with) => Self::simple(name, *op, with, reads),
                (with, Expr::Name(name)) => Self::simple(name, op.swapped(), with, reads),
                _ => None,
            };
            if let Some(simple) = simple {
                return simple;
            }
        }
        let mut used = Vec::new();
        let formula = formula(expr, reads, &mut used);
        Self::Row { formula, reads: used }
    }

    /// A name compared with a value.
    fn simple(name: &Name, op: Op, with: &Expr, reads: &mut IndexSet<Read>) -> Option<Self> {
        let kind = kind_of(name);
        let is_tag = matches!(kind, None | Some(Kind::Tag));
        if let (Expr::Name(other), true) = (with, is_tag) {
            let equal = op == Op::Equal;
            let tags = matches!(kind_of(other), None | Some(Kind::Tag));
            return (tags && (equal || op == Op::NotEqual))
                .then(|| Self::Same { reads: [read(reads, name), read(reads, other)], equal });
        }
        let is_text = is_tag || kind == Some(Kind::Field(FieldType::String));
        let test = match (op, with) {
            (Op::Equal, Expr::Literal(Literal::Text(text))) => TextTest::Is(text.clone()),
            (Op::NotEqual, Expr::Literal(Literal::Text(text))) => TextTest::IsNot(text.clone()),
            (Op::Matches, Expr::Pattern(pattern)) => TextTest::Matches(pattern.clone()),
            (Op::NotMatches, Expr::Pattern(pattern)) => TextTest::MatchesNot(pattern.clone()),
            (_, Expr::Literal(value)) if !is_text && literal(value).as_f64().is_some() => {
                return Some(Self::Number { read: read(reads, name), op, with: literal(value) });
            }
            // Strings have no order.
            (_, Expr::Literal(_)) if is_text => return Some(Self::Known(false)),
            _ => return None,
        };
        is_text.then(|| Self::Text { read: read(reads, name), is_tag, test })
    }

    /// Evaluates it on a series' tags. `None` if it depends on the rows.
    pub fn series(&self, bound: &BoundTable<'_>, series: usize) -> Option<bool> {
        let tag = |read: usize| match bound.indices[read] {
            Binding::Tag(tag) => Some(bound.table.tag(series, tag)),
            Binding::Nothing => Some(""),
            Binding::Field(..) => None,
        };
        match self {
            Self::Known(value) => Some(*value),
            Self::All(parts) => decide(parts, bound, series, false),
            Self::Any(parts) => decide(parts, bound, series, true),
            Self::Text { read, is_tag: true, test } => tag(*read).map(|text| test.holds(text)),
            Self::Text { read, is_tag: false, .. } | Self::Number { read, .. } => {
                (bound.indices[*read] == Binding::Nothing).then_some(false)
            }
            Self::Same { reads: [a, b], equal } => {
                let (a, b) = (tag(*a)?, tag(*b)?);
                Some((a == b && !a.is_empty()) == *equal)
            }
            Self::Row { .. } => None,
        }
    }

    /// The only series that can pass, ascending, if an index has them. Some may still fail.
    pub fn candidates(&self, bound: &BoundTable<'_>) -> Option<Vec<usize>> {
        let with = |read: usize, text: &str| match bound.indices[read] {
            Binding::Tag(tag) if !text.is_empty() => bound.table.series_with(tag, text),
            _ => None,
        };
        let join = |all: &mut dyn Iterator<Item = Option<Vec<usize>>>| {
            let mut all = all.collect::<Option<Vec<_>>>()?.concat();
            all.sort_unstable();
            all.dedup();
            Some(all)
        };
        match self {
            Self::All(parts) => {
                parts.iter().filter_map(|part| part.candidates(bound)).min_by_key(Vec::len)
            }
            Self::Any(parts) => join(&mut parts.iter().map(|part| part.candidates(bound))),
            Self::Text { read, is_tag: true, test: TextTest::Is(text) } => with(*read, text),
            Self::Text { read, is_tag: true, test: TextTest::Matches(pattern) } => {
                join(&mut pattern.texts()?.iter().map(|text| with(*read, text)))
            }
            _ => None,
        }
    }

    pub fn rows(&self, rows: &Rows<'_>) -> Vec<bool> {
        let count = rows.times.len();
        if let Some(known) = self.series(rows.bound, rows.series) {
            return vec![known; count];
        }
        match self {
            Self::All(parts) => join(parts, rows, true),
            Self::Any(parts) => join(parts, rows, false),
            Self::Text { read, test, .. } => texts(&rows.columns[*read], count, test),
            Self::Number { read, op, with } => numbers(&rows.columns[*read], count, *op, with),
            Self::Same { reads: [a, b], equal } => (0..count)
                .map(|row| {
                    let (a, b) = (rows.value(*a, row), rows.value(*b, row));
                    (a == b && !a.is_null()) == *equal
                })
                .collect(),
            Self::Row { formula, reads } => {
                let mut values = vec![Value::Null; rows.columns.len()];
                (0..count)
                    .map(|row| {
                        reads.iter().for_each(|read| values[*read] = rows.value(*read, row));
                        formula.value(&values, true) == Value::Boolean(true)
                    })
                    .collect()
            }
            Self::Known(value) => vec![*value; count],
        }
    }
}

/// Short-circuits: for OR on one that is true, for AND on one that is false.
fn decide(parts: &[Filter], bound: &BoundTable<'_>, series: usize, enough: bool) -> Option<bool> {
    let mut open = false;
    for part in parts {
        match part.series(bound, series) {
            Some(known) if known == enough => return Some(enough),
            Some(_) => {}
            None => open = true,
        }
    }
    (!open).then_some(!enough)
}

fn join(parts: &[Filter], rows: &Rows<'_>, all: bool) -> Vec<bool> {
    let mut joined = vec![all; rows.times.len()];
    for part in parts {
        if part.series(rows.bound, rows.series) == Some(all) {
            continue;
        }
        let passes = part.rows(rows);
        for (joined, passes) in joined.iter_mut().zip(passes) {
            *joined = if all { *joined & passes } else { *joined | passes };
        }
    }
    joined
}

fn texts(column: &Column<'_>, count: usize, test: &TextTest) -> Vec<bool> {
    let Cells::String(cells) = column.cells else { return vec![false; count] };
    let mut passes: Vec<bool> = cells.iter().map(|cell| test.holds(cell)).collect();
    mask(&mut passes, column);
    passes
}

fn numbers(column: &Column<'_>, count: usize, op: Op, with: &Value) -> Vec<bool> {
    let mut passes = match (column.cells, with) {
        (Cells::Nothing, _) => return vec![false; count],
        (Cells::Integer(cells), Value::Integer(with)) => each(cells, *with, op),
        (Cells::Float(cells), with) => each(cells, with.as_f64().unwrap_or(f64::NAN), op),
        _ => {
            let is = |row| binary(op, &column.get(row), with, true) == Value::Boolean(true);
            (0..count).map(is).collect()
        }
    };
    mask(&mut passes, column);
    passes
}

fn each<T: PartialOrd + Copy>(cells: &[T], with: T, op: Op) -> Vec<bool> {
    match op {
        Op::Less => cells.iter().map(|cell| *cell < with).collect(),
        Op::LessEqual => cells.iter().map(|cell| *cell <= with).collect(),
        Op::Greater => cells.iter().map(|cell| *cell > with).collect(),
        Op::GreaterEqual => cells.iter().map(|cell| *cell >= with).collect(),
        _ => cells.iter().map(|cell| op.holds(cell.partial_cmp(&with))).collect(),
    }
}

/// Clears the rows that are null.
pub(crate) fn mask(passes: &mut [bool], column: &Column<'_>) {
    if let Some(valid) = column.valid {
        passes.iter_mut().zip(valid).for_each(|(passes, valid)| *passes &= *valid);
    }
    if let Cells::Float(cells) = column.cells {
        passes.iter_mut().zip(cells).for_each(|(passes, cell)| *passes &= !cell.is_nan());
    }
}

fn formula(expr: &Expr, reads: &mut IndexSet<Read>, used: &mut Vec<usize>) -> Formula {
    Formula::of(expr, &mut |name| {
        let read = read(reads, name);
        used.push(read);
        read
    })
}
