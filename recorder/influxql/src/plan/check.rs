//! Checks the columns of a `SELECT` before its names are resolved: which functions and columns can
//! be combined, and with which arguments. Later steps rely on the argument counts checked here.
//!
//! An *aggregate* such as `mean()` computes a value from the rows of a window. A *selector* such as
//! `max()` picks one of these rows, so other fields and tags can be selected with it. A
//! *transformation* such as `derivative()` computes a value from a row and those before it. A
//! *wildcard* is `*` or a regular expression.

use std::ops::RangeInclusive;

use crate::error::QueryError;
use crate::formula::ScalarFunction;
use crate::statement::{Expr, Fill, Literal, Selected};

/// The other clauses of a statement, as far as they restrict its columns.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SelectClauses {
    /// The statement's own GROUP BY or that of an outer query has a `time(…)`.
    pub has_windows: bool,
    /// The statement's own GROUP BY has a `time(…)`.
    pub has_own_windows: bool,
    pub fill: Fill,
    pub limit: usize,
}

/// What the columns checked so far consist of.
#[derive(Debug, Default)]
struct ColumnUsage {
    /// The number of aggregates, selectors and transformations.
    call_count: usize,
    /// A field or tag stands outside of these functions.
    has_bare_names: bool,
    /// Some function does not pick a single row.
    has_aggregate: bool,
    /// A `distinct()` stands outside of `count()` and transformations.
    has_outer_distinct: bool,
    /// The name of the function, if there is a `top()` or `bottom()`.
    top_or_bottom: Option<String>,
}

/// Where an expression stands in its column.
#[derive(Clone, Copy, Default)]
struct ExprPosition {
    /// It is inside an operand of a binary operator, where a wildcard cannot be expanded.
    in_calculation: bool,
    in_transformation: bool,
}

type CheckResult = Result<(), QueryError>;

fn invalid(message: impl Into<String>, help: impl Into<String>) -> CheckResult {
    Err(QueryError::new(message, help))
}

/// Rejects columns that cannot be combined.
pub(crate) fn check_columns(selected: &[Selected], clauses: SelectClauses) -> CheckResult {
    let mut usage = ColumnUsage::default();
    for column in selected {
        usage.check_expr(&column.expr, clauses, ExprPosition::default())?;
    }
    if selected.is_empty() {
        return invalid(
            "only the time is selected",
            "select at least one field: time is always included",
        );
    }
    usage.check_combination(clauses)
}

impl ColumnUsage {
    fn check_combination(&self, clauses: SelectClauses) -> CheckResult {
        if let Some(name) = &self.top_or_bottom
            && self.call_count > 1
        {
            return invalid(
                format!("{name}() cannot be combined with other functions"),
                "send two queries, or put one of them into a subquery",
            );
        }
        if self.call_count == 0 {
            if matches!(clauses.fill, Fill::None | Fill::Linear) {
                return invalid(
                    "this fill() needs a function",
                    "leave it out, or write mean(field)",
                );
            }
            if clauses.has_own_windows {
                return invalid(
                    "GROUP BY time(…) needs a function",
                    "write mean(field) or another one",
                );
            }
        }
        if self.has_outer_distinct && (self.call_count != 1 || self.has_bare_names) {
            return invalid("distinct() cannot be combined with other columns", "select it alone");
        }
        if self.has_bare_names && self.has_aggregate {
            return invalid(
                "fields and tags cannot be combined with aggregate functions",
                "give each field a function, or group by the tag",
            );
        }
        if self.has_bare_names && self.call_count > 1 {
            return invalid(
                "fields and tags can be combined with one function only: they come from the row it selects",
                "select each function in a query of its own",
            );
        }
        Ok(())
    }

    fn check_expr(
        &mut self,
        expr: &Expr,
        clauses: SelectClauses,
        position: ExprPosition,
    ) -> CheckResult {
        match expr {
            Expr::Name(_) => self.has_bare_names = true,
            Expr::Star(_) | Expr::Pattern(_) if !position.in_calculation => {
                self.has_bare_names = true
            }
            Expr::Star(_) | Expr::Pattern(_) => return reject_wildcard(expr),
            Expr::Literal(_) => {
                return invalid(
                    format!("the column `{expr}` has no field"),
                    "select a field or a function of one",
                );
            }
            Expr::Binary(_, left, right) => {
                let position = ExprPosition { in_calculation: true, ..position };
                for side in [left, right] {
                    if !matches!(**side, Expr::Literal(_)) {
                        self.check_expr(side, clauses, position)?;
                    }
                }
            }
            Expr::Call(name, args) => match ScalarFunction::named(name) {
                Some(function) => {
                    check_arity(name, args, function.arity()..=function.arity())?;
                    for arg in args {
                        if !matches!(arg, Expr::Literal(_)) {
                            self.check_expr(arg, clauses, position)?;
                        }
                    }
                }
                None => return self.check_call(name, args, clauses, position),
            },
        }
        Ok(())
    }

    /// Checks an aggregate, a selector or a transformation.
    fn check_call(
        &mut self,
        name: &str,
        args: &[Expr],
        clauses: SelectClauses,
        position: ExprPosition,
    ) -> CheckResult {
        self.call_count += 1;
        match name {
            "min" | "max" | "first" | "last" => {
                check_arity(name, args, 1..=1)?;
                self.check_field(name, &args[0], position)
            }
            "count" | "sum" | "mean" | "median" | "mode" | "stddev" | "sketch" | "spread" => {
                self.has_aggregate = true;
                check_arity(name, args, 1..=1)?;
                match &args[0] {
                    Expr::Call(inner, args) if name == "count" && inner == "distinct" => {
                        check_distinct(args)
                    }
                    field => self.check_field(name, field, position),
                }
            }
            "percentile" => {
                check_arity(name, args, 2..=2)?;
                if !matches!(args[1], Expr::Literal(Literal::Integer(_) | Literal::Float(_))) {
                    return invalid("percentile() expects a number", "write percentile(field, 95)");
                }
                self.check_field(name, &args[0], position)
            }
            "distinct" => {
                self.has_aggregate = true;
                self.has_outer_distinct |= !position.in_transformation;
                check_distinct(args)
            }
            "top" | "bottom" => self.check_top_or_bottom(name, args, clauses),
            "integral" => {
                self.has_aggregate = true;
                check_arity(name, args, 1..=2)?;
                check_unit(name, args)?;
                self.check_field(name, &args[0], position)
            }
            "moving_average" => {
                check_arity(name, args, 2..=2)?;
                if !matches!(args[1], Expr::Literal(Literal::Integer(2..))) {
                    return invalid(
                        "moving_average() expects the number of rows, at least 2",
                        "write moving_average(field, 5)",
                    );
                }
                self.check_transformation(name, args, clauses, position)
            }
            "derivative" | "non_negative_derivative" | "elapsed" => {
                check_arity(name, args, 1..=2)?;
                check_unit(name, args)?;
                self.check_transformation(name, args, clauses, position)
            }
            "difference" | "non_negative_difference" | "cumulative_sum" => {
                check_arity(name, args, 1..=1)?;
                self.check_transformation(name, args, clauses, position)
            }
            _ => reject_unknown_function(name),
        }
    }

    /// Checks the input of a transformation: a function of each window, or else a plain field.
    fn check_transformation(
        &mut self,
        name: &str,
        args: &[Expr],
        clauses: SelectClauses,
        position: ExprPosition,
    ) -> CheckResult {
        self.has_aggregate = true;
        match &args[0] {
            Expr::Call(inner, args) if ScalarFunction::named(inner).is_none() => {
                if !clauses.has_windows {
                    return invalid(
                        format!("{name}({inner}()) needs windows"),
                        "add GROUP BY time(…), or leave out the inner function",
                    );
                }
                let position = ExprPosition { in_transformation: true, ..position };
                self.check_call(inner, args, clauses, position)
            }
            field => {
                if clauses.has_own_windows {
                    return invalid(
                        format!("with GROUP BY time(…) {name}() expects a function inside"),
                        format!("write {name}(mean(field))"),
                    );
                }
                self.check_field(name, field, position)
            }
        }
    }

    fn check_top_or_bottom(
        &mut self,
        name: &str,
        args: &[Expr],
        clauses: SelectClauses,
    ) -> CheckResult {
        if self.top_or_bottom.is_some() {
            self.call_count += 1;
        }
        self.top_or_bottom = Some(name.to_owned());

        let help = format!("write {name}(field, 3) or {name}(field, tag, 3)");
        let count = match args.last() {
            Some(Expr::Literal(Literal::Integer(count @ 1..))) if args.len() > 1 => *count,
            _ => return invalid(format!("{name}() expects the number of rows at its end"), help),
        };
        if clauses.limit > 0 && count as usize > clauses.limit {
            return invalid(
                format!("{name}() gives {count} rows, LIMIT only lets {} through", clauses.limit),
                "make both the same",
            );
        }

        // The tags between the field and the count become columns of their own.
        self.has_bare_names |= args.len() > 2;
        match args[..args.len() - 1].iter().find(|arg| arg.as_name().is_none()) {
            Some(arg) => invalid(format!("{name}() expects fields and tags, not `{arg}`"), help),
            None => Ok(()),
        }
    }

    /// Checks the argument that a function reads: a field, or a wildcard for several.
    fn check_field(&mut self, function: &str, arg: &Expr, position: ExprPosition) -> CheckResult {
        match arg {
            Expr::Name(_) => Ok(()),
            Expr::Star(_) | Expr::Pattern(_) if !position.in_calculation => {
                self.has_aggregate = true;
                Ok(())
            }
            Expr::Star(_) | Expr::Pattern(_) => reject_wildcard(arg),
            _ => invalid(
                format!("{function}() expects a field, not `{arg}`"),
                "calculate in a subquery: SELECT mean(x) FROM (SELECT a + b AS x FROM …)",
            ),
        }
    }
}

fn reject_wildcard(expr: &Expr) -> CheckResult {
    invalid(format!("`{expr}` cannot be used in a calculation"), "name the fields one by one")
}

fn check_distinct(args: &[Expr]) -> CheckResult {
    check_arity("distinct", args, 1..=1)?;
    match &args[0] {
        Expr::Name(_) => Ok(()),
        arg => invalid(format!("distinct() expects a field, not `{arg}`"), "write distinct(field)"),
    }
}

fn check_arity(name: &str, args: &[Expr], allowed: RangeInclusive<usize>) -> CheckResult {
    if allowed.contains(&args.len()) {
        return Ok(());
    }
    let (min, max) = allowed.into_inner();
    let wanted = if min == max { min.to_string() } else { format!("{min} or {max}") };
    let plural = if max == 1 { "" } else { "s" };
    invalid(
        format!("{name}() has {} arguments, not {wanted}", args.len()),
        format!("give it {wanted} argument{plural}"),
    )
}

/// Checks the duration that may be the second argument.
fn check_unit(name: &str, args: &[Expr]) -> CheckResult {
    match args.get(1) {
        None | Some(Expr::Literal(Literal::Duration(1..))) => Ok(()),
        Some(other) => invalid(
            format!("`{other}` is not a unit of time for {name}()"),
            format!("write {name}(field, 1m)"),
        ),
    }
}

/// The functions that an error suggests, besides the scalar ones.
const FUNCTIONS: [&str; 23] = [
    "bottom",
    "count",
    "cumulative_sum",
    "derivative",
    "difference",
    "distinct",
    "elapsed",
    "first",
    "integral",
    "last",
    "max",
    "mean",
    "median",
    "min",
    "mode",
    "moving_average",
    "non_negative_derivative",
    "non_negative_difference",
    "percentile",
    "spread",
    "stddev",
    "sum",
    "top",
];

fn reject_unknown_function(name: &str) -> CheckResult {
    let known = FUNCTIONS.iter().copied().chain(ScalarFunction::ALL.iter().map(|(name, _)| *name));
    let help = match tidewire_text::suggest::nearest(name, known) {
        Some(near) => format!("did you mean {near}()?"),
        None => format!("there are {} and those of one value, such as abs", FUNCTIONS.join(", ")),
    };
    invalid(format!("there is no function {name}()"), help)
}
