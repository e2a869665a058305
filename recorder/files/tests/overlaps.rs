//! Files that meet rows which their table already has.

use std::sync::{Arc, Mutex};

use tidewire_files::rows::Options;
use tidewire_store::{Batch, Kind, Rows, Store, StoreError, TableName, WriteHook};

use crate::rows::{file, rows, store, take};

fn csv(seconds: &[u32], value: u32) -> String {
    let rows = seconds.iter().map(|second| format!("{},{value}\n", 1_777_636_800 + second));
    format!("time,v\n{}", rows.collect::<String>())
}

#[test]
fn files_that_were_cut_within_one_time_keep_both_rows() {
    for (first, second, is_feed) in [
        (&[1, 2][..], &[2, 3][..], true),
        (&[2, 3], &[1, 2], true),
        (&[1, 2, 4, 5], &[2, 3, 4], true),
        (&[1, 2], &[1, 2], false),
        (&[1, 2, 3], &[2, 3, 4], false),
        (&[0, 60], &[60, 120], false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let store = store(dir.path());
        let import =
            |text: String| take(&file(dir.path(), "t.csv", &text), &store, &Options::default());
        for _ in 0..2 {
            import(csv(first, 1)).unwrap();
            assert_eq!(import(csv(second, 2)).is_ok(), is_feed, "{second:?}");
            assert_eq!(
                rows(&store, "t").len(),
                first.len() + if is_feed { second.len() } else { 0 }
            );
        }
    }
}

/// Gives every row the tag `hall`, as a lookup does.
#[derive(Debug)]
struct Hall(Mutex<&'static str>);

impl WriteHook for Hall {
    fn watches(&self, _: &TableName) -> bool {
        true
    }

    fn pass(&self, all: Vec<Rows>, _: &Store, batch: &mut Batch) -> Result<(), StoreError> {
        for rows in all {
            let tagged = batch.rows(&rows.table().name);
            let series = tagged.series([("hall", *self.0.lock().unwrap())]);
            let column = tagged.column("v", Kind::Float);
            for (row, (_, time)) in rows.places().enumerate() {
                tagged.set(column, rows.get(0, row).unwrap());
                tagged.end(series, time);
            }
        }
        Ok(())
    }
}

#[test]
fn other_rules_do_not_double_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let hook = Arc::new(Hall(Mutex::new("")));
    store.set_write_hook(hook.clone());
    let import = |hall, text: String| {
        *hook.0.lock().unwrap() = hall;
        take(&file(dir.path(), "t.csv", &text), &store, &Options::default())
    };
    import("east", csv(&[1, 2], 1)).unwrap();
    import("west", csv(&[1, 2, 3], 2)).unwrap();
    assert_eq!(import("east", csv(&[1, 2, 3], 1)).unwrap().rows, 1, "the file has grown");
    let error = import("north", csv(&[1, 2, 3, 4], 1)).unwrap_err().to_string();
    assert!(error.contains("other rules") && error.contains("tidewire delete"), "{error}");
    assert_eq!(rows(&store, "t").len(), 6);
    store.drop_table(&TableName::new("t")).unwrap();
    assert_eq!(import("north", csv(&[1, 2, 3, 4], 1)).unwrap().rows, 4);
}

#[test]
fn a_further_part_of_the_time_does_not_double_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let path = file(dir.path(), "t.csv", "date,hour,v\n2026-05-01,0,1\n2026-05-02,7,2\n");
    let mut options = Options::default();
    take(&path, &store, &options).unwrap();
    options.reading.time = vec!["date".into(), "hour".into()];
    let error = take(&path, &store, &options).unwrap_err().to_string();
    assert!(error.contains("would be duplicated"), "{error}");
}

#[test]
fn integers_conflict_even_if_they_round_to_one_float() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let import = |count: u64| {
        let text = format!("time,count\n1777636801,{count}\n1777636802,{count}\n");
        take(&file(dir.path(), "t.csv", &text), &store, &Options::default())
    };
    import(1_152_921_504_606_846_977).unwrap();
    let error = import(1_152_921_504_606_846_978).unwrap_err().to_string();
    assert!(
        error.contains("was 1152921504606846977, and here it is 1152921504606846978"),
        "{error}"
    );
}
