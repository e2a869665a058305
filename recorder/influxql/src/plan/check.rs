//! Semantic checks: which functions and columns can be combined, and with which arguments.

use crate::error::QueryError;
use crate::formula::Math;
use crate::statement::{Expr, Fill, Literal, Selected};

/// What is known of a statement before its columns are checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Context {
    /// There is a `time(…)` in GROUP BY.
    pub windows: bool,
    /// It is inherited from the outer query.
    pub inherited: bool,
    pub fill: Fill,
    pub limit: usize,
}

#[derive(Debug, Default)]
struct ColumnUsage {
    calls: usize,
    /// Fields and tags beside functions.
    names: bool,
    /// A function that is not a selector.
    aggregate: bool,
    distinct: bool,
    /// `top` or `bottom`
    best: Option<String>,
}

type Checked = Result<(), QueryError>;

fn invalid(message: impl Into<String>, help: impl Into<String>) -> Checked {
    Err(QueryError::new(message, help))
}

/// Rejects columns that cannot be combined.
pub(crate) fn columns(selected: &[Selected], context: Context) -> Checked {
    let mut found = ColumnUsage::default();
    for column in selected {
        found.column(&column.expr, context, true)?;
    }
    if selected.is_empty() {
        return invalid(
            "only the time is selected",
            "select at least one field: time is always included",
        );
    }
    if let (Some(best), true) = (&found.best, found.calls > 1) {
        return invalid(
            format!("{best}() cannot be combined with other functions"),
            "send two queries, or put one of them into a subquery",
        );
    }
    if found.calls == 0 {
        if matches!(context.fill, Fill::None | Fill::Linear) {
            return invalid("this fill() needs a function", "leave it out, or write mean(field)");
        }
        if context.windows && !context.inherited {
            return invalid(
                "GROUP BY time(…) needs a function",
                "write mean(field) or another one",
            );
        }
    }
    if found.distinct && (found.calls != 1 || found.names) {
        return invalid("distinct() cannot be combined with other columns", "select it alone");
    }
    if found.names && found.aggregate {
        return invalid(
            "fields and tags cannot be combined with aggregate functions",
            "give each field a function, or group by the tag",
        );
    }
    if found.names && found.calls > 1 {
        return invalid(
            "fields and tags can be combined with one function only: they come from the row it selects",
            "select each function in a query of its own",
        );
    }
    Ok(())
}

impl ColumnUsage {
    fn column(&mut self, expr: &Expr, context: Context, several: bool) -> Checked {
        match expr {
            Expr::Name(_) => self.names = true,
            Expr::Star(_) | Expr::Pattern(_) if several => self.names = true,
            Expr::Star(_) | Expr::Pattern(_) => return no_pattern(expr),
            Expr::Literal(_) => {
                return invalid(
                    format!("the column `{expr}` has no field"),
                    "select a field or a function of one",
                );
            }
            Expr::Binary(_, left, right) => {
                for side in [left, right] {
                    if !matches!(**side, Expr::Literal(_)) {
                        self.column(side, context, false)?;
                    }
                }
            }
            Expr::Call(name, args) => match Math::named(name) {
                Some(math) => {
                    arity(name, args, math.arity(), math.arity())?;
                    for arg in args {
                        if !matches!(arg, Expr::Literal(_)) {
                            self.column(arg, context, several)?;
                        }
                    }
                }
                None => return self.call(name, args, context, several, false),
            },
        }
        Ok(())
    }

    fn call(
        &mut self,
        name: &str,
        args: &[Expr],
        context: Context,
        several: bool,
        nested: bool,
    ) -> Checked {
        self.calls += 1;
        match name {
            "min" | "max" | "first" | "last" => {
                arity(name, args, 1, 1)?;
                self.field(name, &args[0], several)
            }
            "count" | "sum" | "mean" | "median" | "mode" | "stddev" | "sketch" | "spread" => {
                self.aggregate = true;
                arity(name, args, 1, 1)?;
                match &args[0] {
                    Expr::Call(inner, args) if name == "count" && inner == "distinct" => {
                        distinct(args)
                    }
                    field => self.field(name, field, several),
                }
            }
            "percentile" => {
                arity(name, args, 2, 2)?;
                if !matches!(args[1], Expr::Literal(Literal::Integer(_) | Literal::Float(_))) {
                    return invalid("percentile() expects a number", "write percentile(field, 95)");
                }
                self.field(name, &args[0], several)
            }
            "distinct" => {
                self.aggregate = true;
                self.distinct |= !nested;
                distinct(args)
            }
            "top" | "bottom" => self.best(name, args, context),
            "integral" => {
                self.aggregate = true;
                arity(name, args, 1, 2)?;
                unit(name, args)?;
                self.field(name, &args[0], several)
            }
            "moving_average" => {
                arity(name, args, 2, 2)?;
                match args[1] {
                    Expr::Literal(Literal::Integer(2..)) => {}
                    _ => {
                        return invalid(
                            "moving_average() expects the number of rows, at least 2",
                            "write moving_average(field, 5)",
                        );
                    }
                }
                self.stream(name, args, context, several)
            }
            "derivative" | "non_negative_derivative" | "elapsed" => {
                arity(name, args, 1, 2)?;
                unit(name, args)?;
                self.stream(name, args, context, several)
            }
            "difference" | "non_negative_difference" | "cumulative_sum" => {
                arity(name, args, 1, 1)?;
                self.stream(name, args, context, several)
            }
            _ => unknown(name),
        }
    }

    /// Checks a transformation: a function of one row and those before it.
    fn stream(&mut self, name: &str, args: &[Expr], context: Context, several: bool) -> Checked {
        self.aggregate = true;
        match &args[0] {
            Expr::Call(inner, args) if Math::named(inner).is_none() => {
                if !context.windows {
                    return invalid(
                        format!("{name}({inner}()) needs windows"),
                        "add GROUP BY time(…), or leave out the inner function",
                    );
                }
                self.call(inner, args, context, several, true)
            }
            field => {
                if context.windows && !context.inherited {
                    return invalid(
                        format!("with GROUP BY time(…) {name}() expects a function inside"),
                        format!("write {name}(mean(field))"),
                    );
                }
                self.field(name, field, several)
            }
        }
    }

    fn best(&mut self, name: &str, args: &[Expr], context: Context) -> Checked {
        if self.best.is_some() {
            self.calls += 1;
        }
        self.best = Some(name.to_owned());
        let help = format!("write {name}(field, 3) or {name}(field, tag, 3)");
        let count = match args.last() {
            Some(Expr::Literal(Literal::Integer(count @ 1..))) if args.len() > 1 => *count,
            _ => return invalid(format!("{name}() expects the number of rows at its end"), help),
        };
        if context.limit > 0 && count as usize > context.limit {
            return invalid(
                format!("{name}() gives {count} rows, LIMIT only lets {} through", context.limit),
                "make both the same",
            );
        }
        self.names |= args.len() > 2;
        match args[..args.len() - 1].iter().find(|arg| arg.as_name().is_none()) {
            Some(arg) => invalid(format!("{name}() expects fields and tags, not `{arg}`"), help),
            None => Ok(()),
        }
    }

    /// A field, or several by `*` or a pattern.
    fn field(&mut self, function: &str, arg: &Expr, several: bool) -> Checked {
        match arg {
            Expr::Name(_) => Ok(()),
            Expr::Star(_) | Expr::Pattern(_) if several => {
                self.aggregate = true;
                Ok(())
            }
            Expr::Star(_) | Expr::Pattern(_) => no_pattern(arg),
            _ => invalid(
                format!("{function}() expects a field, not `{arg}`"),
                "calculate in a subquery: SELECT mean(x) FROM (SELECT a + b AS x FROM …)",
            ),
        }
    }
}

fn no_pattern(expr: &Expr) -> Checked {
    invalid(format!("`{expr}` cannot be used in a calculation"), "name the fields one by one")
}

fn distinct(args: &[Expr]) -> Checked {
    arity("distinct", args, 1, 1)?;
    match &args[0] {
        Expr::Name(_) => Ok(()),
        arg => invalid(format!("distinct() expects a field, not `{arg}`"), "write distinct(field)"),
    }
}

fn arity(name: &str, args: &[Expr], min: usize, max: usize) -> Checked {
    if (min..=max).contains(&args.len()) {
        return Ok(());
    }
    let wanted = if min == max { min.to_string() } else { format!("{min} or {max}") };
    let plural = if max == 1 { "" } else { "s" };
    invalid(
        format!("{name}() has {} arguments, not {wanted}", args.len()),
        format!("give it {wanted} argument{plural}"),
    )
}

/// Checks the duration that may be the second argument.
fn unit(name: &str, args: &[Expr]) -> Checked {
    match args.get(1) {
        None | Some(Expr::Literal(Literal::Duration(1..))) => Ok(()),
        Some(other) => invalid(
            format!("`{other}` is not a unit of time for {name}()"),
            format!("write {name}(field, 1m)"),
        ),
    }
}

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

fn unknown(name: &str) -> Checked {
    let known = FUNCTIONS.iter().copied().chain(Math::ALL.iter().map(|(name, _)| *name));
    let help = match tidewire_text::suggest::nearest(name, known) {
        Some(near) => format!("did you mean {near}()?"),
        None => format!("there are {} and those of one value, such as abs", FUNCTIONS.join(", ")),
    };
    invalid(format!("there is no function {name}()"), help)
}
