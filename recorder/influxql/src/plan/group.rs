//! `GROUP BY`: tags and windows.

use crate::error::QueryError;
use crate::plan::constant::{Clock, fold, time};
use crate::plan::input::{self, Input};
use crate::run::window::Grid;
use crate::statement::{Expr, Literal};

#[derive(Debug, Default)]
pub(crate) struct Grouping {
    pub grid: Option<Grid>,
    /// Names, patterns and `*`.
    tags: Vec<Expr>,
}

pub(crate) fn read(group: &[Expr], clock: Clock<'_>) -> Result<Grouping, QueryError> {
    let mut grouping = Grouping::default();
    for by in group {
        match by {
            Expr::Name(_) if by.is_time() => {
                return Err(QueryError::new(
                    "`time` in GROUP BY needs an interval",
                    "write time(5m)",
                ));
            }
            Expr::Name(_) | Expr::Star(_) | Expr::Pattern(_) => grouping.tags.push(by.clone()),
            Expr::Call(name, args) if name == "time" => {
                if grouping.grid.is_some() {
                    return Err(QueryError::new(
                        "there are two time(…) in GROUP BY",
                        "leave one of them out",
                    ));
                }
                grouping.grid = Some(grid(args, clock)?);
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

/// The arguments of `time(…)`: a duration and perhaps an offset.
fn grid(args: &[Expr], clock: Clock<'_>) -> Result<Grid, QueryError> {
    let args: Vec<Expr> = args.iter().map(|arg| fold(arg, clock)).collect();
    let (every, offset) = match &args[..] {
        [Expr::Literal(Literal::Duration(every @ 1..))] => (*every, Some(0)),
        [Expr::Literal(Literal::Duration(every @ 1..)), Expr::Literal(offset)] => {
            let offset = match offset {
                Literal::Duration(ns) | Literal::Time(ns) => Some(*ns),
                Literal::Text(text) => time(text, clock.zone),
                _ => None,
            };
            (*every, offset)
        }
        _ => (0, None),
    };
    match offset {
        Some(offset) => Ok(Grid::new(every, offset, clock.zone.cloned())),
        None => Err(QueryError::new(
            "time() in GROUP BY expects a duration and an optional offset",
            "write time(5m) or time(1d, 6h)",
        )),
    }
}

impl Grouping {
    /// The selected tags, ascending.
    pub fn tags(&self, inputs: &[Input<'_>]) -> Vec<String> {
        let mut tags = Vec::new();
        for by in &self.tags {
            match by {
                Expr::Name(name) => tags.push(name.name.clone()),
                Expr::Pattern(pattern) => {
                    tags.extend(
                        input::tags(inputs).into_iter().filter(|tag| pattern.is_match(tag)),
                    );
                }
                _ => tags.extend(input::tags(inputs)),
            }
        }
        tags.sort_unstable();
        tags.dedup();
        tags
    }
}
