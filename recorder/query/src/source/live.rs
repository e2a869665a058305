//! Newly written rows and samples as record batches, with the columns that SQL shows.
//!
//! The input is the store's feed, which has an event for each sample of a topic and for each write
//! to a row table. No file is read. Large writes are thinned out to a limit that the caller sets.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::error::Result;
use tidewire_idl::{InstanceState, Sample};
use tidewire_store::tables::Catalog;
use tidewire_store::{FeedEvent, TableView, TopicMeta, Want};
use tidewire_table::{Layer, Run, Table};

use super::rows::{RowBatchBuilder, RowSchema};
use super::topic::{TopicBatchBuilder, TopicSchema};

/// Converts the events of a store's feed to record batches.
///
/// ```
/// use std::time::Duration;
/// use tidewire_query::Live;
/// use tidewire_store::{Store, StoreOptions, TableName, Value};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// let feed = store.follow();
/// let mut batch = store.batch();
/// let rows = batch.rows(&TableName::new("weather"));
/// let oslo = rows.series([("city", "oslo")]);
/// let degrees = rows.column("degrees", Value::Float(0.0).kind());
/// rows.set(degrees, Value::Float(21.5));
/// rows.end(oslo, 1_700_000_000_000_000_000);
/// store.write(batch)?;
///
/// let news = feed.next(Duration::from_secs(10)).expect("it is on disk soon");
/// let tables = Live::default().tables(&news, &store.catalog(), &|table| table == "weather", 1000);
/// assert_eq!((tables[0].name.as_str(), tables[0].rows.num_rows()), ("weather", 1));
/// assert_eq!(tables[0].rows.schema().field(1).name(), "city");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Default)]
pub struct Live {
    /// The schema of each topic, by the address of its description. Keeping the description alive
    /// keeps that address unique.
    layouts: HashMap<usize, (Arc<TopicMeta>, Arc<TopicSchema>)>,
    /// Counts the calls of [`Self::tables`], to decide which series have their turn.
    turn: usize,
}

/// New rows of a topic or table.
#[derive(Debug)]
pub struct LiveRows {
    /// The table's name in SQL.
    pub name: String,
    pub rows: RecordBatch,
    /// How many rows were left out.
    pub missed: u64,
}

/// The new samples that share one description of a topic.
struct TopicRows {
    meta: Arc<TopicMeta>,
    builder: TopicBatchBuilder,
}

impl Live {
    /// The new rows of the wanted tables: of a topic in arrival order, of a row table by series. Of
    /// each write about `max_rows` rows are kept, the newest of each series. If there are more
    /// series than that, they rotate from call to call.
    pub fn tables(
        &mut self,
        events: &[FeedEvent],
        catalog: &Catalog,
        is_wanted: &dyn Fn(&str) -> bool,
        max_rows: usize,
    ) -> Vec<LiveRows> {
        self.turn = self.turn.wrapping_add(1);
        let mut tables = Vec::new();
        let mut topics: Vec<TopicRows> = Vec::new();
        for event in events {
            match event {
                FeedEvent::Rows(table, run) => {
                    let name = catalog.title(&table.name);
                    if is_wanted(&name)
                        && let Ok(Some(rows)) = newest_rows(table, run, max_rows.max(1), self.turn)
                    {
                        let missed = run.len().saturating_sub(rows.num_rows()) as u64;
                        tables.push(LiveRows { name, rows, missed });
                    }
                }
                FeedEvent::Sample(meta, sample)
                    if sample.info.state == InstanceState::Alive && is_wanted(&meta.name) =>
                {
                    self.add_sample(&mut topics, meta, sample);
                }
                _ => {}
            }
        }

        for TopicRows { meta, mut builder } in topics {
            if let Ok(rows) = builder.finish() {
                tables.push(LiveRows { name: meta.name.clone(), rows, missed: 0 });
            }
        }
        tables
    }

    fn add_sample(&mut self, topics: &mut Vec<TopicRows>, meta: &Arc<TopicMeta>, sample: &Sample) {
        if let Some(topic) = topics.iter_mut().find(|topic| Arc::ptr_eq(&topic.meta, meta)) {
            topic.builder.push(sample, None);
            return;
        }
        let layout = self.layout(meta);
        let visible_columns: Vec<usize> = (0..layout.sources.len()).collect();
        let mut builder = TopicBatchBuilder::new(&layout, &visible_columns);
        builder.push(sample, None);
        topics.push(TopicRows { meta: meta.clone(), builder });
    }

    fn layout(&mut self, meta: &Arc<TopicMeta>) -> Arc<TopicSchema> {
        let address = Arc::as_ptr(meta) as usize;
        let (_, layout) = self.layouts.entry(address).or_insert_with(|| {
            (meta.clone(), Arc::new(TopicSchema::new(std::slice::from_ref(meta))))
        });
        layout.clone()
    }
}

/// Converts about `max_rows` rows of one write, the newest of each series. `None` if it is empty.
fn newest_rows(
    table: &Arc<Table>,
    run: &Arc<Run>,
    max_rows: usize,
    turn: usize,
) -> Result<Option<RecordBatch>> {
    let Some((first, last)) = run.times() else { return Ok(None) };
    let view = TableView::new(table.clone(), vec![Layer::Run(run.clone())]);
    let layout = RowSchema::new(Some(&view));
    let visible_sources = &layout.sources[..layout.schema.fields().len()];
    let (mut batch, fields) =
        RowBatchBuilder::new(&view, layout.schema.clone(), visible_sources, run.len())?;

    let series = view.series_in(&(first..=last));
    let rows_per_series = (max_rows / series.len().max(1)).max(1);
    let series = series_in_turn(series, max_rows, turn);

    let want = Want::new(&series, &fields);
    let read = view.read(&want, &mut |series, piece| {
        let mut from = piece.times.len().saturating_sub(rows_per_series);
        while from < piece.times.len() {
            match batch.push(&view, series, piece, from, usize::MAX) {
                // The batch is full of long strings. The other rows are in the recording.
                0 => return ControlFlow::Break(()),
                rows => from += rows,
            }
        }
        ControlFlow::Continue(())
    });
    // Rows in memory can always be read.
    drop(read);
    batch.finish().map(Some)
}

/// Keeps at most `max_series` series. Consecutive turns together have all of them.
fn series_in_turn(series: Vec<u32>, max_series: usize, turn: usize) -> Vec<u32> {
    let turns = series.len().div_ceil(max_series);
    if turns <= 1 {
        return series;
    }
    let numbered = (turn + 1..).zip(series);
    numbered.filter(|(number, _)| number.is_multiple_of(turns)).map(|(_, series)| series).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use datafusion::arrow::array::AsArray;
    use tidewire_store::{Store, StoreOptions, TableName, Value};

    use super::*;

    #[test]
    fn too_many_rows_become_the_newest_of_each_series_in_turns() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
        let feed = store.subscribe();
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new("cpu"));
        let column = rows.column("n", Value::Integer(0).kind());
        for n in 0..50 {
            let series = rows.series([("host", ["a", "b", "c", "d", "e"][n as usize % 5])]);
            rows.set(column, Value::Integer(n));
            rows.end(series, n);
        }
        store.write(batch).unwrap();
        let news = feed.next(Duration::from_secs(60)).expect("it is on disk soon");
        let (mut live, mut seen) = (Live::default(), BTreeSet::new());
        let mut values = |most| {
            let mut tables = live.tables(&news, &store.catalog(), &|_| true, most);
            let LiveRows { rows, missed, .. } = tables.remove(0);
            let column = rows.column_by_name("n").unwrap();
            let values = column.as_primitive::<datafusion::arrow::datatypes::Int64Type>();
            assert_eq!(values.len() as u64 + missed, 50);
            values.values().to_vec()
        };
        assert_eq!(values(50).len(), 50);
        assert_eq!(values(10), [40, 45, 41, 46, 42, 47, 43, 48, 44, 49]);
        for _ in 0..3 {
            let some = values(2);
            assert!((1..=2).contains(&some.len()), "{some:?}");
            seen.extend(some);
        }
        assert_eq!(seen, BTreeSet::from([45, 46, 47, 48, 49]));
    }
}
