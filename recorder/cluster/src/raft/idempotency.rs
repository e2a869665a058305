//! The Idempotency-Keys of the last day, of all recorders together.
//!
//! A client sends a key with a write, so that its retry is not stored twice. The keys are kept in
//! memory, and as rows of an internal table, by which they survive a restart and travel in
//! snapshots.
//!
//! In a sharded cluster each group stores its *part* of a request. The key of a part is the
//! client's key, possibly with a suffix, and its *scope* says which rows the part had. When rows
//! move to another group, their keys follow them.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use tidewire_store::replication::IdempotencyKey;
use tidewire_store::replication::shards::GroupId;
use tidewire_store::store::now_ns;
use tidewire_store::{
    Batch, Kind, POLICY, Piece, ReadRequest, Store, StoreError, TableName, Value,
};

use crate::command::MovedKey;
use crate::shards::key_scope::KeyScope;

/// Follows the client's key in the key of one group's part of a request.
pub const PART_SEPARATOR: char = '\n';

/// Precedes each group that a key has moved from.
const MOVED_FROM: &str = "\nfrom ";

/// The table in which a standalone server keeps its keys, too.
const DATABASE: &str = "_internal";
const TABLE: &str = "requests";
const COLUMNS: [&str; 6] = ["key", "body", "entry", "first", "last", "division"];

/// A key expires after a day.
pub const TTL_NS: i64 = 24 * 3_600_000_000_000;

/// A key's time is from its proposer's clock, so keys that seem this much too old are still passed
/// on.
const CLOCK_SKEW_NS: i64 = 2 * 3_600_000_000_000;

/// The oldest keys are evicted first.
const MAX_KEYS: usize = 1_000_000;

/// The known keys. They follow from the log alone, so all recorders have the same.
#[derive(Debug, Default)]
pub struct IdempotencyKeys {
    /// Sorted, so that the parts of one request are adjacent.
    known: BTreeMap<String, KeyRecord>,
    /// The time and the key of each use. A key may be used again once it has expired.
    by_age: VecDeque<(i64, String)>,
    /// Most keys have the same [`KeyScope::division`], and share its text.
    divisions: HashSet<Arc<str>>,
    /// The time of the newest key. Rows with the same time would overwrite each other.
    newest_time: i64,
}

#[derive(Clone, Debug)]
struct KeyRecord {
    /// The index of the entry that it came with.
    entry: u64,
    /// The checksum of the request's body.
    body: Option<i64>,
    time: i64,
    /// Earlier releases did not store it.
    scope: Option<KeyScope>,
}

impl KeyRecord {
    fn is_expired_at(&self, time: i64) -> bool {
        time.saturating_sub(self.time) >= TTL_NS
    }
}

/// A part of a request that was stored before the current attempt.
#[derive(Debug, PartialEq, Eq)]
pub struct EarlierPart {
    /// The checksum of the request's body.
    pub body: Option<i64>,
    pub scope: KeyScope,
}

/// What a key means for the rows that come with it.
#[derive(Debug, PartialEq, Eq)]
pub enum KeyVerdict {
    New,
    /// The key came with this entry or a later one, which is being applied again. The value is the
    /// checksum of that request's body.
    Replayed(Option<i64>),
    /// An earlier request had the key. The value is the checksum of its body.
    Duplicate(Option<i64>),
}

impl IdempotencyKeys {
    /// Loads the keys of a recording.
    pub fn read(store: &Store) -> Result<Self, StoreError> {
        let mut keys = Self::default();
        for (key, record) in read_records(store, i64::MIN..=i64::MAX)? {
            keys.add(key, record);
        }
        Ok(keys)
    }

    /// Rewrites the unexpired keys of a time range whose volume is about to be offloaded. A
    /// starting recorder needs them before it can reach its peers.
    pub fn save(store: &Store, times: RangeInclusive<i64>) -> Result<(), StoreError> {
        let from = now_ns().saturating_sub(TTL_NS + CLOCK_SKEW_NS).max(*times.start());
        let mut batch = store.batch();
        let mut keys = read_records(store, from..=*times.end())?;
        keys.retain(|(_, record)| (from..=*times.end()).contains(&record.time));
        if keys.is_empty() {
            return Ok(());
        }

        for (key, record) in &keys {
            put_record(&mut batch, key, record);
        }
        store.apply_local(batch)?;
        store.sync().map(drop)
    }

    /// Makes the keys of a restored recording older than all entries. Their indexes are those of an
    /// earlier cluster's log.
    pub fn forget_log(store: &Store) -> Result<(), StoreError> {
        let mut batch = store.batch();
        for (key, record) in read_records(store, i64::MIN..=i64::MAX)? {
            if record.entry > 0 {
                put_record(&mut batch, &key, &KeyRecord { entry: 0, ..record });
            }
        }
        store.apply_local(batch)?;
        store.sync().map(drop)
    }

    /// The keys of the requests that have rows in a time range, for the next owner of those rows.
    pub fn export(
        store: &Store,
        times: &RangeInclusive<i64>,
        own_group: GroupId,
    ) -> Result<Vec<MovedKey>, StoreError> {
        let unexpired = store.now().saturating_sub(TTL_NS + CLOCK_SKEW_NS)..=i64::MAX;
        let mut keys = Vec::new();
        for (text, record) in read_records(store, unexpired)? {
            let Some(scope) = record.scope else { continue };
            if scope.first <= *times.end() && scope.last >= *times.start() {
                // The next owner may have the same key for a part of its own.
                let text = format!("{text}{MOVED_FROM}{own_group}");
                let key = IdempotencyKey { text, body: record.body };
                keys.push(MovedKey { key, scope, time: record.time });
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
                let record =
                    KeyRecord { entry, body: key.body, time: *time, scope: Some(scope.clone()) };
                records.push((key.text.clone(), record));
            }
        }
        self.write_all(store, records)
    }

    /// Returns the unexpired parts of the same request that were stored before an entry, under
    /// other owners.
    pub fn earlier_parts(&self, key: &IdempotencyKey, entry: u64, time: i64) -> Vec<EarlierPart> {
        let request = key.text.split(PART_SEPARATOR).next().unwrap_or_default();
        let prefix = format!("{request}{PART_SEPARATOR}");
        let suffixed = self
            .known
            .range(prefix.clone()..)
            .take_while(|(text, _)| text.starts_with(&prefix))
            .map(|(_, record)| record);
        let unsuffixed = self.known.get(request);

        unsuffixed
            .into_iter()
            .chain(suffixed)
            .filter(|record| record.entry < entry && !record.is_expired_at(time))
            .filter_map(|record| {
                Some(EarlierPart { body: record.body, scope: record.scope.clone()? })
            })
            .collect()
    }

    /// Checks the key of an entry, at a time of its proposer's clock.
    pub fn check(&self, key: &IdempotencyKey, entry: u64, time: i64) -> KeyVerdict {
        match self.known.get(&key.text) {
            Some(record) if record.entry >= entry => KeyVerdict::Replayed(record.body),
            Some(record) if !record.is_expired_at(time) => KeyVerdict::Duplicate(record.body),
            _ => KeyVerdict::New,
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
        let time = time.max(self.newest_time + 1);
        let record = KeyRecord { entry, body: key.body, time, scope: scope.cloned() };
        self.write_all(store, vec![(key.text.clone(), record)])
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
        for (key, record) in &records {
            put_record(&mut batch, key, record);
        }
        store.apply_batch(batch)?;

        for (key, record) in records {
            self.add(key, record);
        }
        Ok(())
    }

    /// Remembers a key in memory only.
    fn add(&mut self, key: String, mut record: KeyRecord) {
        if let Some(scope) = &mut record.scope {
            match self.divisions.get(&scope.division) {
                Some(shared) => scope.division = shared.clone(),
                None => {
                    self.divisions.insert(scope.division.clone());
                }
            }
        }

        self.newest_time = self.newest_time.max(record.time);
        self.by_age.push_back((record.time, key.clone()));
        self.known.insert(key, record);

        if self.by_age.len() > MAX_KEYS
            && let Some((time, oldest)) = self.by_age.pop_front()
            && self.known.get(&oldest).is_some_and(|latest_use| latest_use.time == time)
        {
            self.known.remove(&oldest);
        }
    }
}

/// Reads the local keys of a time range, and maybe some before, the oldest first.
fn read_records(
    store: &Store,
    times: RangeInclusive<i64>,
) -> Result<Vec<(String, KeyRecord)>, StoreError> {
    let name = TableName::of(DATABASE, POLICY, TABLE);
    // Damage must not keep the recorder from starting, or it could not be healed. The scrub reports
    // it.
    let view = store.tables().own().view_past_damage(&name, &times, &mut |_| {})?;
    let Some(view) = view else { return Ok(Vec::new()) };

    // The table lacks the columns that no key has had a value for.
    let fields = COLUMNS.map(|name| view.fields().iter().position(|field| &*field.name == name));
    let wanted: Vec<usize> = fields.iter().flatten().copied().collect();
    let series = view.series_in(&times);

    let mut records = Vec::new();
    let mut collect = |_: u32, piece: &Piece<'_>| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            // A piece has cells only for the columns that exist, in their order.
            let mut columns = piece.cells.iter();
            let values = fields.map(|field| match field {
                Some(_) => columns.next().copied().flatten()?.get(row),
                None => None,
            });
            records.extend(parse_record(values, *time));
        }
        ControlFlow::Continue(())
    };
    view.read_past_damage(&ReadRequest::new(&series, &wanted), &mut collect, &mut |_| {});

    records.sort_by_key(|(_, record)| record.time);
    Ok(records)
}

/// Parses the values of one row, which are in the order of [`COLUMNS`].
fn parse_record(
    values: [Option<Value<'_>>; COLUMNS.len()],
    time: i64,
) -> Option<(String, KeyRecord)> {
    let [key, body, entry, first, last, division] = values;
    let Some(Value::Text(key)) = key else { return None };
    let entry = integer(entry).unwrap_or(0) as u64;
    let scope = match (integer(first), integer(last), division) {
        (Some(first), Some(last), Some(Value::Text(division))) => {
            Some(KeyScope { first, last, division: division.into() })
        }
        _ => None,
    };
    Some((key.to_owned(), KeyRecord { entry, body: integer(body), time, scope }))
}

fn integer(value: Option<Value<'_>>) -> Option<i64> {
    match value {
        Some(Value::Integer(integer)) => Some(integer),
        _ => None,
    }
}

fn put_record(batch: &mut Batch, key: &str, record: &KeyRecord) {
    let rows = batch.rows(&TableName::of(DATABASE, POLICY, TABLE));
    // A moved key keeps its time, which the key of this group's own part of the request has too. So
    // it needs a series of its own.
    let origin = key.split_once(MOVED_FROM).map_or("", |(_, groups)| groups);
    let series = rows.series([("from", origin)]);

    let text = rows.column("key", Kind::Text);
    rows.set(text, Value::Text(key));
    let scope = record.scope.as_ref();
    if let Some(scope) = scope {
        let column = rows.column("division", Kind::Text);
        rows.set(column, Value::Text(&scope.division));
    }

    let numbers = [
        ("body", record.body),
        ("entry", Some(record.entry as i64)),
        ("first", scope.map(|scope| scope.first)),
        ("last", scope.map(|scope| scope.last)),
    ];
    for (name, value) in numbers {
        if let Some(value) = value {
            let column = rows.column(name, Kind::Integer);
            rows.set(column, Value::Integer(value));
        }
    }
    rows.end(series, record.time);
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
        assert_eq!(keys.check(&key("a"), 5, 100), KeyVerdict::New);
        keys.write(&store, &key("a"), Some(&KeyScope::whole_request((1, 2))), 5, 100).unwrap();
        keys.write(&store, &key("b"), None, 6, 100).unwrap();
        for keys in [keys, IdempotencyKeys::read(&store).unwrap()] {
            assert_eq!(keys.check(&key("a"), 5, 100), KeyVerdict::Replayed(Some(7)));
            assert_eq!(keys.check(&key("a"), 9, 200), KeyVerdict::Duplicate(Some(7)));
            assert_eq!(keys.check(&key("b"), 9, 200 + TTL_NS), KeyVerdict::New);
            let parts = |text, entry| keys.earlier_parts(&key(text), entry, 200);
            let scope = KeyScope::whole_request((1, 2));
            assert_eq!(parts("a\n1 0 0", 9), [EarlierPart { body: Some(7), scope }]);
            assert!(parts("a\n1 0 0", 5).is_empty() && parts("ab", 9).is_empty());
        }
        IdempotencyKeys::forget_log(&store).unwrap();
        let restored = IdempotencyKeys::read(&store).unwrap();
        assert_eq!(restored.check(&key("a"), 1, 200), KeyVerdict::Duplicate(Some(7)));
    }

    #[test]
    fn a_reused_key_is_not_evicted_for_its_first_use() {
        let record = |time| KeyRecord { entry: 1, body: None, time, scope: None };
        let mut keys = IdempotencyKeys::default();
        keys.add("daily".into(), record(0));
        keys.add("daily".into(), record(TTL_NS));
        for later in 1..MAX_KEYS as i64 {
            keys.add(String::new(), record(TTL_NS + later));
        }

        let daily = IdempotencyKey { text: "daily".into(), body: None };
        assert_eq!(keys.check(&daily, 2, TTL_NS), KeyVerdict::Duplicate(None));
        keys.add(String::new(), record(2 * TTL_NS));
        assert_eq!(keys.check(&daily, 2, TTL_NS), KeyVerdict::New);
    }
}
