//! Finds how a statement may refer to columns, which decides whether they can be bundled.
//!
//! A *bundle* is one struct column in place of many columns of a wide table, its *members*. The
//! planner cannot find a member by its name or its position, so both kinds of reference are
//! counted.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::Field;
use datafusion::catalog::information_schema::INFORMATION_SCHEMA;
use datafusion::sql::sqlparser::ast::{
    Expr, OrderBy, OrderByKind, Query, Select, SelectItem, Value, Visitor,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use crate::source::ColumnRole;
use crate::source::lists::list_type;
use crate::sql::syntax::nodes::literal;
use crate::sql::walk::{self, visit_expressions};

/// From this many columns on, a table or select list gets bundles. With fewer, the planner's
/// lookups take less than a millisecond.
pub const MIN_WIDE_COLUMNS: usize = 256;
pub const MIN_MEMBERS: usize = 2;

/// Whether a column may go into a bundle. Later steps of planning look for times, tags and lists,
/// even if the statement does not name them.
pub fn can_be_member(field: &Field, role: ColumnRole) -> bool {
    // A name with these characters may not come back from the statement's text as it is.
    let is_plain_name = !field.name().contains(['"', '\\']);
    matches!(role, ColumnRole::Field | ColumnRole::Derived)
        && list_type(field).is_none()
        && is_plain_name
}

/// How a query may refer to columns.
#[derive(Default)]
pub struct ColumnUsage {
    /// How often it has each word, in lower case. Not all words are names of columns, which does no
    /// harm.
    mentions: HashMap<String, usize>,
    pub has_wildcard: bool,
    /// The highest position by which it sorts, as in `ORDER BY 3`. No bundle may come before it.
    pub last_position: usize,
}

impl ColumnUsage {
    /// `None` if the query depends on the names of columns that it does not mention.
    pub fn of(query: &Query) -> Option<Self> {
        let mut usage = Self::default();
        if walk::visit(query, &mut usage).is_break() {
            return None;
        }

        // The tokens also have the names that are no expressions, as in USING and EXCLUDE.
        for token in Tokenizer::new(&GenericDialect, &query.to_string()).tokenize().ok()? {
            let Token::Word(word) = token else { continue };
            if word.keyword == Keyword::NATURAL {
                return None;
            }
            *usage.mentions.entry(word.value.to_lowercase()).or_default() += 1;
        }
        (usage.mentions_of(INFORMATION_SCHEMA) == 0).then_some(usage)
    }

    pub fn mentions_of(&self, name: &str) -> usize {
        self.mentions.get(&name.to_lowercase()).copied().unwrap_or_default()
    }
}

impl Visitor for ColumnUsage {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        // Pipe operators have select lists and orders of their own.
        if !query.pipe_operators.is_empty() {
            return ControlFlow::Break(());
        }
        if let Some(OrderBy { kind: OrderByKind::Expressions(keys), .. }) = &query.order_by {
            let positions = keys.iter().filter_map(|key| position_in(&key.expr));
            self.last_position = positions.fold(self.last_position, usize::max);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        self.has_wildcard |= select.projection.iter().any(|item| {
            matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))
        });
        ControlFlow::Continue(())
    }
}

/// The number in a sort key that names no column.
fn position_in(key: &Expr) -> Option<usize> {
    let mut position = None;
    let search = visit_expressions(key, |part| {
        if matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) {
            return ControlFlow::Break(());
        }
        if let Some(Value::Number(digits, _)) = literal(part) {
            position = position.max(digits.parse().ok());
        }
        ControlFlow::Continue(())
    });
    if search.is_break() { None } else { position }
}
