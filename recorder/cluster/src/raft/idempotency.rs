//! The Idempotency-Keys of the last day, of all recorders together.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use tidewire_store::replication::IdempotencyKey;
use tidewire_store::replication::shards::GroupId;
use tidewire_store::store::now_ns;
use tidewire_store::{Batch, Kind, POLICY, Piece, Store, StoreError, TableName, Value, Want};

use crate::command::MovedKey;
use crate::shards::key_scope::KeyScope;

/// Follows the client's key in the key of one group's part of a request.
pub const PART_SEPARATOR: char = '\n';

/// Precedes each group that a key has moved from.
const MOVED_FROM: &str = "\nfrom ";

/// The table in which a standalone server keeps its keys, too.
const DATABASE: &str = "_internal";
const TABLE: &str = "requests";

pub const TTL_NS: i64 = 24 * 3_600_000_000_000;

const CLOCK_SKEW_NS: i64 = 2 * 3_600_000_000_000;

/// The oldest keys are evicted first.
const MAX_KEYS: usize = 1_000_000;

/// The known keys. They follow from the log alone, so all recorders have the same.
#[derive(Debug, Default)]
pub struct IdempotencyKeys {
    /// Sorted, so that the parts of one request are adjacent.
    known: BTreeMap<String, KeyRecord>,
    by_age: VecDeque<String>,
    /// Most keys have the same [`KeyScope::division`], and share its text.
    divisions: HashSet<Arc<str>>,
    /// The last row's time: each row needs its own.
    last: i64,
}

#[derive(Clone, Debug)]
struct KeyRecord {
    /// The index of the entry that it came with.
    entry: u64,
    body: Option<i64>,
    time: i64,
    /// Earlier releases did not store it.
    scope: Option<KeyScope>,
}

/// What a key means for the rows that come with it.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    New,
    /// This very entry wrote them before: the checksum of their body.
    Replayed(Option<i64>),
    /// An earlier request had the key: the checksum of its body.
    Duplicate(Option<i64>),
}

impl IdempotencyKeys {
    /// Loads the keys of a recording.
    pub fn read(store: &Store) -> Result<Self, StoreError> {
        let mut keys = Self::default();
        rows(store, i64::MIN..=i64::MAX)?.into_iter().for_each(|(key, known)| keys.add(key, known));
        Ok(keys)
    }

    /// Rewrites the unexpired keys of a time range whose volume is about to be offloaded. A starting recorder needs them before it
    /// can reach its peers.
    pub fn save(store: &Store, times: RangeInclusive<i64>) -> Result<(), StoreError> {
        let from = now_ns().saturating_sub(TTL_NS + CLOCK_SKEW_NS).max(*times.start());
        let mut batch = store.batch();
        let mut keys = rows(store, from..=*times.end())?;
        keys.retain(|(_, known)| (from..=*times.end()).contains(&known.time));
        if keys.is_empty() {
            return Ok(());
        }
        keys.iter().for_each(|(key, known)| put(&mut batch, key, known));
        store.apply_local(batch)?;
        store.sync().map(drop)
    }

    /// Makes the keys of a restored recording older than all entries. Their indexes are those of an earlier cluster's log.
    pub fn forget_log(store: &Store) -> Result<(), StoreError> {
        let mut batch = store.batch();
        for (key, known) in rows(store, i64::MIN..=i64::MAX)? {
            if known.entry > 0 {
                put(&mut batch, &key, &KeyRecord { entry: 0, ..known });
            }
        }
        store.apply_local(batch)?;
        store.sync().map(drop)
    }

    /// The keys of the requests that have rows in a time range, for the next owner of those rows.
    pub fn export(
        store: &Store,
        times: &RangeInclusive<i64>,
        own: GroupId,
    ) -> Result<Vec<MovedKey>, StoreError> {
        let unexpired = store.now().saturating_sub(TTL_NS + CLOCK_SKEW_NS)..=i64::MAX;
        let mut keys = Vec::new();
        for (text, known) in rows(store, unexpired)? {
            let Some(scope) = known.scope else { continue };
            if scope.first <= *times.end() && scope.last >= *times.start() {
                // The next owner may have the same key for a part of its own.
                let text = format!("{text}{MOVED_FROM}{own}");
                let key = IdempotencyKey { text, body: known.body };
                keys.push(MovedKey { key, scope, time: known.time });
            }
        }
        Ok(keys)
    }

    /// Remembers the keys of another group that are new here.
    pub fn import(
        &mut self,
        store: &Store,
        keys: &[MovedKey],
        entry: u64,
    ) -> Result<(), StoreError> {
        let mut records = Vec::new();
        for MovedKey { key, scope, time } in keys {
            if !self.known.contains_key(&key.text) {
                let known =
                    KeyRecord { entry, body: key.body, time: *time, scope: Some(scope.clone()) };
                records.push((key.text.clone(), known));
            }
        }
        self.write_all(store, records)
    }

    /// The body and the scope of each part of the same request that was stored under other owners, before an entry.
    pub fn earlier_parts(
        &self,
        key: &IdempotencyKey,
        entry: u64,
        time: i64,
    ) -> Vec<(Option<i64>, KeyScope)> {
        let request = key.text.split(PART_SEPARATOR).next().unwrap_or_default();
        let prefix = format!("{request}{PART_SEPARATOR}");
        let parts = self.known.range(prefix.clone()..);
        let parts = parts.take_while(|(text, _)| text.starts_with(&prefix)).map(|(_, known)| known);
        let all = self.known.get(request).into_iter().chain(parts);
        all.filter(|known| known.entry < entry && time.saturating_sub(known.time) < TTL_NS)
            .filter_map(|known| Some((known.body, known.scope.clone()?)))
            .collect()
    }

    /// Checks the key of an entry, at a time of its proposer's clock.
    pub fn check(&self, key: &IdempotencyKey, entry: u64, time: i64) -> Verdict {
        match self.known.get(&key.text) {
            Some(known) if known.entry >= entry => Verdict::Replayed(known.body),
            Some(known) if time.saturating_sub(known.time) < TTL_NS => {
                Verdict::Duplicate(known.body)
            }
            _ => Verdict::New,
        }
    }

    /// Remembers a key, here and in the recording.
    pub fn write(
        &mut self,
        store: &Store,
        key: &IdempotencyKey,
        scope: Option<&KeyScope>,
        entry: u64,
        time: i64,
    ) -> Result<(), StoreError> {
        let time = time.max(self.last + 1);
        let known = KeyRecord { entry, body: key.body, time, scope: scope.cloned() };
        self.write_all(store, vec![(key.text.clone(), known)])
    }

    fn write_all(
        &mut self,
        store: &Store,
        records: Vec<(String, KeyRecord)>,
    ) -> Result<(), StoreError> {
        if records.is_empty() {
            return Ok(());
        }
        let mut batch = store.batch();
        records.iter().for_each(|(key, known)| put(&mut batch, key, known));
        store.apply_batch(batch)?;
        records.into_iter().for_each(|(key, known)| self.add(key, known));
        Ok(())
    }

    fn add(&mut self, key: String, mut known: KeyRecord) {
        if let Some(scope) = &mut known.scope {
            match self.divisions.get(&scope.division) {
                Some(shared) => scope.division = shared.clone(),
                None => drop(self.divisions.insert(scope.division.clone())),
            }
        }
        self.last = self.last.max(known.time);
        self.known.insert(key.clone(), known);
        self.by_age.push_back(key);
        if self.by_age.len() > MAX_KEYS
            && let Some(oldest) = self.by_age.pop_front()
        {
            self.known.remove(&oldest);
        }
    }
}

/// The local rows of a time range, and maybe some before, the oldest first.
fn rows(store: &Store, times: RangeInclusive<i64>) -> Result<Vec<(String, KeyRecord)>, StoreError> {
    let (name, mut rows) = (TableName::of(DATABASE, POLICY, TABLE), Vec::new());
    // Damage must not keep the recorder from starting, or it could not be healed. The scrub reports it.
    let view = store.tables().own().view_past_damage(&name, &times, &mut |_| {})?;
    let Some(view) = view else { return Ok(rows) };
    let field = |name: &str| view.fields().iter().position(|field| &*field.name == name);
    let fields: Vec<Option<usize>> =
        ["key", "body", "entry", "first", "last", "division"].map(field).to_vec();
    let wanted: Vec<usize> = fields.iter().flatten().copied().collect();
    let series = view.series_in(&times);
    let mut take = |_: u32, piece: &Piece<'_>| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let mut cells = piece.cells.iter();
            let [key, body, entry, first, last, division] = std::array::from_fn(|at| {
                let cells = fields[at].and_then(|_| cells.next().copied().flatten());
                cells.and_then(|cells| cells.get(row))
            });
            let number = |value| if let Some(Value::Integer(n)) = value { Some(n) } else { None };
            if let Some(Value::Text(key)) = key {
                let entry = number(entry).unwrap_or(0) as u64;
                let scope = match (number(first), number(last), division) {
                    (Some(first), Some(last), Some(Value::Text(division))) => {
                        Some(KeyScope { first, last, division: division.into() })
                    }
                    _ => None,
                };
                let known = KeyRecord { entry, body: number(body), time: *time, scope };
                rows.push((key.to_owned(), known));
            }
        }
        ControlFlow::Continue(())
    };
    view.read_past_damage(&Want::new(&series, &wanted), &mut take, &mut |_| {});
    rows.sort_by_key(|(_, known)| known.time);
    Ok(rows)
}

fn put(batch: &mut Batch, key: &str, known: &KeyRecord) {
    let rows = batch.rows(&TableName::of(DATABASE, POLICY, TABLE));
    // A moved key keeps its time, which the key of this group's own part of the request has too.
    let origin = key.split_once(MOVED_FROM).map_or("", |(_, groups)| groups);
    let series = rows.series([("from", origin)]);
    let text = rows.column("key", Kind::Text);
    rows.set(text, Value::Text(key));
    let scope = known.scope.as_ref();
    if let Some(scope) = scope {
        let column = rows.column("division", Kind::Text);
        rows.set(column, Value::Text(&scope.division));
    }
    let numbers = [
        ("body", known.body),
        ("entry", Some(known.entry as i64)),
        ("first", scope.map(|scope| scope.first)),
        ("last", scope.map(|scope| scope.last)),
    ];
    for (name, value) in numbers {
        if let Some(value) = value {
            let column = rows.column(name, Kind::Integer);
            rows.set(column, Value::Integer(value));
        }
    }
    rows.end(series, known.time);
}

#[cfg(test)]
mod tests {
    use tidewire_store::StoreOptions;

    use super::*;

    #[test]
    fn keys_are_known_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
        let key = |text: &str| IdempotencyKey { text: text.into(), body: Some(7) };
        let mut keys = IdempotencyKeys::read(&store).unwrap();
        assert_eq!(keys.check(&key("a"), 5, 100), Verdict::New);
        keys.write(&store, &key("a"), Some(&KeyScope::whole_request((1, 2))), 5, 100).unwrap();
        keys.write(&store, &key("b"), None, 6, 100).unwrap();
        for keys in [keys, IdempotencyKeys::read(&store).unwrap()] {
            assert_eq!(keys.check(&key("a"), 5, 100), Verdict::Replayed(Some(7)));
            assert_eq!(keys.check(&key("a"), 9, 200), Verdict::Duplicate(Some(7)));
            assert_eq!(keys.check(&key("b"), 9, 200 + TTL_NS), Verdict::New);
            let parts = |text, entry| keys.earlier_parts(&key(text), entry, 200);
            assert_eq!(parts("a\n1 0 0", 9), [(Some(7), KeyScope::whole_request((1, 2)))]);
            assert!(parts("a\n1 0 0", 5).is_empty() && parts("ab", 9).is_empty());
        }
        IdempotencyKeys::forget_log(&store).unwrap();
        let restored = IdempotencyKeys::read(&store).unwrap();
        assert_eq!(restored.check(&key("a"), 1, 200), Verdict::Duplicate(Some(7)));
    }
}
