//! Tests imports of files whose times overlap with rows that their table already has.
//! Every file is called `t.csv`, and so goes to the table `t`.

use std::sync::{Arc, Mutex};

use tidewire_files::rows::Options;
use tidewire_store::{Batch, Kind, Rows, Store, StoreError, TableName, WriteHook};

use crate::rows::{import_file, open_store, read_rows, write_file};

/// A table with one value at each of these seconds after 2026-05-01T12:00:00Z.
fn csv(seconds: &[u32], value: u32) -> String {
    let rows = seconds.iter().map(|second| format!("{},{value}\n", 1_777_636_800 + second));
    format!("time,v\n{}", rows.collect::<String>())
}

#[test]
fn files_that_were_cut_within_one_time_keep_both_rows() {
    for (first, second, is_feed) in [
        // The files meet only at the first or last time of the second, as parts of one feed do.
        (&[1, 2][..], &[2, 3][..], true),
        (&[2, 3], &[1, 2], true),
        (&[1, 2, 4, 5], &[2, 3, 4], true),
        // These share more than an edge, or only a whole minute, so their values conflict.
        (&[1, 2], &[1, 2], false),
        (&[1, 2, 3], &[2, 3, 4], false),
        (&[0, 60], &[60, 120], false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let store = open_store(dir.path());
        let import = |text: String| {
            import_file(&write_file(dir.path(), "t.csv", &text), &store, &Options::default())
        };

        // Repeating both imports changes nothing.
        for _ in 0..2 {
            import(csv(first, 1)).unwrap();
            assert_eq!(import(csv(second, 2)).is_ok(), is_feed, "{second:?}");
            let expected_rows = if is_feed { first.len() + second.len() } else { first.len() };
            assert_eq!(read_rows(&store, "t").len(), expected_rows);
        }
    }
}

/// Gives every row the tag `hall`, as a lookup rule does. Changing the value changes the "rules".
#[derive(Debug)]
struct HallTagger {
    hall: Mutex<&'static str>,
}

impl WriteHook for HallTagger {
    fn watches(&self, _: &TableName) -> bool {
        true
    }

    fn pass(&self, tables: Vec<Rows>, _: &Store, batch: &mut Batch) -> Result<(), StoreError> {
        for rows in tables {
            let tagged = batch.rows(&rows.table().name);
            let series = tagged.series([("hall", *self.hall.lock().unwrap())]);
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
    let store = open_store(dir.path());
    let hook = Arc::new(HallTagger { hall: Mutex::new("") });
    store.set_write_hook(hook.clone());
    let import = |hall, text: String| {
        *hook.hall.lock().unwrap() = hall;
        import_file(&write_file(dir.path(), "t.csv", &text), &store, &Options::default())
    };

    // Two files with different values go to two halls.
    import("east", csv(&[1, 2], 1)).unwrap();
    import("west", csv(&[1, 2, 3], 2)).unwrap();
    assert_eq!(import("east", csv(&[1, 2, 3], 1)).unwrap().rows, 1, "the file has grown");

    // Under another tag, the rows of the first file would be stored a second time.
    let error = import("north", csv(&[1, 2, 3, 4], 1)).unwrap_err().to_string();
    assert!(error.contains("other rules") && error.contains("tidewire delete"), "{error}");
    assert_eq!(read_rows(&store, "t").len(), 6);

    // Deleting them is the remedy that the error names.
    store.drop_table(&TableName::new("t")).unwrap();
    assert_eq!(import("north", csv(&[1, 2, 3, 4], 1)).unwrap().rows, 4);
}

#[test]
fn a_further_part_of_the_time_does_not_double_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let path = write_file(dir.path(), "t.csv", "date,hour,v\n2026-05-01,0,1\n2026-05-02,7,2\n");
    let mut options = Options::default();
    import_file(&path, &store, &options).unwrap();

    options.reading.time = vec!["date".into(), "hour".into()];
    let error = import_file(&path, &store, &options).unwrap_err().to_string();

    assert!(error.contains("would be duplicated"), "{error}");
}

#[test]
fn integers_conflict_even_if_they_round_to_one_float() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let import = |count: u64| {
        let text = format!("time,count\n1777636801,{count}\n1777636802,{count}\n");
        import_file(&write_file(dir.path(), "t.csv", &text), &store, &Options::default())
    };
    import(1_152_921_504_606_846_977).unwrap();

    let error = import(1_152_921_504_606_846_978).unwrap_err().to_string();

    assert!(
        error.contains("was 1152921504606846977, and here it is 1152921504606846978"),
        "{error}"
    );
}
