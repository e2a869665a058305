//! Resolves keys that name a column of the select list by its alias or its position.
//!
//! The planner does not look there for the keys of `DISTINCT ON`, of its `ORDER BY`, and of
//! `ROLLUP`. So each such key is replaced by a copy of its column's expression.

use datafusion::sql::sqlparser::ast::{Expr, SelectItem, Value};

use super::nodes::{folded, literal};
use super::refusal::{Checked, refuse};
use crate::error::QueryError;

/// The copies are made after the size of the statement has been checked, so their number is
/// limited.
const MAX_COPIES: usize = 64;

pub(super) struct SelectList<'a> {
    items: &'a [SelectItem],
    copies: usize,
}

impl<'a> SelectList<'a> {
    pub fn new(items: &'a [SelectItem]) -> Self {
        Self { items, copies: 0 }
    }

    /// An alias comes before a table's column of the same name, as in any `ORDER BY`.
    pub fn replace_alias_or_position(&mut self, key: &mut Expr) -> Checked {
        let Expr::Identifier(name) = key else { return self.replace_position(key) };
        let column = self.items.iter().find_map(|item| match item {
            SelectItem::ExprWithAlias { expr, alias } if folded(alias) == folded(name) => {
                Some(expr)
            }
            _ => None,
        });
        match column {
            Some(column) => self.copy(column, key),
            None => Ok(()),
        }
    }

    /// The planner would take a position for a constant.
    pub fn replace_position(&mut self, key: &mut Expr) -> Checked {
        let Some(Value::Number(digits, _)) = literal(key) else { return Ok(()) };
        let index = digits.parse::<usize>().ok().and_then(|position| position.checked_sub(1));
        // How many columns a `*` has is not known yet, so positions after it cannot be resolved.
        let mut before_wildcards = self.items.iter().map_while(expression);
        let Some(column) = index.and_then(|index| before_wildcards.nth(index)) else {
            return Err(QueryError::Plan(format!(
                "position {digits} is not a column that SELECT lists before any *\n  hint: write the column's name"
            )));
        };
        self.copy(column, key)
    }

    fn copy(&mut self, column: &Expr, key: &mut Expr) -> Checked {
        self.copies += 1;
        if self.copies > MAX_COPIES {
            let construct = format!("naming more than {MAX_COPIES} columns by position or alias");
            return refuse(construct, "select them in a subquery in FROM");
        }
        *key = column.clone();
        Ok(())
    }
}

fn expression(item: &SelectItem) -> Option<&Expr> {
    let (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, alias: _ }) = item
    else {
        return None;
    };
    Some(expr)
}
