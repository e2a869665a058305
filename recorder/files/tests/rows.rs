//! Tests imports of tables from CSV, JSON, line protocol, Parquet and Arrow: damaged and ambiguous
//! files, repeated imports, and the types of values. A file goes to the table that its name gives.

use std::fs::File;
use std::io::Write;
use std::ops::{ControlFlow, RangeInclusive};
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
use tidewire_store::{Piece, Store, StoreOptions, TableName, TableView, Want};

pub const ALL_TIMES: RangeInclusive<i64> = i64::MIN..=i64::MAX;

pub fn open_store(dir: &Path) -> Store {
    let options = StoreOptions { fsync: false, ..StoreOptions::default() };
    Store::open(dir.join("run"), options).unwrap()
}

pub fn import_file(file: &Path, store: &Store, options: &Options) -> Result<Imported, RowsError> {
    import(file, store, options, None, &mut |_| {})
}

/// Imports a text under a file name into a new recording.
fn import_text(name: &str, text: &str, options: &Options) -> Result<Imported, RowsError> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(name);
    std::fs::write(&file, text).unwrap();
    import_file(&file, &open_store(dir.path()), options)
}

/// Writes a file, creating the folders in its name.
pub fn write_file(dir: &Path, name: &str, text: &str) -> PathBuf {
    let path = dir.join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, text).unwrap();
    path
}

fn write_parquet(path: &Path, batch: &RecordBatch) {
    let mut writer =
        ArrowWriter::try_new(File::create(path).unwrap(), batch.schema(), None).unwrap();
    writer.write(batch).unwrap();
    writer.close().unwrap();
}

#[derive(Debug, PartialEq)]
pub struct StoredRow {
    time: i64,
    fields: Vec<String>,
}

/// Writes each field that a row has as `name=Kind(value)`.
pub fn describe_fields(view: &TableView, piece: &Piece<'_>, row: usize) -> Vec<String> {
    let mut fields = Vec::new();
    for (field, cells) in view.fields().iter().zip(piece.cells) {
        if let Some(value) = cells.and_then(|cells| cells.get(row)) {
            fields.push(format!("{}={value:?}", field.name));
        }
    }
    fields
}

/// Reads all rows of a table, by time.
pub fn read_rows(store: &Store, table: &str) -> Vec<StoredRow> {
    let view = store.tables().view(&TableName::new(table), &ALL_TIMES).unwrap().unwrap();
    let series = view.series_in(&ALL_TIMES);
    let fields: Vec<usize> = (0..view.fields().len()).collect();

    let mut rows = Vec::new();
    let mut collect = |_: u32, piece: &Piece<'_>| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            rows.push(StoredRow { time: *time, fields: describe_fields(&view, piece, row) });
        }
        ControlFlow::Continue(())
    };
    view.read(&Want::new(&series, &fields), &mut collect).unwrap();
    rows.sort_by_key(|row| row.time);
    rows
}

/// Writes the same 200 rows as `a.parquet`, `a.arrow` and `a.arrows`.
fn write_columnar_files(dir: &Path) {
    let columns: [(&str, ArrayRef); 4] = [
        ("time", Arc::new(TimestampMillisecondArray::from_iter_values(0..200))),
        ("level", Arc::new(Float64Array::from_iter_values((0..200).map(f64::from)))),
        ("turns", Arc::new(Int64Array::from_iter_values(0..200))),
        ("note", Arc::new(StringArray::from_iter_values((0..200).map(|row| format!("row {row}"))))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let path = |name: &str| dir.join(name);

    write_parquet(&path("a.parquet"), &batch);

    let mut file =
        FileWriter::try_new(File::create(path("a.arrow")).unwrap(), &batch.schema()).unwrap();
    file.write(&batch).unwrap();
    file.finish().unwrap();

    let mut stream =
        StreamWriter::try_new(File::create(path("a.arrows")).unwrap(), &batch.schema()).unwrap();
    stream.write(&batch).unwrap();
    stream.finish().unwrap();
}

/// Damages files at random, but always in the same way.
struct Damager {
    state: u64,
}

impl Damager {
    /// The first bytes stay intact, so that the format is still recognised.
    const MAGIC_LEN: usize = 8;

    /// Draws from a linear congruential generator with Knuth's constants.
    fn below(&mut self, limit: usize) -> usize {
        self.state = self
            .state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.state >> 33) as usize % limit
    }

    fn offset_in(&mut self, bytes: &[u8]) -> usize {
        Self::MAGIC_LEN + self.below(bytes.len() - Self::MAGIC_LEN)
    }

    fn truncated(&mut self, whole: &[u8]) -> Vec<u8> {
        whole[..self.offset_in(whole)].to_vec()
    }

    fn overwritten(&mut self, whole: &[u8]) -> Vec<u8> {
        let mut bytes = whole.to_vec();
        for _ in 0..3 {
            let byte = self.below(256) as u8;
            bytes[self.offset_in(whole)] = byte;
        }
        bytes
    }
}

#[test]
fn broken_files_are_read_in_part_or_refused() {
    let dir = tempfile::tempdir().unwrap();
    write_columnar_files(dir.path());
    let store = open_store(dir.path());
    let mut damager = Damager { state: 7 };

    let mut refused = 0;
    for extension in ["parquet", "arrow", "arrows"] {
        let intact = dir.path().join(format!("a.{extension}"));
        let whole = std::fs::read(&intact).unwrap();
        assert_eq!(import_file(&intact, &store, &Options::default()).unwrap().tables[0].rows, 200);

        for round in 0..60 {
            let bytes = if round % 2 == 0 {
                damager.truncated(&whole)
            } else {
                damager.overwritten(&whole)
            };
            let broken = dir.path().join(format!("broken.{extension}"));
            std::fs::write(&broken, &bytes).unwrap();

            match import_file(&broken, &store, &Options::default()) {
                Ok(imported) => assert!(imported.tables.iter().all(|table| table.rows <= 200)),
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
    let defaults = Options::default();
    for (name, content, expected) in [
        ("a.csv", "time,v\n05/06/2022 06:30,1\n05/06/2022 06:40,2\n", "--time-format day-first"),
        ("a.csv", "x,v\n1,1\n2,2\n", "no column holds a time"),
        ("a.jsonl", "{\"id\": \"a\", \"data\": [1]}\n", "no column holds a time"),
        ("a.jsonl", "[1, 2]\n", "no line of it is an object"),
        ("a.bin", "\0\0\0\0", "not a table"),
    ] {
        let error = import_text(name, content, &defaults).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }

    let tags = Options { tags: vec!["site".into()], ..Options::default() };
    let error =
        import_text("a.csv", "time,place,v\n2026-05-01T12:00:00Z,oslo,1\n", &tags).unwrap_err();
    let expected = "there is no column `site` for `--tag`; there are `place`, `v`";
    assert!(error.to_string().ends_with(expected), "{error}");
}

#[test]
fn rows_in_no_order_all_have_a_place() {
    let rows = [3, 1, 3, 2, 1, 3]
        .map(|number| format!("{{\"t\": \"2026-05-01T12:00:0{number}Z\", \"v\": {number}}}\n"));

    let imported = import_text("a.jsonl", &rows.concat(), &Options::default()).unwrap();

    assert_eq!((imported.rows, imported.known, imported.rejected), (6, 0, 0));
    assert!(
        imported.notes.iter().any(|note| note.contains("is now an event table")),
        "{:?}",
        imported.notes
    );
}

#[test]
fn a_legend_below_a_table_is_not_a_row() {
    let table = "time;v;w\n2026-05-01T12:00:00Z;1;'=1+1\nv: irradiance (W/m2);;\n";

    let imported = import_text("a.csv", table, &Options::default()).unwrap();

    assert_eq!((imported.rows, imported.rejected), (1, 0), "{:?}", imported.rejections);
}

#[test]
fn another_file_does_not_take_the_place_of_rows() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let defaults = Options::default();
    let table =
        |level: u32| format!("time,level\n2026-05-01T10:00:00Z,{level}\n2026-05-01T10:01:00Z,2\n");
    let one = write_file(dir.path(), "line1/data.csv", &table(1));
    let other = write_file(dir.path(), "line2/data.csv", &table(10));
    import_file(&one, &store, &defaults).unwrap();
    let before = read_rows(&store, "data");

    // A file of the same name with other values is refused, each time.
    for _ in 0..2 {
        let error = import_file(&other, &store, &defaults).unwrap_err().to_string();
        for expected in [
            "line2/data.csv: ",
            "`level` at 2026-05-01T10:00:00Z was 1, and here it is 10",
            "--table",
        ] {
            assert!(error.contains(expected), "{expected} is not in: {error}");
        }
        assert_eq!(read_rows(&store, "data"), before);
    }

    // Importing the first file again changes nothing, and causes no warning.
    let again = import_file(&one, &store, &defaults).unwrap();
    assert_eq!((again.rows, again.known), (0, 2));
    assert!(again.notes.is_empty(), "{:?}", again.notes);

    assert_grown_file_corrects_its_last_row(dir.path(), &store);

    // Replacing the values takes an option.
    let imported = import_file(&other, &store, &Options { replace: true, ..defaults }).unwrap();
    assert_eq!((imported.rows, imported.known), (0, 2));
    assert_eq!(read_rows(&store, "data")[0].fields, ["level=Float(10.0)"]);
}

/// A file that ended in the middle of a value may change that value when it has grown.
fn assert_grown_file_corrects_its_last_row(dir: &Path, store: &Store) {
    let cut = "time,level\n2026-05-01T10:00:00Z,1\n2026-05-01T10:01:00Z,13";
    let imported =
        import_file(&write_file(dir, "log.csv", cut), store, &Options::default()).unwrap();
    assert!(imported.notes[0].contains("no line end"), "{:?}", imported.notes);

    let grown = format!("{cut}00.5\n2026-05-01T10:02:00Z,3\n");
    let imported =
        import_file(&write_file(dir, "log.csv", &grown), store, &Options::default()).unwrap();
    assert_eq!((imported.rows, imported.known), (1, 2));
    assert!(
        imported.notes[0].starts_with("1 row has another value than `log` had"),
        "{:?}",
        imported.notes
    );
}

#[test]
fn a_file_does_not_come_twice_in_two_ways() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let defaults = Options::default();
    let zone = Options {
        reading: tidewire_csv::Options { zone: "Europe/Berlin".into(), ..Default::default() },
        ..Options::default()
    };
    let tags = Options { tags: vec!["site".into()], ..Options::default() };
    let path = write_file(
        dir.path(),
        "plant.csv",
        "time,site,level\n2026-05-01 10:00,oslo,1\n2026-05-01 11:00,oslo,2\n",
    );
    import_file(&path, &store, &defaults).unwrap();
    let before = read_rows(&store, "plant");

    // With another zone or another tag, the same rows would be stored a second time.
    for (options, expected) in [
        (
            &zone,
            "zone UTC. With time `time`, year, month, day, zone Europe/Berlin they would be duplicated",
        ),
        (&tags, "`site` would be a tag, and in table `plant` of the recording it is none"),
    ] {
        let error = import_file(&path, &store, options).unwrap_err().to_string();
        assert!(error.contains(expected) && error.contains("delete -d"), "{error}");
        assert_eq!(read_rows(&store, "plant"), before);
    }

    // Recordings store this description of how a file was read, so its wording must not change.
    let list = std::fs::read_to_string(store.dir().join("imports.jsonl")).unwrap();
    assert!(list.contains(r#""how":"time `time`, year, month, day, zone UTC""#), "{list}");

    // Deleting the table is the remedy that the error names.
    store.drop_table(&TableName::new("plant")).unwrap();
    let both = Options { tags: tags.tags, ..zone };
    import_file(&path, &store, &both).unwrap();
    assert_eq!(read_rows(&store, "plant").len(), 2);
    let error =
        import_file(&path, &store, &Options { tags: Vec::new(), ..both }).unwrap_err().to_string();
    assert!(error.contains("add `--tag site`"), "{error}");
}

#[test]
fn numbers_keep_their_kind_and_their_digits() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    // Returns all stored values, and how many notes warn of lost digits.
    let import_values = |name: &str, content: &str| {
        let path = write_file(dir.path(), name, content);
        let imported = import_file(&path, &store, &Options::default()).unwrap();
        let warnings = imported.notes.iter().filter(|note| note.contains("digits")).count();
        let rows = read_rows(&store, path.file_stem().unwrap().to_str().unwrap());
        (rows.into_iter().flat_map(|row| row.fields).collect::<Vec<_>>(), warnings)
    };
    let csv = "time,n\n2026-05-01T10:00:00Z,9007199254740993\n2026-05-01T10:01:00Z,5\n";
    let line = |second: u32, value: &str| {
        format!("{{\"time\":\"2026-05-01T10:00:0{second}Z\",\"n\":{value}}}\n")
    };

    // The number is 2^53 + 1, which no float can hold.
    let lines = [line(0, "9007199254740993"), line(1, "5")].concat();
    for (name, content) in [("a.csv", csv), ("b.jsonl", &lines)] {
        let (values, warnings) = import_values(name, content);
        assert_eq!(values, ["n=Integer(9007199254740993)", "n=Integer(5)"]);
        assert_eq!(warnings, 0);
    }

    // Beside a fraction it cannot stay exact, which is reported.
    let mixed = [line(0, "9007199254740993"), line(1, "0.5")].concat();
    for (name, content) in [("c.jsonl", mixed), ("d.csv", csv.replace(",5", ",0.5"))] {
        let (_, warnings) = import_values(name, &content);
        assert_eq!(warnings, 1);
    }

    // A member with numbers is numeric even if text comes first, in lines and in an array alike.
    let text_first =
        [line(0, "\"n/a\""), line(1, "1.5"), line(2, "\"high\""), line(3, "3")].concat();
    let array = format!("[{}]", text_first.trim_end().replace('\n', ",\n"));
    for (name, content) in [("e.jsonl", text_first), ("f.json", array)] {
        let (values, _) = import_values(name, &content);
        assert_eq!(values, ["n=Float(1.5)", "n_string=Text(\"high\")", "n=Float(3.0)"]);
    }
}

#[test]
fn lines_have_one_unit_of_time() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let times = |name: &str, text: &str| {
        import_file(
            &write_file(dir.path(), &format!("{name}.lp"), text),
            &store,
            &Options::default(),
        )
        .unwrap();
        read_rows(&store, name).into_iter().map(|row| row.time).collect::<Vec<_>>()
    };

    // A comment in the first line can declare nanoseconds.
    let nanoseconds = "a v=1 0\na v=2 50000000\na v=3 100000000000\n";
    let marked = format!("{}\n{nanoseconds}", tidewire_line::NANOSECONDS);
    assert_eq!(times("a", &marked), [0, 50_000_000, 100_000_000_000]);

    // Otherwise the largest time decides: both of these are milliseconds.
    let milliseconds = "b v=1 5000\nb v=2 1777636800000\n";
    assert_eq!(times("b", milliseconds), [5_000_000_000, 1_777_636_800_000_000_000]);
}

#[test]
fn compressed_text_is_read_and_a_workbook_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let path = dir.path().join("tank.csv.gz");
    let mut encoder =
        flate2::write::GzEncoder::new(File::create(&path).unwrap(), Default::default());
    encoder.write_all(b"time,level\n2026-05-01T10:00:00Z,1.5\n").unwrap();
    encoder.finish().unwrap();

    let imported = import_file(&path, &store, &Options::default()).unwrap();
    assert_eq!((&*imported.tables[0].name, imported.rows), ("tank", 1));

    // The compressed file is cut short.
    let bytes = std::fs::read(&path).unwrap();
    std::fs::write(&path, &bytes[..bytes.len() - 12]).unwrap();
    let error = import_file(&path, &store, &Options::default()).unwrap_err().to_string();
    assert!(error.contains("damaged or cut off"), "{error}");

    // The workbook is only the beginning of a ZIP archive.
    let error = import_text("book.xlsx", "PK\u{3}\u{4}\u{14}\0", &Options::default()).unwrap_err();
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
    let first = dir.path().join("t.parquet");
    let second = dir.path().join("t.jsonl");
    write_parquet(&first, &batch);
    let store = open_store(dir.path());
    import_file(&first, &store, &Options::default()).unwrap();
    let import_json = |levels: &str| {
        let line = format!("{{\"time\": \"2026-05-01T12:00:00Z\", \"levels\": {levels}}}\n");
        std::fs::write(&second, line).unwrap();
        import_file(&second, &store, &Options::default())
    };

    let error = import_json("[9,11]").unwrap_err().to_string();
    assert!(error.contains("was `[9, 10]`, and here it is `[9, 11]`"), "{error}");
    assert_eq!(import_json("[9,10]").unwrap().known, 1);
}

/// Imports a text. Returns, for each row, the fields that begin with `prefix`, and the notes.
fn fields_of(name: &str, text: &str, prefix: &str) -> (Vec<String>, String) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let imported =
        import_file(&write_file(dir.path(), name, text), &store, &Options::default()).unwrap();
    let mut rows = Vec::new();
    for mut row in read_rows(&store, &imported.tables[0].name) {
        row.fields.retain(|field| field.starts_with(prefix));
        rows.push(row.fields.join(" "));
    }
    (rows, imported.notes.join("\n"))
}

/// A CSV table with the values 1, 2 and 3. `header` names the columns of source, value and status.
fn with_statuses(header: &str, statuses: [&str; 3]) -> String {
    let rows = (1..)
        .zip(statuses)
        .map(|(number, status)| format!("2026-05-01T10:0{number}Z,a,{number},{status}\n"));
    format!("time,{header}\n{}", rows.collect::<String>())
}

#[test]
fn bad_values_of_a_historian_are_set_apart() {
    // Each case spells good, uncertain and bad: in words, as quality codes, or as OPC UA does.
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
        // The row is of 2026-05-01 at 14:00 in Oslo, which is 12:00 UTC.
        ("clock", Arc::new(arrow::array::Time32MillisecondArray::from(vec![14 * 3_600_000]))),
        ("timezone", Arc::new(StringArray::from(vec!["Europe/Oslo"]))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let path = dir.path().join("t.parquet");
    write_parquet(&path, &batch);
    let store = open_store(dir.path());

    import_file(&path, &store, &Options::default()).unwrap();

    assert_eq!(read_rows(&store, "t")[0].time, 1_777_636_800_000_000_000);
}
