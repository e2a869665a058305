//! Times are read correctly, reported or refused: their column, their unit, their parts and the repeated hour.

use tidewire_csv::{Cell, CsvError, Line, Options, Reading, Table};

/// What an import makes of a file.
#[derive(Debug)]
struct Read {
    /// The time and the cells of each row, in file order.
    rows: Vec<(i64, Vec<Cell>)>,
    rejected: Vec<String>,
    notes: String,
}

impl Read {
    fn times(&self) -> Vec<i64> {
        self.rows.iter().map(|(time, _)| *time).collect()
    }
}

/// `options` as on the command line, without dashes: `time=a,b zone=UTC tag=c`.
fn parse(options: &str) -> (Options, Option<&str>) {
    let (mut all, mut tag) = (Options::default(), None);
    for (name, value) in options.split(' ').filter_map(|option| option.split_once('=')) {
        match name {
            "time" => all.time = value.split(',').map(str::to_owned).collect(),
            "format" => all.time_format = value.replace('_', " "),
            "zone" => all.zone = value.into(),
            _ => tag = Some(value),
        }
    }
    (all, tag)
}

fn try_read(text: &str, options: &str) -> Result<Read, CsvError> {
    let (options, tag) = parse(options);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let mut reading = Reading::open(file.path(), &options)?;
    if let Some(tag) = tag {
        reading.take_as_tag(reading.column(tag).unwrap());
    }
    let (mut rows, mut rejected) = (Vec::new(), Vec::new());
    reading.each(&mut |line| {
        match line {
            Line::Row(row, _) => rows.push((row.time_ns, row.cells)),
            Line::Wrong { what, .. } => rejected.push(what),
        }
        Ok::<_, CsvError>(())
    })?;
    Ok(Read { rows, rejected, notes: [reading.guesses(), &reading.notes()].concat().join("\n") })
}

fn read(text: &str, options: &str) -> Read {
    try_read(text, options).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn refused(text: &str) -> String {
    try_read(text, "").expect_err(text).to_string()
}

fn strict(text: &str, options: &str) -> Result<Table, CsvError> {
    Table::parse("a.csv".as_ref(), text.as_bytes(), &parse(options).0)
}

fn at(time: &str) -> i64 {
    time.parse::<jiff::Timestamp>().unwrap().as_nanosecond() as i64
}

fn table(header: &str, rows: impl Fn(i64) -> String) -> String {
    let lines =
        (!header.is_empty()).then(|| header.to_owned()).into_iter().chain((0..20).map(rows));
    lines.map(|line| line + "\n").collect()
}

/// 2026-01-01T09:00:00Z.
const S: i64 = 1_767_258_000;
const MS: i64 = S * 1000;
const SECOND: i64 = 1_000_000_000;

#[test]
fn an_id_a_price_or_a_counter_is_not_the_time() {
    let ms = |i: i64| MS + i * i;
    for text in [
        table("", |i| format!("{},93498.7,0.04,{},True", 4_400_000_000 + i, ms(i) * 1000)),
        table("", |i| format!("{},93498.7,{}", 1_700_000_000 + i, ms(i))),
        table("", |i| {
            format!(
                "{},1.5,{},{},{}",
                900_000_000 + i,
                1_600_000_000 + 3 * i,
                1_600_000_002 + 3 * i,
                ms(i)
            )
        }),
        table("", |i| format!("{},1.5,{}", 3_400_000_000 + i, S + i / 3)),
        table("", |i| format!("{},{}", 1_200_000_000 + i * 5 % 13 * 1_000_000, S + 5 * i)),
        table("", |i| format!("{},{}", 310_000_000_000 + i, ms(i))),
        table("", |i| format!("2026-01-01,{},1.5", ms(i))),
        table("update_id,bid,transaction_time", |i| {
            format!("{},1.5,{}", 1_500_000_000_000 + i, ms(i))
        }),
        table("t,p,T", |i| format!("{},1.5,{}", 1_700_000_000 + 2 * i, ms(i))),
        table("t,p,T", |i| format!("{},1.5,{}", 12_345 + i, ms(i))),
        table("T,ts_event", |i| format!("{},{}", 20 + i, ms(i))),
        table("uptime,created_at", |i| format!("{},{}", 1_200_000_000 + i, ms(i))),
        table("expiry,ts_event", |i| format!("2026-03-20,{}", ms(i))),
        table("date,timestamp", |i| format!("2026-01-01,{}", ms(i))),
        table("exported,measured", |i| format!("2026-02-01 10:00,2026-01-01 09:{i:02}")),
        table("datevalue,t_stamp", |i| {
            format!("{},{}", if i == 4 { "2020-01-01 10:00" } else { "" }, ms(i))
        }),
        table("order,time", |i| format!("2026-1{i:02},{}", ms(i))),
    ] {
        let read = read(&text, "");
        assert_eq!((read.times()[0], read.rows.len()), (S * SECOND, 20), "{text}");
    }
}

#[test]
fn of_several_times_the_first_is_taken_and_the_others_are_named() {
    let bars = table("", |i| format!("{},1.5,{}", MS + i * 60_000, MS + i * 60_000 + 59_999));
    let ticks = table("ts_recv,ts_event,v", |i| format!("{},{},1", S * SECOND + i, S * SECOND - 9));
    for (text, other) in [(bars, "column 3"), (ticks, "ts_event")] {
        let first = read(&text, "");
        assert_eq!(first.times()[0], S * SECOND);
        assert!(first.notes.contains(&format!("`--time '{other}'`")), "{}", first.notes);
        let options = Options { time: vec![other.into()], ..Options::default() };
        let second = Table::parse("a.csv".as_ref(), text.as_bytes(), &options).unwrap();
        assert_ne!(second.span().0, S * SECOND);
    }
}

#[test]
fn a_file_without_a_plausible_time_is_refused() {
    for text in [
        table("", |i| format!("{},93498.7", 4_400_000_000 + i)),
        table("", |i| format!("{},93498.7,09:30:{i:02}", 1_700_000_000 + i)),
        table("", |i| format!("{},93498.7,{}", 1_500_000_000 + i, S + i / 3)),
        table("", |i| format!("{i},{}", 1_500_000_000 + i)),
        table("", |i| format!("{},93498.7,{}", 1_500_000_000 + i, S + i)),
        table("", |i| format!("{},{}", S + i / 3, 1_500_000_000_000 + i)),
        table("", |i| format!("{},93498.7,{}", 1_500_000_000 + i * i, S + i)),
        table("", |i| format!("{},{}", S + i * 60 - i % 3 / 2 * 90, 1_200_000_000 + i * 5000)),
        table("time,v", |i| format!("{},1", -MS * 1000 - i)),
        table("time,v", |i| format!("{},1", 4_400_000_000 + i)),
        table("time,v", |i| format!("{},1", 50_000_000_000 + i)),
        table("update_id,v", |i| format!("{},1", MS + i)),
    ] {
        assert!(refused(&text).contains("`--time"), "{}", refused(&text));
    }
    let far = table("time,v", |i| format!("{},1", 4_400_000_000 + i));
    assert_eq!(read(&far, "format=s").times()[0], 4_400_000_000 * SECOND);
}

#[test]
fn times_that_change_their_unit_are_read_by_their_size() {
    for (before, after, change) in
        [(1000, 1_000_000, 10), (1, 1000, 19), (1000, 1, 1), (1, SECOND, 5)]
    {
        let text =
            table("time,v", |i| format!("{},1", (S + i) * if i < change { before } else { after }));
        let expected: Vec<i64> = (0..20).map(|i| (S + i) * SECOND).collect();
        let read = read(&text, "");
        assert_eq!(read.times(), expected, "{text}");
        assert!(read.notes.contains("change their unit"), "{}", read.notes);
        let table = strict(&text, "").unwrap();
        let times: Vec<i64> = table.rows().unwrap().map(|row| row.unwrap().time_ns).collect();
        assert_eq!((times, table.span()), (expected, (S * SECOND, (S + 19) * SECOND)));
        assert!(table.guesses()[0].contains("change their unit"), "{:?}", table.guesses());
    }
    // Also if only the beginning is known.
    let mut reading =
        Reading::find(format!("time,v\n{MS},1\n").as_bytes(), &Options::default()).unwrap();
    assert!(reading.accepts(S * SECOND) && !reading.accepts(MS));
    let mut time =
        |cell: i64| reading.row(3, &[&cell.to_string(), "1"]).map(|row| row.unwrap().time_ns);
    assert_eq!((time(MS * 1000), time(S)), (Ok(S * SECOND), Ok(S * SECOND)));
    assert!(time(0).is_err());
}

#[test]
fn an_outlier_costs_its_row() {
    let count = |i: i64| (S + i).to_string();
    let word = |i: i64| format!("2026-01-01 09:00:{i:02}");
    let digits = |i: i64| format!("202601010900{i:02}");
    let counts =
        ["0", "-1", "2147483647", "4294967295", "9223372036854775807", "4400000000", "176725800"];
    let words = ["1970-01-01 00:00:00", "1899-12-30 00:00:00", "2109-06-07 00:00:00"];
    let count: &dyn Fn(i64) -> String = &count;
    let cases = [(count, &counts[..]), (&word, &words), (&digits, &["0"])];
    for (time, outliers) in cases {
        for (outlier, row) in outliers.iter().flat_map(|it| [(it, 0), (it, 13)]) {
            let text = table("time,v", |i| {
                format!("{},1", if i == row { outlier.to_string() } else { time(i) })
            });
            let read = read(&text, "");
            assert_eq!((read.rows.len(), read.rejected.len()), (19, 1), "{text}");
            assert!(
                read.times().iter().all(|time| (S..S + 20).contains(&(time / SECOND))),
                "{text}"
            );
            let error = strict(&text, "").unwrap_err().to_string();
            assert!(error.starts_with(&format!("a.csv:{}: ", row + 2)), "{error}");
        }
    }
    // The option that the error names.
    let text = table("time,v", |i| format!("{},1", if i == 3 { 0 } else { S + i }));
    assert!(read(&text, "").rejected[0].contains("`--time-format s`"));
    let kept = read(&text, "format=s");
    assert!(kept.times()[3] == 0 && kept.notes.contains("years from"), "{kept:?}");
    // A time that could be right is reported.
    let lone = read(&text.replace("\n0,", "\n1500000000,"), "");
    assert!(lone.rows.len() == 20 && lone.notes.contains("2017-07-14"), "{lone:?}");
    let text = table("time,v", |i| format!("{},1", if i == 3 { words[2].into() } else { word(i) }));
    assert_eq!(read(&text, "format=year-first").rows.len(), 20);
}

#[test]
fn long_histories_and_times_since_a_start_have_no_outliers() {
    let year = 31_556_952;
    for (header, unit, first, step) in [
        ("time", SECOND, -20 * year, 4 * year),
        ("time", 1_000_000, 1000 * year, 2000 * year),
        ("time", SECOND, 0, 1),
        ("time_ns", 1, 0, 100_000_000_000),
        ("time (us)", 1000, 5, 200_000_000),
    ] {
        let text = table(&format!("{header},v"), |i| format!("{},1", first + i * step));
        let expected: Vec<i64> = (0..20).map(|i| (first + i * step) * unit).collect();
        assert_eq!(read(&text, "").times(), expected, "{text}");
    }
    let census = table("date,v", |i| format!("{}-01-01,1", 1870 + 10 * i));
    assert_eq!(read(&census, "").rows.len(), 20);
    let beside = table("time,unix_time", |i| format!("{i}.5,{}", S + i));
    assert_eq!(read(&beside, "").times()[0], SECOND / 2);
}

#[test]
fn the_parts_of_a_time_stand_in_columns_of_their_own() {
    for (header, row, options, time) in [
        ("year,month,day", "2026,5,3", "", "00:00:00"),
        ("Tag,Monat,Jahr,Stunde", "3,5,2026,12", "", "12:00:00"),
        ("YY,MM,DD,hh,mm", "26,05,03,12,30", "", "12:30:00"),
        ("Year,Month,Day,Hour,Minute,Second", "2026,May,3,12,30,5.25", "", "12:30:05.25"),
        ("year,month,day,hour,min,sec,ms", "2026,5,3,12,30,5,7", "", "12:30:05.007"),
        ("year,month,day,time", "2026,5,3,12:30", "", "12:30:00"),
        ("year,doy", "2026,123.5", "", "12:00:00"),
        ("Year,DOY,hhmm", "2026,123,30", "", "00:30:00"),
        ("Year,DOY,Time", "2026,122,2400", "", "00:00:00"),
        ("Year,DoY,Hour", "2026,123,12.5", "", "12:30:00"),
        ("Year_RTM,Day_RTM,Hour_Minute_RTM,Seconds", "2026,123,1230,5", "", "12:30:05"),
        ("Year,DOY,MST", "2026,123,530", "", "12:30:00"),
        ("date,time,milliseconds", "2026-05-03,12:30:05,7", "", "12:30:05.007"),
        ("Date,Time,Millitm", "3 May 2026,12:30:05 PM,70", "", "12:30:05.07"),
        ("date,time", "20260503,123005", "", "12:30:05"),
        ("date,hour,minute", "2026-05-03,12,30", "", "12:30:00"),
        ("date,time", "2026-05-03,34200.5", "", "09:30:00.5"),
        ("date,time", "2026-05-03,34299", "", "09:31:39"),
        ("date,time", "2026-05-03,034200.5", "", "03:42:00.5"),
        ("Date,Time,AM/PM", "3 May 2026,1:30:05,PM", "", "13:30:05"),
        ("a,b,c", "3 May 2026,1:30:05,PM", "time=a,b,c", "13:30:05"),
        ("MESS_DATUM", "2026050312", "", "12:00:00"),
        ("time", "639134064000000000", "", "12:00:00"),
        ("time", "134222832000000000", "", "12:00:00"),
        ("date", "2026-123", "", "00:00:00"),
        ("date", "2026123", "", "00:00:00"),
        ("when", "2026-123T12:30:05Z", "", "12:30:05"),
        ("when", "2026 123 1230", "time=when format=%Y_%j_%H%M", "12:30:00"),
        ("a,b,c", "2026,123,1230", "time=a,b,c format=%Y_%j_%H%M", "12:30:00"),
        ("a,b,c", "2026,123,1230", "time=1,2,3", "12:30:00"),
        ("a,b", "2026,123.25", "time=a,b", "06:00:00"),
        ("a,b,c,d,e", "2026,5,3,12,30", "time=a,b,c,d,e", "12:30:00"),
        ("day,month,year", "3,5,2026", "time=day,month,year", "00:00:00"),
        ("a,b,c", "2026-05-03,12:30:05,7", "time=a,b,c", "12:30:05.007"),
    ] {
        let read = read(&format!("{header},v\n{row},1.5\n"), options);
        assert_eq!(
            read.rows,
            [(at(&format!("2026-05-03T{time}Z")), vec![Cell::Number(1.5)])],
            "{header}"
        );
    }
    // A minimum, a latency and the hour of a day's peak are values.
    for text in [
        "year,month,day,min\n2026,5,3,7\n",
        "time,ms\n2026-05-03 00:00:00,7\n",
        "date,hour\n2026-05-03,7\n",
        "date,time,ms\n2026-05-03,00:00:00,7\n",
        "Exported,2026-06-01 10:00\nv,time\n7,2026-05-03\n",
    ] {
        assert_eq!(read(text, "").rows, [(at("2026-05-03T00:00Z"), vec![Cell::Number(7.0)])]);
    }
    for text in [
        "year,month,day,hour,min,max\n2026,5,3,0,7,9\n",
        "date,time,v\n2026-05-03,27,9\n",
        "date,duration,time,v\n2026-05-03,00:05:00,00:00:00,9\n",
    ] {
        let (time, cells) = read(text, "").rows.remove(0);
        assert_eq!((time, cells.len()), (at("2026-05-03T00:00Z"), 2), "{text}");
    }
    // Merged cells leave the date in the first row only. The others are no footer.
    let merged = read("date,time,v\n2026-05-03,12:00,1\n,12:01,2\n,12:02,3\n", "");
    assert_eq!((merged.rows.len(), merged.rejected.len()), (1, 2));
    let invalid = read(&table("year,month,day,v", |i| format!("2026,2,{},1", 10 + i)), "");
    assert_eq!(invalid.rejected, ["`2026 | 2 | 29` is not a valid time"]);
}

/// Rows around the end of summer time in Berlin: `(seconds since 2025-10-25T22:00Z, series)`.
fn autumn(rows: &[(i64, &str)], options: &str) -> (Vec<i64>, String) {
    let start = at("2025-10-25T22:00Z") / SECOND;
    let zone = jiff::tz::TimeZone::get("Europe/Berlin").unwrap();
    let line = |(second, series): &(i64, &str)| {
        let local = zone.to_datetime(jiff::Timestamp::from_second(start + second).unwrap());
        format!("{local},{series},1\n")
    };
    let text = format!("time,site,v\n{}", rows.iter().map(line).collect::<String>());
    let read = read(&text, &format!("zone=Europe/Berlin {options}"));
    (read.times().iter().map(|time| time / SECOND - start).collect(), read.notes)
}

fn is_reported(notes: &str) -> bool {
    notes.contains("comes twice")
}

#[test]
fn the_repeated_hour_is_resolved_for_each_series_in_either_direction() {
    for (step, from, to) in [
        (3600, 0, 18_000),
        (1800, 0, 18_000),
        (60, 0, 18_000),
        (900, 7200, 13_500),
        (900, 7200, 18_000),
    ] {
        let times = || (from..=to).step_by(step);
        let one: Vec<_> = times().map(|time| (time, "a")).collect();
        let interleaved: Vec<_> =
            times().flat_map(|time| [(time, "a"), (time, "b"), (time, "c")]).collect();
        let blocks: Vec<_> =
            ["a", "b"].iter().flat_map(|name| times().map(|time| (time, *name))).collect();
        for (name, mut rows) in [("one", one), ("interleaved", interleaved), ("blocks", blocks)] {
            for direction in ["oldest first", "newest first"] {
                for options in ["tag=site", ""] {
                    let case = format!("{name}, {direction}, {from} to {to} by {step}, {options}");
                    let (found, notes) = autumn(&rows, options);
                    // Equal times of series without a tag are a guess.
                    let is_unproved =
                        options.is_empty() && name != "one" && (step == 3600 || from > 0);
                    let expected: Vec<i64> = rows.iter().map(|(time, _)| *time).collect();
                    if !(is_unproved && from > 0 && is_reported(&notes)) {
                        assert_eq!(found, expected, "{case}");
                    }
                    assert!(is_unproved || !is_reported(&notes), "{case}: {notes}");
                }
                rows.reverse();
            }
        }
    }
}

#[test]
fn series_that_are_sparse_late_or_sorted_by_local_time_find_their_hour() {
    let dense = |name| (0..18_000).step_by(600).map(move |time| (time, name));
    let mut sparse: Vec<_> = dense("a").chain([(100, "b"), (12_100, "b"), (8000, "c")]).collect();
    sparse.sort_unstable();
    let late: Vec<_> = dense("a").flat_map(|(time, a)| [(time + 1500, a), (time, "b")]).collect();
    let jitter: Vec<_> = dense("a").flat_map(|(time, a)| [(time + 1, a), (time - 1, a)]).collect();
    let hours = |time: i64| time - if time >= 10_800 { 3600 } else { 0 };
    let mut sorted: Vec<_> =
        (0..6).flat_map(|hour| [(hour * 3600, "a"), (hour * 3600, "b")]).collect();
    sorted.sort_by_key(|(time, name)| (hours(*time), *name));
    for rows in [sparse, late, jitter, sorted] {
        let (found, notes) = autumn(&rows, "tag=site");
        assert_eq!(found, rows.iter().map(|(time, _)| *time).collect::<Vec<_>>(), "{rows:?}");
        assert!(!is_reported(&notes), "{notes}\n{rows:?}");
    }
}

#[test]
fn a_repeated_hour_that_the_order_does_not_settle_is_reported() {
    for times in [
        &[0, 3600, 7200, 14_400][..],
        &[6000, 12_000, 15_000],
        &[5400, 7200, 10_800, 9000, 12_600, 14_400],
        &[12_000, 0, 8000, 15_000, 9000],
    ] {
        let rows: Vec<_> = times.iter().map(|time| (*time, "a")).collect();
        assert!(is_reported(&autumn(&rows, "").1), "{times:?}");
    }
    let table = strict("time,v\n2025-10-26 02:30,1\n", "zone=Europe/Berlin").unwrap();
    assert!(is_reported(&table.guesses().join("\n")));
}

#[test]
fn the_long_form_of_historians_has_states_among_its_numbers() {
    let rows =
        "FIC,2026-05-17 08:00,1.5\nPUMP,2026-05-17 08:00,Running\nPUMP,2026-05-17 08:01,Off\n";
    for header in ["TagName,DateTime,Value\n", "Data Source,Time,Value\n", ""] {
        let read = read(&format!("{header}{rows}"), "");
        let values: Vec<&Cell> = read.rows.iter().map(|(_, cells)| &cells[1]).collect();
        let states = ["Running", "Off"].map(|state| Cell::Text(state.into()));
        assert_eq!(values, [&Cell::Number(1.5), &states[0], &states[1]], "{header}");
    }
    // In other tables, only a historian's own states are known.
    let wide = read("time,a,b\n2026-05-17,1,2\n2026-05-18,I/O Timeout,3\n2026-05-19,4,high\n", "");
    assert_eq!((wide.rows.len(), wide.rejected.len()), (2, 1));
}

#[test]
fn a_zone_that_the_file_states_is_applied() {
    for text in [
        "\"Date Time, GMT-04:00\",v\n2026-07-03 08:00,1\n",
        "Date,Time (UTC +5:30),v\n2026-07-03,17:30,1\n",
        "Zeit (MEZ),v\n2026-07-03 13:00,1\n",
        "Time (CET/CEST),v\n2026-07-03 14:00,1\n",
        "time [America/New_York],v\n2026-07-03 08:00,1\n",
        "Time,p,q\nUTC+1,bar,kW\n2026-07-03 13:00,1,2\n",
        "# Time zone: -03:00\ntime,v\n2026-07-03 09:00,1\n",
        "time,v,tz\n2026-07-03 14:00,1,Europe/Oslo\n2026-07-03 08:00,1,EDT\n",
    ] {
        let stated = read(text, "");
        assert!(stated.times().iter().all(|time| *time == at("2026-07-03T12:00Z")), "{text}");
        assert!(stated.rejected.is_empty() && stated.notes.contains("--zone"), "{stated:?}");
        assert_ne!(read(text, "zone=UTC").times()[0], stated.times()[0], "{text}");
    }
    for text in [
        "time (CST),v\n2026-07-03T12:00Z,1\n",
        "time_utc,timezone\n2026-07-03 12:00,Asia/Tokyo\n",
        "time,ty,tz\n2026-07-03 12:00,1,-2\n",
        "EST_TIME,v\n2026-07-03 12:00,1\n",
    ] {
        assert_eq!(read(text, "").times(), [at("2026-07-03T12:00Z")], "{text}");
    }
    for header in ["time (CST),v", "time UTC+5.5,v", "time,utc_offset"] {
        assert!(refused(&format!("{header}\n2026-07-03 12:00,120\n")).contains("--zone"));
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
        assert!(refused(&text).contains(&format.replace('_', " ")), "{}", refused(&text));
        assert_eq!(read(&text, &format!("format={format}")).times()[1], at("2024-07-04T00:00Z"));
    }
    let usual = read("time,v\n23.07.24 23:50,1\n24.07.24 00:00,2\n", "");
    assert_eq!(usual.times()[0], at("2024-07-23T23:50Z"));
    assert!(usual.notes.contains("year-first") && !usual.notes.contains("month-first"));
    let spring = read("time,v\n30.03.25 01:30,1\n30.03.25 02:30,2\n", "zone=Europe/Oslo");
    assert_eq!((spring.times(), spring.rejected.len()), (vec![at("2025-03-30T00:30Z")], 1));
}

#[test]
fn a_time_of_day_beside_a_date_is_read_or_refused() {
    for rows in [
        "2026-05-03 00:00:00,06:00:00,1",
        "2026-05-03,1899-12-30 06:00:00,1",
        "2026-05-03,06.00.00,1",
        "2026-05-03,06.00,1",
        "2026-05-03,6h00,1",
        "2026-05-03,6:0:0,1",
        "2026-05-03,6 AM,1",
        "2026-05-03,08:00 CEST,1",
        "2026-05-03,06:00-06:15,1\n2026-05-03,06:15-06:30,2",
        "2026-05-03,01:00-05:00,1\n2026-05-03,02:00-05:00,2",
        "46145,0.25,1",
        "46145,06:00,1",
    ] {
        for options in ["", "time=Date,Time"] {
            let first = read(&format!("Date,Time,v\n{rows}\n"), options).rows.remove(0);
            assert_eq!(first, (at("2026-05-03T06:00Z"), vec![Cell::Number(1.0)]), "{rows}");
        }
    }
    assert!(refused("Date,Time,v\n2026-05-03,06:00 CST,1\n").contains("`--time 'Date,Time'`"));
    assert!(refused("time,v\n2026-05-03 06:30.5,1\n").contains("--time-format"));
    assert!(try_read("time,v\n2026-05-03 30:10,1\n", "time=time format=%F_%M:%S").is_err());
}

#[test]
fn smaller_parts_of_a_time_are_added_or_reported() {
    for (header, row, second) in [
        ("time,v,ms", "2026-01-01 09:00:00,1,{}", "09:00:00.001"),
        ("time,ms,v", "1767258000,{},1", "09:00:00.001"),
        ("time,sec,v", "2026-01-01 09:00,{},1", "09:00:01"),
        ("year,month,day,minute,hour,v", "2026,1,1,{},9,1", "09:01:00"),
        ("year,month,day,hour,minute,v,AM/PM", "2026,1,1,9,{},1,PM", "21:01:00"),
        ("time,v", "2026-01-01 09:00:00:1{},1", "09:00:00.011"),
    ] {
        let text = table(header, |i| row.replace("{}", &i.to_string()));
        let expected = (at(&format!("2026-01-01T{second}Z")), vec![Cell::Number(1.0)]);
        assert_eq!(read(&text, "").rows[1], expected, "{header}");
    }
    let unproven = "time,v,ms\n2026-01-01 09:00:01,1,7\n";
    assert!(read(unproven, "").notes.contains("`--time 'time,ms'` adds it"));
    assert_eq!(read(unproven, "time=time,ms").times(), [at("2026-01-01T09:00:01.007Z")]);
}

#[test]
fn intervals_are_told_from_offsets_or_reported() {
    for (first, second, expected, note) in [
        ("23:45-24:00", "23:45-24:00", "23:45", None),
        ("08:00-08:15", "08:00-08:15", "08:00", None),
        ("08:00-09:00", "09:00-11:00", "08:00", None),
        ("22:00-06:00", "06:00-14:00", "22:00", None),
        ("10:00-05:00", "11:00-04:00", "15:00", None),
        ("08:00:00-09:00", "08:00:00-09:00", "17:00", None),
        ("00:00-05:00", "00:00-04:00", "05:00", Some("%H:%M-*")),
    ] {
        for (header, gap) in [("Date,Time", ','), ("Date,Span", ','), ("time", ' ')] {
            let text = format!("{header},x\n2026-05-01{gap}{first},1\n2026-05-02{gap}{second},2\n");
            let found = read(&text, "");
            assert_eq!(found.times()[0], at(&format!("2026-05-01T{expected}Z")), "{text}");
            assert_eq!(found.notes.contains(note.unwrap_or("interval")), note.is_some(), "{text}");
        }
    }
    let open = "Date,Time,x\n2026-05-01,08:00-09:00,1\n2026-05-02,08:00-09:00,2\n";
    assert!(read(open, "").notes.contains("'%Y-%m-%d %H:%M%:z'"));
    for (options, hour) in
        [("", 8), ("format=%Y-%m-%d_%H:%M-*", 8), ("format=%Y-%m-%d_%H:%M%:z", 17)]
    {
        assert_eq!(read(open, options).times()[0], at(&format!("2026-05-01T{hour:02}:00Z")));
    }
}

#[test]
fn an_offset_that_no_zone_has_is_rejected() {
    let text = "time,x\n2026-05-01T14:00:00+14:00,1\n2026-05-01T23:45:00-15:00,2\n2026-05-02T00:00:00Z,3\n";
    let found = read(text, "");
    assert_eq!(found.times(), [at("2026-05-01T00:00Z"), at("2026-05-02T00:00Z")]);
    assert_eq!(found.rejected.len(), 1);
}

#[test]
fn periods_beside_a_bare_date_are_reported() {
    for name in ["Period", "Settlement Period", "INTERVAL_NO", "PERIODID", "SP"] {
        let bare = format!("Date,{name},x\n2026-05-01,1,5\n2026-05-01,2,6\n");
        assert!(read(&bare, "").notes.contains(&format!("`--tag '{name}'`")), "{name}");
        let whole = format!("Date,{name},x\n2026-05-01 00:00,1,5\n2026-05-01 00:30,2,6\n");
        assert!(!read(&whole, "").notes.contains(name), "{name}");
    }
}
