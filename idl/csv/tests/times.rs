//! Tests of the times in CSV files: their column, their unit, their parts, their zone, and the hour
//! that repeats in autumn. A time is read correctly, reported in a note, or refused.
//!
//! Most cases import the text of a small file, which rejects bad rows one by one. Options are
//! written as in `time=a,b zone=UTC`: see [`parse_options`].

use tidewire_csv::{Cell, CsvError, Line, Options, Reading, Table};

/// 2026-01-01T09:00:00Z as a Unix time, at which most generated files begin.
const START_S: i64 = 1_767_258_000;
const START_MS: i64 = START_S * 1000;
/// A second in nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// What an import makes of a file.
#[derive(Debug)]
struct Import {
    /// The time and the cells of each row, in file order.
    rows: Vec<(i64, Vec<Cell>)>,
    /// The reason for each rejected row.
    rejected: Vec<String>,
    /// All guesses and notes for the user, one in each line.
    notes: String,
}

impl Import {
    fn times(&self) -> Vec<i64> {
        self.rows.iter().map(|(time, _)| *time).collect()
    }
}

/// Parses options that are separated by spaces, and returns them with the tag column, if any:
///
/// - `time=a,b` names the columns of the time.
/// - `format=%F_%T` gives the time's format, in which `_` stands for a space.
/// - `zone=UTC` gives the zone of local times.
/// - `tag=c` names the column that tells series apart.
fn parse_options(options: &str) -> (Options, Option<&str>) {
    let mut parsed = Options::default();
    let mut tag = None;
    for (name, value) in options.split(' ').filter_map(|option| option.split_once('=')) {
        match name {
            "time" => parsed.time = value.split(',').map(str::to_owned).collect(),
            "format" => parsed.time_format = value.replace('_', " "),
            "zone" => parsed.zone = value.into(),
            "tag" => tag = Some(value),
            _ => panic!("unknown option {name}"),
        }
    }
    (parsed, tag)
}

fn try_import(text: &str, options: &str) -> Result<Import, CsvError> {
    let (options, tag) = parse_options(options);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();

    let mut reading = Reading::open(file.path(), &options)?;
    if let Some(tag) = tag {
        reading.take_as_tag(reading.column(tag).unwrap());
    }

    let mut rows = Vec::new();
    let mut rejected = Vec::new();
    reading.each(&mut |line| {
        match line {
            Line::Row(row, _) => rows.push((row.time_ns, row.cells)),
            Line::Wrong { what, .. } => rejected.push(what),
        }
        Ok::<_, CsvError>(())
    })?;
    Ok(Import { rows, rejected, notes: [reading.guesses(), &reading.notes()].concat().join("\n") })
}

fn import(text: &str) -> Import {
    import_with(text, "")
}

fn import_with(text: &str, options: &str) -> Import {
    try_import(text, options).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn error_of(text: &str) -> String {
    try_import(text, "").expect_err(text).to_string()
}

/// Reads the file as a `Table`, which fails at the first bad row.
fn read_strictly(text: &str, options: &str) -> Result<Table, CsvError> {
    Table::parse("a.csv".as_ref(), text.as_bytes(), &parse_options(options).0)
}

fn nanos(time: &str) -> i64 {
    time.parse::<jiff::Timestamp>().unwrap().as_nanosecond() as i64
}

const NO_HEADER: &str = "";

/// Generates a file. `row` gives the text of the row with the index `i`.
fn twenty_rows(header: &str, row: impl Fn(i64) -> String) -> String {
    let mut text = if header == NO_HEADER { String::new() } else { format!("{header}\n") };
    for i in 0..20 {
        text += &row(i);
        text.push('\n');
    }
    text
}

#[test]
fn an_id_a_price_or_a_counter_is_not_the_time() {
    // The true times are unevenly spaced, as those of trades are.
    let millis = |i: i64| START_MS + i * i;
    for text in [
        // Without a header, the time follows numbers that are as large as a Unix time.
        twenty_rows(NO_HEADER, |i| {
            format!("{},93498.7,0.04,{},True", 4_400_000_000 + i, millis(i) * 1000)
        }),
        twenty_rows(NO_HEADER, |i| format!("{},93498.7,{}", 1_700_000_000 + i, millis(i))),
        twenty_rows(NO_HEADER, |i| {
            format!(
                "{},1.5,{},{},{}",
                900_000_000 + i,
                1_600_000_000 + 3 * i,
                1_600_000_002 + 3 * i,
                millis(i)
            )
        }),
        twenty_rows(NO_HEADER, |i| format!("{},1.5,{}", 3_400_000_000 + i, START_S + i / 3)),
        twenty_rows(NO_HEADER, |i| {
            format!("{},{}", 1_200_000_000 + i * 5 % 13 * 1_000_000, START_S + 5 * i)
        }),
        twenty_rows(NO_HEADER, |i| format!("{},{}", 310_000_000_000 + i, millis(i))),
        // A date that never changes is not the time.
        twenty_rows(NO_HEADER, |i| format!("2026-01-01,{},1.5", millis(i))),
        // Ids, counters and temperatures, some with a name that suggests a time.
        twenty_rows("update_id,bid,transaction_time", |i| {
            format!("{},1.5,{}", 1_500_000_000_000 + i, millis(i))
        }),
        twenty_rows("t,p,T", |i| format!("{},1.5,{}", 1_700_000_000 + 2 * i, millis(i))),
        twenty_rows("t,p,T", |i| format!("{},1.5,{}", 12_345 + i, millis(i))),
        twenty_rows("T,ts_event", |i| format!("{},{}", 20 + i, millis(i))),
        twenty_rows("uptime,created_at", |i| format!("{},{}", 1_200_000_000 + i, millis(i))),
        // Dates that never change or are mostly absent.
        twenty_rows("expiry,ts_event", |i| format!("2026-03-20,{}", millis(i))),
        twenty_rows("date,timestamp", |i| format!("2026-01-01,{}", millis(i))),
        twenty_rows("exported,measured", |i| format!("2026-02-01 10:00,2026-01-01 09:{i:02}")),
        twenty_rows("datevalue,t_stamp", |i| {
            format!("{},{}", if i == 4 { "2020-01-01 10:00" } else { "" }, millis(i))
        }),
        // An order number that looks like a year and its day.
        twenty_rows("order,time", |i| format!("2026-1{i:02},{}", millis(i))),
    ] {
        let imported = import(&text);
        assert_eq!((imported.times()[0], imported.rows.len()), (START_S * SECOND, 20), "{text}");
    }
}

#[test]
fn of_several_times_the_first_is_taken_and_the_others_are_named() {
    let bars = twenty_rows(NO_HEADER, |i| {
        format!("{},1.5,{}", START_MS + i * 60_000, START_MS + i * 60_000 + 59_999)
    });
    let ticks = twenty_rows("ts_recv,ts_event,v", |i| {
        format!("{},{},1", START_S * SECOND + i, START_S * SECOND - 9)
    });
    for (text, other) in [(bars, "column 3"), (ticks, "ts_event")] {
        let first = import(&text);
        assert_eq!(first.times()[0], START_S * SECOND);
        assert!(first.notes.contains(&format!("`--time '{other}'`")), "{}", first.notes);

        let options = Options { time: vec![other.into()], ..Options::default() };
        let second = Table::parse("a.csv".as_ref(), text.as_bytes(), &options).unwrap();
        assert_ne!(second.span().0, START_S * SECOND);
    }
}

#[test]
fn a_file_without_a_plausible_time_is_refused() {
    for text in [
        // Without a header, these numbers could be ids as well as times.
        twenty_rows(NO_HEADER, |i| format!("{},93498.7", 4_400_000_000 + i)),
        twenty_rows(NO_HEADER, |i| format!("{},93498.7,09:30:{i:02}", 1_700_000_000 + i)),
        twenty_rows(NO_HEADER, |i| format!("{},93498.7,{}", 1_500_000_000 + i, START_S + i / 3)),
        twenty_rows(NO_HEADER, |i| format!("{i},{}", 1_500_000_000 + i)),
        twenty_rows(NO_HEADER, |i| format!("{},93498.7,{}", 1_500_000_000 + i, START_S + i)),
        twenty_rows(NO_HEADER, |i| format!("{},{}", START_S + i / 3, 1_500_000_000_000 + i)),
        twenty_rows(NO_HEADER, |i| format!("{},93498.7,{}", 1_500_000_000 + i * i, START_S + i)),
        twenty_rows(NO_HEADER, |i| {
            format!("{},{}", START_S + i * 60 - i % 3 / 2 * 90, 1_200_000_000 + i * 5000)
        }),
        // The name fits a time, but the size does not.
        twenty_rows("time,v", |i| format!("{},1", -START_MS * 1000 - i)),
        twenty_rows("time,v", |i| format!("{},1", 4_400_000_000 + i)),
        twenty_rows("time,v", |i| format!("{},1", 50_000_000_000 + i)),
        // The size fits a time, but the name does not.
        twenty_rows("update_id,v", |i| format!("{},1", START_MS + i)),
    ] {
        assert!(error_of(&text).contains("`--time"), "{}", error_of(&text));
    }

    // With its unit given, a time far in the future is taken.
    let far = twenty_rows("time,v", |i| format!("{},1", 4_400_000_000 + i));
    assert_eq!(import_with(&far, "format=s").times()[0], 4_400_000_000 * SECOND);
}

#[test]
fn times_that_change_their_unit_are_read_by_their_size() {
    // Each unit is given as its counts per second.
    for (old_unit, new_unit, change_row) in
        [(1000, 1_000_000, 10), (1, 1000, 19), (1000, 1, 1), (1, SECOND, 5)]
    {
        let text = twenty_rows("time,v", |i| {
            let unit = if i < change_row { old_unit } else { new_unit };
            format!("{},1", (START_S + i) * unit)
        });
        let expected: Vec<i64> = (0..20).map(|i| (START_S + i) * SECOND).collect();

        let imported = import(&text);
        assert_eq!(imported.times(), expected, "{text}");
        assert!(imported.notes.contains("change their unit"), "{}", imported.notes);

        let table = read_strictly(&text, "").unwrap();
        let times: Vec<i64> = table.rows().unwrap().map(|row| row.unwrap().time_ns).collect();
        assert_eq!((times, table.span()), (expected, (START_S * SECOND, (START_S + 19) * SECOND)));
        assert!(table.guesses()[0].contains("change their unit"), "{:?}", table.guesses());
    }

    // The same holds for a stream, whose format is inferred from its beginning alone.
    let mut reading =
        Reading::find(format!("time,v\n{START_MS},1\n").as_bytes(), &Options::default()).unwrap();
    assert!(reading.accepts(START_S * SECOND) && !reading.accepts(START_MS));
    let mut time =
        |cell: i64| reading.row(3, &[&cell.to_string(), "1"]).map(|row| row.unwrap().time_ns);
    assert_eq!(
        (time(START_MS * 1000), time(START_S)),
        (Ok(START_S * SECOND), Ok(START_S * SECOND))
    );
    assert!(time(0).is_err());
}

fn unix_time(i: i64) -> String {
    (START_S + i).to_string()
}

fn calendar_time(i: i64) -> String {
    format!("2026-01-01 09:00:{i:02}")
}

fn compact_time(i: i64) -> String {
    format!("202601010900{i:02}")
}

fn with_outlier(time: fn(i64) -> String, outlier: &str, row: i64) -> String {
    twenty_rows("time,v", |i| format!("{},1", if i == row { outlier.to_string() } else { time(i) }))
}

/// Puts the outlier in the first row, and then in a later one. An import must reject just that
/// row, and a strict reading must name its line.
fn assert_is_outlier(time: fn(i64) -> String, outlier: &str) {
    for row in [0, 13] {
        let text = with_outlier(time, outlier, row);

        let imported = import(&text);
        assert_eq!((imported.rows.len(), imported.rejected.len()), (19, 1), "{text}");
        assert!(
            imported.times().iter().all(|time| (START_S..START_S + 20).contains(&(time / SECOND))),
            "{text}"
        );

        let error = read_strictly(&text, "").unwrap_err().to_string();
        assert!(error.starts_with(&format!("a.csv:{}: ", row + 2)), "{error}");
    }
}

#[test]
fn an_outlier_costs_its_row() {
    let far_future = "2109-06-07 00:00:00";
    // These are placeholders, the limits of integers, a far future, and a time that lost a digit.
    for outlier in
        ["0", "-1", "2147483647", "4294967295", "9223372036854775807", "4400000000", "176725800"]
    {
        assert_is_outlier(unix_time, outlier);
    }
    for outlier in ["1970-01-01 00:00:00", "1899-12-30 00:00:00", far_future] {
        assert_is_outlier(calendar_time, outlier);
    }
    assert_is_outlier(compact_time, "0");

    // The option that the error names keeps the row.
    let text = with_outlier(unix_time, "0", 3);
    assert!(import(&text).rejected[0].contains("`--time-format s`"));
    let kept = import_with(&text, "format=s");
    assert!(kept.times()[3] == 0 && kept.notes.contains("years from"), "{kept:?}");

    // A time that could be right is reported.
    let lone = import(&text.replace("\n0,", "\n1500000000,"));
    assert!(lone.rows.len() == 20 && lone.notes.contains("2017-07-14"), "{lone:?}");

    let text = with_outlier(calendar_time, far_future, 3);
    assert_eq!(import_with(&text, "format=year-first").rows.len(), 20);
}

#[test]
fn long_histories_and_times_since_a_start_have_no_outliers() {
    let year_s = 31_556_952;
    for (header, unit_ns, first, step) in [
        // Decades of Unix times, in seconds and in milliseconds.
        ("time", SECOND, -20 * year_s, 4 * year_s),
        ("time", 1_000_000, 1000 * year_s, 2000 * year_s),
        // Times since the start of a measurement.
        ("time", SECOND, 0, 1),
        ("time_ns", 1, 0, 100_000_000_000),
        ("time (us)", 1000, 5, 200_000_000),
    ] {
        let text = twenty_rows(&format!("{header},v"), |i| format!("{},1", first + i * step));
        let expected: Vec<i64> = (0..20).map(|i| (first + i * step) * unit_ns).collect();
        assert_eq!(import(&text).times(), expected, "{text}");
    }

    let census = twenty_rows("date,v", |i| format!("{}-01-01,1", 1870 + 10 * i));
    assert_eq!(import(&census).rows.len(), 20);

    let beside = twenty_rows("time,unix_time", |i| format!("{i}.5,{}", START_S + i));
    assert_eq!(import(&beside).times()[0], SECOND / 2);
}

#[test]
fn the_parts_of_a_time_stand_in_columns_of_their_own() {
    check_parts_that_are_joined();
    check_values_that_resemble_parts();
    check_rows_with_invalid_parts();
}

/// Each row states a time on 2026-05-03, which is day 123 of its year.
fn check_parts_that_are_joined() {
    for (header, row, options, time) in [
        // Year, month and day.
        ("year,month,day", "2026,5,3", "", "00:00:00"),
        ("Tag,Monat,Jahr,Stunde", "3,5,2026,12", "", "12:00:00"),
        ("YY,MM,DD,hh,mm", "26,05,03,12,30", "", "12:30:00"),
        ("Year,Month,Day,Hour,Minute,Second", "2026,May,3,12,30,5.25", "", "12:30:05.25"),
        ("year,month,day,hour,min,sec,ms", "2026,5,3,12,30,5,7", "", "12:30:05.007"),
        ("year,month,day,time", "2026,5,3,12:30", "", "12:30:00"),
        // The year and its day.
        ("year,doy", "2026,123.5", "", "12:00:00"),
        ("Year,DOY,hhmm", "2026,123,30", "", "00:30:00"),
        ("Year,DOY,Time", "2026,122,2400", "", "00:00:00"),
        ("Year,DoY,Hour", "2026,123,12.5", "", "12:30:00"),
        ("Year_RTM,Day_RTM,Hour_Minute_RTM,Seconds", "2026,123,1230,5", "", "12:30:05"),
        ("Year,DOY,MST", "2026,123,530", "", "12:30:00"),
        // A date and a time of day.
        ("date,time,milliseconds", "2026-05-03,12:30:05,7", "", "12:30:05.007"),
        ("Date,Time,Millitm", "3 May 2026,12:30:05 PM,70", "", "12:30:05.07"),
        ("date,time", "20260503,123005", "", "12:30:05"),
        ("date,hour,minute", "2026-05-03,12,30", "", "12:30:00"),
        // Seconds since midnight, unless a leading zero shows the digits of a clock.
        ("date,time", "2026-05-03,34200.5", "", "09:30:00.5"),
        ("date,time", "2026-05-03,34299", "", "09:31:39"),
        ("date,time", "2026-05-03,034200.5", "", "03:42:00.5"),
        // AM or PM in a column of its own.
        ("Date,Time,AM/PM", "3 May 2026,1:30:05,PM", "", "13:30:05"),
        ("a,b,c", "3 May 2026,1:30:05,PM", "time=a,b,c", "13:30:05"),
        // One column: digits, .NET ticks, a Windows file time, and ordinal dates.
        ("MESS_DATUM", "2026050312", "", "12:00:00"),
        ("time", "639134064000000000", "", "12:00:00"),
        ("time", "134222832000000000", "", "12:00:00"),
        ("date", "2026-123", "", "00:00:00"),
        ("date", "2026123", "", "00:00:00"),
        ("when", "2026-123T12:30:05Z", "", "12:30:05"),
        // The options name the columns.
        ("when", "2026 123 1230", "time=when format=%Y_%j_%H%M", "12:30:00"),
        ("a,b,c", "2026,123,1230", "time=a,b,c format=%Y_%j_%H%M", "12:30:00"),
        ("a,b,c", "2026,123,1230", "time=1,2,3", "12:30:00"),
        ("a,b", "2026,123.25", "time=a,b", "06:00:00"),
        ("a,b,c,d,e", "2026,5,3,12,30", "time=a,b,c,d,e", "12:30:00"),
        ("day,month,year", "3,5,2026", "time=day,month,year", "00:00:00"),
        ("a,b,c", "2026-05-03,12:30:05,7", "time=a,b,c", "12:30:05.007"),
    ] {
        let imported = import_with(&format!("{header},v\n{row},1.5\n"), options);
        assert_eq!(
            imported.rows,
            [(nanos(&format!("2026-05-03T{time}Z")), vec![Cell::Number(1.5)])],
            "{header}"
        );
    }
}

fn check_values_that_resemble_parts() {
    // A minimum, a latency and the hour of a day's peak are values.
    for text in [
        "year,month,day,min\n2026,5,3,7\n",
        "time,ms\n2026-05-03 00:00:00,7\n",
        "date,hour\n2026-05-03,7\n",
        "date,time,ms\n2026-05-03,00:00:00,7\n",
        "Exported,2026-06-01 10:00\nv,time\n7,2026-05-03\n",
    ] {
        assert_eq!(import(text).rows, [(nanos("2026-05-03T00:00Z"), vec![Cell::Number(7.0)])]);
    }

    for text in [
        "year,month,day,hour,min,max\n2026,5,3,0,7,9\n",
        "date,time,v\n2026-05-03,27,9\n",
        "date,duration,time,v\n2026-05-03,00:05:00,00:00:00,9\n",
    ] {
        let (time, cells) = import(text).rows.remove(0);
        assert_eq!((time, cells.len()), (nanos("2026-05-03T00:00Z"), 2), "{text}");
    }
}

fn check_rows_with_invalid_parts() {
    // Merged cells leave the date in the first row only. The others are no footer.
    let merged = import("date,time,v\n2026-05-03,12:00,1\n,12:01,2\n,12:02,3\n");
    assert_eq!((merged.rows.len(), merged.rejected.len()), (1, 2));

    let invalid = import(&twenty_rows("year,month,day,v", |i| format!("2026,2,{},1", 10 + i)));
    assert_eq!(invalid.rejected, ["`2026 | 2 | 29` is not a valid time"]);
}

/// A row in the night when summer time ends in Berlin: the seconds since midnight, and its series.
/// The third and the fourth hour of that night have the same local times.
type AutumnRow = (i64, &'static str);

const HOUR: i64 = 3600;

fn true_times(rows: &[AutumnRow]) -> Vec<i64> {
    rows.iter().map(|(time, _)| *time).collect()
}

/// Imports the rows with their local times. Returns the seconds that were read, and the notes.
fn import_autumn(rows: &[AutumnRow], options: &str) -> (Vec<i64>, String) {
    let start = nanos("2025-10-25T22:00Z") / SECOND;
    let zone = jiff::tz::TimeZone::get("Europe/Berlin").unwrap();
    let line = |(second, series): &AutumnRow| {
        let local = zone.to_datetime(jiff::Timestamp::from_second(start + second).unwrap());
        format!("{local},{series},1\n")
    };
    let text = format!("time,site,v\n{}", rows.iter().map(line).collect::<String>());

    let imported = import_with(&text, &format!("zone=Europe/Berlin {options}"));
    (imported.times().iter().map(|time| time / SECOND - start).collect(), imported.notes)
}

fn reports_repeated_hour(notes: &str) -> bool {
    notes.contains("comes twice")
}

/// Regular times in that night, in seconds, with both ends included.
#[derive(Clone, Copy, Debug)]
struct Schedule {
    from: i64,
    to: i64,
    step: i64,
}

/// How a file arranges series that have the same times.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Layout {
    OneSeries,
    Interleaved,
    Blocks,
}

fn scheduled_rows(schedule: Schedule, layout: Layout) -> Vec<AutumnRow> {
    let times = || (schedule.from..=schedule.to).step_by(schedule.step as usize);
    let series = |name| times().map(move |time| (time, name));
    match layout {
        Layout::OneSeries => series("a").collect(),
        Layout::Interleaved => {
            times().flat_map(|time| [(time, "a"), (time, "b"), (time, "c")]).collect()
        }
        Layout::Blocks => series("a").chain(series("b")).collect(),
    }
}

fn check_repeated_hour(schedule: Schedule, layout: Layout) {
    let starts_in_repeated_hour = schedule.from > 0;
    let mut rows = scheduled_rows(schedule, layout);
    for direction in ["oldest first", "newest first"] {
        for options in ["tag=site", ""] {
            let case = format!("{layout:?}, {direction}, {schedule:?}, {options}");

            let (found, notes) = import_autumn(&rows, options);

            // Without a tag, an equal time may be another series or the repeated hour. Only such
            // a guess may be reported, and only a reported guess may be wrong.
            let has_untagged_series = options.is_empty() && layout != Layout::OneSeries;
            let is_guess =
                has_untagged_series && (schedule.step == HOUR || starts_in_repeated_hour);
            let is_reported = reports_repeated_hour(&notes);
            let may_be_wrong = is_guess && starts_in_repeated_hour && is_reported;
            if !may_be_wrong {
                assert_eq!(found, true_times(&rows), "{case}");
            }
            assert!(is_guess || !is_reported, "{case}: {notes}");
        }
        rows.reverse();
    }
}

#[test]
fn the_repeated_hour_is_resolved_for_each_series_in_either_direction() {
    for schedule in [
        // The whole night.
        Schedule { from: 0, to: 5 * HOUR, step: HOUR },
        Schedule { from: 0, to: 5 * HOUR, step: 1800 },
        Schedule { from: 0, to: 5 * HOUR, step: 60 },
        // From the start of the repeated hour on.
        Schedule { from: 2 * HOUR, to: 4 * HOUR - 900, step: 900 },
        Schedule { from: 2 * HOUR, to: 5 * HOUR, step: 900 },
    ] {
        for layout in [Layout::OneSeries, Layout::Interleaved, Layout::Blocks] {
            check_repeated_hour(schedule, layout);
        }
    }
}

#[test]
fn series_that_are_sparse_late_or_sorted_by_local_time_find_their_hour() {
    let dense = |name| (0..5 * HOUR).step_by(600).map(move |time| (time, name));
    let mut sparse: Vec<_> = dense("a").chain([(100, "b"), (12_100, "b"), (8000, "c")]).collect();
    sparse.sort_unstable();
    let late: Vec<_> = dense("a").flat_map(|(time, a)| [(time + 1500, a), (time, "b")]).collect();
    let jitter: Vec<_> = dense("a").flat_map(|(time, a)| [(time + 1, a), (time - 1, a)]).collect();
    let local_time = |time: i64| time - if time >= 3 * HOUR { HOUR } else { 0 };
    let mut sorted: Vec<_> =
        (0..6).flat_map(|hour| [(hour * HOUR, "a"), (hour * HOUR, "b")]).collect();
    sorted.sort_by_key(|(time, name)| (local_time(*time), *name));

    for rows in [sparse, late, jitter, sorted] {
        let (found, notes) = import_autumn(&rows, "tag=site");
        assert_eq!(found, true_times(&rows), "{rows:?}");
        assert!(!reports_repeated_hour(&notes), "{notes}\n{rows:?}");
    }
}

#[test]
fn a_repeated_hour_that_the_order_does_not_settle_is_reported() {
    for times in [
        // Only one row lies in the repeated hour.
        &[0, 3600, 7200, 14_400][..],
        &[6000, 12_000, 15_000],
        // The rows are sorted by their local time, or not at all.
        &[5400, 7200, 10_800, 9000, 12_600, 14_400],
        &[12_000, 0, 8000, 15_000, 9000],
    ] {
        let rows: Vec<_> = times.iter().map(|time| (*time, "a")).collect();
        let (_, notes) = import_autumn(&rows, "");
        assert!(reports_repeated_hour(&notes), "{times:?}");
    }

    let table = read_strictly("time,v\n2025-10-26 02:30,1\n", "zone=Europe/Berlin").unwrap();
    assert!(reports_repeated_hour(&table.guesses().join("\n")));
}

#[test]
fn the_long_form_of_historians_has_states_among_its_numbers() {
    let rows =
        "FIC,2026-05-17 08:00,1.5\nPUMP,2026-05-17 08:00,Running\nPUMP,2026-05-17 08:01,Off\n";
    for header in ["TagName,DateTime,Value\n", "Data Source,Time,Value\n", ""] {
        let imported = import(&format!("{header}{rows}"));
        let values: Vec<&Cell> = imported.rows.iter().map(|(_, cells)| &cells[1]).collect();
        let states = ["Running", "Off"].map(|state| Cell::Text(state.into()));
        assert_eq!(values, [&Cell::Number(1.5), &states[0], &states[1]], "{header}");
    }

    // In other tables, only a historian's own states are known.
    let wide = import("time,a,b\n2026-05-17,1,2\n2026-05-18,I/O Timeout,3\n2026-05-19,4,high\n");
    assert_eq!((wide.rows.len(), wide.rejected.len()), (2, 1));
}

#[test]
fn a_zone_that_the_file_states_is_applied() {
    for text in [
        // In the name of a column.
        "\"Date Time, GMT-04:00\",v\n2026-07-03 08:00,1\n",
        "Date,Time (UTC +5:30),v\n2026-07-03,17:30,1\n",
        "Zeit (MEZ),v\n2026-07-03 13:00,1\n",
        "Time (CET/CEST),v\n2026-07-03 14:00,1\n",
        "time [America/New_York],v\n2026-07-03 08:00,1\n",
        // In a line of units, in a comment, and in a column of its own.
        "Time,p,q\nUTC+1,bar,kW\n2026-07-03 13:00,1,2\n",
        "# Time zone: -03:00\ntime,v\n2026-07-03 09:00,1\n",
        "time,v,tz\n2026-07-03 14:00,1,Europe/Oslo\n2026-07-03 08:00,1,EDT\n",
    ] {
        let stated = import(text);
        assert!(stated.times().iter().all(|time| *time == nanos("2026-07-03T12:00Z")), "{text}");
        assert!(stated.rejected.is_empty() && stated.notes.contains("--zone"), "{stated:?}");
        assert_ne!(import_with(text, "zone=UTC").times()[0], stated.times()[0], "{text}");
    }

    // These times are in UTC, although something beside them looks like a zone.
    for text in [
        "time (CST),v\n2026-07-03T12:00Z,1\n",
        "time_utc,timezone\n2026-07-03 12:00,Asia/Tokyo\n",
        "time,ty,tz\n2026-07-03 12:00,1,-2\n",
        "EST_TIME,v\n2026-07-03 12:00,1\n",
    ] {
        assert_eq!(import(text).times(), [nanos("2026-07-03T12:00Z")], "{text}");
    }

    // These zones are ambiguous.
    for header in ["time (CST),v", "time UTC+5.5,v", "time,utc_offset"] {
        assert!(error_of(&format!("{header}\n2026-07-03 12:00,120\n")).contains("--zone"));
    }
}

#[test]
fn dates_that_speak_against_the_usual_order_are_refused() {
    for (first, second, format) in [
        ("24.07.03 23:50", "24.07.04 00:00", "year-first"),
        ("24.07.03", "24.07.04", "year-first"),
        ("24.07.04 00:00", "24.07.04 00:00", "year-first"),
        ("07.03.2024 23:50", "07.04.2024 00:00", "month-first"),
        ("24-Jul-03 23:50:00", "24-Jul-04 00:00:00", "%y-%b-%d_%H:%M:%S"),
    ] {
        let text = format!("time,v\n{first},1\n{second},2\n");
        assert!(error_of(&text).contains(&format.replace('_', " ")), "{}", error_of(&text));
        assert_eq!(
            import_with(&text, &format!("format={format}")).times()[1],
            nanos("2024-07-04T00:00Z")
        );
    }

    let usual = import("time,v\n23.07.24 23:50,1\n24.07.24 00:00,2\n");
    assert_eq!(usual.times()[0], nanos("2024-07-23T23:50Z"));
    assert!(usual.notes.contains("year-first") && !usual.notes.contains("month-first"));

    // 02:30 does not exist on the day when summer time begins.
    let spring = import_with("time,v\n30.03.25 01:30,1\n30.03.25 02:30,2\n", "zone=Europe/Oslo");
    assert_eq!((spring.times(), spring.rejected.len()), (vec![nanos("2025-03-30T00:30Z")], 1));
}

#[test]
fn a_time_of_day_beside_a_date_is_read_or_refused() {
    for rows in [
        // One cell is padded to a full timestamp.
        "2026-05-03 00:00:00,06:00:00,1",
        "2026-05-03,1899-12-30 06:00:00,1",
        // Ways to write a time of day.
        "2026-05-03,06.00.00,1",
        "2026-05-03,06.00,1",
        "2026-05-03,6h00,1",
        "2026-05-03,6:0:0,1",
        "2026-05-03,6 AM,1",
        "2026-05-03,08:00 CEST,1",
        // An interval, and an offset that looks like one.
        "2026-05-03,06:00-06:15,1\n2026-05-03,06:15-06:30,2",
        "2026-05-03,01:00-05:00,1\n2026-05-03,02:00-05:00,2",
        // A spreadsheet's count of days.
        "46145,0.25,1",
        "46145,06:00,1",
    ] {
        for options in ["", "time=Date,Time"] {
            let first = import_with(&format!("Date,Time,v\n{rows}\n"), options).rows.remove(0);
            assert_eq!(first, (nanos("2026-05-03T06:00Z"), vec![Cell::Number(1.0)]), "{rows}");
        }
    }

    assert!(error_of("Date,Time,v\n2026-05-03,06:00 CST,1\n").contains("`--time 'Date,Time'`"));
    assert!(error_of("time,v\n2026-05-03 06:30.5,1\n").contains("--time-format"));
    assert!(try_import("time,v\n2026-05-03 30:10,1\n", "time=time format=%F_%M:%S").is_err());
}

#[test]
fn smaller_parts_of_a_time_are_added_or_reported() {
    // `{}` stands for the index of the row. The time of the second row is checked.
    for (header, row, second_time) in [
        ("time,v,ms", "2026-01-01 09:00:00,1,{}", "09:00:00.001"),
        ("time,ms,v", "1767258000,{},1", "09:00:00.001"),
        ("time,sec,v", "2026-01-01 09:00,{},1", "09:00:01"),
        ("year,month,day,minute,hour,v", "2026,1,1,{},9,1", "09:01:00"),
        ("year,month,day,hour,minute,v,AM/PM", "2026,1,1,9,{},1,PM", "21:01:00"),
        ("time,v", "2026-01-01 09:00:00:1{},1", "09:00:00.011"),
    ] {
        let text = twenty_rows(header, |i| row.replace("{}", &i.to_string()));
        let expected = (nanos(&format!("2026-01-01T{second_time}Z")), vec![Cell::Number(1.0)]);
        assert_eq!(import(&text).rows[1], expected, "{header}");
    }

    let unproven = "time,v,ms\n2026-01-01 09:00:01,1,7\n";
    assert!(import(unproven).notes.contains("`--time 'time,ms'` adds it"));
    assert_eq!(import_with(unproven, "time=time,ms").times(), [nanos("2026-01-01T09:00:01.007Z")]);
}

#[test]
fn intervals_are_told_from_offsets_or_reported() {
    for (first, second, expected, note) in [
        // Intervals, whose start is the time.
        ("23:45-24:00", "23:45-24:00", "23:45", None),
        ("08:00-08:15", "08:00-08:15", "08:00", None),
        ("08:00-09:00", "09:00-11:00", "08:00", None),
        ("22:00-06:00", "06:00-14:00", "22:00", None),
        // Offsets from UTC.
        ("10:00-05:00", "11:00-04:00", "15:00", None),
        ("08:00:00-09:00", "08:00:00-09:00", "17:00", None),
        // Probably offsets, so a note names the format for intervals.
        ("00:00-05:00", "00:00-04:00", "05:00", Some("%H:%M-*")),
    ] {
        for (header, gap) in [("Date,Time", ','), ("Date,Span", ','), ("time", ' ')] {
            let text = format!("{header},x\n2026-05-01{gap}{first},1\n2026-05-02{gap}{second},2\n");
            let found = import(&text);
            assert_eq!(found.times()[0], nanos(&format!("2026-05-01T{expected}Z")), "{text}");
            match note {
                Some(note) => assert!(found.notes.contains(note), "{text}"),
                None => assert!(!found.notes.contains("interval"), "{text}"),
            }
        }
    }

    let ambiguous = "Date,Time,x\n2026-05-01,08:00-09:00,1\n2026-05-02,08:00-09:00,2\n";
    assert!(import(ambiguous).notes.contains("'%Y-%m-%d %H:%M%:z'"));
    for (options, hour) in
        [("", 8), ("format=%Y-%m-%d_%H:%M-*", 8), ("format=%Y-%m-%d_%H:%M%:z", 17)]
    {
        assert_eq!(
            import_with(ambiguous, options).times()[0],
            nanos(&format!("2026-05-01T{hour:02}:00Z"))
        );
    }
}

#[test]
fn an_offset_that_no_zone_has_is_rejected() {
    let text = "time,x\n\
                2026-05-01T14:00:00+14:00,1\n\
                2026-05-01T23:45:00-15:00,2\n\
                2026-05-02T00:00:00Z,3\n";

    let found = import(text);

    assert_eq!(found.times(), [nanos("2026-05-01T00:00Z"), nanos("2026-05-02T00:00Z")]);
    assert_eq!(found.rejected.len(), 1);
}

#[test]
fn periods_beside_a_bare_date_are_reported() {
    for name in ["Period", "Settlement Period", "INTERVAL_NO", "PERIODID", "SP"] {
        let bare = format!("Date,{name},x\n2026-05-01,1,5\n2026-05-01,2,6\n");
        assert!(import(&bare).notes.contains(&format!("`--tag '{name}'`")), "{name}");

        let whole = format!("Date,{name},x\n2026-05-01 00:00,1,5\n2026-05-01 00:30,2,6\n");
        assert!(!import(&whole).notes.contains(name), "{name}");
    }
}
