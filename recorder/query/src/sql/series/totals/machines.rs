//! Restates the [definition of a machine](tidewire_store::machine) as expressions on a table's rows.
//!
//! Totals follow machines, not stored series. Most tables have one series for each machine, and
//! their plans need nothing from here.

use datafusion::common::{Column, DataFusionError, Result, TableReference};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, lit};
use tidewire_store::machine::{PASSING_POINT, POINT, identifies_machine};

use super::context::PlanContext;
use crate::source::TableSource;
use crate::sql::series::notes;

/// How the rows of one table are divided among machines.
pub(super) struct TableMachines {
    /// The table's name in `ALTER TABLE`.
    pub table: String,
    /// What tells the stored series apart: the tags, and any fields that the table has declared.
    pub series: Vec<Expr>,
    /// What tells machines apart, in terms of those columns.
    pub keys: Vec<MachineKey>,
    /// The columns of `series` that change within a machine.
    pub passing: Vec<Column>,
    pub is_declared: bool,
}

pub(super) struct MachineKey {
    pub column: Column,
    /// The column itself, or the part of a collection point that lasts.
    pub expr: Expr,
}

impl TableMachines {
    /// `name` is what the statement calls the table.
    pub fn of(
        table: &(dyn TableSource + 'static),
        name: &TableReference,
        context: &PlanContext<'_>,
    ) -> Result<Self> {
        let declared = context.declared_machine(table)?;
        let mut machines = Self {
            table: table.id().location().1.to_owned(),
            series: Vec::new(),
            keys: Vec::new(),
            passing: Vec::new(),
            is_declared: declared.is_some(),
        };
        let keeps_series_apart = declared.is_none() && context.findings.sources_run_side_by_side;
        if keeps_series_apart {
            context.diagnostics.warn(notes::kept_apart(&machines.table));
        }

        for (index, field) in table.schema().fields().iter().enumerate() {
            let is_declared = declared.iter().flatten().any(|column| column == field.name());
            if !table.identifies_series(index) && !is_declared {
                continue;
            }
            let column = Column::new(Some(name.clone()), field.name());
            let mut expr = Expr::from(column.clone());
            machines.series.push(expr.clone());

            if !keeps_series_apart {
                if !identifies_machine(field.name(), declared.as_deref()) {
                    machines.passing.push(column);
                    continue;
                }
                if field.name() == POINT && !is_declared && has_restarted_writers(table)? {
                    machines.passing.push(column.clone());
                    expr = lasting_point(expr, context)?;
                }
            }
            machines.keys.push(MachineKey { column, expr });
        }
        Ok(machines)
    }

    pub fn key_exprs(&self) -> Vec<Expr> {
        self.keys.iter().map(|key| key.expr.clone()).collect()
    }

    /// How often an earlier series may come back, if its machine is only a guess. An update can be
    /// rolled back, but a process that has ended does not return.
    pub fn max_returns(&self) -> Option<usize> {
        let has_processes = self.passing.iter().any(|column| column.name == POINT);
        (!self.is_declared).then_some(usize::from(!has_processes))
    }
}

fn has_restarted_writers(table: &(dyn TableSource + 'static)) -> Result<bool> {
    let (passing, _) = table
        .passing_and_lasting_points()
        .map_err(|error| DataFusionError::External(error.into()))?;
    Ok(passing.len() > 1)
}

fn lasting_point(point: Expr, context: &PlanContext<'_>) -> Result<Expr> {
    let replace = context.session.udf("regexp_replace")?;
    Ok(replace.call(vec![point, lit(PASSING_POINT), lit(r"\1\2")]))
}
