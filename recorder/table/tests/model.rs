//! Random rows through runs, files and views, beside a map that cannot be wrong.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_table::part::{Cache, Part, PartWriter, Without, merge};
use tidewire_table::{Batch, Layer, Registry, TableName, TableView, Value, Want, combine};

type Row = BTreeMap<String, String>;
type Model = BTreeMap<(String, i64), Row>;

/// Fields of one name and two kinds: integers at first, then floats.
fn value(rng: &mut StdRng, field: usize, late: bool) -> Value<'static> {
    match field {
        0 if late => Value::Float(f64::from(rng.random_range(0..1000)) / 10.0),
        0 => Value::Integer(rng.random_range(0..100)),
        1 => Value::Float(rng.random()),
        2 => Value::Text(["on", "off", "ü", ""][rng.random_range(0..4)]),
        _ => Value::Boolean(rng.random()),
    }
}

/// As a reader sees it: numbers of one field are of one kind.
fn shown(value: Value<'_>) -> String {
    match value {
        Value::Integer(value) => format!("{:?}", value as f64),
        Value::Float(value) => format!("{value:?}"),
        other => format!("{other:?}"),
    }
}

fn read(view: &TableView, newest_first: bool) -> Model {
    let series = view.series_in(&(i64::MIN..=i64::MAX));
    let fields: Vec<usize> = (0..view.fields().len()).collect();
    let mut model = Model::new();
    let mut last = None;
    let want = Want { newest_first, ..Want::new(&series, &fields) };
    view.read(&want, &mut |series, piece| {
        let names = view.all_series();
        let tag = names.tag("host").map_or("", |tag| names.value(series, tag));
        assert!(piece.times.is_sorted() && piece.times.len() == piece.rows.len());
        let bounds = (series, piece.times[0], piece.times[piece.times.len() - 1]);
        if let Some((before, first, end)) = last
            && before == series
        {
            assert!(if newest_first { bounds.2 < first } else { bounds.1 > end }, "in order");
        }
        last = Some(bounds);
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let cells = view.fields().iter().zip(piece.cells);
            let values = cells.filter_map(|(field, cells)| {
                Some((field.name.to_string(), shown((*cells)?.get(row)?)))
            });
            let old = model.insert((tag.to_owned(), *time), values.collect());
            assert_eq!(old, None, "a row comes once");
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    model
}

#[test]
fn a_view_shows_the_last_value_of_every_field() {
    let mut rng = StdRng::seed_from_u64(11);
    for round in 0..60 {
        let registry = Arc::new(Registry::default());
        let cache = Arc::new(Cache::new(if round % 2 == 0 { 0 } else { 1 << 20 }));
        let dir = tempfile::tempdir().unwrap();
        let (mut model, mut layers, mut parts) = (Model::new(), Vec::new(), Vec::new());
        let name = TableName::new("machine");
        let hosts = rng.random_range(1..40);
        for layer in 0..rng.random_range(1..6) {
            let mut batch = Batch::new(registry.clone());
            let rows = batch.rows(&name);
            for _ in 0..rng.random_range(1..400) {
                let host = format!("h{}", rng.random_range(0..hosts));
                let time = rng.random_range(0..200) * 1_000_000_000;
                let series = rows.series([("host", host.as_str())]);
                for (field, name) in ["load", "noise", "state", "up"].into_iter().enumerate() {
                    if field == 1 || rng.random_bool(0.5) {
                        let value = value(&mut rng, field, layer > 1);
                        let column = rows.column(name, value.kind());
                        rows.set(column, value);
                        let row = model.entry((host.clone(), time)).or_default();
                        row.insert(name.to_owned(), shown(value));
                    }
                }
                rows.end(series, time);
            }
            for (table, run) in batch.into_runs() {
                if rng.random_bool(0.4) {
                    layers.push(Layer::Run(Arc::new(run)));
                    continue;
                }
                let mut writer = PartWriter::new(layer, vec![7, 9]);
                writer.write(&table, &run);
                let path = dir.path().join(format!("{layer}"));
                std::fs::write(&path, writer.finish().bytes).unwrap();
                let part = Part::open(&path, layer, &registry, cache.clone()).unwrap();
                assert_eq!((part.seq(), part.replaces()), (layer, &[7, 9][..]));
                layers.push(Layer::Part(part.tables()[0].clone()));
                parts.push(part);
            }
        }
        let table = registry.table(&name);
        let view = TableView::new(table.clone(), layers.clone());
        assert_eq!(read(&view, false), model, "round {round}");
        assert_eq!(read(&view, true), model, "round {round}");

        // All of it in one file, less some rows.
        let series = view.series_in(&(i64::MIN..=i64::MAX));
        let gone = Without { series: &series[..1], times: 50_000_000_000..=150_000_000_000 };
        let mut writer = PartWriter::new(99, Vec::new());
        merge(&mut writer, &table, layers, &(i64::MIN..=i64::MAX), Some(&gone), &mut |_| {
            ControlFlow::Continue(())
        })
        .unwrap();
        let path = dir.path().join("all");
        std::fs::write(&path, writer.finish().bytes).unwrap();
        let part = Part::open(&path, 99, &registry, cache).unwrap();
        let layers = part.tables().iter().map(|table| Layer::Part(table.clone()));
        let host = view.all_series().value(series[0], 0).to_owned();
        model.retain(|(of, time), _| *of != host || !gone.times.contains(time));
        assert_eq!(read(&TableView::new(table, layers.collect()), false), model, "round {round}");
    }
}

#[test]
fn long_series_are_cut_and_short_ones_share_a_block() {
    let registry = Arc::new(Registry::default());
    let mut batch = Batch::new(registry.clone());
    let name = TableName::new("machine");
    let rows = batch.rows(&name);
    let load = rows.column("load", Value::Integer(0).kind());
    for host in 0..300 {
        let text = format!("{host:03}");
        let series = rows.series([("host", text.as_str())]);
        for i in 0..if host == 7 { 40_000 } else { 50 } {
            rows.set(load, Value::Integer(i * host % 90));
            rows.end(series, i * 10);
        }
    }
    let (table, run) = batch.into_runs().remove(0);
    let mut writer = PartWriter::new(1, Vec::new());
    // Half of a long series first, as when files are merged.
    let half = combine(&[&run], &(i64::MIN..=200_000));
    let first: Vec<u32> = (0..8).collect();
    let only = |run: &tidewire_table::Run, keep: &dyn Fn(u32) -> bool| {
        let mut run = run.clone();
        run.spans.retain(|span| keep(span.series));
        combine(&[&run], &(i64::MIN..=i64::MAX))
    };
    writer.write(&table, &only(&half, &|series| first.contains(&series)));
    let mut bytes = writer.take();
    writer.write(&table, &only(&combine(&[&run], &(200_001..=i64::MAX)), &|series| series == 7));
    writer.write(&table, &only(&run, &|series| series > 7));
    let finished = writer.finish();
    bytes.extend_from_slice(&finished.bytes);
    assert_eq!((finished.len, finished.rows), (bytes.len() as u64, run.len() as u64));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &bytes).unwrap();
    let part = Part::open(file.path(), 1, &registry, Arc::new(Cache::new(1 << 24))).unwrap();
    let blocks = part.tables()[0].blocks();
    assert!((5..12).contains(&blocks), "{blocks} blocks");
    let view = TableView::new(table.clone(), vec![Layer::Part(part.tables()[0].clone())]);
    let whole = TableView::new(table, vec![Layer::Run(Arc::new(run))]);
    assert_eq!(read(&view, false), read(&whole, false));

    // What is known without reading is what the rows say.
    let together: &dyn Fn(&std::ops::RangeInclusive<i64>) -> bool = &|_| true;
    let (mut count, mut sum) = (0, 0.0);
    let want = Want { together: Some(together), ..Want::new(&[7], &[0]) };
    view.read(&want, &mut |_, piece| {
        if let Some(known) = piece.known {
            (count, sum) = (count + known[0].count, sum + known[0].sum);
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
    assert_eq!((count, sum), (40_000, (0..40_000).map(|i| (i * 7 % 90) as f64).sum()));

    // Every flipped byte is seen, or changes nothing.
    for at in (0..bytes.len()).step_by(97) {
        let mut bad = bytes.clone();
        bad[at] ^= 0x20;
        std::fs::write(file.path(), &bad).unwrap();
        let Ok(part) = Part::open(file.path(), 2, &registry, Arc::new(Cache::new(0))) else {
            continue;
        };
        let table = &part.tables()[0];
        let broken = (0..table.blocks())
            .filter(|block| table.block_rows(*block).is_err() || table.cells(*block, 0).is_err());
        assert!(at < 16 || broken.count() == 1, "byte {at} costs its block alone");
    }
}
