//! Reads series with InfluxQL's `SELECT`, as raw rows or reduced by an aggregate or a selector.
//!
//! A [`FieldSet`] names fields of one measurement that have the same filter. Part of that filter
//! goes into `WHERE`; its *residual* part is applied here to the tables that come back.

use std::sync::Arc;

use tidewire_influxql::statement::{
    Expr, Fill, Literal, Origin, Select, Selected, Statement, Type,
};

use super::condition::{field_expr, is_tag, tag_expr, where_clause};
use super::fields::{FieldSet, StoredField};
use super::mode::{ReadMode, Reducer};
use super::tables::TableBuilder;
use super::{ReadSpec, StreamReader};
use crate::csv::to_text;
use crate::error::{QueryOffset, Result};
use crate::table::Table;
use crate::transform::filter;

impl StreamReader<'_, '_> {
    /// Returns a table for each field of each series, in InfluxDB's order. `position` is that of
    /// the step that `mode` computes.
    pub(super) fn select(
        &mut self,
        spec: &ReadSpec<'_>,
        sets: &[FieldSet],
        mode: ReadMode,
        position: QueryOffset,
    ) -> Result<Vec<Table>> {
        let mut tables = Vec::new();
        for measurement_sets in sets.chunk_by(|a, b| a.measurement == b.measurement) {
            let first_table = tables.len();
            for set in measurement_sets {
                let mut selected = self.select_set(spec, set, mode, position)?;
                for residual in &set.filter.residual {
                    selected = filter(selected, &residual.formula, residual.position)?;
                }
                tables.extend(selected);
            }
            tables[first_table..].sort_by_cached_key(TableOrder::new);
            self.limits.check(&tables)?;
        }
        Ok(tables)
    }

    fn select_set(
        &mut self,
        spec: &ReadSpec<'_>,
        set: &FieldSet,
        mode: ReadMode,
        position: QueryOffset,
    ) -> Result<Vec<Table>> {
        let Some(reducer) = mode.reducer() else {
            return self.run_select(spec, set, &set.fields, mode);
        };

        let is_supported = |field: &StoredField| reducer.result_kind(field.kind).is_some();
        let (supported, unsupported): (Vec<_>, Vec<_>) =
            set.fields.iter().cloned().partition(is_supported);
        if let Some(field) = unsupported.first() {
            // Fields of an unsupported type are an error only if they have rows.
            let counts = self.run_select(spec, set, &unsupported, ReadMode::COUNT)?;
            if !counts.is_empty() {
                return Err(reducer.unsupported_input(field.kind, position));
            }
        }

        // Beside other functions a selector loses its own timestamp, so each gets a statement.
        let fields_per_statement = match mode {
            ReadMode::Whole(Reducer::Selector(_)) => 1,
            _ => supported.len().max(1),
        };
        let mut tables = Vec::new();
        for fields in supported.chunks(fields_per_statement) {
            tables.extend(self.run_select(spec, set, fields, mode)?);
        }
        Ok(tables)
    }

    /// Runs one statement for some of the fields of `set`.
    fn run_select(
        &mut self,
        spec: &ReadSpec<'_>,
        set: &FieldSet,
        fields: &[StoredField],
        mode: ReadMode,
    ) -> Result<Vec<Table>> {
        if fields.is_empty() {
            return Ok(Vec::new());
        }
        let statement = Statement::Select(Box::new(build_select(spec, set, fields, mode)));
        let result = (self.run_statement)(&statement, spec.database)?;
        let builder = TableBuilder { spec, measurement: &set.measurement, mode };
        Ok(builder.build(result, fields))
    }
}

fn build_select(
    spec: &ReadSpec<'_>,
    set: &FieldSet,
    fields: &[StoredField],
    mode: ReadMode,
) -> Select {
    let function = mode.reducer().and_then(Reducer::influxql_function);
    let selected = fields.iter().map(|field| {
        let expr = match function {
            Some(function) => Expr::Call(function.to_owned(), vec![field_expr(&field.name)]),
            None => field_expr(&field.name),
        };
        Selected { expr, alias: None }
    });

    let mut group = match spec.group_by {
        // Grouping by all tags keeps the series apart.
        None => vec![Expr::Star(Some(Type::Tag))],
        Some(names) => {
            names.iter().filter(|name| is_tag(name)).map(|name| tag_expr(name)).collect()
        }
    };
    let mut fill = Fill::Null;
    if let ReadMode::Windows { grid, create_empty, .. } = mode {
        let arguments = [grid.every, grid.offset].map(|ns| Expr::Literal(Literal::Duration(ns)));
        group.push(Expr::Call("time".to_owned(), arguments.into()));
        if !create_empty {
            fill = Fill::None;
        }
    }

    Select {
        selected: selected.collect(),
        from: vec![Origin::Measurement(spec.measurement(&set.measurement))],
        condition: Some(where_clause(spec.range, set.filter.condition.clone())),
        group,
        fill,
        order: None,
        limit: 0,
        offset: 0,
        slimit: 0,
        soffset: 0,
        zone: None,
    }
}

/// Sorts the tables of a measurement by the names and values of their tags, and then by field.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct TableOrder {
    tags: Vec<(Arc<str>, String)>,
    field: String,
}

impl TableOrder {
    fn new(table: &Table) -> Self {
        let mut order = Self::default();
        for key in table.key_columns() {
            match &*key.name {
                "_start" | "_stop" | "_measurement" => {}
                "_field" => order.field = to_text(key.cells.get(0)),
                _ => order.tags.push((key.name.clone(), to_text(key.cells.get(0)))),
            }
        }
        order
    }
}
