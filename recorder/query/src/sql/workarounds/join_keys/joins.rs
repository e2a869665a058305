//! Turns `USING` and `NATURAL` into `ON`, and finds the columns of the joins.
//!
//! Such a join merges the two columns of each *key* into one, whose value comes from whichever side
//! has the row. A *chain* is one comma-separated item of `FROM`: a relation and the joins after it.

use datafusion::common::{Result, plan_err};
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, JoinConstraint, JoinOperator, ObjectName, TableAlias, TableFactor,
    TableWithJoins, Value,
};

use super::columns::{OutputColumn, RelationColumns, normalized, quoted};
use super::references;
use crate::sql::macros::binary;

/// Which sides a join has columns of, and which of them has the key in every row.
#[derive(Clone, Copy, PartialEq)]
enum JoinKind {
    InnerOrLeft,
    Right,
    Full,
    /// A semi or anti join that returns rows of its left side.
    OnlyLeft,
    /// A semi or anti join that returns rows of its right side.
    OnlyRight,
}

fn kind_and_constraint(operator: &mut JoinOperator) -> Option<(JoinKind, &mut JoinConstraint)> {
    use JoinOperator as Op;
    Some(match operator {
        Op::Join(constraint)
        | Op::Inner(constraint)
        | Op::Left(constraint)
        | Op::LeftOuter(constraint)
        | Op::CrossJoin(constraint) => (JoinKind::InnerOrLeft, constraint),
        Op::Right(constraint) | Op::RightOuter(constraint) => (JoinKind::Right, constraint),
        Op::FullOuter(constraint) => (JoinKind::Full, constraint),
        Op::Semi(constraint)
        | Op::LeftSemi(constraint)
        | Op::Anti(constraint)
        | Op::LeftAnti(constraint) => (JoinKind::OnlyLeft, constraint),
        Op::RightSemi(constraint) | Op::RightAnti(constraint) => (JoinKind::OnlyRight, constraint),
        _ => return None,
    })
}

/// Whether a chain of joins has `USING` or `NATURAL`.
pub(super) fn has_named_keys(chain: &TableWithJoins) -> bool {
    has_named_keys_in(chain, |_| true)
}

/// Whether a chain has `USING` or `NATURAL` in a join whose kind passes a test.
fn has_named_keys_in(chain: &TableWithJoins, test: fn(JoinKind) -> bool) -> bool {
    for join in &chain.joins {
        let mut operator = join.join_operator.clone();
        if let Some((kind, constraint)) = kind_and_constraint(&mut operator)
            && matches!(constraint, JoinConstraint::Using(_) | JoinConstraint::Natural)
            && test(kind)
        {
            return true;
        }
    }

    let mut relations = chain.joins.iter().map(|join| &join.relation).chain([&chain.relation]);
    relations.any(|relation| match relation {
        TableFactor::NestedJoin { table_with_joins, .. } => {
            has_named_keys_in(table_with_joins, test)
        }
        _ => false,
    })
}

pub(super) struct RewrittenFrom {
    pub chains: Vec<TableWithJoins>,
    /// What `*` stands for.
    pub columns: Vec<OutputColumn>,
    /// The columns of all relations, before any key is merged.
    pub relation_columns: Vec<OutputColumn>,
}

/// Rewrites a copy of `FROM`. If a relation cannot be planned on its own, `None` leaves the
/// statement to the planner, which has a better view of its mistakes and outer queries.
pub(super) fn rewrite(
    from: &[TableWithJoins],
    relations: &RelationColumns<'_>,
) -> Result<Option<RewrittenFrom>> {
    let mut rewriter = JoinRewriter {
        relations,
        relation_columns: Vec::new(),
        alias_count: 0,
        has_unknown_relation: false,
    };
    let mut rewritten = from.to_vec();
    let mut columns = Vec::new();
    for chain in &mut rewritten {
        match rewriter.rewrite_chain(chain) {
            Ok(chain_columns) => columns.extend(chain_columns),
            Err(_) if rewriter.has_unknown_relation && !from.iter().any(needs_right_key) => {
                return Ok(None);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(Some(RewrittenFrom {
        chains: rewritten,
        columns,
        relation_columns: rewriter.relation_columns,
    }))
}

/// Whether a key may have its value only on the right side. The planner would get that wrong, so
/// such a chain is never left to it.
fn needs_right_key(chain: &TableWithJoins) -> bool {
    has_named_keys_in(chain, |kind| matches!(kind, JoinKind::Right | JoinKind::Full))
}

struct JoinRewriter<'a> {
    relations: &'a RelationColumns<'a>,
    relation_columns: Vec<OutputColumn>,
    /// The number of subqueries that were given an alias.
    alias_count: usize,
    /// The columns of some relation could not be found.
    has_unknown_relation: bool,
}

impl JoinRewriter<'_> {
    fn rewrite_chain(&mut self, chain: &mut TableWithJoins) -> Result<Vec<OutputColumn>> {
        let mut left = self.rewrite_relation(&mut chain.relation)?;
        for join in &mut chain.joins {
            let right = self.rewrite_relation(&mut join.relation)?;
            left = match kind_and_constraint(&mut join.join_operator) {
                Some((kind, constraint)) => join_columns(left, right, kind, constraint)?,
                None => [left, right].concat(),
            };
        }
        Ok(left)
    }

    fn rewrite_relation(&mut self, relation: &mut TableFactor) -> Result<Vec<OutputColumn>> {
        match relation {
            TableFactor::NestedJoin { table_with_joins, alias: None } => {
                return self.rewrite_chain(table_with_joins);
            }
            TableFactor::NestedJoin { table_with_joins, .. }
                if has_named_keys(table_with_joins) =>
            {
                return plan_err!(
                    "a join with USING or NATURAL cannot have an alias: write (SELECT * FROM a JOIN b USING (…)) AS name"
                );
            }
            _ => {}
        }

        let planned = self.relations.of(relation);
        self.has_unknown_relation |= planned.is_err();
        let mut columns = planned?;

        // `ON` must tell the sides apart, so a subquery without a name gets one.
        let lacks_table = columns.iter().any(|column| column.sources[0].relation.is_none());
        if lacks_table && let TableFactor::Derived { alias: alias @ None, .. } = relation {
            self.alias_count += 1;
            let name = quoted(&format!("subquery {}", self.alias_count));
            *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
            columns = self.relations.of(relation)?;
        }
        self.relation_columns.extend(columns.iter().cloned());
        Ok(columns)
    }
}

/// The columns of a join, whose constraint becomes `ON`. A key has the position of the left side's
/// column.
fn join_columns(
    mut left: Vec<OutputColumn>,
    mut right: Vec<OutputColumn>,
    kind: JoinKind,
    constraint: &mut JoinConstraint,
) -> Result<Vec<OutputColumn>> {
    let mut keys: Vec<String> = match constraint {
        JoinConstraint::Using(names) => names.iter().map(key_name).collect(),
        JoinConstraint::Natural => common_names(&left, &right),
        JoinConstraint::On(condition) => {
            references::replace_keys(condition, &[&left[..], &right[..]].concat());
            Vec::new()
        }
        JoinConstraint::None => Vec::new(),
    };
    // An as-of join repeats its last key, and is planned from its constraint as it is.
    let written_keys = keys.len();
    keys.dedup();
    let is_as_of = keys.len() < written_keys;

    let mut conditions = Vec::new();
    for key in &keys {
        conditions.push(merge_key(key, &mut left, &mut right, kind)?);
    }
    let condition =
        conditions.into_iter().reduce(|earlier, next| binary(earlier, BinaryOperator::And, next));
    match condition {
        Some(condition) if !is_as_of => *constraint = JoinConstraint::On(condition),
        // Without common columns, an outer join still keeps its rows if the other side has none.
        None if *constraint == JoinConstraint::Natural => {
            *constraint = JoinConstraint::On(Expr::value(Value::Boolean(true)));
        }
        _ => {}
    }

    Ok(match kind {
        JoinKind::OnlyLeft => left,
        JoinKind::OnlyRight => right,
        _ => [left, right].concat(),
    })
}

/// Merges the right side's column of a key into the left side's. Returns the condition that the two
/// are equal.
fn merge_key(
    key: &str,
    left: &mut [OutputColumn],
    right: &mut Vec<OutputColumn>,
    kind: JoinKind,
) -> Result<Expr> {
    let left_position = position(left, key, "left")?;
    let right_position = position(right, key, "right")?;
    let merged = &mut left[left_position];
    let condition = binary(merged.value(), BinaryOperator::Eq, right[right_position].value());

    merged.is_key = true;
    match kind {
        JoinKind::OnlyLeft | JoinKind::OnlyRight => {}
        JoinKind::InnerOrLeft => {
            right.remove(right_position);
        }
        JoinKind::Right => merged.sources = right.remove(right_position).sources,
        JoinKind::Full => merged.sources.extend(right.remove(right_position).sources),
    }
    Ok(condition)
}

/// The column that `USING` names. A name of several parts is one column, since a nested member of a
/// topic has dots in its name.
fn key_name(name: &ObjectName) -> String {
    let parts = name.0.iter().filter_map(|part| part.as_ident()).map(normalized);
    parts.collect::<Vec<_>>().join(".")
}

fn common_names(left: &[OutputColumn], right: &[OutputColumn]) -> Vec<String> {
    let visible = right.iter().filter(|column| !column.is_hidden);
    let common = visible
        .filter(|column| left.iter().any(|other| !other.is_hidden && other.name == column.name));
    common.map(|column| column.name.clone()).collect()
}

/// Finds the column of this name, or else the one that differs in case alone.
fn position(columns: &[OutputColumn], key: &str, side: &str) -> Result<usize> {
    let has_exact = columns.iter().any(|column| column.name == key);
    let mut found = columns.iter().enumerate().filter(|(_, column)| {
        if has_exact { column.name == key } else { column.name.eq_ignore_ascii_case(key) }
    });
    match (found.next(), found.next()) {
        (Some((position, _)), None) => Ok(position),
        (None, _) => plan_err!("the {side} side of the join has no column {key} for USING"),
        (Some(_), Some(_)) => {
            plan_err!(
                "the {side} side of the join has several columns {key}: write ON, and name their tables"
            )
        }
    }
}
