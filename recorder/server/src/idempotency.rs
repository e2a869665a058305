//! Idempotency keys: a retried write request is stored only once.
//!
//! A key is a row of an internal table, in the same batch as the request's rows: a crash keeps both or neither.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tidewire_influxql::{Options, Value as Cell, parse};
use tidewire_query::influxql::Influx;
use tidewire_store::replication::{IdempotencyKey, WriteOutcome};
use tidewire_store::tables::Policy;
use tidewire_store::{Batch, DATABASE, Kind, POLICY, Store, TableName, Value};

use crate::response::ApiError;

/// The database that holds the server's own state.
pub const INTERNAL_DATABASE: &str = "_internal";

const TABLE: &str = "requests";
const KEY_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// Beyond this number, the oldest keys are evicted.
const MAX_KEYS: usize = 1_000_000;

const MAX_KEY_BYTES: usize = 200;

/// How long a request waits for an in-flight request with the same key.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(10);

/// The keys of recent write requests, loaded on first use.
#[derive(Debug)]
pub struct IdempotencyKeys {
    store: Arc<Store>,
    keys: Mutex<Option<Keys>>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct Keys {
    /// `None` while the request is in flight.
    known: HashMap<Arc<str>, Option<Written>>,
    /// Keys of written requests, oldest first.
    order: VecDeque<Arc<str>>,
    /// The timestamp of the last key row. Each row needs its own.
    last: i64,
}

#[derive(Clone, Copy, Debug)]
struct Written {
    /// Journal sequence number.
    seq: u64,
    checksum: Option<i64>,
}

/// Length and CRC of a request body, to detect a key that is reused for different content.
#[derive(Debug, Default)]
pub struct BodyChecksum {
    crc: crc32fast::Hasher,
    length: u32,
    /// Bytes at the start of the next chunk that are already hashed.
    repeated: usize,
}

impl BodyChecksum {
    /// Distinguishes equal bodies sent to different databases.
    pub fn salt(database: &str) -> i64 {
        if database == DATABASE { 0 } else { crc32fast::hash(database.as_bytes()).into() }
    }

    /// Hashes the new bytes, so that chunk boundaries do not matter. All after the first `used` bytes come again.
    pub fn add(&mut self, bytes: &[u8], used: usize) {
        let new = bytes.get(self.repeated..).unwrap_or_default();
        self.crc.update(new);
        self.length = self.length.wrapping_add(new.len() as u32);
        self.repeated = bytes.len() - used;
    }

    pub fn end(self) -> i64 {
        i64::from(self.length) << 32 | i64::from(self.crc.finalize())
    }
}

#[derive(Debug)]
pub enum KeyState<'a> {
    /// This is the first request with the key.
    New(KeyGuard<'a>),
    /// The rows are already stored. Holds the checksum of the body, if known.
    Written(Option<i64>),
}

/// Marks a key as in flight until it is dropped.
#[derive(Debug)]
pub struct KeyGuard<'a> {
    of: &'a IdempotencyKeys,
    key: Arc<str>,
    written: Option<Written>,
}

impl IdempotencyKeys {
    pub fn new(store: Arc<Store>) -> Self {
        Self { store, keys: Mutex::new(None), ended: Condvar::new() }
    }

    /// Claims a key, or reports that its request is already stored.
    pub fn begin(&self, key: &str) -> Result<KeyState<'_>, ApiError> {
        if key.len() > MAX_KEY_BYTES {
            let text = format!("an Idempotency-Key may have at most {MAX_KEY_BYTES} bytes");
            return Err(ApiError::new(400, text));
        }
        let until = Instant::now() + IN_FLIGHT_TIMEOUT;
        let busy = || ApiError::busy("requests with keys wait for the disk");
        let mut keys = self.keys.try_lock_until(until).ok_or_else(busy)?;
        loop {
            if keys.is_none() {
                *keys = Some(self.read()?);
            }
            match keys.as_ref().and_then(|keys| keys.known.get(key).copied()) {
                Some(Some(written)) => {
                    drop(keys);
                    // The sync that the first request waited for may have failed.
                    self.store.wait(written.seq)?;
                    return Ok(KeyState::Written(written.checksum));
                }
                None => break,
                Some(None) => {
                    if self.ended.wait_until(&mut keys, until).timed_out() {
                        return Err(ApiError::busy("a request with the same key is in progress"));
                    }
                }
            }
        }
        let key = Arc::<str>::from(key);
        keys.get_or_insert_default().known.insert(key.clone(), None);
        Ok(KeyState::New(KeyGuard { of: self, key, written: None }))
    }

    /// Loads the newest keys from the recording.
    fn read(&self) -> Result<Keys, ApiError> {
        // In a cluster, each group's log checks the key of its own part of a request.
        if self.store.is_replicated()
            || !self.store.catalog().databases.contains_key(INTERNAL_DATABASE)
        {
            return Ok(Keys::default());
        }
        let text = format!(
            "SELECT \"key\", body FROM {TABLE} WHERE time > now() - {}s ORDER BY time DESC LIMIT {MAX_KEYS}",
            KEY_RETENTION.as_secs()
        );
        let failed = |error: &dyn std::fmt::Display| ApiError::new(500, error.to_string());
        let statement = parse(&text).map_err(|error| failed(&error))?.remove(0);
        let result = Influx::new(self.store.clone())
            .run(&statement, Some(INTERNAL_DATABASE), &Options::default())
            .map_err(|error| failed(&error))?;
        let mut keys = Keys::default();
        let rows: Vec<_> = result.series.iter().flat_map(|series| series.rows()).collect();
        for row in rows.into_iter().rev() {
            if let [_, Cell::Text(key), body] = row {
                let checksum =
                    if let Cell::Integer(checksum) = body { Some(*checksum) } else { None };
                keys.add(key.clone(), Written { seq: 0, checksum });
            }
        }
        Ok(keys)
    }
}

impl Keys {
    fn add(&mut self, key: Arc<str>, written: Written) {
        self.known.insert(key.clone(), Some(written));
        self.order.push_back(key);
        if self.order.len() > MAX_KEYS
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
    }
}

impl KeyGuard<'_> {
    /// Writes the request's rows atomically with its key and checksum.
    pub fn write(
        mut self,
        store: &Store,
        mut batch: Batch,
        checksum: Option<i64>,
    ) -> Result<(), ApiError> {
        if !store.catalog().databases.contains_key(INTERNAL_DATABASE) {
            store.set_policy(
                INTERNAL_DATABASE,
                POLICY,
                Policy { duration: KEY_RETENTION.as_nanos() as i64 },
                true,
            )?;
        }
        // In a cluster, the replicator tracks the keys.
        let key = IdempotencyKey { text: self.key.to_string(), body: checksum };
        if let Some(outcome) = store.write_once(&mut batch, key)? {
            let before = if let WriteOutcome::Before(before) = outcome { before } else { checksum };
            self.written = Some(Written { seq: 0, checksum: before });
            let same = checksum.zip(before).is_none_or(|(checksum, before)| checksum == before);
            return if same { Ok(()) } else { Err(key_conflict()) };
        }
        let time = {
            let mut keys = self.of.keys.lock();
            let keys = keys.get_or_insert_default();
            keys.last = tidewire_store::store::now_ns().max(keys.last + 1);
            keys.last
        };
        let rows = batch.rows(&TableName::of(INTERNAL_DATABASE, POLICY, TABLE));
        let (series, column) = (rows.series([]), rows.column("key", Kind::Text));
        rows.set(column, Value::Text(&self.key));
        if let Some(checksum) = checksum {
            let column = rows.column("body", Kind::Integer);
            rows.set(column, Value::Integer(checksum));
        }
        rows.end(series, time);
        let seq = store.write(batch)?;
        self.written = Some(Written { seq, checksum });
        Ok(store.wait(seq)?)
    }
}

/// The error for a key that was used before with a different body.
pub fn key_conflict() -> ApiError {
    let text = "another request had this Idempotency-Key, and is stored: give each request a key of its own";
    ApiError::new(422, text).with("stored", 0)
}

impl Drop for KeyGuard<'_> {
    fn drop(&mut self) {
        let mut keys = self.of.keys.lock();
        if let Some(keys) = keys.as_mut() {
            match self.written {
                Some(written) => keys.add(self.key.clone(), written),
                None => drop(keys.known.remove(&self.key)),
            }
        }
        self.of.ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_does_not_depend_on_chunk_boundaries() {
        let mut whole = BodyChecksum::default();
        whole.add(b"cpu v=1\ncpu v=2\n", 16);
        let mut cut = BodyChecksum::default();
        cut.add(b"cpu v=1\ncpu", 8);
        cut.add(b"cpu v=2\n", 7);
        cut.add(b"\n", 0);
        assert_eq!(whole.end(), cut.end());
    }
}
