//! Checks the clauses of a call, such as `DISTINCT`, `FILTER`, `OVER` and `IGNORE NULLS`.
//!
//! The planner silently drops those that do not fit the function's kind: scalar, aggregate or
//! window function. Here they are refused. The patterns name every field of the syntax tree, so
//! that a new one fails to compile.

use datafusion::common::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::WindowFunctionDefinition;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawWindowExpr};
use datafusion::sql::sqlparser::ast::{
    DuplicateTreatment, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArgumentList, FunctionArguments, NullTreatment, ObjectName, ObjectNamePart,
};

use super::findings::SyntaxFindings;
use super::nodes::folded;
use super::query::check_sort_keys;
use super::refusal::{Checked, LEAVE_OUT, external, refuse, refuse_if};
use crate::error::QueryError;

/// The planner has these built in, so no registry lists them.
const BUILT_IN_SCALARS: [&str; 2] = ["unnest", "make_map"];

/// The aggregates that execute `DISTINCT`, refuse it themselves, or cannot tell repeated values
/// from single ones. Others ignore it.
const TAKE_DISTINCT: &str = "count sum avg mean min max median approx_median approx_distinct percentile_cont quantile_cont \
                             percentile_disc quantile_disc mode variance \
                             array_agg string_agg bit_and bit_or bit_xor bool_and bool_or first_value last_value \
                             stddev stddev_samp stddev_pop var var_samp var_sample var_pop var_population";

/// The window functions that return the value of another row, and can skip those with NULL.
const PICK_A_ROW: [&str; 5] = ["lag", "lead", "first_value", "last_value", "nth_value"];

/// The window functions that have no value to be NULL.
const RANK_ROWS: [&str; 6] =
    ["row_number", "rank", "dense_rank", "percent_rank", "cume_dist", "ntile"];

/// The clauses that only some kinds of function take.
#[derive(Default)]
struct CallModifiers {
    is_distinct: bool,
    has_order: bool,
    has_within_group: bool,
    has_filter: bool,
    has_over: bool,
    nulls: Option<NullTreatment>,
}

pub(super) fn check(
    call: &Function,
    state: &SessionState,
    findings: &mut SyntaxFindings,
) -> Checked {
    let Function {
        name,
        uses_odbc_syntax: _,
        parameters,
        args,
        filter,
        null_treatment,
        over,
        within_group,
    } = call;
    let name = function_name(name);
    if !matches!(parameters, FunctionArguments::None) {
        let remedy = "put all arguments in one pair of brackets, as in percentile_cont(x, 0.9)";
        return refuse(format_args!("{name}(…)(…)"), remedy);
    }
    check_sort_keys(within_group)?;

    let mut modifiers = CallModifiers {
        has_within_group: !within_group.is_empty(),
        has_filter: filter.is_some(),
        has_over: over.is_some(),
        nulls: *null_treatment,
        ..CallModifiers::default()
    };
    match args {
        FunctionArguments::None => {}
        FunctionArguments::Subquery(_) => {
            return refuse(format_args!("{name}(SELECT …)"), "write (SELECT array_agg(x) FROM …)");
        }
        FunctionArguments::List(FunctionArgumentList { duplicate_treatment, args, clauses }) => {
            modifiers.is_distinct = match duplicate_treatment {
                Some(DuplicateTreatment::Distinct) => true,
                Some(DuplicateTreatment::All) | None => false,
            };
            for clause in clauses {
                modifiers.add(clause, &name)?;
            }
            for argument in args {
                check_argument(argument, &name, &modifiers, findings)?;
            }
        }
    }
    modifiers.check(&name, state)
}

/// The name under which the planner looks the function up.
fn function_name(name: &ObjectName) -> String {
    if let [ObjectNamePart::Identifier(only)] = &name.0[..] {
        folded(only)
    } else {
        name.to_string()
    }
}

/// Refuses `*` as an argument, except in a plain `count`.
fn check_argument(
    argument: &FunctionArg,
    name: &str,
    modifiers: &CallModifiers,
    findings: &mut SyntaxFindings,
) -> Checked {
    let value = match argument {
        // The planner matches the names with the function's parameters, or refuses them.
        FunctionArg::Named { name: _, arg, operator: _ }
        | FunctionArg::ExprNamed { name: _, arg, operator: _ }
        | FunctionArg::Unnamed(arg) => arg,
    };
    match value {
        FunctionArgExpr::Expr(_) => return Ok(()),
        FunctionArgExpr::Wildcard => {}
        FunctionArgExpr::QualifiedWildcard(_) => findings.counts_rows_of_table = true,
        FunctionArgExpr::WildcardWithOptions(_) => {
            return refuse(format_args!("{name}(* …)"), "name the columns");
        }
    }
    if name != "count" {
        return refuse(format_args!("{name}(*)"), "name a column");
    }
    let remedy = "write SELECT count(*) FROM (SELECT DISTINCT * FROM …)";
    refuse_if(modifiers.is_distinct, "count(DISTINCT *)", remedy)
}

impl CallModifiers {
    /// Notes a clause within the brackets of a call, or refuses it.
    fn add(&mut self, clause: &FunctionArgumentClause, name: &str) -> Checked {
        let (keywords, remedy) = match clause {
            FunctionArgumentClause::IgnoreOrRespectNulls(nulls) => {
                self.nulls = Some(*nulls);
                return Ok(());
            }
            FunctionArgumentClause::OrderBy(keys) => {
                self.has_order = true;
                return check_sort_keys(keys);
            }
            FunctionArgumentClause::Limit(_) => ("LIMIT", "limit the rows in a subquery"),
            FunctionArgumentClause::OnOverflow(_) => ("ON OVERFLOW", LEAVE_OUT),
            FunctionArgumentClause::Having(_) => ("HAVING", "write arg_min or arg_max"),
            FunctionArgumentClause::Separator(_) => ("SEPARATOR", "write string_agg(x, ', ')"),
            FunctionArgumentClause::JsonNullClause(_) => ("ON NULL", LEAVE_OUT),
            FunctionArgumentClause::JsonReturningClause(_) => ("RETURNING", "CAST the result"),
        };
        refuse(format_args!("{keywords} in {name}(…)"), remedy)
    }

    /// Looks the function up in the planner's order. The planner reports an unknown one.
    fn check(&self, name: &str, state: &SessionState) -> Checked {
        let is_scalar = state.scalar_functions().contains_key(name)
            || state.higher_order_functions().contains_key(name)
            || BUILT_IN_SCALARS.contains(&name);
        if is_scalar {
            return self.check_scalar(name);
        }

        let aggregate = state.aggregate_functions().get(name);
        if aggregate.is_none() && !state.window_functions().contains_key(name) {
            return Ok(());
        }
        if aggregate.is_none() && !self.has_over {
            return Err(QueryError::Plan(format!(
                "{name} needs ordered rows: write {name}(…) OVER (PARTITION BY point ORDER BY time)"
            )));
        }
        if aggregate.is_none() && self.has_filter {
            return refuse_filter(name);
        }

        // The planner would take the key of the order for the value.
        if self.has_order
            && aggregate.is_some_and(|function| function.supports_within_group_clause())
        {
            let remedy = format!("write {name}(0.5) WITHIN GROUP (ORDER BY x)");
            return refuse(format_args!("ORDER BY in {name}(…)"), &remedy);
        }
        if self.is_distinct && !TAKE_DISTINCT.split(' ').any(|known| known == name) {
            let remedy = "remove repeated rows in a subquery with SELECT DISTINCT";
            return refuse(format_args!("DISTINCT in {name}(…)"), remedy);
        }

        let handles_nulls = PICK_A_ROW.contains(&name)
            || aggregate.is_some_and(|function| function.supports_null_handling_clause());
        // Without OVER, the planner checks this itself.
        if handles_nulls || !self.has_over {
            return Ok(());
        }
        self.check_null_treatment(name)
    }

    /// Checks `IGNORE NULLS` or `RESPECT NULLS` on a window call that would not execute it.
    fn check_null_treatment(&self, name: &str) -> Checked {
        match self.nulls {
            None => Ok(()),
            // All other functions of a value skip NULL anyway.
            Some(NullTreatment::IgnoreNulls) if !RANK_ROWS.contains(&name) => Ok(()),
            Some(nulls @ (NullTreatment::IgnoreNulls | NullTreatment::RespectNulls)) => {
                refuse(format_args!("{nulls} on {name}"), LEAVE_OUT)
            }
        }
    }

    fn check_scalar(&self, name: &str) -> Checked {
        let Self { is_distinct, has_order, has_within_group, has_filter, has_over, nulls } = *self;
        let clauses = [
            (has_filter, "FILTER"),
            (has_over, "OVER"),
            (has_within_group, "WITHIN GROUP"),
            (is_distinct, "DISTINCT"),
            (has_order, "ORDER BY"),
            (nulls.is_some(), "IGNORE NULLS or RESPECT NULLS"),
        ];
        let Some((_, clause)) = clauses.iter().find(|(is_present, _)| *is_present) else {
            return Ok(());
        };
        Err(QueryError::Plan(format!(
            "{name} takes no {clause}, since it is neither an aggregate nor a window function\n  \
             hint: move {clause} to the aggregate, as in round(avg(x) FILTER (WHERE x > 0), 2) or round(sum(x) OVER (ORDER BY time))"
        )))
    }
}

fn refuse_filter<T>(window_function: &str) -> Checked<T> {
    let remedy = "filter the rows with WHERE, or pass CASE WHEN … THEN value END";
    refuse(format_args!("FILTER on {window_function}(…) OVER"), remedy)
}

/// Refuses the clauses that only an aggregate executes. Some names stand for an aggregate or not,
/// depending on the call's frame.
#[derive(Debug)]
pub(super) struct WindowModifiers;

impl ExprPlanner for WindowModifiers {
    fn plan_window(&self, call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        if let WindowFunctionDefinition::WindowUDF(function) = &call.func_def {
            let name = function.name();
            if call.filter.is_some() {
                return refuse_filter(name).map_err(external);
            }
            if call.distinct {
                return refuse(format_args!("DISTINCT in {name}(…) OVER"), LEAVE_OUT)
                    .map_err(external);
            }
        }
        Ok(PlannerResult::Original(call))
    }
}
