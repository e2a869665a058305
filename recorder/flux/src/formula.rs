//! A *formula* is what remains of a row function such as `(r) => r._value > limit` once everything
//! but the row is evaluated.
//!
//! It is simplified in stages. [`Formula::specialize`] substitutes the columns that are known so
//! far, such as `_measurement` before any row is read. [`Formula::bind`] does so for one table,
//! after which [`Formula::evaluate`] computes it for each row.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Op, Pattern};

use crate::table::{ColumnKind, Table};
use crate::value::{EvalError, apply_operator, convert, describe, is_true};

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Formula {
    Value(Value),
    /// A column by its name.
    Column(Arc<str>),
    /// A column by its index in the table that the formula is bound to.
    BoundColumn(usize, ColumnKind),
    Not(Box<Formula>),
    Negate(Box<Formula>),
    Exists(Box<Formula>),
    And(Vec<Formula>),
    Or(Vec<Formula>),
    Binary(Op, Box<Formula>, Box<Formula>),
    /// `text =~ pattern`, or `!~` if it is negated.
    Matches {
        text: Box<Formula>,
        pattern: Pattern,
        is_negated: bool,
    },
    /// Whether a value is one of these.
    In(Box<Formula>, Arc<[Value]>),
    /// The condition, the `then` branch and the `else` branch.
    If(Box<[Formula; 3]>),
    Convert(ColumnKind, Box<Formula>),
}

/// What a formula's result is used for.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum UsedAs {
    Value,
    /// False and null both drop a row, so `and` and `or` can be simplified further.
    Filter,
}

/// Whether every row evaluates a part of a formula.
#[derive(Clone, Copy, PartialEq)]
enum Reached {
    Always,
    /// The part is within a branch of `if`, or follows an operand of `and` or `or`.
    Conditionally,
}

pub(crate) struct FormulaSize {
    pub nodes: usize,
    pub depth: usize,
}

impl Formula {
    fn boolean(value: bool) -> Self {
        Self::Value(Value::Boolean(value))
    }

    fn is_constant(&self) -> bool {
        matches!(self, Self::Value(_))
    }

    fn operands(&self) -> Vec<&Self> {
        match self {
            Self::Value(_) | Self::Column(_) | Self::BoundColumn(..) => Vec::new(),
            Self::Not(operand)
            | Self::Negate(operand)
            | Self::Exists(operand)
            | Self::Matches { text: operand, .. }
            | Self::In(operand, _)
            | Self::Convert(_, operand) => vec![operand],
            Self::And(operands) | Self::Or(operands) => operands.iter().collect(),
            Self::Binary(_, left, right) => vec![left, right],
            Self::If(operands) => operands.iter().collect(),
        }
    }

    pub fn size(&self) -> FormulaSize {
        let mut size = FormulaSize { nodes: 1, depth: 1 };
        for operand in self.operands() {
            let inner = operand.size();
            size.nodes += inner.nodes;
            size.depth = size.depth.max(inner.depth + 1);
        }
        size
    }

    /// Whether it refers to a column by this name.
    pub fn reads(&self, name: &str) -> bool {
        matches!(self, Self::Column(column) if **column == *name)
            || self.operands().into_iter().any(|operand| operand.reads(name))
    }

    /// Replaces each column for which `known` has a formula, and folds constants.
    pub fn specialize(
        &self,
        known: &dyn Fn(&str) -> Option<Self>,
        used_as: UsedAs,
    ) -> Result<Self, EvalError> {
        self.specialize_part(known, used_as, Reached::Always)
    }

    fn specialize_part(
        &self,
        known: &dyn Fn(&str) -> Option<Self>,
        used_as: UsedAs,
        reached: Reached,
    ) -> Result<Self, EvalError> {
        let specialize =
            |operand: &Self| operand.specialize_part(known, UsedAs::Value, reached).map(Box::new);
        // Only `and` and `or` pass on that they are used as a filter.
        let specialize_all = |operands: &[Self]| -> Result<Vec<Self>, EvalError> {
            let mut specialized = Vec::with_capacity(operands.len());
            for (index, operand) in operands.iter().enumerate() {
                let reached = if index == 0 { reached } else { Reached::Conditionally };
                specialized.push(operand.specialize_part(known, used_as, reached)?);
            }
            Ok(specialized)
        };

        let formula = match self {
            Self::Value(_) | Self::BoundColumn(..) => return Ok(self.clone()),
            Self::Column(name) => return Ok(known(name).unwrap_or_else(|| self.clone())),
            Self::And(operands) | Self::Or(operands) if used_as == UsedAs::Filter => {
                let is_or = matches!(self, Self::Or(_));
                return Ok(simplify_filter(specialize_all(operands)?, is_or));
            }
            Self::And(operands) => Self::And(specialize_all(operands)?),
            Self::Or(operands) => Self::Or(specialize_all(operands)?),
            Self::Not(operand) => Self::Not(specialize(operand)?),
            Self::Negate(operand) => Self::Negate(specialize(operand)?),
            Self::Exists(operand) => Self::Exists(specialize(operand)?),
            Self::Matches { text, pattern, is_negated } => Self::Matches {
                text: specialize(text)?,
                pattern: pattern.clone(),
                is_negated: *is_negated,
            },
            Self::In(operand, set) => Self::In(specialize(operand)?, set.clone()),
            Self::Convert(kind, operand) => Self::Convert(*kind, specialize(operand)?),
            Self::Binary(op, left, right) => {
                Self::Binary(*op, specialize(left)?, specialize(right)?)
            }
            Self::If(operands) => {
                let [test, then, otherwise] = &**operands;
                Self::If(Box::new([
                    *specialize(test)?,
                    then.specialize_part(known, UsedAs::Value, Reached::Conditionally)?,
                    otherwise.specialize_part(known, UsedAs::Value, Reached::Conditionally)?,
                ]))
            }
        };

        if formula.operands().into_iter().all(Self::is_constant) {
            // No column is read, so any table will do.
            return match formula.evaluate(&Table::default(), 0) {
                // It stays as it is, and fails only if a row gets to it.
                Err(_) if reached == Reached::Conditionally => Ok(formula),
                folded => folded.map(Self::Value),
            };
        }
        Ok(formula)
    }

    /// Binds the formula to the columns of a table. A missing column is null.
    pub fn bind(&self, table: &Table, used_as: UsedAs) -> Result<Self, EvalError> {
        let known = |name: &str| {
            let Some(index) = table.index_of(name) else { return Some(Self::Value(Value::Null)) };
            let column = &table.columns[index];
            Some(match column.cells.as_constant() {
                Some(value) => Self::Value(value.clone()),
                None => Self::BoundColumn(index, column.kind),
            })
        };
        self.specialize(&known, used_as)
    }

    /// Returns the type of a bound formula, or `None` if it is null in every row.
    pub fn kind(&self) -> Option<ColumnKind> {
        match self {
            Self::Value(value) => ColumnKind::of(value),
            Self::Column(_) => None,
            Self::BoundColumn(_, kind) | Self::Convert(kind, _) => Some(*kind),
            Self::Negate(operand) => operand.kind(),
            Self::Binary(op, ..) if op.is_condition() => Some(ColumnKind::Boolean),
            Self::Binary(_, left, right) => left.kind().or_else(|| right.kind()),
            Self::If(operands) => {
                let [_, then, otherwise] = &**operands;
                then.kind().or_else(|| otherwise.kind())
            }
            Self::Not(_)
            | Self::Exists(_)
            | Self::And(_)
            | Self::Or(_)
            | Self::Matches { .. }
            | Self::In(..) => Some(ColumnKind::Boolean),
        }
    }

    /// Computes the formula for a row of the table that it is bound to.
    pub fn evaluate(&self, table: &Table, row: usize) -> Result<Value, EvalError> {
        Ok(match self {
            Self::Value(value) => value.clone(),
            Self::Column(_) => Value::Null,
            Self::BoundColumn(index, _) => table.columns[*index].cells.get(row).clone(),
            Self::Not(operand) => match operand.evaluate_boolean(table, row)? {
                Some(value) => Value::Boolean(!value),
                None => Value::Null,
            },
            Self::Negate(operand) => match operand.evaluate(table, row)? {
                Value::Null => Value::Null,
                Value::Float(value) => Value::Float(-value),
                Value::Integer(value) => Value::Integer(value.wrapping_neg()),
                other => return Err(wrong_type(&other, "cannot be negative")),
            },
            Self::Exists(operand) => Value::Boolean(!operand.evaluate(table, row)?.is_null()),
            Self::And(operands) | Self::Or(operands) => {
                let Some((last, others)) = operands.split_last() else { return Ok(Value::Null) };
                // A true operand decides an `or`; a false or null one decides an `and`.
                let decisive = matches!(self, Self::Or(_));
                for operand in others {
                    if operand.evaluate_boolean(table, row)?.unwrap_or(false) == decisive {
                        return Ok(Value::Boolean(decisive));
                    }
                }
                // The last operand is returned as it is, even if it is null.
                last.evaluate_boolean(table, row)?.map_or(Value::Null, Value::Boolean)
            }
            Self::Binary(op, left, right) => {
                apply_operator(*op, &left.evaluate(table, row)?, &right.evaluate(table, row)?)?
            }
            Self::Matches { text, pattern, is_negated } => match text.evaluate(table, row)? {
                Value::Text(text) => Value::Boolean(pattern.is_match(&text) != *is_negated),
                Value::Null => Value::Null,
                other => return Err(wrong_type(&other, "matches nothing")),
            },
            Self::In(operand, set) => {
                let value = operand.evaluate(table, row)?;
                Value::Boolean(!value.is_null() && set.contains(&value))
            }
            Self::If(operands) => {
                let [test, then, otherwise] = &**operands;
                let holds = test.evaluate_boolean(table, row)? == Some(true);
                let branch = if holds { then } else { otherwise };
                branch.evaluate(table, row)?
            }
            Self::Convert(kind, operand) => convert(operand.evaluate(table, row)?, *kind)?,
        })
    }

    /// Computes a formula that must be a boolean, or null, which gives `None`.
    #[inline]
    pub fn evaluate_boolean(&self, table: &Table, row: usize) -> Result<Option<bool>, EvalError> {
        match self.evaluate(table, row)? {
            Value::Null => Ok(None),
            Value::Boolean(value) => Ok(Some(value)),
            other => Err(wrong_type(&other, "is not a boolean")),
        }
    }
}

/// Joins the operands of a filter with `and` or `or`, leaving out the constant ones.
fn simplify_filter(mut operands: Vec<Formula>, is_or: bool) -> Formula {
    // A true constant decides an `or`, and any other constant decides an `and`.
    let is_decisive =
        |operand: &Formula| matches!(operand, Formula::Value(value) if is_true(value) == is_or);
    if operands.iter().any(is_decisive) {
        return Formula::boolean(is_or);
    }

    operands.retain(|operand| !operand.is_constant());
    match operands.len() {
        0 => Formula::boolean(!is_or),
        1 => operands.remove(0),
        _ if is_or => Formula::Or(operands),
        _ => Formula::And(operands),
    }
}

fn wrong_type(value: &Value, complaint: &str) -> EvalError {
    EvalError::new(format!("{} {complaint}", describe(value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `int(v: "none")`, which fails.
    fn invalid_conversion() -> Formula {
        Formula::Convert(ColumnKind::Long, Box::new(Formula::Value(Value::Text("none".into()))))
    }

    fn value_of(formula: &Formula) -> Option<Value> {
        let table = Table::default();
        formula.bind(&table, UsedAs::Value).and_then(|bound| bound.evaluate(&table, 0)).ok()
    }

    #[test]
    fn a_branch_fails_only_if_it_is_taken() {
        for (is_taken, expected) in [(false, Some(Value::Boolean(true))), (true, None)] {
            let parts = [Formula::boolean(is_taken), invalid_conversion(), Formula::boolean(true)];
            assert_eq!(value_of(&Formula::If(Box::new(parts))), expected);
        }
    }

    #[test]
    fn an_operand_fails_only_if_it_is_reached() {
        let operands = vec![Formula::boolean(true), invalid_conversion()];
        assert_eq!(value_of(&Formula::Or(operands.clone())), Some(Value::Boolean(true)));
        assert_eq!(value_of(&Formula::And(operands)), None);
    }
}
