//! Splits the time range of a scan among recorders.

pub type Span = (i64, i64);

/// The empty span.
pub const NEVER: Span = (i64::MAX, i64::MIN);

/// A time range whose rows only some recorders store. It begins where the previous one ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataLocation {
    /// Its last time, in ns since the Unix epoch.
    pub last: i64,
    /// The addresses of those recorders.
    pub places: Vec<String>,
}

/// First time, last time and row count of each block or file.
struct RowCounts<'a>(&'a [(i64, i64, u64)]);

impl RowCounts<'_> {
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

    /// Splits a span into parts of approximately these row counts.
    fn split(&self, (first, last): Span, targets: &[f64]) -> Vec<Span> {
        let (mut from, last, count) = (i128::from(first), i128::from(last), targets.len());
        let mut all = self.before(from);
        let mut span = |(at, targets): (usize, &f64)| {
            all += targets;
            // Binary search for the first time with that many rows before it.
            let (mut low, mut high) = (from, last);
            while low < high {
                let middle = (low + high).div_euclid(2);
                match self.before(middle) < all {
                    true => low = middle + 1,
                    false => high = middle,
                }
            }
            let end = if at + 1 == count { last } else { low - 1 };
            let span = if from <= end { (from as i64, end as i64) } else { NEVER };
            from = from.max(end + 1);
            span
        };
        targets.iter().enumerate().map(&mut span).collect()
    }
}

/// Assigns each time to one recorder. Ranges that only some store go to one of those. The rest then evens out the row counts.
pub fn assign(
    parts: &[(i64, i64, u64)],
    (first, last): Span,
    addresses: &[String],
    locations: &[DataLocation],
) -> Vec<Vec<Span>> {
    let rows = RowCounts(parts);
    let (mut spans, mut from) = (vec![Vec::new(); addresses.len()], Some(first));
    let mut locations: Vec<&DataLocation> = locations.iter().collect();
    locations.sort_by_key(|location| location.last);
    let mut old = Vec::new();
    for location in locations {
        let Some(start) = from.filter(|start| *start <= location.last) else { continue };
        let span = (start, location.last.min(last));
        old.push((rows.within(span), span, location));
        from = (span.1 < last).then(|| span.1 + 1);
    }
    old.sort_by(|(one, ..), (other, ..)| other.total_cmp(one));
    let mut load = vec![0.0_f64; addresses.len()];
    for (rows, span, location) in old {
        let has = |at: &usize| location.places.contains(&addresses[*at]);
        let least =
            |some: Vec<usize>| some.into_iter().min_by(|a, b| load[*a].total_cmp(&load[*b]));
        // If none of those takes part, another recorder reads it remotely.
        let own = least((0..addresses.len()).filter(has).collect());
        if let Some(own) = own.or_else(|| least((0..addresses.len()).collect())) {
            load[own] += rows;
            spans[own].push(span);
        }
    }
    if let Some(from) = from {
        let targets = balance(&load, rows.within((from, last)));
        let new = rows.split((from, last), &targets).into_iter();
        spans.iter_mut().zip(new).for_each(|(own, span)| own.push(span));
    }
    for own in &mut spans {
        own.retain(|span| *span != NEVER);
        own.sort_unstable();
        own.dedup_by(|next, span| {
            let is_next = span.1.checked_add(1) == Some(next.0);
            if is_next {
                span.1 = next.1;
            }
            is_next
        });
    }
    spans
}

/// The share of `rest` for each recorder that makes the loads as equal as possible.
fn balance(load: &[f64], rest: f64) -> Vec<f64> {
    let mut low: Vec<f64> = load.to_vec();
    low.sort_by(f64::total_cmp);
    let (mut sum, mut level) = (0.0, 0.0);
    for (at, own) in low.iter().enumerate() {
        if at > 0 && level <= *own {
            break;
        }
        sum += own;
        level = (sum + rest) / (at + 1) as f64;
    }
    load.iter().map(|own| (level - own).max(0.0)).collect()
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
