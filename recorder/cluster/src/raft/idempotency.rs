//! The Idempotency-Keys of the last day, of all recorders together.

use std::collections::{HashMap, VecDeque};
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::replication::IdempotencyKey;
use tidewire_store::store::now_ns;
use tidewire_store::{Batch, Kind, POLICY, Piece, Store, StoreError, TableName, Value, Want};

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
    known: HashMap<String, KeyRecord>,
    by_age: VecDeque<String>,
    /// The last row's time: each row needs its own.
    last: i64,
}

#[derive(Clone, Copy, Debug)]
struct KeyRecord {
    /// The index of the entry that it came with.
    entry: u64,
    body: Option<i64>,
    time: i64,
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

    /// Forgets keys that name entries of an earlier cluster's log: in a new one they would count as its own.
    pub fn forget_log(store: &Store) -> Result<(), StoreError> {
        if Self::read(store)?.known.values().any(|known| known.entry > 0) {
            store.drop_table(&TableName::of(DATABASE, POLICY, TABLE))?;
        }
        Ok(())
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
        entry: u64,
        time: i64,
    ) -> Result<(), StoreError> {
        let time = time.max(self.last + 1);
        let (mut batch, known) = (store.batch(), KeyRecord { entry, body: key.body, time });
        put(&mut batch, &key.text, &known);
        store.apply_batch(batch)?;
        self.add(key.text.clone(), known);
        Ok(())
    }

    fn add(&mut self, key: String, known: KeyRecord) {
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
    let fields: Vec<Option<usize>> = ["key", "body", "entry"].map(field).to_vec();
    let wanted: Vec<usize> = fields.iter().flatten().copied().collect();
    let series = view.series_in(&times);
    let mut take = |_: u32, piece: &Piece<'_>| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let mut cells = piece.cells.iter();
            let [key, body, entry] = [0, 1, 2].map(|at| {
                let cells = fields[at].and_then(|_| cells.next().copied().flatten());
                cells.and_then(|cells| cells.get(row))
            });
            let number = |value| if let Some(Value::Integer(n)) = value { Some(n) } else { None };
            if let Some(Value::Text(key)) = key {
                let entry = number(entry).unwrap_or(0) as u64;
                rows.push((key.to_owned(), KeyRecord { entry, body: number(body), time: *time }));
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
    let (series, text) = (rows.series([]), rows.column("key", Kind::Text));
    rows.set(text, Value::Text(key));
    for (name, value) in [("body", known.body), ("entry", Some(known.entry as i64))] {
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
        keys.write(&store, &key("a"), 5, 100).unwrap();
        keys.write(&store, &key("b"), 6, 100).unwrap();
        for keys in [keys, IdempotencyKeys::read(&store).unwrap()] {
            assert_eq!(keys.check(&key("a"), 5, 100), Verdict::Replayed(Some(7)));
            assert_eq!(keys.check(&key("a"), 9, 200), Verdict::Duplicate(Some(7)));
            assert_eq!(keys.check(&key("b"), 9, 200 + TTL_NS), Verdict::New);
        }
    }
}
