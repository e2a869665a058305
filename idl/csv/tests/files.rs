//! Tests of CSV files as people, loggers and spreadsheets write them. Each is read correctly, or
//! refused with the line at fault and the option that helps.
//!
//! A case is the text of a small file called `a.csv`. A table's `guesses` are its notes to the user
//! on what it had to assume.

use tidewire_csv::{Cell, CsvError, Kind, Options, Reading, Table};

/// 2023-05-17T08:20:00Z in seconds, which most files state in one way or another.
const MORNING: f64 = 1_684_311_600.0;
const DAY: f64 = 86_400.0;

fn parse(bytes: &[u8], options: &Options) -> Result<Table, CsvError> {
    Table::parse("a.csv".as_ref(), bytes, options)
}

fn read(text: &str) -> Table {
    read_with(text, &Options::default())
}

fn read_with(text: &str, options: &Options) -> Table {
    parse(text.as_bytes(), options).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn error_of(text: &str) -> String {
    error_with(text, &Options::default())
}

fn error_with(text: &str, options: &Options) -> String {
    match parse(text.as_bytes(), options) {
        Ok(table) => panic!("{:?} {:?}\n{text}", table.facts(), rows(&table)),
        Err(error) => error.to_string(),
    }
}

/// Returns each row's time in seconds and its cells, which must all be numbers.
fn rows(table: &Table) -> Vec<(f64, Vec<f64>)> {
    let rows = table.rows().unwrap().map(|row| {
        let row = row.unwrap();
        let numbers = row.cells.iter().map(|cell| match cell {
            Cell::Number(number) => *number,
            other => panic!("{other:?}"),
        });
        (row.time_ns as f64 / 1e9, numbers.collect())
    });
    rows.collect()
}

fn seconds(table: &Table) -> Vec<f64> {
    rows(table).into_iter().map(|(time, _)| time).collect()
}

fn numbers(table: &Table) -> Vec<Vec<f64>> {
    rows(table).into_iter().map(|(_, numbers)| numbers).collect()
}

fn names(table: &Table) -> Vec<&str> {
    table.columns().iter().map(|column| column.name.as_str()).collect()
}

fn with_time_format(format: &str) -> Options {
    Options { time_format: format.into(), ..Options::default() }
}

fn with_zone(zone: &str) -> Options {
    Options { zone: zone.into(), ..Options::default() }
}

fn with_decimal(sign: &str) -> Options {
    Options { decimal: sign.into(), ..Options::default() }
}

#[test]
fn the_unit_of_a_count_is_inferred_from_its_size() {
    for (header, first, second) in [
        // Unix times, from seconds to nanoseconds.
        ("time", "1684311600", "1684311601"),
        ("time", "1684311600.0", "1684311601.0"),
        ("timeStamp", "1684311600000", "1684311601000"),
        ("utc (ms)", "1684311600000", "1684311601000"),
        ("epoch_us", "1684311600000000", "1684311601000000"),
        ("Unix Time", "1684311600000000000", "1684311601000000000"),
        // The digits of a date and a time.
        ("date", "20230517082000", "20230517082001"),
        // A spreadsheet's count of days, and its scientific notation.
        ("date", "45063.3472222222", "45063.3472337963"),
        ("time", "45063.3472222222", "45063.3472337963"),
        ("time", "1.684311600E+09", "1.684311601E+09"),
    ] {
        let table = read(&format!("{header},a\n{first},5\n{second},6\n"));
        assert_eq!(
            rows(&table),
            [(MORNING, vec![5.0]), (MORNING + 1.0, vec![6.0])],
            "{header} {first}"
        );
    }
}

#[test]
fn a_count_that_can_have_two_units_asks_for_one() {
    // The name says milliseconds, and the size says seconds.
    let text = "t_ms,a\n1684311600,5\n1684311601,6\n";
    let error = error_of(text);
    assert!(error.contains("--time-format") && error.contains("1684311600"), "{error}");

    let table = read_with(text, &with_time_format("s"));
    assert_eq!(seconds(&table)[0], MORNING);

    let error = error_of("time,a\n0,5\n90000000000,6\n");
    assert!(error.contains("--time-format"), "{error}");
}

#[test]
fn relative_times_are_reported_to_lie_in_1970() {
    for (header, second) in [("t", "0.5"), ("time (ms)", "500")] {
        let table = read(&format!("{header};a\n0;1\n{second};2\n"));
        assert_eq!(seconds(&table)[1], 0.5);
        assert!(table.guesses().join(" ").contains("1970"), "{:?}", table.guesses());
    }
}

#[test]
fn digits_that_a_spreadsheet_dropped_are_missed() {
    let error = error_of("time,a\n1.68431E+12,5\n1.68431E+12,6\n");
    assert!(error.starts_with("a.csv:2: `1.68431E+12` in column `time` has lost"), "{error}");
}

#[test]
fn day_and_month_are_inferred_from_the_whole_column() {
    // 17 cannot be a month.
    let text = "when,a\n05/06/2023 08:20,1\n17/05/2023 08:20,2\n";
    assert_eq!(seconds(&read(text))[0], MORNING, "sorted by time");
    assert_eq!(seconds(&read("when,a\n05/17/2023 08:20,1\n05/17/2023 08:21,2\n"))[0], MORNING);

    // Nothing in this column settles the order.
    let text = "when,a\n05/06/2023 08:20,1\n07/06/2023 08:20,2\n";
    let error = error_of(text);
    assert!(error.starts_with("a.csv:2: `05/06/2023 08:20` in column `when`"), "{error}");
    assert!(error.contains("--time-format day-first"), "{error}");
    let day = read_with(text, &with_time_format("day-first"));
    let month = read_with(text, &with_time_format("month-first"));
    assert_eq!(seconds(&month)[0] - seconds(&day)[0], -30.0 * DAY);

    // This is the same day in either order, so there is nothing to guess.
    assert!(read("when,a\n05/05/2023,1\n").guesses().iter().all(|guess| !guess.contains("first")));

    // A date with dots is taken to begin with the day.
    let dotted = read("when;a\n05.06.2023;1\n07.06.2023;2\n");
    assert_eq!(seconds(&dotted)[1] - seconds(&dotted)[0], 2.0 * DAY);
    assert!(dotted.guesses()[0].contains("day first"), "{:?}", dotted.guesses());

    // These rows contradict each other.
    let error = error_of("when,a\n17/05/2023,1\n05/17/2023,2\n");
    assert!(error.starts_with("a.csv:3: `05/17/2023`"), "{error}");
}

#[test]
fn a_zone_is_detected_or_named_or_utc() {
    let local = "time,a\n2023-05-17 10:20:00,5\n";
    let vienna = read_with(local, &with_zone("Europe/Vienna"));
    assert_eq!(seconds(&vienna)[0], MORNING);
    assert!(vienna.guesses().is_empty(), "{:?}", vienna.guesses());

    assert_eq!(seconds(&read_with(local, &with_zone("+02:00")))[0], MORNING);
    assert_eq!(seconds(&read("time,a\n2023-05-17T10:20+0200,5\n"))[0], MORNING);

    let utc = read("time,a\n2023-05-17 08:20:00,5\n");
    assert_eq!(seconds(&utc)[0], MORNING);
    assert!(utc.guesses()[0].contains("--zone"), "{:?}", utc.guesses());

    let error = error_with(local, &with_zone("Vienna"));
    assert!(error.contains("Europe/Berlin"), "{error}");
}

#[test]
fn date_and_time_of_day_stand_in_two_columns() {
    for text in [
        "Datum;Uhrzeit;a\n17.05.2023;08:20;5\n",
        "a,time,date\n5,08:20:00,2023-05-17\n",
        "date,clock,a\n2023-05-17,8:20 AM,5\n",
        "stamp_sec,a,stamp_nanosec\n1684311600,5,7\n",
    ] {
        let table = read(text);
        assert_eq!(rows(&table), [(MORNING, vec![5.0])], "{text}");
        assert_eq!(names(&table), ["a"]);
    }

    let error = error_of("date,time,a\n2023-05-17,08:20,5\n2023-05-17,,6\n2023-05-17,08:21,7\n");
    assert!(error.starts_with("a.csv:3: no time"), "{error}");
}

#[test]
fn separators_and_decimal_signs_are_inferred_from_the_cells() {
    for text in [
        "time;a;b\n2023-05-17 08:20:00;1,5;2\n",
        "time,a,b\n2023-05-17 08:20:00,1.5,2\n",
        "time\ta\tb\n2023-05-17 08:20:00\t1,5\t2\n",
        "time|a|b\n2023-05-17 08:20:00|1.5|2\n",
        "\"time\",\"a\",\"b\"\n\"2023-05-17 08:20:00\",\"1,5\",\"2\"\n",
        "sep=;\ntime;a;b\n2023-05-17 08:20:00;1.5;2\n",
        "time;a, x, y, z;b\n2023-05-17 08:20:00,000;1,5;2\n",
    ] {
        assert_eq!(rows(&read(text)), [(MORNING, vec![1.5, 2.0])], "{text}");
    }

    // A space separates cells only on request.
    let error = error_of("time a\n1684311600 5\n");
    assert!(error.contains("--separator"), "{error}");
    let spaces = read_with(
        "time a\n1684311600 5\n",
        &Options { separator: " ".into(), ..Options::default() },
    );
    assert_eq!(rows(&spaces), [(MORNING, vec![5.0])]);
}

#[test]
fn thousands_separators_are_inferred_from_the_file() {
    let first_numbers = |text: &str| numbers(&read(text))[0].clone();
    assert_eq!(first_numbers("time;a;b\n2023-05-17;1.234;0,5\n"), [1234.0, 0.5]);
    assert_eq!(first_numbers("time,a,b\n2023-05-17,\"1,234\",0.5\n"), [1234.0, 0.5]);
    assert_eq!(first_numbers("time,a\n2023-05-17,1.234\n"), [1.234]);

    // This comma could be a decimal sign or separate thousands.
    let text = "time;a\n2023-05-17;1,234\n2023-05-18;1,235\n";
    let error = error_of(text);
    assert!(error.starts_with("a.csv:2: `1,234`") && error.contains("--decimal"), "{error}");
    assert_eq!(numbers(&read_with(text, &with_decimal(",")))[0], [1.234]);
    assert_eq!(numbers(&read_with(text, &with_decimal(".")))[0], [1234.0]);

    // A decimal sign contradicts an earlier row, or the option.
    let error = error_of("time;a\n2023-05-17;1,5\n2023-05-18;1.5\n");
    assert!(error.starts_with("a.csv:3: "), "{error}");
    let error = error_with("time;a\n2023-05-17;1,5\n", &with_decimal("."));
    assert!(error.starts_with("a.csv:2: `1,5`"), "{error}");
}

#[test]
fn what_stands_around_the_table_is_no_part_of_it() {
    for text in [
        // Titles and comments.
        "Silo 3\n\ntime,a,b\n2023-05-17 08:20:00,1.5,2\n",
        "Silo 3,,\nExported 2023-06-01,,\ntime,a,b\n2023-05-17 08:20:00,1.5,2\n",
        "# logger 7, \"north\n# 2023-06-01\ntime,a,b\n# restarted\n2023-05-17 08:20:00,1.5,2\n",
        "# logger 7\n# time,a,b\n2023-05-17 08:20:00,1.5,2\n",
        // Lines of units below the header.
        "time,a,b\n,-,-\n2023-05-17 08:20:00,1.5,2\n",
        "time,a,b\n,[bar],°C\n\n2023-05-17 08:20:00,1.5,2\n,,\n",
        "\"LOG7\",\"S1\",\"x\"\n\"TIMESTAMP\",\"a\",\"b\"\n\"TS\",\"V\",\"degC\"\n\"\",\"Avg\",\"Smp\"\n\
         \"2023-05-17 08:20:00\",1.5,2\n",
        // Trailing separators.
        "time,a,b,\n2023-05-17 08:20:00,1.5,2,\n",
        "time,a,b,\n2023-05-17 08:20:00,1.5,2\n",
        // Footers and a repeated header.
        "time,a,b\n2023-05-17 08:20:00,1.5,2\n\na: pressure\nend of file\n",
        "time,a,b\n2023-05-17 08:20:00,1.5,2\nsum,1.5,2\n",
        "time,a,b\n2023-05-17 08:20:00,1.5,2\ntime,a,b\n",
    ] {
        let table = read(text);
        assert_eq!(rows(&table), [(MORNING, vec![1.5, 2.0])], "{text}");
        assert_eq!(names(&table), ["a", "b"], "{text}");
    }

    let units = read("time;a\ns;kPa\n1684311600;2\n1684311601;3\n");
    assert_eq!(units.columns()[0].unit.as_deref(), Some("kPa"));

    let below = read("time,a\n2023-05-17 08:20:00,1\nsum,1\n");
    assert!(below.guesses().join(" ").contains("line 3"), "{:?}", below.guesses());
}

#[test]
fn a_table_without_header_loses_no_row() {
    let table = read("2023-05-17 08:20:00,1.5,2\n2023-05-17 08:20:01,1.6,2\n");
    assert_eq!(names(&table), ["column 2", "column 3"]);
    assert_eq!(table.count(), 2);
    assert_eq!(rows(&read("1684311600;1\n1684311601;2\n")).len(), 2);
}

#[test]
fn names_are_never_the_same() {
    let table = read("time,a,a,,A\n2023-05-17,1,2,3,4\n");
    assert_eq!(names(&table), ["a", "a 2", "column 4", "A 3"]);
    assert_eq!(numbers(&table)[0], [1.0, 2.0, 3.0, 4.0]);
}

#[test]
fn cells_without_a_value_are_nan() {
    for word in ["", " ", "NaN", "nan", "NULL", "N/A", "#N/A", "-", "--", "None"] {
        let table = read(&format!("time;a\n2023-05-17;1\n2023-05-18;{word}\n"));
        let numbers = numbers(&table);
        assert_eq!(numbers.len(), 2, "{word}");
        assert!(numbers[1][0].is_nan(), "{word}");
    }

    // Any other word is an error, unless an option makes it a missing value or text.
    let text = "time;a\n2023-05-17;1\n2023-05-18;OVL\n";
    let error = error_of(text);
    assert!(error.starts_with("a.csv:3: `OVL` in column `a` is not a number"), "{error}");
    assert!(error.contains("--missing"), "{error}");

    let as_missing = Options { missing: vec!["OVL".into()], ..Options::default() };
    assert!(numbers(&read_with(text, &as_missing))[1][0].is_nan());

    let table = read_with(text, &Options { text: vec!["a".into()], ..Options::default() });
    let cells: Vec<_> = table.rows().unwrap().map(|row| row.unwrap().cells).collect();
    assert_eq!(cells, [[Cell::Text("1".into())], [Cell::Text("OVL".into())]]);
}

#[test]
fn text_and_flags_are_columns_of_their_own_kind() {
    let text = "time,state,open,part\n\
                2023-05-17,idle,true,TRUE\n\
                2023-05-18,\"run, \"\"fast\"\"\nagain\",False,\n";

    let table = read(text);

    let kinds: Vec<Kind> = table.columns().iter().map(|column| column.kind).collect();
    assert_eq!(kinds, [Kind::Text, Kind::Flag, Kind::Number]);
    let last = table.rows().unwrap().last().unwrap().unwrap();
    assert_eq!(last.line, 3);
    assert_eq!(last.cells[..2], [Cell::Text("run, \"fast\"\nagain".into()), Cell::Flag(false)]);
}

#[test]
fn errors_name_the_line_whatever_is_above_it() {
    let text = "time,a\n\n# note\n,\n2023-05-17,\"1\"\n\n2023-05-18,2,3\n2023-05-19,2\n";
    for end in ["\n", "\r\n", "\r"] {
        let error = error_of(&text.replace('\n', end));
        assert!(error.starts_with("a.csv:7: 3 cells"), "{error}");
    }

    let error = error_of("time,a\n2023-05-17,\"1\n2023-05-18,2\n");
    assert!(error.starts_with("a.csv:2: a quote"), "{error}");

    let error = error_of("time,a\n2023-05-17,1\n2023-13-18,2\n");
    assert!(error.starts_with("a.csv:3: `2023-13-18`"), "{error}");
}

#[test]
fn encodings_are_detected_or_named() {
    let text = "time;Füllstand [°C]\r\n2023-05-17;1\r\n";
    let utf16: Vec<u8> =
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    let latin: Vec<u8> =
        text.chars().map(|letter| u8::try_from(u32::from(letter)).unwrap()).collect();
    let auto = Options::default();

    for bytes in [text.as_bytes(), format!("\u{feff}{text}").as_bytes(), &utf16] {
        assert_eq!(names(&parse(bytes, &auto).unwrap()), ["Füllstand [°C]"]);
    }

    let error = parse(&latin, &auto).unwrap_err().to_string();
    assert!(error.starts_with("a.csv:1: byte 0xfc") && error.contains("--encoding"), "{error}");

    let named = Options { encoding: "windows-1252".into(), ..Options::default() };
    assert_eq!(names(&parse(&latin, &named).unwrap()), ["Füllstand [°C]"]);
}

#[test]
fn a_sign_for_comments_may_be_data() {
    for text in [
        "tag,time,a\n#7,2023-05-17 08:20:00,1\n#8,2023-05-17 08:20:01,2\n",
        "tag,time,a\nx7,2023-05-17 08:20:00,1\n#8,2023-05-17 08:20:01,2\n",
    ] {
        let table = read(text);
        assert_eq!((table.count(), names(&table)), (2, vec!["tag", "a"]), "{text}");
    }
}

#[test]
fn values_that_cannot_be_stored_are_reported() {
    // 2^53 + 1 is the first whole number that an `f64` cannot hold.
    let text = "time,id\n2023-05-17,9007199254740993\n";
    assert!(read(text).guesses()[1].contains("--text 'id'"), "{:?}", read(text).guesses());
    assert_eq!(read(&text.replace("993", "992")).guesses().len(), 1);

    let error = error_of("time,a\n08:20:00,1\n08:20:01,2\n");
    assert!(error.contains("`time` has times of day"), "{error}");
}

#[test]
fn binary_files_are_reported() {
    let error = |bytes: &[u8]| parse(bytes, &Options::default()).unwrap_err().to_string();
    let zip = b"PK\x03\x04\x14\0";
    let gzip = b"\x1f\x8b\x08\0";

    assert!(error(zip).contains("save its sheet as CSV"));
    assert!(error(gzip).contains("decompress"));
    assert!(error(b"").contains("empty"));
}

#[test]
fn rows_are_read_from_the_file_in_the_order_of_their_times() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("long.csv");
    let line = |index: usize| format!("{},{index}\n", 1_684_311_600 + index);
    let text: String =
        std::iter::once("time,a\n".to_owned()).chain((0..60_000).map(line)).collect();
    std::fs::write(&path, &text).unwrap();

    let table = Table::open(&path, &Options::default()).unwrap();
    assert_eq!(table.count(), 60_000);
    assert!(table.rows().unwrap().enumerate().all(|(index, row)| {
        let row = row.unwrap();
        row.line == index as u64 + 2 && row.cells == [Cell::Number(index as f64)]
    }));

    // By its time, the appended row is the second.
    std::fs::write(&path, text + "1684311600.5,-1\n").unwrap();
    let table = Table::open(&path, &Options::default()).unwrap();
    let second = table.rows().unwrap().nth(1).unwrap().unwrap();
    assert_eq!(second.cells, [Cell::Number(-1.0)]);
    assert!(table.guesses()[0].contains("line 60002"), "{:?}", table.guesses());
}

#[test]
fn what_is_added_to_a_file_later_is_no_row_of_the_table() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log.csv");
    let text = "time,a\n2023-05-17 08:20:00,1\n";
    std::fs::write(&path, text).unwrap();
    let table = Table::open(&path, &Options::default()).unwrap();

    // The logger is in the middle of a row.
    std::fs::write(&path, format!("{text}2023-05-1")).unwrap();

    assert_eq!(rows(&table), [(MORNING, vec![1.0])]);
}

#[test]
fn ambiguities_are_reported() {
    let zone = with_zone("UTC");
    let guesses = |text: &str| read_with(text, &zone).guesses().join("\n");

    let points = "time;v;w\n2023-05-17 08:20;1.234;2.500\n";
    assert!(guesses(points).contains("`1.234` in column `v` has a decimal point; `--decimal ,`"));
    assert_eq!(guesses(&points.replace("2.500", "2.5")), "", "a cell shows the sign");
    assert_eq!(guesses(&points.replace(';', ",")), "", "commas separate cells");

    let codes = guesses("time,code\n2023-05-17 08:20,00123\n");
    assert!(codes.contains("`--text 'code'` keeps its zeros"), "{codes}");

    let two_times = "created_at,measured_at,v\n2023-05-17 08:20:00,2023-05-17 08:19:58,1\n";
    assert!(guesses(two_times).contains("`--time 'measured_at'`"), "{}", guesses(two_times));
}

/// Streamed rows, whose format is inferred from the beginning, equal those of the whole file.
#[test]
fn rows_that_come_one_by_one_are_the_same() {
    for text in [
        "time,a,b,ok\n2021-04-07 18:05:09,1.5,x,true\n2021-04-07 18:05:10,-3,y,false\n",
        "\"time\",\"a\"\r\n\"2021-04-07\",\"1\"\r\n\"2021-04-08\",2\r\n",
        "timestamp,a\n1684311600123,5\n1684311601123,NULL\n",
        "a,epoch (ms)\n5,1684311600123\n6,1684311601123\n",
        "sec,nanosec,a\n1684311600,5,1\n1684311601,6,2\n",
        "date,time,a\n2021-04-07,18:05,1\n2021-04-08,18:06,2\n",
        "time,a\n17/05/2023 08:20,1\n18/05/2023 08:20,2\n",
        "Zeit;a\n17.05.2023 08:20;1,5\n18.05.2023 08:20;1.000,25\n",
    ] {
        let table = read(text);
        let mut reading = Reading::find(text.as_bytes(), &Options::default()).unwrap();
        assert_eq!(reading.columns(), table.columns(), "{text}");

        let separator = char::from(reading.separator());
        let lines = (1..).zip(text.lines()).skip(reading.skip() as usize);
        let rows = lines.map(|(line, row)| {
            let cells: Vec<&str> =
                row.split(separator).map(|cell| cell.trim_matches('"')).collect();
            reading.row(line, &cells).unwrap().expect("no header")
        });
        let rows: Vec<_> = rows.collect();

        let expected: Vec<_> = table.rows().unwrap().map(Result::unwrap).collect();
        // The rows are compared as text, since NaN does not equal itself.
        assert_eq!(format!("{rows:?}"), format!("{expected:?}"), "{text}");
    }
}

#[test]
fn of_several_times_the_one_that_is_called_so_counts() {
    for (header, row) in [
        ("start,stop,time,v", "2023-05-17 08:00,2023-05-17 09:00,2023-05-17 08:20,1"),
        // InfluxDB's own tables.
        (
            "#group,false\n,result,_start,_stop,_time,_value",
            ",,2023-05-17T08:00Z,2023-05-17T09:00Z,2023-05-17T08:20:00Z,1",
        ),
        ("Beginn;Ende;Zeit;v", "17.05.2023 08:00;17.05.2023 09:00;17.05.2023 08:20;1"),
        ("from,Time (UTC),v", "2023-05-17 08:00,2023-05-17 08:20,1"),
        ("start,time,v", "2023-05-17 08:00,1684311600,1"),
        ("booked,date,clock,v", "2023-05-01 08:00,2023-05-17,08:20,1"),
    ] {
        let table = read(&format!("{header}\n{row}\n"));
        assert_eq!(table.span().0 as f64 / 1e9, MORNING, "{header}");
    }
}

#[test]
fn numbers_with_a_unit_are_numbers() {
    let text = "time;p;q;seat\n2023-05-17;4,25 bar;45%;12A\n2023-05-18;n/a;50%;12B\n";

    let table = read(text);

    let units = table.columns().iter().map(|column| column.unit.as_deref());
    assert_eq!(units.collect::<Vec<_>>(), [Some("bar"), Some("%"), None]);
    let cells: Vec<_> = table.rows().unwrap().map(|row| row.unwrap().cells).collect();
    let seat = Cell::Text("12A".into());
    assert_eq!(cells[0], [Cell::Number(4.25), Cell::Number(45.0), seat]);
    assert!(matches!(cells[1][0], Cell::Number(number) if number.is_nan()));
    assert!(table.guesses().join("\n").contains("`--text 'p'`"), "{:?}", table.guesses());

    // A column with two different units is text.
    assert_eq!(read(&text.replace("50%", "50 ‰")).columns()[1].kind, Kind::Text);
}

#[test]
fn campbell_files_have_their_names_on_the_second_line() {
    let header = "\"TOA5\",\"Farm\",\"CR1000X\",\"1\",\"Std.05\",\"CPU:t.CR1X\",\"2\",\"Min10\"\r\n\
                  \"TIMESTAMP\",\"RECORD\",\"T(1)\"\r\n\"TS\",\"RN\",\"Deg C\"\r\n\"\",\"\",\"Avg\"\r\n";
    let text = format!(
        "{header}\"2023-05-16 24:00:00\",0,\"NAN\"\r\n{header}\"2023-05-17 08:20:00\",1,\"-INF\"\r\n"
    );

    // As the logger writes it, and as a spreadsheet saves it again.
    for text in [text.clone(), text.replace('"', "").replace(',', ";")] {
        let table = read(&text);
        assert_eq!(names(&table), ["RECORD", "T(1)"]);
        let units: Vec<_> = table.columns().iter().map(|column| column.unit.as_deref()).collect();
        assert_eq!(units, [None, Some("Deg C")]);
        let rows = rows(&table);
        let (time, numbers) = &rows[0];
        let midnight = MORNING - 30_000.0;
        assert_eq!(*time, midnight);
        assert!(numbers[1].is_nan(), "{rows:?}");
        assert_eq!(rows[1], (MORNING, vec![1.0, f64::NEG_INFINITY]));
    }

    assert!(error_of(header).contains("no rows below the header"));
}

#[test]
fn an_endless_row_is_refused() {
    let text = format!("time,a\n2023-05-17,1\n2023-05-18,\"{}", "x".repeat(17 << 20));
    let error = parse(text.as_bytes(), &Options::default()).unwrap_err();
    assert!(error.to_string().starts_with("a.csv:3: this row has 16 MiB"), "{error}");
}

#[test]
fn a_header_that_begins_like_a_comment_is_kept() {
    let data = "1,2023-05-17 08:20,4,,\n2,2023-05-17 08:21,5,,\n3,2023-05-17 08:22,6,full,\n";
    for header in [
        "#,time,level,event",
        "#No,time,level,event,",
        "Silo 3,north\n#,time,level,event",
        "# no,time,level,event\n# -,s,m,-",
        "# no,time,level,event\n-,s,m,-",
    ] {
        for separator in [",", "\t"] {
            let table = read(&format!("{header}\n{data}").replace(',', separator));
            assert_eq!(names(&table)[1..], ["level", "event"], "{header}");
            assert_eq!(table.count(), 3, "{header}");
        }
    }

    let ragged = read(&format!("#,time,level,event\n{}", data.replace(",,", "")));
    assert_eq!((&*ragged.columns()[2].name, ragged.count()), ("event", 3));
    assert_eq!(read(data).columns().len(), 3);
}
