//! Tests the reader of CSV on tables as loggers, spreadsheets and scripts write them.
//!
//! Every table goes to the measurement `m`. Rows are compared as sorted text, in the form
//! `m,tag=value time field=Kind(value)`.

use std::sync::Arc;

use crate::rows::read_all;
use tidewire_points::{CsvOptions, Format, Heads, Report};

/// The format that these URL parameters select.
fn csv_format(parameters: &[(&str, &str)]) -> Format {
    let mut options = CsvOptions { measurement: "m".into(), ..CsvOptions::default() };
    for (parameter, value) in parameters {
        assert!(options.set(parameter, value), "{parameter}");
    }
    Format::Csv(options)
}

/// Reads a table, and checks that the result is the same when it arrives in small pieces.
fn read(parameters: &[(&str, &str)], bytes: &[u8]) -> (Vec<String>, Report) {
    let format = csv_format(parameters);
    let read =
        |piece: usize| read_all(&format, &Arc::default(), &Heads::default(), bytes, || piece);
    let whole = read(bytes.len());
    for piece in [1, 30, 1000] {
        assert_eq!(read(piece), whole, "pieces of {piece}");
    }
    let (rows, report) = whole;
    assert_eq!(rows.len() as u64, report.taken);
    (rows, report)
}

/// Reads a table of which no row may be refused.
fn valid_rows(parameters: &[(&str, &str)], text: &str) -> Vec<String> {
    let (rows, report) = read(parameters, text.as_bytes());
    assert_eq!(report.refused, 0, "{text}\n{report}");
    rows
}

/// Returns how many rows were accepted, and what the report says of the others.
fn taken_and_report(parameters: &[(&str, &str)], text: &str) -> (u64, String) {
    let (_, report) = read(parameters, text.as_bytes());
    (report.taken, report.to_string())
}

#[test]
fn columns_become_tags_and_fields() {
    let text = "time,point,site,Level [m],state,on,note\n\
                2026-05-01T12:00:00Z,p1,oslo,1.5,warm,true,\n\
                2026-05-01T12:00:10.5Z,p2,bergen,,\"cold, wet\",false,check\n\
                2026-05-01 14:00:20+02:00,p1,oslo,-3,warm,,\n";

    assert_eq!(
        valid_rows(&[("tags", "site")], text),
        [
            r#"m,point=p1,site=oslo 1777636800000000000 Level=Float(1.5) on=Boolean(true) state=Text("warm")"#,
            r#"m,point=p1,site=oslo 1777636820000000000 Level=Float(-3.0) state=Text("warm")"#,
            r#"m,point=p2,site=bergen 1777636810500000000 note=Text("check") on=Boolean(false) state=Text("cold, wet")"#,
        ]
    );
}

#[test]
fn quotes_around_strings_mean_nothing() {
    let text = "\"time\",\"host name\",\"a\"\n\"2026-05-01 12:00\",\"h 1\",1\n\"2026-05-01 12:01\",\"h,1\",\"2\"\n";

    assert_eq!(
        valid_rows(&[("tags", "host name")], text),
        [
            "m,host name=h 1 1777636800000000000 a=Float(1.0)",
            "m,host name=h,1 1777636860000000000 a=Float(2.0)",
        ]
    );
}

#[test]
fn counts_are_times() {
    for (header, count, ns) in [
        ("time", "1684311600", 1_684_311_600_000_000_000i64),
        ("time", "1684311600.25", 1_684_311_600_250_000_000),
        ("timestamp", "1684311600123", 1_684_311_600_123_000_000),
        ("time", "1684311600123456789", 1_684_311_600_123_456_789),
    ] {
        let found = valid_rows(&[], &format!("{header},a\n{count},5\n"));
        assert_eq!(found, [format!("m {ns} a=Float(5.0)")], "{count}");
    }
}

#[test]
fn what_sim_csv_plays_is_taken_in() {
    // The table has a title, a footer, German dates and decimal commas.
    let text = "Tank 4, north side\r\n\r\nDatum;Zeit;Level [m];Pump\r\n\
                31.05.2022;06:30:00;1.024,5;on\r\n31.05.2022;06:30:10;998,25;off\r\nend of file\r\n";
    let expected = [
        r#"m 1653978600000000000 Level=Float(1024.5) Pump=Text("on")"#,
        r#"m 1653978610000000000 Level=Float(998.25) Pump=Text("off")"#,
    ];
    assert_eq!(valid_rows(&[], text), expected);

    let utf16: Vec<u8> =
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let (from_utf16, _) = read(&[], &utf16);
    assert_eq!(from_utf16, expected);

    let with_bare_cr = text.replace("\r\n", "\r");
    assert_eq!(valid_rows(&[], &with_bare_cr), expected);

    let latin = b"time;Temperatur [\xb0C]\n2026-05-01 12:00:00;20,5\n";
    let (found, _) = read(&[("encoding", "windows-1252"), ("zone", "Europe/Berlin")], latin);
    assert_eq!(found, ["m 1777629600000000000 Temperatur=Float(20.5)"]);
}

#[test]
fn an_ambiguous_table_needs_a_parameter() {
    for (text, remedy) in [
        ("time,a\n05/06/2022 06:30,1\n", "`time-format=day-first` or `time-format=month-first`"),
        ("t_ms,a\n1684311600,5\n", "pass `time-format=s`"),
        ("time;a\n2026-05-01 12:00;1,234\n", "pass `decimal=,` or `decimal=.`"),
        ("when,a\nnoon,1\n", "name it with `time`"),
        ("time,a\n", "no rows below the header"),
    ] {
        let (taken, message) = taken_and_report(&[], text);
        assert_eq!(taken, 0, "{text}");
        assert!(message.contains(remedy) && !message.contains("--"), "{text}\n{message}");
    }

    // The suggested parameter resolves the ambiguity.
    let text = "time,a\n05/06/2022 06:30,1\n";
    assert_eq!(
        valid_rows(&[("time-format", "day-first")], text),
        ["m 1654410600000000000 a=Float(1.0)"]
    );

    let (_, message) = taken_and_report(&[("tags", "site")], "time,a\n2026-05-01 12:00,1\n");
    assert_eq!(message, "`tags=site`: there is no such column; there are `a`");
}

#[test]
fn a_bad_row_does_not_affect_the_others() {
    let text = "time,level,state\n\
                2026-05-01T12:00:00Z,1,a\n\
                2026-05-01T12:00:10Z,OVL,b\n\
                noon,2,c\n\
                2026-05-01T12:00:30Z,3\n\
                \n\
                # no comment, but no time\n\
                2026-05-01T12:00:40Z,4,\"d\n\
                e\"\n\
                2026-05-01T12:00:50Z,5,f,7\n\
                2026-05-01T12:01:00Z,NaN,g\n";

    let (taken, message) = taken_and_report(&[], text);

    assert_eq!(taken, 3, "{message}");
    let lines: Vec<&str> = message.lines().collect();
    let expected = [
        "line 3, column 22, `level`: `OVL` in column `level` is not a number; pass `missing=OVL` if it marks a missing value, or `text=level` if the column holds text",
        "line 4, column 1: `noon` is not a valid time",
        "line 5, column 22, `level`: 2 cells, where the table has 3",
        "line 10, column 26: 4 cells, where the table has 3",
    ];
    for (line, expected) in lines.iter().zip(expected) {
        assert!(line.starts_with(expected), "{message}");
    }
    assert_eq!(lines.len(), expected.len(), "{message}");

    // With the suggested parameter, the row with `OVL` is accepted.
    let first_two_rows = &text[..text.find("noon").unwrap()];
    assert_eq!(valid_rows(&[("missing", "OVL")], first_two_rows).len(), 2);
}

#[test]
fn a_quote_that_is_never_closed_costs_its_line() {
    let text = "time,a\n2026-05-01 12:00:00,x\n2026-05-01 12:00:01,\"y\n2026-05-01 12:00:02,z\n";

    let (taken, message) = taken_and_report(&[], text);

    assert_eq!(taken, 2);
    assert!(message.starts_with("line 3, column 1: a quote that opens here"), "{message}");
}

/// The layout of a long table is detected from its beginning.
#[test]
fn columns_that_begin_late_and_change_are_taken_in() {
    let mut text = String::from("time,host,usage,error\n");
    for i in 0..3000 {
        let error = if i == 2500 { "too hot" } else { "" };
        text += &format!("{},h{},{}.5,{error}\n", 1_700_000_000 + i, i % 7, i % 100);
    }

    let (found, report) = read(&[("tags", "host")], text.as_bytes());

    assert_eq!((report.taken, report.refused), (3000, 0), "{report}");
    assert!(found.contains(
        &r#"m,host=h1 1700002500000000000 error=Text("too hot") usage=Float(0.5)"#.into()
    ));
}

#[test]
fn a_batch_is_bounded() {
    // The table has twenty million cells, nearly all empty.
    let names: Vec<String> = (0..1000).map(|i| format!("f{i}")).collect();
    let mut text = format!("time,{}\n", names.join(","));
    for i in 0..20_000 {
        text += &format!("{},1{}\n", 1_700_000_000 + i, ",".repeat(999));
    }
    let heads = Heads::default();
    let registry = Arc::default();

    let (found, report) =
        read_all(&csv_format(&[]), &registry, &heads, text.as_bytes(), || 1 << 20);

    assert_eq!((found.len(), report.refused), (20_000, 0), "{report}");
}

#[test]
fn a_time_in_another_unit_is_read_and_a_placeholder_is_refused() {
    let mut text = String::from("time,a\n");
    for i in 0..2000 {
        text += &format!("{},1\n", 1_700_000_000_000_i64 + i);
    }
    // After the milliseconds come microseconds, a zero, and seconds.
    text += "1700000009000000,2\n0,3\n1700000010,4\n";

    let (found, report) = read(&[], text.as_bytes());

    assert_eq!((report.taken, report.refused), (2002, 1), "{report}");
    assert!(report.to_string().contains("`time-format=s`"), "{report}");
    for row in ["m 1700000009000000000 a=Float(2.0)", "m 1700000010000000000 a=Float(4.0)"] {
        assert!(found.contains(&row.into()), "{row}");
    }
}

#[test]
fn a_point_separates_thousands_where_the_comma_is_the_decimal_sign() {
    let expected = ["m 1777636800000000000 v=Float(12.5)", "m 1777636810000000000 v=Float(1234.0)"];
    for [first, second] in [
        ["2026-05-01 12:00:00", "2026-05-01 12:00:10"],
        ["1777636800", "1777636810"],
        ["01.05.2026 12:00:00", "01.05.2026 12:00:10"],
    ] {
        assert_eq!(valid_rows(&[], &format!("time;v\n{first};12,5\n{second};1.234\n")), expected);
    }
}

#[test]
fn a_number_can_mark_a_missing_value() {
    let text = "time,v,w\n2026-05-01T12:00:00Z,-9999,1.5\n";

    assert_eq!(valid_rows(&[("missing", "-9999")], text), ["m 1777636800000000000 w=Float(1.5)"]);
}

#[test]
fn local_times_and_decimal_commas_read_alike_on_the_fast_and_the_slow_path() {
    let numbers = ["1,5", "-0,25", "7", "-0", "1.234", "\"2,5\"", " 3,5", "007", "1,5e3", "", "x"];
    let long_numbers = ["0,1234567890123456", "1234567890,0123456789", "18446744073709551615"];
    let mut text = String::from("Datum;Zeit;Ort;a;b\r\n");
    // Summer time ends in this night, so the hour from two o'clock comes twice.
    for (row, hour) in [0, 1, 2, 2, 3].into_iter().flat_map(|hour| [hour; 60]).enumerate() {
        let number = numbers.iter().chain(&long_numbers).cycle().nth(row).unwrap();
        let place = ["Köln", "Süd\u{a0}", "Öl"][row % 3];
        text += &format!("25.10.2026;{hour:02}:{:02};{place};{number};{row},5\r\n", row % 60);
    }
    let options = [("tags", "Ort"), ("zone", "Europe/Berlin")];
    // A marker that is a number keeps all rows off the fast path.
    let slow_options = [options[0], options[1], ("missing", "-9999")];

    let (rows, report) = read(&options, text.as_bytes());

    assert_eq!((report.taken, report.refused), (279, 21), "{report}");
    assert_eq!((rows, report), read(&slow_options, text.as_bytes()));
}
