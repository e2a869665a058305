//! Passes, translates or refuses the tables and joins of `FROM`.
//!
//! The patterns name every variant and field of the syntax tree, so that a new one fails to
//! compile. `field: _` says that the planner executes the field, or that it is only spelling.

use datafusion::sql::sqlparser::ast::{
    FunctionArg, FunctionArgExpr, Join, JoinConstraint, JoinOperator, TableAlias,
    TableAliasColumnDef, TableFactor, TableFunctionArgs, TableWithJoins,
};

use super::findings::SyntaxFindings;
use super::refusal::{Checked, LEAVE_OUT, refuse, refuse_if};

pub(super) const UNNEST_REMEDY: &str = "write FROM t, unnest(list) AS element";
pub(super) const PIVOT_REMEDY: &str =
    "write an aggregate for each column, such as avg(x) FILTER (WHERE point = 'a') AS a";
pub(super) const UNPIVOT_REMEDY: &str = "write a SELECT for each column, joined by UNION ALL";
const NUMBERING_REMEDY: &str = "select unnest(list) beside unnest(generate_series(1, array_length(list))) to number the elements";

pub(super) fn check(factor: &mut TableFactor, findings: &mut SyntaxFindings) -> Checked {
    let alias = match factor {
        TableFactor::Table {
            name: _,
            alias,
            args,
            with_hints,
            version,
            with_ordinality,
            partitions,
            json_path,
            // `SamplePlanner` executes or refuses it.
            sample: _,
            index_hints,
        } => {
            if let Some(TableFunctionArgs { args, settings }) = args {
                check_arguments(args)?;
                refuse_if(settings.is_some(), "SETTINGS of a table function", LEAVE_OUT)?;
            }
            refuse_if(!with_hints.is_empty(), "WITH (…) after a table", LEAVE_OUT)?;
            refuse_if(!index_hints.is_empty(), "an index hint", LEAVE_OUT)?;
            refuse_if(version.is_some(), "reading an earlier version of a table", LEAVE_OUT)?;
            refuse_if(*with_ordinality, "WITH ORDINALITY", NUMBERING_REMEDY)?;
            refuse_if(!partitions.is_empty(), "PARTITION after a table", "select rows with WHERE")?;
            refuse_if(json_path.is_some(), "a path after a table", UNNEST_REMEDY)?;
            alias
        }
        TableFactor::Derived { lateral: _, subquery: _, alias, sample } => {
            refuse_if(
                sample.is_some(),
                "TABLESAMPLE of a subquery",
                super::sample::SAMPLE_TABLES_REMEDY,
            )?;
            alias
        }
        TableFactor::Function { lateral: _, name: _, args, with_ordinality, alias } => {
            check_arguments(args)?;
            refuse_if(*with_ordinality, "WITH ORDINALITY", NUMBERING_REMEDY)?;
            alias
        }
        TableFactor::UNNEST {
            alias,
            array_exprs: _,
            with_offset,
            with_offset_alias: _,
            with_ordinality,
        } => {
            refuse_if(*with_offset, "WITH OFFSET", NUMBERING_REMEDY)?;
            refuse_if(*with_ordinality, "WITH ORDINALITY", NUMBERING_REMEDY)?;
            alias
        }
        TableFactor::NestedJoin { table_with_joins, alias } => {
            check_joins(table_with_joins, findings)?;
            alias
        }
        // These are refused as a whole, whatever fields they get.
        TableFactor::TableFunction { .. } => {
            return refuse("TABLE(…)", "call the function directly in FROM");
        }
        TableFactor::JsonTable { .. } => return refuse("JSON_TABLE", UNNEST_REMEDY),
        TableFactor::OpenJsonTable { .. } => return refuse("OPENJSON", UNNEST_REMEDY),
        TableFactor::XmlTable { .. } => return refuse("XMLTABLE", "search text with regexp_match"),
        TableFactor::Pivot { .. } => return refuse("PIVOT", PIVOT_REMEDY),
        TableFactor::Unpivot { .. } => return refuse("UNPIVOT", UNPIVOT_REMEDY),
        TableFactor::MatchRecognize { .. } => {
            return refuse("MATCH_RECOGNIZE", "compare neighbouring rows with lag and lead");
        }
        TableFactor::SemanticView { .. } => return refuse("SEMANTIC_VIEW", "write a subquery"),
    };
    alias.as_ref().map_or(Ok(()), check_alias)
}

pub(super) fn check_alias(alias: &TableAlias) -> Checked {
    let TableAlias { explicit: _, name: _, columns, at } = alias;
    refuse_if(at.is_some(), "AT after an alias", NUMBERING_REMEDY)?;
    for TableAliasColumnDef { name: _, data_type } in columns {
        refuse_if(data_type.is_some(), "a type in the alias of a column", "CAST the column")?;
    }
    Ok(())
}

/// The planner would take named arguments by their position.
fn check_arguments(arguments: &[FunctionArg]) -> Checked {
    let is_plain =
        |argument: &FunctionArg| matches!(argument, FunctionArg::Unnamed(FunctionArgExpr::Expr(_)));
    refuse_if(
        !arguments.iter().all(is_plain),
        "a named argument or * in a table function",
        "give the values in their order",
    )
}

pub(super) fn check_joins(tables: &mut TableWithJoins, findings: &mut SyntaxFindings) -> Checked {
    let TableWithJoins { relation: _, joins } = tables;
    joins.iter_mut().try_for_each(|join| check_join(join, findings))
}

pub(super) fn check_join(join: &mut Join, findings: &mut SyntaxFindings) -> Checked {
    // GLOBAL asks to join with the rows of all shards, as each join does.
    let Join { relation: _, global: _, join_operator } = join;
    match join_operator {
        JoinOperator::Join(constraint)
        | JoinOperator::Inner(constraint)
        | JoinOperator::LeftSemi(constraint)
        | JoinOperator::RightSemi(constraint)
        | JoinOperator::LeftAnti(constraint)
        | JoinOperator::RightAnti(constraint) => check_constraint(constraint),
        JoinOperator::Left(constraint)
        | JoinOperator::LeftOuter(constraint)
        | JoinOperator::Right(constraint)
        | JoinOperator::RightOuter(constraint)
        | JoinOperator::FullOuter(constraint) => {
            findings.has_outer_join = true;
            check_constraint(constraint)
        }
        JoinOperator::CrossJoin(constraint) => refuse_if(
            !matches!(constraint, JoinConstraint::None),
            "CROSS JOIN with a condition",
            "write JOIN",
        ),
        JoinOperator::Semi(constraint) => {
            let constraint = std::mem::replace(constraint, JoinConstraint::None);
            *join_operator = JoinOperator::LeftSemi(constraint);
            Ok(())
        }
        JoinOperator::Anti(constraint) => {
            let constraint = std::mem::replace(constraint, JoinConstraint::None);
            *join_operator = JoinOperator::LeftAnti(constraint);
            Ok(())
        }
        JoinOperator::CrossApply => refuse("CROSS APPLY", "write CROSS JOIN LATERAL"),
        JoinOperator::OuterApply => refuse("OUTER APPLY", "write LEFT JOIN LATERAL … ON true"),
        // `rewrite` has translated the as-of joins of `FROM`, so this one is in a pipe.
        JoinOperator::AsOf { match_condition: _, constraint: _ } => {
            refuse("|> ASOF JOIN", "write the join in FROM")
        }
        JoinOperator::StraightJoin(_) => refuse("STRAIGHT_JOIN", "write JOIN"),
        JoinOperator::ArrayJoin | JoinOperator::LeftArrayJoin | JoinOperator::InnerArrayJoin => {
            refuse("ARRAY JOIN", UNNEST_REMEDY)
        }
    }
}

/// Accepts every constraint that exists today, and fails to compile when there is a new one.
fn check_constraint(constraint: &JoinConstraint) -> Checked {
    match constraint {
        // Without a condition, all rows match.
        JoinConstraint::On(_)
        | JoinConstraint::Using(_)
        | JoinConstraint::Natural
        | JoinConstraint::None => Ok(()),
    }
}
