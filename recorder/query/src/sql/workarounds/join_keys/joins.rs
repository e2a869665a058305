//! Turns `USING` and `NATURAL` into `ON`, and finds the columns of the joins.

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
    OnlyLeft,
    OnlyRight,
}

fn parts(operator: &mut JoinOperator) -> Option<(JoinKind, &mut JoinConstraint)> {
    use JoinOperator as Op;
    Some(match operator {
        Op::Join(it) | Op::Inner(it) | Op::Left(it) | Op::LeftOuter(it) | Op::CrossJoin(it) => {
            (JoinKind::InnerOrLeft, it)
        }
        Op::Right(it) | Op::RightOuter(it) => (JoinKind::Right, it),
        Op::FullOuter(it) => (JoinKind::Full, it),
        Op::Semi(it) | Op::LeftSemi(it) | Op::Anti(it) | Op::LeftAnti(it) => {
            (JoinKind::OnlyLeft, it)
        }
        Op::RightSemi(it) | Op::RightAnti(it) => (JoinKind::OnlyRight, it),
        _ => return None,
    })
}

/// Whether a chain of joins has `USING` or `NATURAL`.
pub(super) fn has_named_keys(chain: &TableWithJoins) -> bool {
    has_join(chain, |_| true)
}

/// Whether a chain has `USING` or `NATURAL` in a join whose kind passes a test.
fn has_join(chain: &TableWithJoins, test: fn(JoinKind) -> bool) -> bool {
    let is_found = chain.joins.iter().any(|join| {
        let mut operator = join.join_operator.clone();
        matches!(parts(&mut operator), Some((kind, JoinConstraint::Using(_) | JoinConstraint::Natural)) if test(kind))
    });
    let mut relations = chain.joins.iter().map(|join| &join.relation).chain([&chain.relation]);
    is_found
        || relations.any(|relation| {
            matches!(relation, TableFactor::NestedJoin { table_with_joins, .. } if has_join(table_with_joins, test))
        })
}

pub(super) struct RewrittenFrom {
    pub chains: Vec<TableWithJoins>,
    /// What `*` stands for.
    pub columns: Vec<OutputColumn>,
    /// The columns of all relations, before any key is merged.
    pub relation_columns: Vec<OutputColumn>,
}

/// `None` leaves the statement to the planner, which has a better view of its mistakes and outer queries.
pub(super) fn rewrite(
    from: &[TableWithJoins],
    relations: &RelationColumns<'_>,
) -> Result<Option<RewrittenFrom>> {
    let mut rewriter = JoinRewriter {
        relations,
        relation_columns: Vec::new(),
        aliases: 0,
        has_unknown_relation: false,
    };
    let mut rewritten = from.to_vec();
    let mut columns = Vec::new();
    for chain in &mut rewritten {
        match rewriter.chain(chain) {
            Ok(more) => columns.extend(more),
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

fn needs_right_key(chain: &TableWithJoins) -> bool {
    has_join(chain, |kind| matches!(kind, JoinKind::Right | JoinKind::Full))
}

struct JoinRewriter<'a> {
    relations: &'a RelationColumns<'a>,
    relation_columns: Vec<OutputColumn>,
    /// The number of subqueries that were given an alias.
    aliases: usize,
    has_unknown_relation: bool,
}

impl JoinRewriter<'_> {
    fn chain(&mut self, chain: &mut TableWithJoins) -> Result<Vec<OutputColumn>> {
        let mut left = self.relation(&mut chain.relation)?;
        for join in &mut chain.joins {
            let right = self.relation(&mut join.relation)?;
            left = match parts(&mut join.join_operator) {
                Some((kind, constraint)) => join_columns(left, right, kind, constraint)?,
                None => [left, right].concat(),
            };
        }
        Ok(left)
    }

    fn relation(&mut self, relation: &mut TableFactor) -> Result<Vec<OutputColumn>> {
        match relation {
            TableFactor::NestedJoin { table_with_joins, alias: None } => {
                return self.chain(table_with_joins);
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
        let mut columns =
            self.relations.of(relation).inspect_err(|_| self.has_unknown_relation = true)?;
        let lacks_table = columns.iter().any(|column| column.sources[0].relation.is_none());
        if lacks_table && let TableFactor::Derived { alias: alias @ None, .. } = relation {
            self.aliases += 1;
            let name = quoted(&format!("subquery {}", self.aliases));
            *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
            columns = self.relations.of(relation)?;
        }
        self.relation_columns.extend(columns.iter().cloned());
        Ok(columns)
    }
}

/// The columns of a join, whose constraint becomes `ON`. A key has the position of the left side's column.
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
        let left_position = position(&left, key, "left")?;
        let right_position = position(&right, key, "right")?;
        let merged = &mut left[left_position];
        conditions.push(binary(merged.value(), BinaryOperator::Eq, right[right_position].value()));
        merged.is_key = true;
        match kind {
            JoinKind::OnlyLeft | JoinKind::OnlyRight => {}
            JoinKind::InnerOrLeft => drop(right.remove(right_position)),
            JoinKind::Right => merged.sources = right.remove(right_position).sources,
            JoinKind::Full => merged.sources.extend(right.remove(right_position).sources),
        }
    }
    let condition =
        conditions.into_iter().reduce(|all, next| binary(all, BinaryOperator::And, next));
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

/// A member of a topic has dots in its name.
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
