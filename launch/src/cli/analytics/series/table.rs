//! The numeric time series of a CSV file, in memory.
//!
//! Each row belongs to a *collection point*, such as a machine. A *field* is one column of one
//! collection point. Fields are numbered point by point: `point * columns.len() + column`.

use tidewire_forecast::Zone;

pub struct SeriesTable {
    /// The names of the numeric columns.
    pub columns: Vec<String>,
    /// The names of the collection points.
    pub points: Vec<String>,
    /// The rows of all collection points, sorted by time.
    pub rows: Vec<SeriesRow>,
    /// What was guessed about the file, and what is ignored.
    pub notes: Vec<String>,
    /// For each collection point, the indices of its rows.
    rows_by_point: Vec<Vec<usize>>,
    /// For each collection point, the time zone of its rows.
    zones: Vec<Zone>,
}

pub struct SeriesRow {
    /// The time in ns since the Unix epoch.
    pub time: i64,
    /// The index of the row's collection point.
    pub point: usize,
    /// A value for each column; NaN where there is none.
    pub values: Vec<f64>,
}

impl SeriesTable {
    /// The rows may come in any order.
    pub(super) fn new(
        columns: Vec<String>,
        points: Vec<String>,
        zones: Vec<Zone>,
        mut rows: Vec<SeriesRow>,
        notes: Vec<String>,
    ) -> Self {
        rows.sort_by_key(|row| row.time);
        let mut rows_by_point = vec![Vec::new(); points.len()];
        for (index, row) in rows.iter().enumerate() {
            rows_by_point[row.point].push(index);
        }
        Self { columns, points, rows, notes, rows_by_point, zones }
    }

    pub fn field_count(&self) -> usize {
        self.columns.len() * self.points.len()
    }

    /// The name is `point/column`, or the column alone if there is only one collection point.
    pub fn field_name(&self, field: usize) -> String {
        let column = &self.columns[self.column_of(field)];
        match &self.points[..] {
            [_] => column.clone(),
            points => format!("{}/{column}", points[self.point_of(field)]),
        }
    }

    pub fn field_names(&self, fields: &[usize]) -> Vec<String> {
        fields.iter().map(|field| self.field_name(*field)).collect()
    }

    /// The time zone of a field: the one that was given, or else that of its times as written.
    pub fn zone(&self, field: usize) -> Zone {
        self.zones[self.point_of(field)].clone()
    }

    /// The times and values of a field.
    pub fn series(&self, field: usize) -> Vec<(i64, f64)> {
        let column = self.column_of(field);
        let rows = self.rows_by_point[self.point_of(field)].iter().map(|index| &self.rows[*index]);
        rows.map(|row| (row.time, row.values[column])).collect()
    }

    fn point_of(&self, field: usize) -> usize {
        field / self.columns.len()
    }

    fn column_of(&self, field: usize) -> usize {
        field % self.columns.len()
    }
}
