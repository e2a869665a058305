//! Tables through the journal, files, merges, deletions and restarts, beside a map that cannot be wrong.

use crate::common;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use crate::common::{ALL, HOUR, Model, fast, fill, read};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_store::{Store, StoreOptions, StoreReader, TableName, Value, Want};

fn write(store: &Store, model: &mut Model, rng: &mut StdRng, rows: usize) -> u64 {
    let mut batch = store.batch();
    fill(&mut batch, model, rng, rows, 0..=199);
    store.write(batch).unwrap()
}

fn files(dir: &Path) -> usize {
    std::fs::read_dir(dir.join("parts")).map_or(0, |files| files.count())
}

#[test]
fn rows_survive_random_flushes_compactions_and_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let mut rng = StdRng::seed_from_u64(3);
    let (mut model, mut store) = (Model::new(), Some(Store::open(dir.path(), fast()).unwrap()));
    let mut reader = StoreReader::open(dir.path()).unwrap();
    for round in 0..150 {
        let open = store.take().unwrap();
        let rows = rng.random_range(1..80);
        let seq = write(&open, &mut model, &mut rng, rows);
        match rng.random_range(0..10) {
            0 | 1 => {
                open.seal().unwrap();
                store = Some(open);
            }
            2 => open.close().unwrap(),
            3 => {
                open.wait(seq).unwrap();
                open.abandon();
            }
            4 => {
                let name = TableName::new("t1");
                if let Some(view) = open.tables().view(&name, &ALL).unwrap() {
                    let series: Vec<u32> = view.series_in(&ALL).into_iter().step_by(2).collect();
                    let times = 20 * HOUR..=120 * HOUR;
                    let host = |of: &u32| view.all_series().value(*of, 0).to_owned();
                    let hosts: Vec<String> = series.iter().map(host).collect();
                    open.delete(&name, &series, &times).unwrap();
                    model.retain(|(table, host, time, _), _| {
                        table != "t1" || !hosts.contains(host) || !times.contains(time)
                    });
                }
                store = Some(open);
            }
            5 if round % 3 == 0 => {
                open.drop_table(&TableName::new("t2")).unwrap();
                model.retain(|(table, ..), _| table != "t2");
                store = Some(open);
            }
            _ => store = Some(open),
        }
        let open = match store.take() {
            Some(open) => open,
            None => Store::open(dir.path(), fast()).unwrap(),
        };
        assert_eq!(open.recovery().problems, [], "round {round}");
        assert_eq!(read(&open.tables()), model, "round {round}");
        open.sync().unwrap();
        reader.refresh().unwrap();
        assert_eq!(read(&reader.tables()), model, "beside the writer, round {round}");
        store = Some(open);
    }
    assert!(files(dir.path()) < 40, "{} files", files(dir.path()));
}

#[test]
fn databases_and_policies_outlive_the_writer() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    store.create_database("plant").unwrap();
    let policy = tidewire_store::tables::Policy { duration: 24 * HOUR };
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
        write(&store, &mut model, &mut rng, 300);
        store.seal().unwrap();
    }
    store.close().unwrap();
    let index = dir.path().join("index/data.mdb");
    let mut bytes = std::fs::read(&index).unwrap();
    let entry = bytes.windows(9).position(|bytes| bytes == b"\"columns\"").unwrap();
    bytes.iter_mut().skip(entry).step_by(3).take(20).for_each(|byte| *byte ^= 1);
    std::fs::write(&index, &bytes).unwrap();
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

    // A copy that is not whole.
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
        write(&store, &mut model, &mut rng, 50);
        store.seal().unwrap();
    }
    store.close().unwrap();
    let index = template.path().join("index/data.mdb");
    let whole = std::fs::read(&index).unwrap();
    let live: Vec<usize> = (0..whole.len()).filter(|at| whole[*at] != 0).collect();
    for _ in 0..150 {
        let dir = tempfile::tempdir().unwrap();
        let copied = std::process::Command::new("cp")
            .args(["-a", &format!("{}/.", template.path().display())])
            .arg(dir.path())
            .status();
        assert!(copied.unwrap().success());
        let mut bytes = whole.clone();
        bytes[live[rng.random_range(0..live.len())]] ^= 1 << rng.random_range(0..8);
        std::fs::write(dir.path().join("index/data.mdb"), &bytes).unwrap();
        let store = Store::open(dir.path(), fast()).unwrap();
        assert_eq!(read(&store.tables()), model);
    }
}

#[test]
fn old_rows_expire_by_age_and_by_size() {
    use tidewire_store::tables::{Retention, Rule};
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions { min_free_bytes: 0, ..fast() }).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    for (table, age) in [("cpu", 50), ("cpu", 2), ("mem", 50)] {
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new(table));
        let (series, column) = (rows.series([]), rows.column("v", Value::Integer(0).kind()));
        for row in 0..100 {
            rows.set(column, Value::Integer(row));
            rows.end(series, now - age * 24 * HOUR + row);
        }
        store.write(batch).unwrap();
        store.seal().unwrap();
    }
    let count = || {
        let tables = store.tables();
        let rows = |name| {
            let view = tables.view(&TableName::new(name), &ALL).unwrap().unwrap();
            let mut rows = 0;
            view.read(&Want::new(&view.series_in(&ALL), &[]), &mut |_, piece| {
                rows += piece.times.len();
                ControlFlow::Continue(())
            })
            .unwrap();
            rows
        };
        (rows("cpu"), rows("mem"))
    };
    assert_eq!(count(), (200, 100));
    let until = |expected| {
        while count() != expected {
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    let rule = Rule { tables: "cpu".into(), age: Duration::from_secs(30 * 86_400) };
    store.set_retention(Retention { rules: vec![rule], ..Retention::default() });
    until((100, 100));
    // The newest rows stay, however low the limit is.
    store.set_retention(Retention { max_bytes: Some(1), ..Retention::default() });
    let left = || count().0 + count().1;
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
        write(&store, &mut model, &mut rng, 5);
        store.close().unwrap();
    }
    let store = Store::open(dir.path(), fast()).unwrap();
    while files(dir.path()) > 8 {
        std::thread::sleep(Duration::from_millis(5));
    }
    assert_eq!(read(&store.tables()), model);
}

#[test]
fn a_block_that_is_old_in_part_stays_and_is_not_written_again_and_again() {
    use tidewire_store::tables::{Retention, Rule};
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), common::lazy()).unwrap();
    let topic = store.register_topic(&tidewire_store::TopicMeta::raw("slow", "Slow")).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    // One block, most of it beyond its age.
    let month = 32 * 24 * HOUR;
    let start = now.div_euclid(month) * month - month;
    for i in 0..30 {
        let time = start + i * 24 * HOUR;
        store.append(topic, &common::sample("p", time, i as u64, b"x")).unwrap();
    }
    store.seal().unwrap();
    let names = || {
        let files = std::fs::read_dir(dir.path().join("parts")).unwrap();
        files.map(|file| file.unwrap().file_name()).collect::<Vec<_>>()
    };
    let before = names();
    let age = Duration::from_nanos((now - start - 10 * 24 * HOUR) as u64);
    store.set_retention(Retention {
        rules: vec![Rule { tables: "*".into(), age }],
        ..Retention::default()
    });
    // Dropping waits until the maintenance thread has finished its run.
    std::thread::sleep(Duration::from_millis(300));
    store.drop_table(&TableName::new("none")).unwrap();
    assert_eq!(names(), before);
}
