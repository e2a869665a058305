//! Draws the tables of a recording, with a curve for each numeric field of each series.
//!
//! A *series* is the rows that have the same tags. In the scene, a table takes the place of a topic
//! and a series that of a collection point.

use std::ops::ControlFlow;

use tidewire_idl::{Column, ColumnType};
use tidewire_store::{Kind, Layer, TableName, TableView, Tables, Value, Want};

use super::Conversion;
use crate::ViewError;
use crate::curve::Curve;
use crate::plots::plots;
use crate::scene::field_path;

impl Conversion<'_> {
    pub(super) fn draw_tables(&mut self, tables: &Tables) -> Result<(), ViewError> {
        for table in &tables.catalog().tables {
            let title = tables.catalog().title(table);
            if (self.request.sees)(&title) {
                self.draw_table(tables, table, &title)?;
            }
        }
        Ok(())
    }

    fn draw_table(
        &mut self,
        tables: &Tables,
        table: &TableName,
        title: &str,
    ) -> Result<(), ViewError> {
        let request = self.request;
        let view =
            tables.view_past_damage(table, &request.times, &mut |error| self.gaps.note(error))?;
        let Some(view) = view else { return Ok(()) };
        let Some((first, last)) = time_span(&view) else { return Ok(()) };
        let max_hz = request.curve_hz(first, last);
        let (field_indices, columns) = numeric_fields(&view);
        if columns.is_empty() {
            return Ok(());
        }

        let all_series = view.all_series();
        for series in view.series_in(&request.times) {
            let tags = all_series.tags().map(AsRef::as_ref).enumerate();
            let name = series_name(tags.map(|(index, tag)| (tag, all_series.value(series, index))));
            let mut curves: Vec<Curve> = columns
                .iter()
                .map(|column| field_path(request.name, &name, title, &column.name))
                .map(|path| Curve::new(path, max_hz))
                .collect();

            let one_series = [series];
            let selection =
                Want { times: request.times.clone(), ..Want::new(&one_series, &field_indices) };
            self.fill_curves(&view, &selection, &mut curves);
            for curve in &mut curves {
                curve.send(self.out, true)?;
                self.points_sent += curve.sent;
            }

            let peaks: Vec<_> = curves.iter().map(|curve| Some(curve.peak)).collect();
            self.scene.add(request.name, &name, title, plots(&columns, &peaks));
            self.check_cancelled()?;
        }
        Ok(())
    }

    /// Reads each field of `selection` into the curve at the same position.
    fn fill_curves(&mut self, view: &TableView, selection: &Want, curves: &mut [Curve]) {
        view.read_past_damage(
            selection,
            &mut |_, piece| {
                for (curve, cells) in curves.iter_mut().zip(piece.cells) {
                    let Some(cells) = cells else { continue };
                    for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                        if let Some(value) = cells.get(row).and_then(number) {
                            curve.push(*time, value);
                        }
                    }
                }
                ControlFlow::Continue(())
            },
            &mut |error| self.gaps.note(error),
        );
    }
}

/// Returns the indices of the fields that can be drawn, and the same fields as a topic's columns.
fn numeric_fields(view: &TableView) -> (Vec<usize>, Vec<Column>) {
    let mut indices = Vec::new();
    let mut columns = Vec::new();
    for (index, field) in view.fields().iter().enumerate() {
        if field.kind != Kind::Text {
            let name = field.name.to_string();
            indices.push(index);
            columns.push(Column { name, ty: ColumnType::F64, key: false, unit: None });
        }
    }
    (indices, columns)
}

/// Returns `tag=value/tag=value`, since a value alone is ambiguous if there are several tags.
fn series_name<'a>(tags: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let present = tags.filter(|(_, value)| !value.is_empty());
    let parts: Vec<String> = present.map(|(tag, value)| format!("{tag}={value}")).collect();
    parts.join("/")
}

/// The first and the last time of a table's rows.
fn time_span(view: &TableView) -> Option<(i64, i64)> {
    let times = view.layers().iter().flat_map(|layer| match layer {
        Layer::Run(run) => run.times().into_iter().collect::<Vec<_>>(),
        Layer::Part(part) => (0..part.blocks()).map(|block| part.block_times(block)).collect(),
    });
    times.reduce(|(first, last), (min, max)| (first.min(min), last.max(max)))
}

fn number(value: Value<'_>) -> Option<f64> {
    match value {
        Value::Float(value) => Some(value),
        Value::Integer(value) => Some(value as f64),
        Value::Unsigned(value) => Some(value as f64),
        Value::Boolean(value) => Some(f64::from(u8::from(value))),
        Value::Text(_) => None,
    }
}
