//! Compiles `WHERE`, without its time range, into a [`Filter`] for the executor.
//!
//! The common comparisons get variants of their own, which can be decided once for a series or in a
//! tight loop over a column. Everything else becomes a formula that is evaluated row by row.

use indexmap::IndexSet;

use crate::formula::{Formula, literal_value};
use crate::plan::ColumnRead;
use crate::plan::compile::register_read;
use crate::plan::input::ColumnKind;
use crate::plan::types::resolved_kind;
use crate::statement::{Expr, Literal, Name, Op, Pattern};
use crate::value::{FieldType, Value};

/// A condition on series and rows. Each `read` is an index into the fields and tags that are read.
#[derive(Clone, Debug)]
pub(crate) enum Filter {
    Constant(bool),
    And(Vec<Filter>),
    Or(Vec<Filter>),
    /// Tests a tag or a string field. A missing tag is an empty string; a missing field fails.
    Text {
        read: usize,
        is_tag: bool,
        test: TextTest,
    },
    /// Compares two tags with `=` or `!=`. Two missing tags are not equal.
    TagPair {
        reads: [usize; 2],
        must_be_equal: bool,
    },
    /// Compares a field with a number.
    Number {
        read: usize,
        op: Op,
        operand: Value,
    },
    /// Evaluates any other condition. The slots of the formula are reads, and `reads` lists them.
    Formula {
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
    pub fn holds(&self, text: &str) -> bool {
        match self {
            Self::Is(wanted) => text == wanted,
            Self::IsNot(unwanted) => text != unwanted,
            Self::Matches(pattern) => pattern.is_match(text),
            Self::MatchesNot(pattern) => !pattern.is_match(text),
        }
    }
}

impl Filter {
    /// Compiles a checked condition whose names have their types, and adds these to `reads`.
    pub fn new(condition: Option<&Expr>, reads: &mut IndexSet<ColumnRead>) -> Self {
        match condition {
            None => Self::Constant(true),
            Some(Expr::Literal(Literal::Boolean(value))) => Self::Constant(*value),
            Some(Expr::Binary(op @ (Op::And | Op::Or), left, right)) => {
                // A tree of equal operators becomes one list.
                let mut parts = Vec::new();
                for side in [left, right] {
                    match (Self::new(Some(side), reads), op) {
                        (Self::And(nested), Op::And) | (Self::Or(nested), Op::Or) => {
                            parts.extend(nested)
                        }
                        (part, _) => parts.push(part),
                    }
                }
                if *op == Op::And { Self::And(parts) } else { Self::Or(parts) }
            }
            Some(expr) => Self::simple_comparison(expr, reads)
                .unwrap_or_else(|| Self::row_by_row(expr, reads)),
        }
    }

    /// Whether any part is a formula, which only rows can decide.
    pub fn has_formula(&self) -> bool {
        match self {
            Self::And(parts) | Self::Or(parts) => parts.iter().any(Self::has_formula),
            other => matches!(other, Self::Formula { .. }),
        }
    }

    fn row_by_row(expr: &Expr, reads: &mut IndexSet<ColumnRead>) -> Self {
        let mut used_reads = Vec::new();
        let formula = Formula::compile(expr, &mut |name| {
            let read = register_read(reads, name);
            used_reads.push(read);
            read
        });
        Self::Formula { formula, reads: used_reads }
    }

    /// Returns `None` if the comparison has no variant of its own.
    fn simple_comparison(expr: &Expr, reads: &mut IndexSet<ColumnRead>) -> Option<Self> {
        let Expr::Binary(op, left, right) = expr else { return None };
        match (&**left, &**right) {
            (Expr::Name(left), Expr::Name(right)) => Self::compare_tags(left, *op, right, reads),
            (Expr::Name(name), operand) => Self::compare_with_constant(name, *op, operand, reads),
            (operand, Expr::Name(name)) => {
                Self::compare_with_constant(name, op.swapped(), operand, reads)
            }
            _ => None,
        }
    }

    fn compare_tags(
        left: &Name,
        op: Op,
        right: &Name,
        reads: &mut IndexSet<ColumnRead>,
    ) -> Option<Self> {
        if !counts_as_tag(left) || !counts_as_tag(right) || !matches!(op, Op::Equal | Op::NotEqual)
        {
            return None;
        }
        Some(Self::TagPair {
            reads: [register_read(reads, left), register_read(reads, right)],
            must_be_equal: op == Op::Equal,
        })
    }

    fn compare_with_constant(
        name: &Name,
        op: Op,
        operand: &Expr,
        reads: &mut IndexSet<ColumnRead>,
    ) -> Option<Self> {
        let is_tag = counts_as_tag(name);
        let is_text = is_tag || resolved_kind(name) == Some(ColumnKind::Field(FieldType::String));
        if !is_text {
            let Expr::Literal(
                number @ (Literal::Float(_) | Literal::Integer(_) | Literal::Unsigned(_)),
            ) = operand
            else {
                return None;
            };
            let read = register_read(reads, name);
            return Some(Self::Number { read, op, operand: literal_value(number) });
        }

        let test = match (op, operand) {
            (Op::Equal, Expr::Literal(Literal::Text(text))) => TextTest::Is(text.clone()),
            (Op::NotEqual, Expr::Literal(Literal::Text(text))) => TextTest::IsNot(text.clone()),
            (Op::Matches, Expr::Pattern(pattern)) => TextTest::Matches(pattern.clone()),
            (Op::NotMatches, Expr::Pattern(pattern)) => TextTest::MatchesNot(pattern.clone()),
            // Strings have no order, and cannot be compared with other types.
            (_, Expr::Literal(_)) => return Some(Self::Constant(false)),
            _ => return None,
        };
        Some(Self::Text { read: register_read(reads, name), is_tag, test })
    }
}

/// A name that no input has behaves like a tag that no series has.
fn counts_as_tag(name: &Name) -> bool {
    matches!(resolved_kind(name), None | Some(ColumnKind::Tag))
}
