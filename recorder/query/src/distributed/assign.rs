//! Dealing the time of a scan out to recorders.

/// First and last time.
pub type Span = (i64, i64);

/// A span without a time.
pub const NEVER: Span = (i64::MAX, i64::MIN);

/// Rows that only some recorders have. It begins where the one before ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataLocation {
    /// Its last time, in ns since the Unix epoch.
    pub last: i64,
    /// Where they are.
    pub places: Vec<String>,
}

/// What is known of rows: first time, last time, and how many.
struct Rows<'a>(&'a [(i64, i64, u64)]);

impl Rows<'_> {
    fn before(&self, time: i128) -> f64 {
        let share = |&(first, last, rows): &(i64, i64, u64)| {
            let whole = (i128::from(last) - i128::from(first) + 1) as f64;
            let gone = (time - i128::from(first)) as f64;
            rows as f64 * (gone / whole).clamp(0.0, 1.0)
        };
        self.0.iter().map(share).sum()
    }

    fn within(&self, (first, last): Span) -> f64 {
        self.before(i128::from(last) + 1) - self.before(first.into())
    }

    /// Cuts a span into parts that have so many rows each, about.
    fn cut(&self, (first, last): Span, wanted: &[f64]) -> Vec<Span> {
        let (mut from, last, count) = (i128::from(first), i128::from(last), wanted.len());
        let mut all = self.before(from);
        let mut span = |(at, wanted): (usize, &f64)| {
            all += wanted;
            // The first time that has so many before it, or the last one.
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
        wanted.iter().enumerate().map(&mut span).collect()
    }
}

/// Gives each recorder spans of time that together are all: first what only some have to one of those, then what all
/// have, so that each has about as many rows in the end.
pub fn assign(
    parts: &[(i64, i64, u64)],
    (first, last): Span,
    places: &[String],
    homes: &[DataLocation],
) -> Vec<Vec<Span>> {
    let rows = Rows(parts);
    let (mut spans, mut from) = (vec![Vec::new(); places.len()], Some(first));
    let mut homes: Vec<&DataLocation> = homes.iter().collect();
    homes.sort_by_key(|home| home.last);
    let mut old = Vec::new();
    for home in homes {
        let Some(start) = from.filter(|start| *start <= home.last) else { continue };
        let span = (start, home.last.min(last));
        old.push((rows.within(span), span, home));
        from = (span.1 < last).then(|| span.1 + 1);
    }
    old.sort_by(|(one, ..), (other, ..)| other.total_cmp(one));
    let mut load = vec![0.0_f64; places.len()];
    for (rows, span, home) in old {
        let has = |at: &usize| home.places.contains(&places[*at]);
        let least =
            |some: Vec<usize>| some.into_iter().min_by(|a, b| load[*a].total_cmp(&load[*b]));
        // Where none of those takes part, anybody borrows it.
        let own = least((0..places.len()).filter(has).collect());
        if let Some(own) = own.or_else(|| least((0..places.len()).collect())) {
            load[own] += rows;
            spans[own].push(span);
        }
    }
    if let Some(from) = from {
        let wanted = fill_up(&load, rows.within((from, last)));
        let new = rows.cut((from, last), &wanted).into_iter();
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

/// How much of `rest` each gets so that all have the same in the end, as far as that can be.
fn fill_up(load: &[f64], rest: f64) -> Vec<f64> {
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

    fn places(count: usize) -> Vec<String> {
        (0..count).map(|at| at.to_string()).collect()
    }

    #[test]
    fn every_time_is_in_one_span_and_rows_are_dealt_out_evenly() {
        let parts = [(0, 99, 100), (100, 199, 900), (500, 500, 0)];
        let spans = assign(&parts, ALL, &places(4), &[]).concat();
        assert_eq!((spans[0].0, spans[3].1), ALL);
        assert!(spans.windows(2).all(|two| two[0].1 + 1 == two[1].0), "{spans:?}");
        let rows: Vec<f64> = spans.iter().map(|span| Rows(&parts).within(*span)).collect();
        assert!(rows.iter().all(|rows| (240.0..=260.0).contains(rows)), "{rows:?}");
        // Where nothing can be dealt out, the rest is empty.
        let spans = assign(&[(7, 7, 10)], (7, 7), &places(3), &[]);
        assert_eq!(spans, [vec![], vec![], vec![(7, 7)]]);
    }

    #[test]
    fn old_rows_are_read_where_they_are() {
        let parts = [(0, 999, 1000)];
        let home = |last, places: &[&str]| DataLocation {
            last,
            places: places.iter().map(|place| place.to_string()).collect(),
        };
        let homes = [home(99, &["0", "1"]), home(199, &["1", "2"]), home(299, &["0", "9"])];
        let spans = assign(&parts, ALL, &places(3), &homes);
        for (at, own) in spans.iter().enumerate() {
            let rows: f64 = own.iter().map(|span| Rows(&parts).within(*span)).sum();
            assert!((320.0..=345.0).contains(&rows), "{at} {rows} {own:?}");
        }
        let whose = |time: i64| {
            let has = |own: &Vec<Span>| own.iter().any(|span| span.0 <= time && time <= span.1);
            let whose: Vec<usize> = (0..3).filter(|at| has(&spans[*at])).collect();
            assert_eq!(whose.len(), 1, "{time}: {spans:?}");
            whose[0]
        };
        assert!(whose(50) < 2 && whose(150) > 0 && whose(250) == 0, "{spans:?}");
        (-5..1005).for_each(|time| drop(whose(time).to_string()));
        // Nobody of those takes part, and nothing is newer.
        let spans = assign(&parts, (0, 99), &places(2), &[home(2000, &["7"])]);
        assert_eq!(spans.concat(), [(0, 99)]);
    }
}
