//! Plans `GROUP BY`: separates its `time(…)`, which defines the windows, from its tags.

use crate::error::QueryError;
use crate::plan::constant::{QueryClock, fold_constants, parse_time};
use crate::plan::input::{Input, all_tags};
use crate::run::window::WindowGrid;
use crate::statement::{Expr, Literal};

#[derive(Debug, Default)]
pub(crate) struct Grouping {
    /// The windows of `time(…)`, if there is one.
    pub grid: Option<WindowGrid>,
    /// Names, patterns and `*`. They are resolved later, when the inputs are open.
    tags: Vec<Expr>,
}

pub(crate) fn plan_grouping(
    group_by: &[Expr],
    clock: QueryClock<'_>,
) -> Result<Grouping, QueryError> {
    let mut grouping = Grouping::default();
    for key in group_by {
        match key {
            Expr::Name(_) if key.is_time() => {
                return Err(QueryError::new(
                    "`time` in GROUP BY needs an interval",
                    "write time(5m)",
                ));
            }
            Expr::Name(_) | Expr::Star(_) | Expr::Pattern(_) => grouping.tags.push(key.clone()),
            Expr::Call(name, args) if name == "time" => {
                if grouping.grid.is_some() {
                    return Err(QueryError::new(
                        "there are two time(…) in GROUP BY",
                        "leave one of them out",
                    ));
                }
                grouping.grid = Some(window_grid(args, clock)?);
            }
            other => {
                return Err(QueryError::new(
                    format!("`{other}` is not allowed in GROUP BY"),
                    "group by tags and by time(…)",
                ));
            }
        }
    }
    Ok(grouping)
}

/// The windows of `time(interval)` or `time(interval, offset)`.
fn window_grid(args: &[Expr], clock: QueryClock<'_>) -> Result<WindowGrid, QueryError> {
    let invalid = || {
        QueryError::new(
            "time() in GROUP BY expects a duration and an optional offset",
            "write time(5m) or time(1d, 6h)",
        )
    };
    let args: Vec<Expr> = args.iter().map(|arg| fold_constants(arg, clock)).collect();
    let [Expr::Literal(Literal::Duration(interval @ 1..)), rest @ ..] = &args[..] else {
        return Err(invalid());
    };

    // The offset may also be a time at which one of the windows begins.
    let offset = match rest {
        [] => 0,
        [Expr::Literal(Literal::Duration(ns) | Literal::Time(ns))] => *ns,
        [Expr::Literal(Literal::Text(text))] => parse_time(text, clock.zone).ok_or_else(invalid)?,
        _ => return Err(invalid()),
    };
    Ok(WindowGrid::new(*interval, offset, clock.zone.cloned()))
}

impl Grouping {
    /// The selected tags, ascending.
    pub fn resolve_tags(&self, inputs: &[Input<'_>]) -> Vec<String> {
        let mut tags = Vec::new();
        for key in &self.tags {
            match key {
                Expr::Name(name) => tags.push(name.name.clone()),
                Expr::Pattern(pattern) => {
                    tags.extend(all_tags(inputs).into_iter().filter(|tag| pattern.is_match(tag)));
                }
                _ => tags.extend(all_tags(inputs)),
            }
        }
        tags.sort_unstable();
        tags.dedup();
        tags
    }
}
