//! The results of `SHOW TABLES` and `SHOW DATABASES`, which are built without a plan.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, Int64Array, RecordBatch, StringArray, TimestampNanosecondArray,
};
use tidewire_store::StoreError;

use crate::output::Table;
use crate::source::{TableSource, TableSummary};

/// One row for each table. Values that a damaged file makes uncertain are NULL.
pub(crate) fn show_tables(tables: &[Arc<dyn TableSource>]) -> Result<Table, StoreError> {
    let summaries = tables.iter().map(|table| table.summary()).collect::<Result<Vec<_>, _>>()?;
    let rows = || summaries.iter();
    let columns = [
        ("topic", text_column(tables.iter().map(|table| Some(table.name())))),
        ("type", text_column(rows().map(|table| table.type_name.as_deref()))),
        ("samples", count_column(rows().map(|table| table.rows.as_ref().ok().copied()))),
        ("bytes", count_column(rows().map(|table| table.bytes))),
        ("first", time_column(rows().map(|table| table.times.map(|(first, _)| first)))),
        ("last", time_column(rows().map(|table| table.times.map(|(_, last)| last)))),
        ("points", text_column(rows().map(|table| table.points.as_deref()))),
    ];

    let names = columns.iter().map(|(name, _)| (*name).to_owned()).collect();
    let batch =
        RecordBatch::try_from_iter(columns).expect("seven columns, each with one value per row");
    Ok(Table::new(batch.schema(), vec![batch], names, damage_notes(&summaries)))
}

/// The distinct reasons why the rows of some tables could not be counted.
fn damage_notes(summaries: &[TableSummary]) -> Vec<String> {
    let errors = summaries.iter().filter_map(|table| table.rows.as_ref().err());
    let mut notes: Vec<String> = errors.map(ToString::to_string).collect();
    notes.sort();
    notes.dedup();
    notes
}

fn text_column<'a>(texts: impl Iterator<Item = Option<&'a str>>) -> ArrayRef {
    Arc::new(texts.collect::<StringArray>())
}

fn count_column(counts: impl Iterator<Item = Option<u64>>) -> ArrayRef {
    Arc::new(counts.map(|count| Some(count? as i64)).collect::<Int64Array>())
}

fn time_column(times: impl Iterator<Item = Option<i64>>) -> ArrayRef {
    Arc::new(times.collect::<TimestampNanosecondArray>().with_timezone("UTC"))
}

/// One row for each database, as in InfluxQL.
pub(crate) fn show_databases(catalog: &tidewire_store::tables::Catalog) -> Table {
    let names: ArrayRef = Arc::new(StringArray::from_iter_values(catalog.databases.keys()));
    let batch = RecordBatch::try_from_iter([("name", names)]).expect("one column has one length");
    Table::new(batch.schema(), vec![batch], vec!["name".to_owned()], Vec::new())
}
