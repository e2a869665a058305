//! Chooses the rollup for each part of a query's time range, for SQL, InfluxQL and Flux.
//!
//! A rollup's [`Coverage`] says where raw rows may have expired (`gone`), and sorts its windows of
//! length `every`: `kept` ones stand for expired rows, `partial` ones may lack some of those, and
//! `clean` ones equal rows that still exist. A rollup *fits* a query if each of its windows lies
//! within one of the query's groups.
//!
//! A choice is a set of time ranges for each rollup. [`Ranges::outward`] and [`Ranges::inward`]
//! round such a set to whole windows, and [`Ranges::within`] intersects two.

use std::ops::RangeInclusive;

use tidewire_store::StoreError;
use tidewire_store::rollups::{Coverage, Ranges};

use super::warnings;
use crate::source::{Catalog, Diagnostics, Extent, TableSource};

/// How many ranges of clean windows a query reads. For shorter ones it reads raw rows.
const MAX_CLEAN_RANGES: usize = 4;

/// The rollups of a table, without the time that expired before the first window of any of them.
pub(crate) fn coverage(
    table: &dyn TableSource,
    catalog: &Catalog,
) -> Result<Vec<Coverage>, StoreError> {
    let mut rollups = table.rollups()?;
    let tables = catalog.store();
    if catalog.session().is_some() {
        // In a sharded cluster, each group's worker has already trimmed its coverage.
        return Ok(rollups);
    }

    let mut first = i64::MAX;
    for rollup in
        rollups.iter().filter(|rollup| !rollup.kept.is_empty() || !rollup.partial.is_empty())
    {
        // What is damaged is reported where it is read.
        let view = tables.view_past_damage(&rollup.table, &(i64::MIN..=i64::MAX), &mut |_| {})?;
        let times = view.and_then(|view| Extent::of(&view).times);
        first = first.min(times.map_or(i64::MAX, |(first, _)| first));
    }
    for rollup in &mut rollups {
        rollup.gone = rollup.gone.within(&(first..i64::MAX).into());
    }
    Ok(rollups)
}

/// Where rows of a query may have expired.
pub(super) fn expired(rollups: &[&Coverage], times: &RangeInclusive<i64>) -> Ranges {
    let expired: Ranges = rollups.iter().flat_map(|rollup| rollup.gone.iter()).collect();
    expired.within(&times.clone().into())
}

/// The time from which no row within `times` has expired. `None` if none has at all.
pub(super) fn expired_until(rollups: &[&Coverage], times: &RangeInclusive<i64>) -> Option<i64> {
    expired(rollups, times).hull().map(|hull| hull.end)
}

/// For each rollup, the windows that replace expired rows. A window counts at its start. The
/// longest windows that fit the query's groups are preferred, then the shortest of the others, and
/// last those that may lack rows. Among these, windows that once had the rows come first.
pub(super) fn for_expired(
    rollups: &[&Coverage],
    fits: &[bool],
    times: &RangeInclusive<i64>,
    diagnostics: &Diagnostics,
) -> Vec<Ranges> {
    let expired = expired(rollups, times);
    let chosen = vec![Ranges::default(); rollups.len()];
    let Some(until) = expired.hull().map(|hull| hull.end) else { return chosen };
    let mut choice = ExpiredChoice { rollups, times, expired, until, chosen, diagnostics };

    let mut order: Vec<usize> = (0..rollups.len()).collect();
    order.sort_by_key(
        |&index| if fits[index] { -rollups[index].every } else { rollups[index].every },
    );
    let preferred_length = order.first().map(|&index| rollups[index].every);
    for &index in &order {
        choice.claim_kept(index);
    }

    order.sort_by_key(|&index| rollups[index].every);
    for &index in &order {
        choice.claim_partial(index, &rollups[index].once_kept);
    }
    for &index in &order {
        choice.claim_partial(index, &rollups[index].partial);
    }

    choice.warn_of_gaps(preferred_length);
    choice.chosen
}

/// The state of [`for_expired`].
struct ExpiredChoice<'a> {
    rollups: &'a [&'a Coverage],
    times: &'a RangeInclusive<i64>,
    expired: Ranges,
    /// The end of `expired`, which the warnings name.
    until: i64,
    chosen: Vec<Ranges>,
    diagnostics: &'a Diagnostics,
}

impl ExpiredChoice<'_> {
    /// The windows of this length that begin within the query's time range.
    fn windows_in_query(&self, every: i64) -> Ranges {
        let from_start = Ranges::from(*self.times.start()..i64::MAX).inward(every);
        let up_to_end = Ranges::from(i64::MIN..=*self.times.end()).outward(every);
        from_start.within(&up_to_end)
    }

    /// Gives a rollup those of its kept windows that have expired rows which are still uncovered.
    fn claim_kept(&mut self, index: usize) {
        let every = self.rollups[index].every;
        let available = self.rollups[index].kept.within(&self.windows_in_query(every));
        let uncovered = self.expired.minus(&union_of(&self.chosen));
        let mut claim = uncovered.outward(every).within(&available);

        for (other, theirs) in self.rollups.iter().zip(&mut self.chosen) {
            // The border between two rollups must be a window border of both. So where the claim
            // overlaps an earlier choice, it grows to the next such border, and the other gives
            // way.
            let common_multiple = (every / gcd(every, other.every)).saturating_mul(other.every);
            let contested = claim.within(theirs).outward(common_multiple).within(theirs);
            claim = claim.union(&contested.outward(every).within(&available));
            *theirs = theirs.minus(&claim).inward(other.every);
        }
        self.chosen[index] = claim;
    }

    /// Fills the remaining gaps with partial windows of a rollup, and warns of that rollup's flaws.
    fn claim_partial(&mut self, index: usize, partial: &Ranges) {
        let rollup = self.rollups[index];
        let taken = union_of(&self.chosen).outward(rollup.every);
        let available = partial.within(&self.windows_in_query(rollup.every)).minus(&taken);
        let last_resort = self.expired.outward(rollup.every).within(&available);
        if !last_resort.is_empty() {
            self.diagnostics.warn(warnings::partial(self.until));
        }

        self.chosen[index] = self.chosen[index].union(&last_resort);
        if !self.chosen[index].within(&rollup.pending).is_empty() {
            self.diagnostics.warn(warnings::pending(self.until));
        }
    }

    /// Warns of expired rows that no window replaces, and of windows that the query's range cuts.
    fn warn_of_gaps(&self, preferred_length: Option<i64>) {
        let requested = Ranges::from(self.times.clone());
        let whole_windows = match preferred_length {
            Some(every) => requested.inward(every),
            None => requested.clone(),
        };
        let taken = union_of(&self.chosen);
        let uncovered = self.expired.minus(&taken).within(&retained(self.rollups));

        if !uncovered.within(&whole_windows).is_empty() {
            self.diagnostics.warn(warnings::missing(self.until));
        }
        if !uncovered.minus(&whole_windows).is_empty() || !taken.minus(&requested).is_empty() {
            self.diagnostics.warn(warnings::cut(self.until));
        }
    }
}

/// The time in which the windows of at least one rollup have not expired themselves.
pub(super) fn retained(rollups: &[&Coverage]) -> Ranges {
    let oldest = rollups.iter().map(|rollup| rollup.from).min().unwrap_or(i64::MAX);
    Ranges::from(oldest..i64::MAX)
}

/// The times that are chosen for any rollup.
pub(super) fn union_of(chosen: &[Ranges]) -> Ranges {
    chosen.iter().flat_map(Ranges::iter).collect()
}

/// Adds the clean windows of the first fitting rollup that has some, to save reading raw rows.
pub(super) fn add_clean(
    rollups: &[&Coverage],
    fits: &[bool],
    times: &RangeInclusive<i64>,
    chosen: &mut [Ranges],
) {
    let taken = union_of(chosen);
    let free = Ranges::from(times.clone()).minus(&taken).minus(&expired(rollups, times));
    for ((rollup, fits), chosen) in rollups.iter().zip(fits).zip(chosen) {
        if !fits {
            continue;
        }
        let mut clean: Vec<_> = free.within(&rollup.clean).inward(rollup.every).iter().collect();
        clean.sort_by_key(|range| std::cmp::Reverse(range.start.abs_diff(range.end)));
        if !clean.is_empty() {
            *chosen = chosen.union(&clean.into_iter().take(MAX_CLEAN_RANGES).collect());
            return;
        }
    }
}

pub(super) fn gcd(a: i64, b: i64) -> i64 {
    if b == 0 { a } else { gcd(b, a % b) }
}
