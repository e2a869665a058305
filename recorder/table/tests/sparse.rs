//! Tests sparse tables, whose rows have few of a thousand fields each.
//!
//! Rows go through batches, the journal, flushes and compactions. They have to read as a plain map
//! says, and no step may allocate a cell for every row and field.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_table::part::{Cache, Part, PartWriter, merge, merge_runs};
use tidewire_table::{
    Batch, Kind, Layer, Registry, Run, Table, TableName, TableView, Value, Want, combine_in_parts,
    wire,
};

const ALL_TIMES: RangeInclusive<i64> = i64::MIN..=i64::MAX;

const SIGNALS: usize = 1000;

/// Storage counts as dense with up to this many cells for each value. The full grid has a thousand.
const MAX_CELLS_PER_VALUE: usize = 40;

#[derive(Clone, Copy, PartialEq)]
enum Order {
    OldestFirst,
    NewestFirst,
}

/// The fields of a row, by name.
type Row = BTreeMap<String, String>;

/// The rows of each device and time. Only an event table has several, in order of arrival.
type Model = BTreeMap<(String, i64), Vec<Row>>;

/// One table, and the files that were written for it.
struct TableFiles {
    registry: Arc<Registry>,
    table: Arc<Table>,
    dir: tempfile::TempDir,
    file_count: u64,
}

impl TableFiles {
    fn new() -> Self {
        let registry = Arc::new(Registry::default());
        let table = registry.table(&TableName::new("plant"));
        Self { registry, table, dir: tempfile::tempdir().unwrap(), file_count: 0 }
    }

    /// Sorts a batch, and passes it through the journal's encoding.
    fn journal(&self, batch: Batch) -> Vec<Run> {
        let mut bytes = Vec::new();
        wire::put(&mut bytes, &batch.into_runs());
        wire::get(&bytes, &self.registry).unwrap().into_iter().map(|(_, run)| run).collect()
    }

    /// Writes runs to one file, and checks that each piece on the way is dense.
    fn flush(&mut self, runs: &[Run]) -> Layer {
        let mut writer = PartWriter::new(1, Vec::new());
        let runs: Vec<&Run> = runs.iter().collect();
        let fields = self.table.schema.read().field_of_columns();
        let sort = |series: &mut [u32]| self.table.series.read().sort(series);
        let min_rows = 500;
        let flow =
            combine_in_parts(&runs, &ALL_TIMES, &fields, min_rows, sort, &mut |run, order| {
                assert_is_dense_enough(run);
                writer.write_sorted(&self.table, run, order);
                ControlFlow::Continue(())
            });
        assert!(flow.is_continue());
        self.open(writer)
    }

    fn compact(&mut self, layers: Vec<Layer>) -> Layer {
        let mut writer = PartWriter::new(1, Vec::new());
        let go_on = &mut |_: &mut PartWriter| ControlFlow::Continue(());
        merge(&mut writer, &self.table, layers, &ALL_TIMES, None, go_on).unwrap();
        self.open(writer)
    }

    /// Saves what a writer has as the next file, and opens it.
    fn open(&mut self, writer: PartWriter) -> Layer {
        self.file_count += 1;
        let path = self.dir.path().join(self.file_count.to_string());
        std::fs::write(&path, writer.finish().bytes).unwrap();
        let cache = Arc::new(Cache::new(1 << 20));
        let part = Part::open(&path, self.file_count, &self.registry, cache).unwrap();
        Layer::Part(part.tables()[0].clone())
    }

    /// Reads a range of time through a view, and checks that each series comes in the given order.
    fn read(&self, layers: &[Layer], times: RangeInclusive<i64>, order: Order) -> Model {
        let newest_first = order == Order::NewestFirst;
        let view = TableView::new(self.table.clone(), layers.to_vec());
        let series = view.series_in(&times);
        let fields: Vec<usize> = (0..view.fields().len()).collect();
        let want = Want { times, newest_first, ..Want::new(&series, &fields) };

        let mut model = Model::new();
        let mut last_times = BTreeMap::new();
        view.read(&want, &mut |series, piece| {
            let device = view.all_series().value(series, 0);
            let present = view.fields().iter().zip(piece.cells);
            let present: Vec<_> =
                present.filter_map(|(field, cells)| Some((field, (*cells)?))).collect();
            let mut rows: Vec<_> = piece.times.iter().zip(piece.rows.clone()).collect();
            if newest_first {
                rows.reverse();
            }

            for (time, row) in rows {
                let last = last_times.insert(series, *time).unwrap_or(*time);
                assert!(if newest_first { *time <= last } else { *time >= last }, "out of order");
                let values = present.iter().filter_map(|(field, cells)| {
                    Some((field.name.to_string(), comparable_text(cells.get(row)?)))
                });
                // The model lists events of one time in order of arrival, however they are read.
                let same_time = model.entry((device.to_owned(), *time)).or_default();
                let place = if newest_first { 0 } else { same_time.len() };
                same_time.insert(place, values.collect());
            }
            ControlFlow::Continue(())
        })
        .unwrap();
        model
    }
}

fn assert_is_dense_enough(run: &Run) {
    let columns = run.columns.iter();
    let values = columns.map(|(_, cells)| (0..run.len()).filter(|row| cells.has(*row)).count());
    let values: usize = values.sum();
    let cells = run.len() * run.columns.len();
    assert!(
        cells <= MAX_CELLS_PER_VALUE * (values + run.len()),
        "{cells} cells for {values} values"
    );
}

/// A reader gets floats from a field that has both integers and floats.
fn comparable_text(value: Value<'_>) -> String {
    match value {
        Value::Integer(value) => format!("{:?}", Value::Float(value as f64)),
        other => format!("{other:?}"),
    }
}

/// A signal's number decides its kind. Every fourth signal mixes integers and floats.
fn random_value(rng: &mut StdRng, signal: usize) -> Value<'static> {
    match signal % 4 {
        0 if rng.random() => Value::Integer(rng.random_range(0..100)),
        0 | 1 => Value::Float(rng.random()),
        2 => Value::Text(["on", "off", "läuft", ""][rng.random_range(0..4)]),
        _ => Value::Boolean(rng.random()),
    }
}

/// Most rows have one or two signals. A few have all, as the first report of a device does.
fn add_random_rows(batch: &mut Batch, rng: &mut StdRng, is_events: bool, model: &mut Model) {
    let rows = batch.rows(&TableName::new("plant"));
    let devices = rng.random_range(1..12);
    let seconds = [3, 100, 5000][rng.random_range(0..3)];
    let row_count = [3, 300, 1600][rng.random_range(0..3)];
    for _ in 0..row_count {
        let device = format!("d{}", rng.random_range(0..devices) * 7 % 12);
        let time = rng.random_range(0..seconds);
        let same_time = model.entry((device.clone(), time)).or_default();
        if is_events || same_time.is_empty() {
            same_time.push(Row::new());
        }

        let first = rng.random_range(0..SIGNALS);
        let count = if rng.random_ratio(1, 1000) { SIGNALS } else { rng.random_range(1..3) };
        for signal in (first..first + count).map(|signal| signal % SIGNALS) {
            let name = format!("s{signal}");
            let value = random_value(rng, signal);
            let column = rows.column(&name, value.kind());
            rows.set(column, value);
            same_time.last_mut().unwrap().insert(name, comparable_text(value));
        }
        rows.end(rows.series([("device", device.as_str())]), time);
    }
}

#[test]
fn sparse_rows_read_as_written_from_memory_files_and_compactions() {
    let mut rng = StdRng::seed_from_u64(5);
    let mut sliced_batches = 0;
    for round in 0..12 {
        let is_events = round % 3 == 0;
        let mut files = TableFiles::new();
        let mut model = Model::new();
        let mut layers = Vec::new();
        let mut unflushed = Vec::new();

        for write in 0..rng.random_range(2..6) {
            let mut batch = Batch::new(files.registry.clone());
            add_random_rows(&mut batch, &mut rng, is_events, &mut model);
            // Each write numbers its events above those of all earlier writes.
            batch.number_events(&|_| is_events, &|_| 1 + 10_000 * write);
            let runs = files.journal(batch);
            // A sparse batch is sliced into several runs.
            sliced_batches += usize::from(runs.len() > 1);
            unflushed.extend(runs);
            if rng.random_bool(0.4) {
                layers.push(files.flush(&std::mem::take(&mut unflushed)));
            }
        }
        layers.extend(unflushed.into_iter().map(|run| Layer::Run(Arc::new(run))));

        let compacted = [files.compact(layers.clone())];
        let mut middle = model.clone();
        middle.retain(|(_, time), _| (2..=60).contains(time));
        for layers in [&layers[..], &compacted] {
            assert!(files.read(layers, ALL_TIMES, Order::OldestFirst) == model, "round {round}");
            assert!(files.read(layers, ALL_TIMES, Order::NewestFirst) == model, "round {round}");
            assert!(files.read(layers, 2..=60, Order::OldestFirst) == middle, "round {round}");
        }
    }
    assert!(sliced_batches > 5, "only {sliced_batches} batches were sparse");
}

#[test]
fn no_step_has_a_cell_for_each_row_and_field() {
    const ROWS: usize = 20_000;
    let mut files = TableFiles::new();
    let mut batch = Batch::new(files.registry.clone());
    let rows = batch.rows(&TableName::new("plant"));
    let series = rows.series([("device", "d")]);
    for time in 0..ROWS {
        let column = rows.column(&format!("s{}", time % SIGNALS), Kind::Integer);
        rows.set(column, Value::Integer(time as i64));
        rows.end(series, time as i64);
    }

    // The journal and the flush stay dense.
    let runs = files.journal(batch);
    runs.iter().for_each(assert_is_dense_enough);
    let flushed = files.flush(&runs);

    // So does a reader of all fields.
    let view = TableView::new(files.table.clone(), vec![flushed.clone()]);
    let fields: Vec<usize> = (0..SIGNALS).collect();
    let mut cells = 0;
    view.read(&Want::new(&[series], &fields), &mut |_, piece| {
        cells += piece.cells.iter().flatten().map(|cells| cells.len()).sum::<usize>();
        ControlFlow::Continue(())
    })
    .unwrap();
    assert!((ROWS..MAX_CELLS_PER_VALUE * ROWS).contains(&cells), "a reader got {cells} cells");

    // A compaction holds only a small run at a time.
    let mut merged_rows = 0;
    merge_runs(&files.table, vec![flushed.clone()], &ALL_TIMES, None, &mut |run| {
        assert!(run.bytes() < 12 << 20, "a compaction holds {} bytes", run.bytes());
        merged_rows += run.len();
        ControlFlow::Continue(())
    })
    .unwrap();
    assert_eq!(merged_rows, ROWS);

    // The directory has an entry for each block and column, so the blocks have to stay long.
    for layer in [files.compact(vec![flushed.clone()]), flushed] {
        let Layer::Part(part) = layer else { panic!("a file") };
        assert_eq!((part.rows(), part.blocks()), (ROWS as u64, 2));
    }
}
