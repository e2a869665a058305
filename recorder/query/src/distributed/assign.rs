//! Splits the time range of a scan among recorders, so that each reads about as many rows.
//!
//! Old rows may be stored on only some of the recorders. Their time ranges are assigned first, each
//! to one that has it. All recorders have the newer rows, which then even out the loads. The row
//! counts are estimates, but every time is assigned exactly once.

/// The first and the last time of a range, both inclusive, in ns since the Unix epoch.
pub type Span = (i64, i64);

/// The empty span.
pub const NEVER: Span = (i64::MAX, i64::MIN);

/// A time range whose rows only some recorders store. It begins where the previous one ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataLocation {
    /// The last time of the range, in ns since the Unix epoch.
    pub last: i64,
    /// The addresses of those recorders.
    pub places: Vec<String>,
}

/// First time, last time and row count of each block or file.
struct RowCounts<'a>(&'a [(i64, i64, u64)]);

impl RowCounts<'_> {
    /// Estimates the rows before a time, as if those of each block were evenly spread. The time is
    /// an `i128`, so that it can lie just after `i64::MAX`.
    fn before(&self, time: i128) -> f64 {
        let share = |&(first, last, rows): &(i64, i64, u64)| {
            let length = (i128::from(last) - i128::from(first) + 1) as f64;
            let elapsed = (time - i128::from(first)) as f64;
            rows as f64 * (elapsed / length).clamp(0.0, 1.0)
        };
        self.0.iter().map(share).sum()
    }

    fn within(&self, (first, last): Span) -> f64 {
        self.before(i128::from(last) + 1) - self.before(first.into())
    }

    /// Splits a span into consecutive parts of approximately these row counts. Some may be
    /// [`NEVER`].
    fn split(&self, (first, last): Span, targets: &[f64]) -> Vec<Span> {
        let last = i128::from(last);
        let mut start = i128::from(first);
        let mut cumulative_rows = self.before(start);
        let mut spans = Vec::with_capacity(targets.len());
        for (index, target) in targets.iter().enumerate() {
            cumulative_rows += target;
            // The final part takes all the rest, however the estimates are rounded.
            let is_final = index + 1 == targets.len();
            let end = if is_final {
                last
            } else {
                self.first_time_after(cumulative_rows, start, last) - 1
            };
            spans.push(if start <= end { (start as i64, end as i64) } else { NEVER });
            start = start.max(end + 1);
        }
        spans
    }

    /// Searches from `low` to `high` for the first time that has this many rows before it.
    fn first_time_after(&self, rows: f64, mut low: i128, mut high: i128) -> i128 {
        while low < high {
            let middle = (low + high).div_euclid(2);
            if self.before(middle) < rows {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}

/// Returns the spans that each of the `addresses` reads, ascending. `blocks` has the first time,
/// the last time and the row count of each block or file of the scan.
pub fn assign(
    blocks: &[(i64, i64, u64)],
    range: Span,
    addresses: &[String],
    locations: &[DataLocation],
) -> Vec<Vec<Span>> {
    let counts = RowCounts(blocks);
    let mut assigned = vec![Vec::new(); addresses.len()];
    let mut loads = vec![0.0_f64; addresses.len()];

    let (mut located_spans, common_span) = split_by_location(range, locations, &counts);
    // The largest go first, so that the smaller ones can fill the gaps.
    located_spans.sort_by(|a, b| b.rows.total_cmp(&a.rows));
    for located in located_spans {
        if let Some(recorder) = choose_recorder(located.location, addresses, &loads) {
            loads[recorder] += located.rows;
            assigned[recorder].push(located.span);
        }
    }

    if let Some(common_span) = common_span {
        let targets = balance(&loads, counts.within(common_span));
        for (spans, span) in assigned.iter_mut().zip(counts.split(common_span, &targets)) {
            spans.push(span);
        }
    }

    for spans in &mut assigned {
        merge_adjacent(spans);
    }
    assigned
}

/// A part of the scan that only some recorders store.
struct LocatedSpan<'a> {
    span: Span,
    rows: f64,
    location: &'a DataLocation,
}

/// Cuts a range at the ends of the locations. Also returns the rest after the last location, if
/// there is any, which all recorders store.
fn split_by_location<'a>(
    (first, last): Span,
    locations: &'a [DataLocation],
    counts: &RowCounts<'_>,
) -> (Vec<LocatedSpan<'a>>, Option<Span>) {
    let mut locations: Vec<&DataLocation> = locations.iter().collect();
    locations.sort_by_key(|location| location.last);

    let mut located = Vec::new();
    let mut start = first;
    for location in locations {
        if location.last < start {
            continue;
        }
        let span = (start, location.last.min(last));
        located.push(LocatedSpan { span, rows: counts.within(span), location });
        if location.last >= last {
            return (located, None);
        }
        start = location.last + 1;
    }
    (located, Some((start, last)))
}

/// The least loaded recorder that stores a location. If none of those takes part, the least loaded
/// of all reads it remotely.
fn choose_recorder(location: &DataLocation, addresses: &[String], loads: &[f64]) -> Option<usize> {
    let by_load = |a: &usize, b: &usize| loads[*a].total_cmp(&loads[*b]);
    let recorders = 0..addresses.len();
    let holders = recorders.clone().filter(|index| location.places.contains(&addresses[*index]));
    holders.min_by(by_load).or_else(|| recorders.min_by(by_load))
}

/// Sorts spans, drops the empty ones, and joins those that have no gap between them.
fn merge_adjacent(spans: &mut Vec<Span>) {
    spans.retain(|span| *span != NEVER);
    spans.sort_unstable();
    spans.dedup_by(|(next_first, next_last), (_, kept_last)| {
        let is_adjacent = kept_last.checked_add(1) == Some(*next_first);
        if is_adjacent {
            *kept_last = *next_last;
        }
        is_adjacent
    });
}

/// Divides `rows` among the recorders so that their loads become as equal as possible. Like water,
/// the rows raise the lowest loads to one level, and a recorder above that level gets none.
fn balance(loads: &[f64], rows: f64) -> Vec<f64> {
    let mut ascending = loads.to_vec();
    ascending.sort_by(f64::total_cmp);

    let mut sum_below_level = 0.0;
    let mut level = 0.0;
    for (index, load) in ascending.iter().enumerate() {
        if index > 0 && level <= *load {
            break;
        }
        sum_below_level += load;
        level = (sum_below_level + rows) / (index + 1) as f64;
    }
    loads.iter().map(|load| (level - load).max(0.0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: Span = (i64::MIN, i64::MAX);

    fn addresses(count: usize) -> Vec<String> {
        (0..count).map(|at| at.to_string()).collect()
    }

    #[test]
    fn spans_cover_all_time_and_balance_the_rows() {
        let parts = [(0, 99, 100), (100, 199, 900), (500, 500, 0)];
        let spans = assign(&parts, ALL, &addresses(4), &[]).concat();
        assert_eq!((spans[0].0, spans[3].1), ALL);
        assert!(spans.windows(2).all(|two| two[0].1 + 1 == two[1].0), "{spans:?}");
        let rows: Vec<f64> = spans.iter().map(|span| RowCounts(&parts).within(*span)).collect();
        assert!(rows.iter().all(|rows| (240.0..=260.0).contains(rows)), "{rows:?}");
        // A single instant cannot be split.
        let spans = assign(&[(7, 7, 10)], (7, 7), &addresses(3), &[]);
        assert_eq!(spans, [vec![], vec![], vec![(7, 7)]]);
    }

    #[test]
    fn old_rows_are_read_where_they_are() {
        let parts = [(0, 999, 1000)];
        let location = |last, addresses: &[&str]| DataLocation {
            last,
            places: addresses.iter().map(|place| place.to_string()).collect(),
        };
        let locations =
            [location(99, &["0", "1"]), location(199, &["1", "2"]), location(299, &["0", "9"])];
        let spans = assign(&parts, ALL, &addresses(3), &locations);
        for (at, own) in spans.iter().enumerate() {
            let rows: f64 = own.iter().map(|span| RowCounts(&parts).within(*span)).sum();
            assert!((320.0..=345.0).contains(&rows), "{at} {rows} {own:?}");
        }
        let owner = |time: i64| {
            let has = |own: &Vec<Span>| own.iter().any(|span| span.0 <= time && time <= span.1);
            let owner: Vec<usize> = (0..3).filter(|at| has(&spans[*at])).collect();
            assert_eq!(owner.len(), 1, "{time}: {spans:?}");
            owner[0]
        };
        assert!(owner(50) < 2 && owner(150) > 0 && owner(250) == 0, "{spans:?}");
        (-5..1005).for_each(|time| drop(owner(time).to_string()));
        // No owner takes part, and no row is newer.
        let spans = assign(&parts, (0, 99), &addresses(2), &[location(2000, &["7"])]);
        assert_eq!(spans.concat(), [(0, 99)]);
    }
}
