//! Imports of tabular files: invalid rows do not affect the others.

use std::fs::File;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::{
    ArrayRef, Float64Array, Int64Array, ListArray, RecordBatch, StringArray,
    TimestampMillisecondArray,
};
use arrow::datatypes::Int64Type;
use arrow_ipc::writer::{FileWriter, StreamWriter};
use parquet::arrow::ArrowWriter;
use tidewire_files::rows::{Imported, Options, RowsError, import};
use tidewire_store::{Piece, Store, StoreOptions, TableName, Want};

pub fn store(dir: &Path) -> Store {
    let options = StoreOptions { fsync: false, ..StoreOptions::default() };
    Store::open(dir.join("run"), options).unwrap()
}

pub fn take(file: &Path, store: &Store, options: &Options) -> Result<Imported, RowsError> {
    import(file, store, options, None, &mut |_| {})
}

/// Text in a file, and what comes of it.
fn text(name: &str, text: &str, options: &Options) -> Result<Imported, RowsError> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(name);
    std::fs::write(&file, text).unwrap();
    take(&file, &store(dir.path()), options)
}

#[test]
fn broken_files_are_read_in_part_or_refused() {
    let dir = tempfile::tempdir().unwrap();
    let columns: [(&str, ArrayRef); 4] = [
        ("time", Arc::new(TimestampMillisecondArray::from_iter_values(0..200))),
        ("level", Arc::new(Float64Array::from_iter_values((0..200).map(f64::from)))),
        ("turns", Arc::new(Int64Array::from_iter_values(0..200))),
        ("note", Arc::new(StringArray::from_iter_values((0..200).map(|row| format!("row {row}"))))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let path = |name: &str| dir.path().join(name);
    let mut parquet =
        ArrowWriter::try_new(File::create(path("a.parquet")).unwrap(), batch.schema(), None)
            .unwrap();
    parquet.write(&batch).unwrap();
    parquet.close().unwrap();
    let mut file =
        FileWriter::try_new(File::create(path("a.arrow")).unwrap(), &batch.schema()).unwrap();
    file.write(&batch).unwrap();
    file.finish().unwrap();
    let mut stream =
        StreamWriter::try_new(File::create(path("a.arrows")).unwrap(), &batch.schema()).unwrap();
    stream.write(&batch).unwrap();
    stream.finish().unwrap();

    let store = store(dir.path());
    let (mut refused, mut seed) = (0, 7_u64);
    let mut random = |below: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) as usize % below
    };
    for name in ["a.parquet", "a.arrow", "a.arrows"] {
        let whole = std::fs::read(path(name)).unwrap();
        assert_eq!(take(&path(name), &store, &Options::default()).unwrap().tables[0].rows, 200);
        for round in 0..60 {
            let mut bytes = whole.clone();
            match round % 2 {
                0 => bytes.truncate(8 + random(whole.len() - 8)),
                _ => (0..3).for_each(|_| bytes[8 + random(whole.len() - 8)] = random(256) as u8),
            }
            let broken = path(&format!("broken.{}", &name[2..]));
            std::fs::write(&broken, &bytes).unwrap();
            match take(&broken, &store, &Options::default()) {
                Ok(taken) => assert!(taken.tables.iter().all(|table| table.rows <= 200)),
                Err(error) => {
                    assert!(error.to_string().contains("broken."), "{error}");
                    refused += 1;
                }
            }
        }
    }
    assert!(refused > 60, "{refused}");
}

#[test]
fn an_ambiguous_file_needs_an_option() {
    let none = Options::default();
    for (name, content, expected) in [
        ("a.csv", "time,v\n05/06/2022 06:30,1\n05/06/2022 06:40,2\n", "--time-format day-first"),
        ("a.csv", "x,v\n1,1\n2,2\n", "no column holds a time"),
        ("a.jsonl", "{\"id\": \"a\", \"data\": [1]}\n", "no column holds a time"),
        ("a.jsonl", "[1, 2]\n", "no line of it is an object"),
        ("a.bin", "\0\0\0\0", "not a table"),
    ] {
        let error = text(name, content, &none).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let tags = Options { tags: vec!["site".into()], ..Options::default() };
    let error = text("a.csv", "time,place,v\n2026-05-01T12:00:00Z,oslo,1\n", &tags).unwrap_err();
    assert!(
        error
            .to_string()
            .ends_with("there is no column `site` for `--tag`; there are `place`, `v`"),
        "{error}"
    );
}

#[test]
fn rows_in_no_order_all_have_a_place() {
    let rows = [3, 1, 3, 2, 1, 3]
        .map(|at| format!("{{\"t\": \"2026-05-01T12:00:0{at}Z\", \"v\": {at}}}\n"));
    let taken = text("a.jsonl", &rows.concat(), &Options::default()).unwrap();
    assert_eq!((taken.rows, taken.known, taken.rejected), (6, 0, 0));
    assert!(
        taken.notes.iter().any(|note| note.contains("is now an event table")),
        "{:?}",
        taken.notes
    );
}

#[test]
fn a_legend_below_a_table_is_not_a_row() {
    let table = "time;v;w\n2026-05-01T12:00:00Z;1;'=1+1\nv: irradiance (W/m2);;\n";
    let taken = text("a.csv", table, &Options::default()).unwrap();
    assert_eq!((taken.rows, taken.rejected), (1, 0), "{:?}", taken.rejections);
}

/// A file in a folder of its own.
pub fn file(dir: &Path, name: &str, text: &str) -> PathBuf {
    let path = dir.join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, text).unwrap();
    path
}

/// All rows of a table: times, and the values of its fields by name.
pub fn rows(store: &Store, table: &str) -> Vec<(i64, Vec<String>)> {
    let view = store.tables().view(&TableName::new(table), &(i64::MIN..=i64::MAX));
    let view = view.unwrap().unwrap();
    let (series, fields) = (view.series_in(&(i64::MIN..=i64::MAX)), view.fields());
    let places: Vec<usize> = (0..fields.len()).collect();
    let mut all = Vec::new();
    let mut take = |_: u32, piece: &Piece<'_>| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let cells = fields.iter().zip(piece.cells).filter_map(|(field, cells)| {
                Some(format!("{}={:?}", field.name, cells.as_ref()?.get(row)?))
            });
            all.push((*time, cells.collect()));
        }
        ControlFlow::Continue(())
    };
    view.read(&Want::new(&series, &places), &mut take).unwrap();
    all.sort_by_key(|(time, _)| *time);
    all
}

#[test]
fn another_file_does_not_take_the_place_of_rows() {
    let dir = tempfile::tempdir().unwrap();
    let (store, none) = (store(dir.path()), Options::default());
    let table =
        |level: u32| format!("time,level\n2026-05-01T10:00:00Z,{level}\n2026-05-01T10:01:00Z,2\n");
    let one = file(dir.path(), "line1/data.csv", &table(1));
    let other = file(dir.path(), "line2/data.csv", &table(10));
    take(&one, &store, &none).unwrap();
    let before = rows(&store, "data");
    for _ in 0..2 {
        let error = take(&other, &store, &none).unwrap_err().to_string();
        for expected in [
            "line2/data.csv: ",
            "`level` at 2026-05-01T10:00:00Z was 1, and here it is 10",
            "--table",
        ] {
            assert!(error.contains(expected), "{expected} is not in: {error}");
        }
        assert_eq!(rows(&store, "data"), before);
    }
    // The same again changes nothing, and causes no warning.
    let again = take(&one, &store, &none).unwrap();
    assert_eq!((again.rows, again.known), (0, 2));
    assert!(again.notes.is_empty(), "{:?}", again.notes);
    // A file that was cut in the middle of a value has grown.
    let cut =
        file(dir.path(), "log.csv", "time,level\n2026-05-01T10:00:00Z,1\n2026-05-01T10:01:00Z,13");
    let taken = take(&cut, &store, &none).unwrap();
    assert!(taken.notes[0].contains("no line end"), "{:?}", taken.notes);
    file(
        dir.path(),
        "log.csv",
        "time,level\n2026-05-01T10:00:00Z,1\n2026-05-01T10:01:00Z,1300.5\n2026-05-01T10:02:00Z,3\n",
    );
    let taken = take(&cut, &store, &none).unwrap();
    assert_eq!((taken.rows, taken.known), (1, 2));
    assert!(
        taken.notes[0].starts_with("1 row has another value than `log` had"),
        "{:?}",
        taken.notes
    );
    // Replacing the values takes an option.
    let taken = take(&other, &store, &Options { replace: true, ..none }).unwrap();
    assert_eq!((taken.rows, taken.known), (0, 2));
    assert_eq!(rows(&store, "data")[0].1, ["level=Float(10.0)"]);
}

#[test]
fn a_file_does_not_come_twice_in_two_ways() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let none = Options::default();
    let zone = Options {
        reading: tidewire_csv::Options { zone: "Europe/Berlin".into(), ..Default::default() },
        ..Options::default()
    };
    let tags = Options { tags: vec!["site".into()], ..Options::default() };
    let path = file(
        dir.path(),
        "plant.csv",
        "time,site,level\n2026-05-01 10:00,oslo,1\n2026-05-01 11:00,oslo,2\n",
    );
    take(&path, &store, &none).unwrap();
    let before = rows(&store, "plant");
    for (options, expected) in [
        (
            &zone,
            "zone UTC. With time `time`, year, month, day, zone Europe/Berlin they would be duplicated",
        ),
        (&tags, "`site` would be a tag, and in table `plant` of the recording it is none"),
    ] {
        let error = take(&path, &store, options).unwrap_err().to_string();
        assert!(error.contains(expected) && error.contains("delete -d"), "{error}");
        assert_eq!(rows(&store, "plant"), before);
    }
    // What the words for it are may not change: recordings have them.
    let list = std::fs::read_to_string(store.dir().join("imports.jsonl")).unwrap();
    assert!(list.contains(r#""how":"time `time`, year, month, day, zone UTC""#), "{list}");
    // The way out that the error names.
    store.drop_table(&TableName::new("plant")).unwrap();
    let both = Options { tags: tags.tags, ..zone };
    take(&path, &store, &both).unwrap();
    assert_eq!(rows(&store, "plant").len(), 2);
    let error = take(&path, &store, &Options { tags: Vec::new(), ..both }).unwrap_err().to_string();
    assert!(error.contains("add `--tag site`"), "{error}");
}

#[test]
fn numbers_keep_their_kind_and_their_digits() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let values = |path: PathBuf, fits: &str| {
        let taken = take(&path, &store, &Options::default()).unwrap();
        let notes = taken.notes.iter().filter(|note| note.contains(fits)).count();
        let rows = rows(&store, path.file_stem().unwrap().to_str().unwrap());
        (rows.into_iter().flat_map(|(_, cells)| cells).collect::<Vec<_>>(), notes)
    };
    let exact = ["n=Integer(9007199254740993)", "n=Integer(5)"].map(str::to_owned).to_vec();
    let csv = "time,n\n2026-05-01T10:00:00Z,9007199254740993\n2026-05-01T10:01:00Z,5\n";
    let line = |second: u32, value: &str| {
        format!("{{\"time\":\"2026-05-01T10:00:0{second}Z\",\"n\":{value}}}\n")
    };
    assert_eq!(values(file(dir.path(), "a.csv", csv), "digits"), (exact.clone(), 0));
    let lines = [line(0, "9007199254740993"), line(1, "5")].concat();
    assert_eq!(values(file(dir.path(), "b.jsonl", &lines), "digits"), (exact, 0));
    // Beside a fraction they cannot stay exact, which is reported.
    let mixed = [line(0, "9007199254740993"), line(1, "0.5")].concat();
    assert_eq!(values(file(dir.path(), "c.jsonl", &mixed), "digits").1, 1);
    assert_eq!(values(file(dir.path(), "d.csv", &csv.replace(",5", ",0.5")), "digits").1, 1);
    // A member with numbers is one, whatever comes first; and a list is read as lines are.
    let first = [line(0, "\"n/a\""), line(1, "1.5"), line(2, "\"high\""), line(3, "3")].concat();
    let numbers = ["n=Float(1.5)", "n_string=Text(\"high\")", "n=Float(3.0)"].map(str::to_owned);
    assert_eq!(values(file(dir.path(), "e.jsonl", &first), "").0, numbers);
    let list = format!("[{}]", first.trim_end().replace('\n', ",\n"));
    assert_eq!(values(file(dir.path(), "f.json", &list), "").0, numbers);
}

#[test]
fn lines_have_one_unit_of_time() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let times = |name: &str, text: &str| {
        take(&file(dir.path(), &format!("{name}.lp"), text), &store, &Options::default()).unwrap();
        rows(&store, name).into_iter().map(|(time, _)| time).collect::<Vec<_>>()
    };
    let lines = "m v=1 0\nm v=2 50000000\nm v=3 100000000000\n";
    let nanoseconds = lines.replace("m v", "a v");
    let marked = format!("{}\n{nanoseconds}", tidewire_line::NANOSECONDS);
    assert_eq!(times("a", &marked), [0, 50_000_000, 100_000_000_000]);
    // The largest decides: these are milliseconds, the first of them of 1970.
    let milliseconds = "b v=1 5000\nb v=2 1777636800000\n";
    assert_eq!(times("b", milliseconds), [5_000_000_000, 1_777_636_800_000_000_000]);
}

#[test]
fn compressed_text_is_read_and_a_workbook_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let path = dir.path().join("tank.csv.gz");
    let mut packed =
        flate2::write::GzEncoder::new(File::create(&path).unwrap(), Default::default());
    packed.write_all(b"time,level\n2026-05-01T10:00:00Z,1.5\n").unwrap();
    packed.finish().unwrap();
    let taken = take(&path, &store, &Options::default()).unwrap();
    assert_eq!((&*taken.tables[0].name, taken.rows), ("tank", 1));
    let bytes = std::fs::read(&path).unwrap();
    std::fs::write(&path, &bytes[..bytes.len() - 12]).unwrap();
    let error = take(&path, &store, &Options::default()).unwrap_err().to_string();
    assert!(error.contains("damaged or cut off"), "{error}");
    let error = text("book.xlsx", "PK\u{3}\u{4}\u{14}\0", &Options::default()).unwrap_err();
    assert!(error.to_string().contains("workbook is damaged or cut off"), "{error}");
}

#[test]
fn a_list_from_parquet_is_recognised_in_json() {
    let dir = tempfile::tempdir().unwrap();
    let levels = ListArray::from_iter_primitive::<Int64Type, _, _>([Some([Some(9), Some(10)])]);
    let columns: [(&str, ArrayRef); 2] = [
        ("time", Arc::new(TimestampMillisecondArray::from(vec![1_777_636_800_000]))),
        ("levels", Arc::new(levels)),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let (first, second) = (dir.path().join("t.parquet"), dir.path().join("t.jsonl"));
    let mut parquet =
        ArrowWriter::try_new(File::create(&first).unwrap(), batch.schema(), None).unwrap();
    parquet.write(&batch).unwrap();
    parquet.close().unwrap();
    let store = store(dir.path());
    take(&first, &store, &Options::default()).unwrap();
    let again = |levels: &str| {
        let line = format!("{{\"time\": \"2026-05-01T12:00:00Z\", \"levels\": {levels}}}\n");
        std::fs::write(&second, line).unwrap();
        take(&second, &store, &Options::default())
    };
    let error = again("[9,11]").unwrap_err().to_string();
    assert!(error.contains("was `[9, 10]`, and here it is `[9, 11]`"), "{error}");
    assert_eq!(again("[9,10]").unwrap().known, 1);
}

/// The fields of each row that begin with `prefix`, and the notes of the import.
fn fields_of(name: &str, text: &str, prefix: &str) -> (Vec<String>, String) {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let taken = take(&file(dir.path(), name, text), &store, &Options::default()).unwrap();
    let mut all = Vec::new();
    for (_, mut cells) in rows(&store, &taken.tables[0].name) {
        cells.retain(|cell| cell.starts_with(prefix));
        all.push(cells.join(" "));
    }
    (all, taken.notes.join("\n"))
}

fn with_statuses(header: &str, statuses: [&str; 3]) -> String {
    let rows = (1..).zip(statuses).map(|(at, it)| format!("2026-05-01T10:0{at}Z,a,{at},{it}\n"));
    format!("time,{header}\n{}", rows.collect::<String>())
}

#[test]
fn bad_values_of_a_historian_are_set_apart() {
    for (header, statuses) in [
        ("Tag,Value,Status", ["Good", "Uncertain", "Bad"]),
        ("site,Value,Quality", ["192", "64", "0"]),
        ("site,Value,Value_quality", ["192", "68", "24"]),
        ("tagpath,Value,quality", ["192", "257", "500"]),
        ("node,Value,StatusCode", ["0", "1083113472", "2150694912"]),
        ("node,Value,StatusCode", ["Good", "UncertainLastUsableValue", "BadNotConnected"]),
    ] {
        let (fields, notes) = fields_of("a.csv", &with_statuses(header, statuses), "Value");
        let expected = [
            "Value=Float(1.0)".to_owned(),
            format!("Value=Float(2.0) Value_quality=Text({:?})", statuses[1]),
            format!("Value_bad=Float(3.0) Value_quality=Text({:?})", statuses[2]),
        ];
        assert_eq!(fields, expected);
        assert!(notes.contains("1 bad, 1 uncertain"), "{notes}");
    }
    let json = r#"{"time": "2026-05-01T10:00Z", "tag": "a", "value": 1.5, "quality": "Bad"}"#;
    assert_eq!(
        fields_of("a.jsonl", json, "value").0,
        [r#"value_bad=Float(1.5) value_quality=Text("Bad")"#]
    );
}

#[test]
fn other_columns_called_quality_stay_ordinary() {
    for (header, statuses) in [
        ("part,Value,Quality", ["Good", "Good", "Bad"]),
        ("link,Value,Quality", ["192", "153", "0"]),
        ("TagName,Value,Quality", ["0", "16", "0"]),
        ("Name,Value,Quality", ["4", "8", "4"]),
        ("path,Value,StatusCode", ["200", "404", "500"]),
    ] {
        let (fields, _) = fields_of("a.csv", &with_statuses(header, statuses), "Value");
        assert_eq!(
            fields,
            ["Value=Float(1.0)", "Value=Float(2.0)", "Value=Float(3.0)"],
            "{header}"
        );
    }
}

#[test]
fn a_date_in_parquet_gets_its_time_of_day_and_its_zone() {
    let dir = tempfile::tempdir().unwrap();
    let columns: [(&str, ArrayRef); 3] = [
        ("date", Arc::new(arrow::array::Date32Array::from(vec![20_574]))),
        ("clock", Arc::new(arrow::array::Time32MillisecondArray::from(vec![14 * 3_600_000]))),
        ("timezone", Arc::new(StringArray::from(vec!["Europe/Oslo"]))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let path = dir.path().join("t.parquet");
    let mut parquet =
        ArrowWriter::try_new(File::create(&path).unwrap(), batch.schema(), None).unwrap();
    parquet.write(&batch).unwrap();
    parquet.close().unwrap();
    let store = store(dir.path());
    take(&path, &store, &Options::default()).unwrap();
    assert_eq!(rows(&store, "t")[0].0, 1_777_636_800_000_000_000);
}
