//! `SHOW TABLES` and `SHOW DATABASES`.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, Int64Array, RecordBatch, StringArray, TimestampNanosecondArray,
};
use tidewire_store::StoreError;

use crate::output::Table;
use crate::source::{TableSource, TableSummary};

/// One row for each table. Values that a damaged file makes uncertain are NULL.
pub(crate) fn show_tables(tables: &[Arc<dyn TableSource>]) -> Result<Table, StoreError> {
    let rows = tables.iter().map(|table| table.summary()).collect::<Result<Vec<_>, _>>()?;
    let mut notes: Vec<String> =
        rows.iter().filter_map(|row| Some(row.rows.as_ref().err()?.to_string())).collect();
    notes.sort();
    notes.dedup();
    let text = |f: fn(&TableSummary) -> Option<String>| -> ArrayRef {
        Arc::new(rows.iter().map(f).collect::<StringArray>())
    };
    let count = |f: fn(&TableSummary) -> Option<u64>| -> ArrayRef {
        Arc::new(rows.iter().map(|row| Some(f(row)? as i64)).collect::<Int64Array>())
    };
    let time = |f: fn((i64, i64)) -> i64| -> ArrayRef {
        let times: TimestampNanosecondArray = rows.iter().map(|row| row.times.map(f)).collect();
        Arc::new(times.with_timezone("UTC"))
    };
    let columns = [
        (
            "topic",
            Arc::new(StringArray::from_iter_values(tables.iter().map(|it| it.name()))) as ArrayRef,
        ),
        ("type", text(|row| row.type_name.clone())),
        ("samples", count(|row| row.rows.as_ref().ok().copied())),
        ("bytes", count(|row| row.bytes)),
        ("first", time(|(first, _)| first)),
        ("last", time(|(_, last)| last)),
        ("points", text(|row| row.points.clone())),
    ];
    let names = columns.iter().map(|(name, _)| (*name).to_owned()).collect();
    let batch =
        RecordBatch::try_from_iter(columns).expect("seven columns, each with one value per row");
    Ok(Table::new(batch.schema(), vec![batch], names, notes))
}

/// One row for each database, as in InfluxQL.
pub(crate) fn show_databases(catalog: &tidewire_store::tables::Catalog) -> Table {
    let names: ArrayRef = Arc::new(StringArray::from_iter_values(catalog.databases.keys()));
    let batch = RecordBatch::try_from_iter([("name", names)]).expect("one column has one length");
    Table::new(batch.schema(), vec![batch], vec!["name".to_owned()], Vec::new())
}
