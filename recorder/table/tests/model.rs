//! Tests that rows read the same from memory (a *run*), from a file (a *part*), and from a view
//! over several such layers. A plain map is the model of what a reader should see.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_table::part::{Cache, Part, PartWriter, Without, merge};
use tidewire_table::{
    Batch, Kind, Layer, Registry, Run, Table, TableName, TableView, Value, Want, combine,
};

const ALL_TIMES: RangeInclusive<i64> = i64::MIN..=i64::MAX;
const SECOND: i64 = 1_000_000_000;

/// Values by the name of their field.
type Row = BTreeMap<String, String>;

/// Rows by host and time.
type Model = BTreeMap<(String, i64), Row>;

/// The field `load` changes its kind: it has integers in early layers, and floats in late ones.
fn random_value(rng: &mut StdRng, field: &str, is_late: bool) -> Value<'static> {
    match field {
        "load" if is_late => Value::Float(f64::from(rng.random_range(0..1000)) / 10.0),
        "load" => Value::Integer(rng.random_range(0..100)),
        "noise" => Value::Float(rng.random()),
        "state" => Value::Text(["on", "off", "ü", ""][rng.random_range(0..4)]),
        _ => Value::Boolean(rng.random()),
    }
}

/// Writes integers as floats, since a reader gets floats from a field that has both.
fn comparable_text(value: Value<'_>) -> String {
    match value {
        Value::Integer(value) => format!("{:?}", value as f64),
        Value::Float(value) => format!("{value:?}"),
        other => format!("{other:?}"),
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Order {
    OldestFirst,
    NewestFirst,
}

/// Reads a whole view. Checks that each row comes once, and that each series comes in order.
fn read(view: &TableView, order: Order) -> Model {
    let newest_first = order == Order::NewestFirst;
    let series = view.series_in(&ALL_TIMES);
    let fields: Vec<usize> = (0..view.fields().len()).collect();
    let mut model = Model::new();
    let mut previous_piece = None;
    let want = Want { newest_first, ..Want::new(&series, &fields) };

    view.read(&want, &mut |series, piece| {
        let names = view.all_series();
        let tag = names.tag("host").map_or("", |tag| names.value(series, tag));
        assert!(piece.times.is_sorted() && piece.times.len() == piece.rows.len());
        let first = piece.times[0];
        let last = piece.times[piece.times.len() - 1];
        if let Some((previous_series, previous_first, previous_last)) = previous_piece
            && previous_series == series
        {
            let is_in_order =
                if newest_first { last < previous_first } else { first > previous_last };
            assert!(is_in_order, "in order");
        }
        previous_piece = Some((series, first, last));

        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let cells = view.fields().iter().zip(piece.cells);
            let values = cells.filter_map(|(field, cells)| {
                Some((field.name.to_string(), comparable_text((*cells)?.get(row)?)))
            });
            let old = model.insert((tag.to_owned(), *time), values.collect());
            assert_eq!(old, None, "a row comes once");
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    model
}

/// Adds rows to a batch and to the model. With only 200 times, many overwrite earlier ones.
fn add_random_rows(
    batch: &mut Batch,
    model: &mut Model,
    rng: &mut StdRng,
    hosts: i32,
    is_late: bool,
) {
    let rows = batch.rows(&TableName::new("machine"));
    for _ in 0..rng.random_range(1..400) {
        let host = format!("h{}", rng.random_range(0..hosts));
        let time = rng.random_range(0..200) * SECOND;
        let series = rows.series([("host", host.as_str())]);
        for name in ["load", "noise", "state", "up"] {
            // One field is always set, so that no row is empty.
            if name == "noise" || rng.random_bool(0.5) {
                let value = random_value(rng, name, is_late);
                let column = rows.column(name, value.kind());
                rows.set(column, value);
                let row = model.entry((host.clone(), time)).or_default();
                row.insert(name.to_owned(), comparable_text(value));
            }
        }
        rows.end(series, time);
    }
}

/// A folder of part files, and what it takes to open them.
struct PartFiles {
    dir: tempfile::TempDir,
    registry: Arc<Registry>,
    cache: Arc<Cache>,
}

impl PartFiles {
    fn save_and_open(&self, writer: PartWriter, number: u64) -> Part {
        let path = self.dir.path().join(number.to_string());
        std::fs::write(&path, writer.finish().bytes).unwrap();
        Part::open(&path, number, &self.registry, self.cache.clone()).unwrap()
    }

    /// Writes a run to a file, and checks that the file keeps what its writer was told.
    fn write_run(&self, table: &Arc<Table>, run: &Run, seq: u64) -> Part {
        let replaced_files = [7, 9];
        let mut writer = PartWriter::new(seq, replaced_files.to_vec());
        writer.write(table, run);
        let part = self.save_and_open(writer, seq);
        assert_eq!((part.seq(), part.replaces()), (seq, &replaced_files[..]));
        part
    }

    fn compact(&self, table: &Arc<Table>, layers: Vec<Layer>, deleted: &Without<'_>) -> Part {
        let seq = 99;
        let mut writer = PartWriter::new(seq, Vec::new());
        let go_on = &mut |_: &mut PartWriter| ControlFlow::Continue(());
        merge(&mut writer, table, layers, &ALL_TIMES, Some(deleted), go_on).unwrap();
        self.save_and_open(writer, seq)
    }
}

#[test]
fn a_view_shows_the_last_value_of_every_field() {
    let mut rng = StdRng::seed_from_u64(11);
    for round in 0..60 {
        let registry = Arc::new(Registry::default());
        let cache = Arc::new(Cache::new(if round % 2 == 0 { 0 } else { 1 << 20 }));
        let files =
            PartFiles { dir: tempfile::tempdir().unwrap(), registry: registry.clone(), cache };

        // Each batch becomes a layer, at random in memory or in a file.
        let mut model = Model::new();
        let mut layers = Vec::new();
        let mut open_parts = Vec::new();
        let hosts = rng.random_range(1..40);
        for layer in 0..rng.random_range(1..6) {
            let mut batch = Batch::new(registry.clone());
            let is_late = layer > 1;
            add_random_rows(&mut batch, &mut model, &mut rng, hosts, is_late);
            for (table, run) in batch.into_runs() {
                if rng.random_bool(0.4) {
                    layers.push(Layer::Run(Arc::new(run)));
                } else {
                    let part = files.write_run(&table, &run, layer);
                    layers.push(Layer::Part(part.tables()[0].clone()));
                    open_parts.push(part);
                }
            }
        }

        let table = registry.table(&TableName::new("machine"));
        let view = TableView::new(table.clone(), layers.clone());
        assert_eq!(read(&view, Order::OldestFirst), model, "round {round}");
        assert_eq!(read(&view, Order::NewestFirst), model, "round {round}");

        // All layers are compacted into one file, without some rows of the first series.
        let series = view.series_in(&ALL_TIMES);
        let deleted = Without { series: &series[..1], times: 50 * SECOND..=150 * SECOND };
        let part = files.compact(&table, layers, &deleted);

        let host = view.all_series().value(series[0], 0).to_owned();
        model.retain(|(row_host, time), _| *row_host != host || !deleted.times.contains(time));
        let layers = part.tables().iter().map(|table| Layer::Part(table.clone()));
        let compacted = TableView::new(table, layers.collect());
        assert_eq!(read(&compacted, Order::OldestFirst), model, "round {round}");
    }
}

/// Among 300 series of 50 rows, this one is long. A series' ID equals the number of its host.
const LONG_SERIES: u32 = 7;
const LONG_SERIES_ROWS: i64 = 40_000;

fn load_of(host: u32, row: i64) -> i64 {
    row * i64::from(host) % 90
}

fn one_long_and_many_short_series(registry: &Arc<Registry>) -> (Arc<Table>, Run) {
    let mut batch = Batch::new(registry.clone());
    let rows = batch.rows(&TableName::new("machine"));
    let load = rows.column("load", Kind::Integer);
    for host in 0..300 {
        let text = format!("{host:03}");
        let series = rows.series([("host", text.as_str())]);
        let row_count = if host == LONG_SERIES { LONG_SERIES_ROWS } else { 50 };
        for i in 0..row_count {
            rows.set(load, Value::Integer(load_of(host, i)));
            rows.end(series, i * 10);
        }
    }
    batch.into_runs().remove(0)
}

fn only_series(run: &Run, keep: impl Fn(u32) -> bool) -> Run {
    let mut run = run.clone();
    run.spans.retain(|span| keep(span.series));
    combine(&[&run], &ALL_TIMES)
}

/// Encodes a file in steps that split the long series, as a compaction does.
fn encode_in_steps(table: &Arc<Table>, run: &Run) -> Vec<u8> {
    let first_half = combine(&[run], &(i64::MIN..=200_000));
    let second_half = combine(&[run], &(200_001..=i64::MAX));

    let mut writer = PartWriter::new(1, Vec::new());
    writer.write(table, &only_series(&first_half, |series| series <= LONG_SERIES));
    let mut bytes = writer.take();
    writer.write(table, &only_series(&second_half, |series| series == LONG_SERIES));
    writer.write(table, &only_series(run, |series| series > LONG_SERIES));
    let finished = writer.finish();
    bytes.extend_from_slice(&finished.bytes);

    assert_eq!((finished.len, finished.rows), (bytes.len() as u64, run.len() as u64));
    bytes
}

/// Counts and sums the long series, from the statistics of its blocks wherever they are offered.
fn count_and_sum_of_long_series(view: &TableView) -> (u64, f64) {
    let accept_statistics: &dyn Fn(&RangeInclusive<i64>) -> bool = &|_| true;
    let want = Want { together: Some(accept_statistics), ..Want::new(&[LONG_SERIES], &[0]) };

    let mut count = 0;
    let mut sum = 0.0;
    view.read(&want, &mut |_, piece| {
        if let Some(known) = piece.known {
            count += known[0].count;
            sum += known[0].sum;
        } else {
            count += piece.rows.len() as u64;
            let cells = piece.cells[0].unwrap();
            for row in piece.rows.clone() {
                if let Some(Value::Integer(value)) = cells.get(row) {
                    sum += value as f64;
                }
            }
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    (count, sum)
}

/// A flipped bit behind the header either makes the file fail to open, or breaks exactly one block.
fn assert_damage_stays_in_its_block(bytes: &[u8], path: &Path, registry: &Arc<Registry>) {
    const HEADER_LEN: usize = 16;
    for offset in (0..bytes.len()).step_by(97) {
        let mut damaged = bytes.to_vec();
        damaged[offset] ^= 0x20;
        std::fs::write(path, &damaged).unwrap();

        let Ok(part) = Part::open(path, 2, registry, Arc::new(Cache::new(0))) else {
            continue;
        };
        let table = &part.tables()[0];
        let broken = (0..table.blocks())
            .filter(|block| table.block_rows(*block).is_err() || table.cells(*block, 0).is_err());
        assert!(offset < HEADER_LEN || broken.count() == 1, "byte {offset} costs its block alone");
    }
}

#[test]
fn long_series_are_cut_and_short_ones_share_a_block() {
    let registry = Arc::new(Registry::default());
    let (table, run) = one_long_and_many_short_series(&registry);

    let bytes = encode_in_steps(&table, &run);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &bytes).unwrap();
    let part = Part::open(file.path(), 1, &registry, Arc::new(Cache::new(1 << 24))).unwrap();

    let blocks = part.tables()[0].blocks();
    assert!((5..12).contains(&blocks), "{blocks} blocks");
    let view = TableView::new(table.clone(), vec![Layer::Part(part.tables()[0].clone())]);
    let in_memory = TableView::new(table, vec![Layer::Run(Arc::new(run))]);
    assert_eq!(read(&view, Order::OldestFirst), read(&in_memory, Order::OldestFirst));

    let expected_sum = (0..LONG_SERIES_ROWS).map(|row| load_of(LONG_SERIES, row) as f64).sum();
    assert_eq!(count_and_sum_of_long_series(&view), (LONG_SERIES_ROWS as u64, expected_sum));

    assert_damage_stays_in_its_block(&bytes, file.path(), &registry);
}
