//! Tests of the operator `Windows`, which cuts a series into windows of `length` rows, one every
//! `hop` rows: late rows, silences, resampling and missing values.
//!
//! The operator sorts rows up to its watermark, which lags `lateness` behind the newest time.

use tidewire_stream::{Resample, Row, SeriesKey, SeriesProfile, Window, WindowSpec, Windows};

const MS: i64 = 1_000_000;

// The indexes of the fields of `rows`.
const SINE: usize = 0;
const ROW_NUMBER: usize = 1;

/// Returns rows that are a millisecond apart, from the time 0 on.
fn rows(count: i64) -> Vec<Row> {
    (0..count)
        .map(|index| Row {
            time: index * MS,
            sequence: index as u64 + 1,
            values: vec![(index as f64 * 0.1).sin(), index as f64],
        })
        .collect()
}

/// Pushes the rows through a new operator, and returns all windows and the operator.
fn cut_windows(spec: &WindowSpec, rows: impl IntoIterator<Item = Row>) -> (Vec<Window>, Windows) {
    let mut operator = Windows::new(spec.clone()).unwrap();
    let series = SeriesKey::new("t", "p", "");
    let mut windows = Vec::new();
    for row in rows {
        let arrival = row.time;
        operator.push(&series, row, arrival, &mut windows);
    }
    operator.flush(&mut windows);
    (windows, operator)
}

/// Deterministic shuffle: each row is delayed by a pseudo-random 0..=span places.
fn shuffled(rows: Vec<Row>, span: u64) -> Vec<Row> {
    let mut state = 88_172_645_463_325_252_u64;
    let mut keyed: Vec<(u64, Row)> = rows
        .into_iter()
        .enumerate()
        .map(|(index, row)| {
            // This is a step of the xorshift generator.
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            (index as u64 + state % (span + 1), row)
        })
        .collect();
    keyed.sort_by_key(|(place, _)| *place);
    keyed.into_iter().map(|(_, row)| row).collect()
}

#[test]
fn shuffling_within_the_lateness_changes_nothing() {
    let spec = WindowSpec { length: 16, hop: 5, lateness: 10 * MS, ..WindowSpec::default() };
    let (ordered, _) = cut_windows(&spec, rows(500));
    let mixed = shuffled(rows(500), 9);
    assert_ne!(mixed, rows(500), "the shuffle must do something");

    let (unordered, operator) = cut_windows(&spec, mixed);

    assert_eq!(operator.stats().late, 0);
    assert_eq!(ordered, unordered);
    assert_eq!(ordered.len(), (500 - 16) / 5 + 1);
}

#[test]
fn a_row_below_the_watermark_is_counted_and_set_aside() {
    let spec = WindowSpec { length: 4, hop: 4, lateness: 5 * MS, ..WindowSpec::default() };
    let mut input = rows(40);
    let straggler = input.remove(10);
    input.push(straggler.clone());

    let (windows, mut operator) = cut_windows(&spec, input);

    assert_eq!(operator.stats().late, 1);
    let late = operator.take_late();
    assert_eq!(late.len(), 1);
    assert_eq!(late[0].row, straggler);
    let watermark = 39 * MS - spec.lateness;
    assert_eq!(late[0].late_by, watermark - straggler.time);
    assert!(windows.iter().all(|window| window.field(ROW_NUMBER).all(|value| value != 10.0)));
}

#[test]
fn a_silence_starts_a_new_window() {
    let spec =
        WindowSpec { length: 8, hop: 8, lateness: 0, gap_factor: 5.0, ..WindowSpec::default() };
    let mut input = rows(60);
    for row in &mut input[28..] {
        row.time += 50 * MS;
    }

    let (windows, operator) = cut_windows(&spec, input);

    assert_eq!(operator.stats().gaps, 1);
    assert!(
        windows.iter().all(|window| window.end - window.start == 7 * MS),
        "no window spans the silence"
    );
    assert!(
        windows.iter().any(|window| window.start == (28 + 50) * MS),
        "a window starts after it"
    );
}

#[test]
fn rows_of_any_time_are_taken() {
    let mut input = rows(9);
    input[0].time = i64::MIN;
    input[8].time = i64::MAX;
    let mut profile = SeriesProfile::default();
    input.iter().for_each(|row| profile.observe(row));
    assert_eq!((profile.longest_gap(), profile.period()), (i64::MAX, Some(MS)));

    // The earliest time after the latest is the greatest possible delay.
    input.push(input[0].clone());
    for resample in [Resample::None, Resample::Decimate(2), Resample::Every(1)] {
        let base = WindowSpec { length: 2, hop: 2, lateness: 0, ..WindowSpec::default() };
        let (windows, mut operator) = cut_windows(&WindowSpec { resample, ..base }, input.clone());
        assert_eq!((operator.stats().late, operator.stats().gaps), (1, 1), "{resample:?}");
        assert_eq!(operator.take_late()[0].late_by, i64::MAX);
        assert!(!windows.is_empty(), "{resample:?}");
    }
}

#[test]
fn a_hop_longer_than_the_window_skips_rows() {
    let spec = WindowSpec { length: 2, hop: 5, lateness: 0, ..WindowSpec::default() };

    let (windows, _) = cut_windows(&spec, rows(12));

    let starts: Vec<i64> = windows.iter().map(|window| window.start / MS).collect();
    assert_eq!(starts, [0, 5, 10]);
}

#[test]
fn decimation_averages_and_a_grid_fills_short_silences() {
    let spec = WindowSpec {
        length: 2,
        hop: 2,
        lateness: 0,
        resample: Resample::Decimate(3),
        ..WindowSpec::default()
    };
    let (windows, _) = cut_windows(&spec, rows(12));
    assert_eq!(windows[0].field(ROW_NUMBER).collect::<Vec<_>>(), [1.0, 4.0]);

    let spec = WindowSpec {
        length: 6,
        hop: 6,
        lateness: 0,
        resample: Resample::Every(2 * MS),
        ..WindowSpec::default()
    };
    let mut input = rows(14);
    input.drain(4..8);
    let (windows, _) = cut_windows(&spec, input);
    let grid: Vec<f64> = windows[0].field(ROW_NUMBER).collect();
    assert_eq!(grid, [0.5, 2.5, 2.5, 2.5, 8.5, 10.5]);
}

#[test]
fn rows_that_are_not_numbers_are_counted_and_dropped() {
    let mut input = rows(10);
    input[3].values[SINE] = f64::NAN;
    input[7].values[ROW_NUMBER] = f64::INFINITY;
    let spec = WindowSpec { length: 8, hop: 1, lateness: 0, ..WindowSpec::default() };

    let (windows, operator) = cut_windows(&spec, input);

    assert_eq!(operator.stats().invalid, 2);
    assert_eq!(windows.len(), 1);
}

#[test]
fn an_idle_series_is_released_by_the_clock_and_reports_its_idle_time() {
    let spec = WindowSpec { length: 4, hop: 4, lateness: 100 * MS, ..WindowSpec::default() };
    let mut operator = Windows::new(spec).unwrap();
    let series = SeriesKey::new("t", "p", "");
    let mut windows = Vec::new();

    for row in rows(4) {
        let arrival = row.time;
        operator.push(&series, row, arrival, &mut windows);
    }
    assert!(windows.is_empty(), "all four rows still wait for late ones");

    operator.advance(200 * MS, &mut windows);
    assert_eq!(windows.len(), 1);

    let idle: Vec<_> = operator.idle(54 * MS).map(|(_, newest, idle)| (newest, idle)).collect();
    assert_eq!(idle, [(3 * MS, 51 * MS)]);
}

#[test]
fn a_standing_value_is_counted_across_windows() {
    let spec = WindowSpec { length: 4, hop: 4, lateness: 0, ..WindowSpec::default() };
    let mut input = rows(20);
    for row in &mut input[6..] {
        row.values[SINE] = 1.25;
    }

    let (windows, _) = cut_windows(&spec, input);

    let runs: Vec<u32> = windows.iter().map(|window| window.unchanged[SINE]).collect();
    assert_eq!(runs, [1, 2, 6, 10, 14]);
    assert!(windows.iter().all(|window| window.unchanged[ROW_NUMBER] == 1));
}

#[test]
fn a_window_without_rows_is_refused() {
    let error = Windows::new(WindowSpec { length: 0, ..WindowSpec::default() }).unwrap_err();
    assert!(error.to_string().contains("at least 1"), "{error}");
}

#[test]
fn rows_that_lack_fields_are_filled_in_order_of_time() {
    let spec = WindowSpec { length: 2, hop: 2, lateness: 20, carry: true, ..WindowSpec::default() };
    let mut operator = Windows::new(spec).unwrap();
    let series = SeriesKey::new("cpu", "", "host=a");
    let rows = [
        // This row is invalid, since no earlier row can fill its gap.
        (10, [1.0, f64::NAN]),
        (30, [3.0, f64::NAN]),
        // This row is late by less than is allowed.
        (20, [f64::NAN, 2.0]),
        // This is the second part of the row at 30.
        (30, [f64::NAN, 4.0]),
        (40, [5.0, f64::NAN]),
        (50, [6.0, 7.0]),
    ];

    let mut windows = Vec::new();
    for (sequence, (time, values)) in (1..).zip(rows) {
        operator.push(&series, Row { time, sequence, values: values.to_vec() }, time, &mut windows);
    }
    operator.flush(&mut windows);

    let values: Vec<_> = windows.iter().map(|window| (window.start, &window.values[..])).collect();
    assert_eq!(values, [(20, &[1.0, 2.0, 3.0, 4.0][..]), (40, &[5.0, 4.0, 6.0, 7.0])]);
    assert_eq!(operator.stats().invalid, 1);
}

#[test]
fn windows_resume_after_a_lasting_slowdown() {
    let spec = WindowSpec { length: 8, hop: 8, lateness: 0, ..WindowSpec::default() };
    // A writer that takes turns between two series gives one of them only odd numbers.
    for sequence_step in [1, 2] {
        let mut input = rows(100);
        for (index, row) in (0..).zip(&mut input) {
            row.sequence = 1 + index * sequence_step;
            if index >= 40 {
                row.time *= 100;
            }
        }

        let (windows, _) = cut_windows(&spec, input);

        let last = windows.last().unwrap();
        assert_eq!(last.end - last.start, 700 * MS);
    }
}
