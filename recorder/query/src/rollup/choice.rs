//! Chooses the rollup for each part of a query's time range, for SQL, InfluxQL and Flux.

use std::ops::RangeInclusive;

use tidewire_store::StoreError;
use tidewire_store::rollups::{Coverage, Ranges};

use super::warnings::{cut, missing, partial, pending};
use crate::source::{Catalog, Diagnostics, Extent, TableSource};

/// How many ranges of clean windows a query reads. For shorter ones it reads raw rows.
const MAX_CLEAN_RANGES: usize = 4;

/// The rollups of a table, without the time that expired before the first window of any of them.
pub(crate) fn coverage(
    table: &dyn TableSource,
    catalog: &Catalog,
) -> Result<Vec<Coverage>, StoreError> {
    let (mut all, tables) = (table.rollups()?, catalog.store());
    if catalog.session().is_some() {
        // The workers have done the rest.
        return Ok(all);
    }
    let mut first = i64::MAX;
    for one in all.iter().filter(|one| !one.kept.is_empty() || !one.partial.is_empty()) {
        // What is damaged is reported where it is read.
        let view = tables.view_past_damage(&one.table, &(i64::MIN..=i64::MAX), &mut |_| {})?;
        let times = view.and_then(|view| Extent::of(&view).times);
        first = first.min(times.map_or(i64::MAX, |(first, _)| first));
    }
    all.iter_mut().for_each(|one| one.gone = one.gone.within(&(first..i64::MAX).into()));
    Ok(all)
}

/// Where rows of a query may have expired.
pub(super) fn expired(all: &[&Coverage], times: &RangeInclusive<i64>) -> Ranges {
    let expired: Ranges = all.iter().flat_map(|one| one.gone.iter()).collect();
    expired.within(&times.clone().into())
}

/// For each rollup, the windows that replace expired rows. A window counts at its start. The longest windows that fit the query's
/// groups are preferred, then the shortest of the others, and last those that may lack rows.
pub(super) fn for_expired(
    all: &[&Coverage],
    fits: &[bool],
    times: &RangeInclusive<i64>,
    diagnostics: &Diagnostics,
) -> Vec<Ranges> {
    let (expired, mut chosen) = (expired(all, times), vec![Ranges::default(); all.len()]);
    let Some(until) = expired.hull().map(|hull| hull.end) else { return chosen };
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.sort_by_key(|at| if fits[*at] { -all[*at].every } else { all[*at].every });
    let taken = |chosen: &[Ranges]| chosen.iter().flat_map(Ranges::iter).collect::<Ranges>();
    let beginning = |every| {
        let from = Ranges::from(*times.start()..i64::MAX).inward(every);
        from.within(&Ranges::from(i64::MIN..=*times.end()).outward(every))
    };
    for &at in &order {
        let (every, has) = (all[at].every, all[at].kept.within(&beginning(all[at].every)));
        let mut claim = expired.minus(&taken(&chosen)).outward(every).within(&has);
        for (other, theirs) in all.iter().zip(&mut chosen) {
            // The border between two rollups must be a window border of both.
            let common = (every / gcd(every, other.every)).saturating_mul(other.every);
            let shared = claim.within(theirs).outward(common).within(theirs);
            claim = claim.union(&shared.outward(every).within(&has));
            *theirs = theirs.minus(&claim).inward(other.every);
        }
        chosen[at] = claim;
    }
    let mut shortest_first = order.clone();
    shortest_first.sort_by_key(|at| all[*at].every);
    for &at in &shortest_first {
        let (one, taken) = (all[at], taken(&chosen));
        let has = one.partial.within(&beginning(one.every)).minus(&taken.outward(one.every));
        let last_resort = expired.outward(one.every).within(&has);
        if !last_resort.is_empty() {
            diagnostics.warn(partial(until));
        }
        chosen[at] = chosen[at].union(&last_resort);
        if !chosen[at].within(&one.pending).is_empty() {
            diagnostics.warn(pending(until));
        }
    }
    let requested = Ranges::from(times.clone());
    let whole = order.first().map_or(requested.clone(), |at| requested.inward(all[*at].every));
    let from = all.iter().map(|one| one.from).min().unwrap_or(i64::MAX);
    let uncovered = expired.minus(&taken(&chosen)).within(&(from..i64::MAX).into());
    if !uncovered.within(&whole).is_empty() {
        diagnostics.warn(missing(until));
    }
    if !uncovered.minus(&whole).is_empty() || !taken(&chosen).minus(&requested).is_empty() {
        diagnostics.warn(cut(until));
    }
    chosen
}

/// Adds the clean windows of the first fitting rollup that has some, to save reading raw rows.
pub(super) fn add_clean(
    all: &[&Coverage],
    fits: &[bool],
    times: &RangeInclusive<i64>,
    chosen: &mut [Ranges],
) {
    let taken: Ranges = chosen.iter().flat_map(Ranges::iter).collect();
    let free = Ranges::from(times.clone()).minus(&taken).minus(&expired(all, times));
    for ((one, _), chosen) in all.iter().zip(fits).zip(chosen).filter(|((_, fits), _)| **fits) {
        let mut clean: Vec<_> = free.within(&one.clean).inward(one.every).iter().collect();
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
