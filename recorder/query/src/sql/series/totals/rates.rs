//! Plans `rate` and `derivative` for machines that consist of several stored series.
//!
//! Each series has a rate of its own, and the machine gets their change over the time that they
//! cover together. So the rates of series that follow each other are averaged, and those of series
//! that run side by side are added.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, internal_err};
use datafusion::functions::core::expr_fn::{least, nullif};
use datafusion::functions_aggregate::expr_fn::{max, min, sum};
use datafusion::logical_expr::{Expr, LogicalPlan, cast, lit, when};

use super::call::function;
use crate::sql::series::plans::{aggregate, column_named, columns_of, intern, project};

/// Returns a row for each of the statement's groups and each machine. It begins with the
/// `group_keys`, and ends with the `rates`.
pub(super) fn rates_of_machines(
    rows: LogicalPlan,
    group_keys: &[Expr],
    machine_keys: Vec<Expr>,
    series_keys: Vec<Expr>,
    rates: Vec<Expr>,
) -> Result<LogicalPlan> {
    let mut keys = group_keys.to_vec();
    for key in machine_keys {
        intern(&mut keys, key);
    }
    let machine_width = keys.len();
    for key in series_keys {
        intern(&mut keys, key);
    }

    let mut of_series = Vec::new();
    let mut of_machines = Vec::new();
    let mut results = Vec::new();
    for (index, call) in rates.into_iter().enumerate() {
        let time = time_of_readings(&call)?;
        let name = |part: &str| format!("{part} of rate {index}");
        let column = |part: &str| column_named(name(part));
        of_series.extend([
            call.unalias().alias(name("value")),
            min(time.clone()).alias(name("start")),
            max(time).alias(name("end")),
        ]);

        let duration = cast(column("end") - column("start"), DataType::Float64);
        of_machines.extend([
            sum(column("value") * duration.clone()).alias(name("change")),
            sum(duration).alias(name("duration")),
            min(column("start")).alias(name("first")),
            max(column("end")).alias(name("last")),
        ]);

        let span = cast(column("last") - column("first"), DataType::Float64);
        let covered = least(vec![column("duration"), span]);
        results.push(column("change") / nullif(covered, lit(0.0)));
    }

    let series = aggregate(rows, keys, of_series)?;
    let machine_columns = columns_of(&series)[..machine_width].to_vec();
    let machines = aggregate(series, machine_columns.clone(), of_machines)?;
    let names = (0..).map(|index| format!("machine rate {index}"));
    project(machines, [machine_columns, results].concat(), names)
}

/// The time in ns of the rows that a call counts, and NULL for the others.
fn time_of_readings(call: &Expr) -> Result<Expr> {
    let Some((call, [value, time, ..])) = function(call).map(|call| (call, &call.params.args[..]))
    else {
        return internal_err!("a rate has a value and a time");
    };
    let mut is_counted = value.clone().is_not_null();
    if let Some(filter) = &call.params.filter {
        is_counted = is_counted.and(Expr::clone(filter));
    }
    when(is_counted, cast(time.clone(), DataType::Int64)).end()
}
