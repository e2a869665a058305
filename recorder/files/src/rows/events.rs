//! Gives the rows of a file their arrival numbers in an event table, and recognises those that the table already has.
//!
//! Equal rows may be distinct events: two trades of the same price and size in one millisecond. So rows count as known only if the
//! file was imported before, or if a whole stretch of it is in the table.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::{Decimal, Piece, Rows, TableView, Value, Want};
use tidewire_table::{Column, arrival, timestamp_text};

use super::conflicts::{FLOAT_DIGITS, series_of, shown_time};

/// A series and a time.
type Place = (u32, i64);

/// The state of one file's import into one event table.
#[derive(Debug, Default)]
pub struct EventMatcher {
    hasher: RandomState,
    /// The file repeats a stretch of the table.
    overlaps: bool,
    /// The matched rows at the last time of each series. The next batch may have more rows of that time.
    carried: HashSet<(Place, i64)>,
    /// Rows that equal one of the table, but were kept as new.
    pub repeated: u64,
    /// How many of the table's rows at a place the file has neither repeated nor replaced.
    surplus: HashMap<Place, usize>,
}

/// How the file relates to the table.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The arrival number of the batch's first row, if that is new.
    pub first: i64,
    /// It was imported before, with the same numbers.
    pub is_known: bool,
    /// Its rows replace others of their series and time.
    pub replaces: bool,
}

#[derive(Debug, Default)]
pub struct Matched {
    pub numbers: Vec<i64>,
    /// Rows that the table has with the same values.
    pub equal: u64,
    /// Rows that replace one with other values, and a description of the first.
    pub changed: u64,
    pub first_change: Option<String>,
    /// A time at which a changed row could replace any of several.
    pub ambiguous: Option<i64>,
}

/// A row of the table.
struct Stored {
    number: i64,
    values: u64,
    is_matched: bool,
}

impl EventMatcher {
    /// The table's rows that have the series and time of a replacing row, and stay beside it.
    pub fn surplus(&self) -> u64 {
        self.surplus.values().sum::<usize>() as u64
    }

    /// `before` is the table without the file, and `reserve` returns an unused number.
    pub fn number(
        &mut self,
        rows: &Rows,
        before: Option<&TableView>,
        times: &RangeInclusive<i64>,
        source: Source,
        reserve: &dyn Fn() -> i64,
    ) -> Matched {
        let places: Vec<Place> = rows.places().collect();
        let mut all = Matched {
            numbers: (source.first..).take(places.len()).collect(),
            ..Matched::default()
        };
        let mut stored = before.map(|it| self.stored(rows, it, times)).unwrap_or_default();
        if stored.is_empty() {
            return all;
        }
        let equal = self.equal_rows(rows, &places, &stored);
        let matched_times =
            || places.iter().zip(&equal).filter(|(_, it)| it.is_some()).map(|(place, _)| place.1);
        let (count, first, last) =
            (matched_times().count(), matched_times().min(), matched_times().max());
        let stretch =
            first.zip(last).map(|(first, last)| first..=last).filter(|it| it.start() < it.end());
        let is_dense = |stretch: &RangeInclusive<i64>| {
            2 * count > places.iter().filter(|it| stretch.contains(&it.1)).count()
        };
        self.overlaps |= source.is_known
            || source.replaces
            || count == places.len()
            || stretch.as_ref().is_some_and(is_dense);
        if !self.overlaps {
            self.repeated += count as u64;
            return all;
        }
        for (place, at) in places.iter().zip(&equal) {
            if let Some((ties, at)) = stored.get_mut(place).zip(*at) {
                ties[at].is_matched = true;
            }
        }
        // At the ends of the stretch, the table may have other rows of the same time.
        let is_inside =
            |time: i64| stretch.as_ref().is_some_and(|it| *it.start() < time && time < *it.end());
        let mut next_unmatched: HashMap<Place, usize> = HashMap::new();
        let mut changed = HashSet::new();
        for ((place, equal), number) in places.iter().zip(equal).zip(&mut all.numbers) {
            let Some(ties) = stored.get_mut(place) else { continue };
            if let Some(at) = equal {
                (*number, all.equal) = (ties[at].number, all.equal + 1);
                continue;
            }
            let own = ties.binary_search_by_key(number, |it| it.number).ok();
            let unmatched = next_unmatched.entry(*place).or_default();
            *unmatched += ties[*unmatched..].iter().take_while(|it| it.is_matched).count();
            let other = ties.get(*unmatched).filter(|it| match source.is_known {
                _ if source.replaces => true,
                // It was imported before the table became an event table.
                true => it.number == 0,
                false => is_inside(place.1),
            });
            match own.filter(|at| !ties[*at].is_matched).or(other.map(|_| *unmatched)) {
                Some(at) => {
                    (*number, ties[at].is_matched) = (ties[at].number, true);
                    all.changed += 1;
                    changed.insert(*place);
                    all.first_change
                        .get_or_insert_with(|| format!("a row at {} differs", shown_time(place.1)));
                }
                None if own.is_some() => *number = reserve(),
                None => {}
            }
        }
        for (place, ties) in stored.iter().filter(|_| source.replaces) {
            match ties.iter().filter(|it| !it.is_matched).count() {
                0 => drop(self.surplus.remove(place)),
                count => {
                    self.surplus.insert(*place, count);
                    all.ambiguous = all.ambiguous.or(changed.contains(place).then_some(place.1));
                }
            }
        }
        let last: HashMap<u32, i64> = places.iter().copied().collect();
        self.carried.retain(|((series, _), _)| !last.contains_key(series));
        for place in last {
            let matched = stored.get(&place).into_iter().flatten().filter(|it| it.is_matched);
            self.carried.extend(matched.map(|it| (place, it.number)));
        }
        all
    }

    /// For each row, the index of an equal one among the stored rows of its place. None is used twice.
    fn equal_rows(
        &self,
        rows: &Rows,
        places: &[Place],
        stored: &HashMap<Place, Vec<Stored>>,
    ) -> Vec<Option<usize>> {
        let mut unmatched: HashMap<(Place, u64), Vec<usize>> = HashMap::new();
        for (place, ties) in stored {
            for (at, row) in ties.iter().enumerate().rev().filter(|(_, it)| !it.is_matched) {
                unmatched.entry((*place, row.values)).or_default().push(at);
            }
        }
        let columns: Vec<&Column> = rows.columns().collect();
        let equal = |(row, place): (usize, &Place)| {
            stored.get(place)?;
            let values = self.fingerprint(&columns, |column| rows.get(column, row));
            unmatched.get_mut(&(*place, values))?.pop()
        };
        places.iter().enumerate().map(equal).collect()
    }

    /// The table's rows at the places of some rows, in order of arrival.
    fn stored(
        &self,
        rows: &Rows,
        before: &TableView,
        times: &RangeInclusive<i64>,
    ) -> HashMap<Place, Vec<Stored>> {
        let (series, mut all) = (series_of(rows, before, times), HashMap::<_, Vec<_>>::new());
        if series.is_empty() {
            return all;
        }
        let wanted: HashSet<Place> = rows.places().collect();
        let view = TableView::columns(before.table().clone(), before.layers().to_vec());
        let columns: Vec<Column> = view
            .fields()
            .iter()
            .map(|it| Column { name: it.name.clone(), kind: it.kind })
            .collect();
        let columns: Vec<&Column> = columns.iter().collect();
        let (fields, numbers) =
            (Vec::from_iter(0..columns.len()), columns.iter().position(|it| it.is_arrival()));
        let mut take = |series: u32, piece: &Piece<'_>| {
            for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                let place = (series, *time);
                if wanted.contains(&place) {
                    let number = arrival(numbers.and_then(|at| piece.cells[at]), row);
                    let values = self.fingerprint(&columns, |column| piece.cells[column]?.get(row));
                    let is_matched = self.carried.contains(&(place, number));
                    all.entry(place).or_default().push(Stored { number, values, is_matched });
                }
            }
            ControlFlow::Continue(())
        };
        view.read_past_damage(
            &Want { times: times.clone(), ..Want::new(&series, &fields) },
            &mut take,
            &mut |_| {},
        );
        all
    }

    /// A hash of a row's values that depends neither on the order of the columns nor on the type of a number.
    fn fingerprint<'v>(
        &self,
        columns: &[&Column],
        value: impl Fn(usize) -> Option<Value<'v>>,
    ) -> u64 {
        let hash = |(at, column): (usize, &&Column)| {
            let (field, value) = (column.field(), value(at).filter(|_| !column.is_arrival())?);
            let number = match (column.decimal(), value) {
                (Some(ty), _) => ty.read(value)?,
                // A replay or an export writes it again as a string.
                (_, Value::Integer(time)) if column.is_timestamp() => {
                    return Some(self.hasher.hash_one((field, timestamp_text(time))));
                }
                (_, Value::Text(text)) => return Some(self.hasher.hash_one((field, text))),
                (_, Value::Boolean(flag)) => return Some(self.hasher.hash_one((field, flag))),
                (_, Value::Float(number)) => {
                    return Some(self.hasher.hash_one((field, number.to_bits())));
                }
                _ => value.to_decimal()?,
            };
            let (number, float) = (number.trimmed(), number.to_f64());
            Some(
                match number.digits() <= FLOAT_DIGITS || Decimal::from_f64(float) == Some(number) {
                    true => self.hasher.hash_one((field, float.to_bits())),
                    false => self.hasher.hash_one((field, number)),
                },
            )
        };
        columns.iter().enumerate().filter_map(hash).fold(0, u64::wrapping_add)
    }
}
