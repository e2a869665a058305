//! Tests tables through the journal, files, compactions, deletions, expiry and restarts.
//!
//! `fill` puts random rows of the tables `t0` to `t2` into a batch and into a `Model`, which maps
//! table, host, time and field to a value. `read` returns a store's tables in the same form.

use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_store::tables::{Policy, Retention, Rule, Tables};
use tidewire_store::{Kind, Store, StoreOptions, StoreReader, TableName, TopicMeta, Value, Want};

use crate::common::{ALL, HOUR, Model, fast, fill, lazy, read, sample};

const DAY: i64 = 24 * HOUR;

fn write_random_rows(store: &Store, model: &mut Model, rng: &mut StdRng, rows: usize) -> u64 {
    let mut batch = store.batch();
    fill(&mut batch, model, rng, rows, 0..=199);
    store.write(batch).unwrap()
}

fn count_files(dir: &Path) -> usize {
    std::fs::read_dir(dir.join("parts")).map_or(0, |files| files.count())
}

fn count_rows(tables: &Tables, name: &str) -> usize {
    let view = tables.view(&TableName::new(name), &ALL).unwrap().unwrap();
    let mut rows = 0;
    view.read(&Want::new(&view.series_in(&ALL), &[]), &mut |_, piece| {
        rows += piece.times.len();
        ControlFlow::Continue(())
    })
    .unwrap();
    rows
}

/// Deletes a time range of every second host of `t1`, in the store and in the model.
fn delete_some_rows(store: &Store, model: &mut Model) {
    let name = TableName::new("t1");
    if let Some(view) = store.tables().view(&name, &ALL).unwrap() {
        let series: Vec<u32> = view.series_in(&ALL).into_iter().step_by(2).collect();
        let times = 20 * HOUR..=120 * HOUR;
        let host = |id: &u32| view.all_series().value(*id, 0).to_owned();
        let hosts: Vec<String> = series.iter().map(host).collect();
        store.delete(&name, &series, &times).unwrap();
        model.retain(|(table, host, time, _), _| {
            table != "t1" || !hosts.contains(host) || !times.contains(time)
        });
    }
}

#[test]
fn rows_survive_random_flushes_compactions_and_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let mut rng = StdRng::seed_from_u64(3);
    let mut model = Model::new();
    let mut store = Store::open(dir.path(), fast()).unwrap();
    let mut reader = StoreReader::open(dir.path()).unwrap();

    for round in 0..150 {
        let rows = rng.random_range(1..80);
        let seq = write_random_rows(&store, &mut model, &mut rng, rows);
        match rng.random_range(0..10) {
            0 | 1 => store.seal().unwrap(),
            2 => {
                store.close().unwrap();
                store = Store::open(dir.path(), fast()).unwrap();
            }
            3 => {
                store.wait(seq).unwrap();
                store.abandon();
                store = Store::open(dir.path(), fast()).unwrap();
            }
            4 => delete_some_rows(&store, &mut model),
            5 if round % 3 == 0 => {
                store.drop_table(&TableName::new("t2")).unwrap();
                model.retain(|(table, ..), _| table != "t2");
            }
            _ => {}
        }

        assert_eq!(store.recovery().problems, [], "round {round}");
        assert_eq!(read(&store.tables()), model, "round {round}");
        store.sync().unwrap();
        reader.refresh().unwrap();
        assert_eq!(read(&reader.tables()), model, "beside the writer, round {round}");
    }
    assert!(count_files(dir.path()) < 40, "{} files", count_files(dir.path()));
}

#[test]
fn databases_and_policies_outlive_the_writer() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    store.create_database("plant").unwrap();
    let policy = Policy { duration: DAY };
    store.set_policy("plant", "day", policy.clone(), true).unwrap();

    store.abandon();
    let store = Store::open(dir.path(), fast()).unwrap();
    let tables = store.tables();
    let plant = &tables.catalog().databases["plant"];
    assert_eq!((&*plant.default, &plant.policies["day"]), ("day", &policy));

    store.drop_policy("plant", "day").unwrap();
    assert_eq!(store.tables().catalog().databases["plant"].default, "autogen");

    store.drop_database("plant").unwrap();
    store.close().unwrap();
    let reader = StoreReader::open(dir.path()).unwrap();
    assert!(!reader.tables().catalog().databases.contains_key("plant"));
}

#[test]
fn a_damaged_index_is_rebuilt_from_the_files() {
    let dir = tempfile::tempdir().unwrap();
    let mut rng = StdRng::seed_from_u64(5);
    let mut model = Model::new();
    let store = Store::open(dir.path(), fast()).unwrap();
    for _ in 0..6 {
        write_random_rows(&store, &mut model, &mut rng, 300);
        store.seal().unwrap();
    }
    store.close().unwrap();

    let index = dir.path().join("index/data.mdb");
    let mut bytes = std::fs::read(&index).unwrap();
    // LMDB's free pages hold older copies of the entry, and only timing decides which comes first.
    let copies: Vec<usize> =
        (0..bytes.len()).filter(|&offset| bytes[offset..].starts_with(b"\"columns\"")).collect();
    assert!(!copies.is_empty());
    for entry in copies {
        bytes.iter_mut().skip(entry).step_by(3).take(20).for_each(|byte| *byte ^= 1);
    }
    std::fs::write(&index, &bytes).unwrap();

    // A reader works around the damage, and the next writer repairs it for good.
    let reader = StoreReader::open(dir.path()).unwrap();
    assert!(reader.problems()[0].to_string().contains("index"), "{:?}", reader.problems());
    assert_eq!(read(&reader.tables()), model);
    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems.len(), 1);
    assert_eq!(read(&store.tables()), model);
    store.close().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems, []);
    store.close().unwrap();

    // An incomplete copy may have no index at all.
    std::fs::remove_dir_all(dir.path().join("index")).unwrap();
    assert_eq!(read(&StoreReader::open(dir.path()).unwrap().tables()), model);
    let store = Store::open(dir.path(), fast()).unwrap();
    assert!(store.recovery().problems[0].to_string().contains("missing"));
    assert_eq!(read(&store.tables()), model);
}

#[test]
fn no_flipped_byte_of_the_index_costs_a_file() {
    let template = tempfile::tempdir().unwrap();
    let mut rng = StdRng::seed_from_u64(6);
    let mut model = Model::new();
    let store = Store::open(template.path(), fast()).unwrap();
    for _ in 0..3 {
        write_random_rows(&store, &mut model, &mut rng, 50);
        store.seal().unwrap();
    }
    store.close().unwrap();
    let index = template.path().join("index/data.mdb");
    let intact = std::fs::read(&index).unwrap();
    let used_offsets: Vec<usize> =
        (0..intact.len()).filter(|offset| intact[*offset] != 0).collect();

    for _ in 0..150 {
        let dir = tempfile::tempdir().unwrap();
        let copied = std::process::Command::new("cp")
            .args(["-a", &format!("{}/.", template.path().display())])
            .arg(dir.path())
            .status();
        assert!(copied.unwrap().success());
        let mut bytes = intact.clone();
        bytes[used_offsets[rng.random_range(0..used_offsets.len())]] ^= 1 << rng.random_range(0..8);
        std::fs::write(dir.path().join("index/data.mdb"), &bytes).unwrap();

        let store = Store::open(dir.path(), fast()).unwrap();
        assert_eq!(read(&store.tables()), model);
    }
}

#[test]
fn old_rows_expire_by_age_and_by_size() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions { min_free_bytes: 0, ..fast() }).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    for (table, age_days) in [("cpu", 50), ("cpu", 2), ("mem", 50)] {
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new(table));
        let series = rows.series([]);
        let column = rows.column("v", Kind::Integer);
        for row in 0..100 {
            rows.set(column, Value::Integer(row));
            rows.end(series, now - age_days * DAY + row);
        }
        store.write(batch).unwrap();
        store.seal().unwrap();
    }
    let cpu_and_mem_rows = || {
        let tables = store.tables();
        (count_rows(&tables, "cpu"), count_rows(&tables, "mem"))
    };
    assert_eq!(cpu_and_mem_rows(), (200, 100));

    let rule = Rule { tables: "cpu".into(), age: Duration::from_secs(30 * 86_400) };
    store.set_retention(Retention { rules: vec![rule], ..Retention::default() });
    while cpu_and_mem_rows() != (100, 100) {
        std::thread::sleep(Duration::from_millis(10));
    }

    // The newest rows stay, however low the limit is.
    store.set_retention(Retention { max_bytes: Some(1), ..Retention::default() });
    let left = || cpu_and_mem_rows().0 + cpu_and_mem_rows().1;
    while left() >= 100 {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert!(left() > 0);
}

#[test]
fn many_short_sessions_leave_few_files() {
    let dir = tempfile::tempdir().unwrap();
    let mut model = Model::new();
    let mut rng = StdRng::seed_from_u64(8);
    for _ in 0..60 {
        let store = Store::open(dir.path(), fast()).unwrap();
        write_random_rows(&store, &mut model, &mut rng, 5);
        store.close().unwrap();
    }

    let store = Store::open(dir.path(), fast()).unwrap();
    while count_files(dir.path()) > 8 {
        std::thread::sleep(Duration::from_millis(5));
    }
    assert_eq!(read(&store.tables()), model);
}

#[test]
fn a_block_that_is_old_in_part_stays_and_is_not_written_again_and_again() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("slow", "Slow")).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    // One block has 30 days, of which the first ten will be beyond the retention.
    let month = 32 * DAY;
    let start = now.div_euclid(month) * month - month;
    for day in 0..30 {
        let time = start + day * DAY;
        store.append(topic, &sample("p", time, day as u64, b"x")).unwrap();
    }
    store.seal().unwrap();
    let file_names = || {
        let files = std::fs::read_dir(dir.path().join("parts")).unwrap();
        files.map(|file| file.unwrap().file_name()).collect::<Vec<_>>()
    };
    let before = file_names();

    let age = Duration::from_nanos((now - start - 10 * DAY) as u64);
    store.set_retention(Retention {
        rules: vec![Rule { tables: "*".into(), age }],
        ..Retention::default()
    });
    store.maintain().unwrap();

    assert_eq!(file_names(), before);
}
