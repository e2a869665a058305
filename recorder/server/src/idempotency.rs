//! Idempotency keys: a retried write request is stored only once.
//!
//! A key is a row of an internal table, in the same batch as the request's rows: a crash keeps both
//! or neither.
//!
//! A request claims its key with [`IdempotencyKeys::begin`], and writes its rows through the
//! [`KeyGuard`]. Meanwhile, other requests with that key wait. In a cluster the replicated log
//! checks the keys, and the table is not used.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tidewire_influxql::{Options, Value as Cell, parse};
use tidewire_query::influxql::Influx;
use tidewire_store::replication::{IdempotencyKey, WriteOutcome};
use tidewire_store::tables::Policy;
use tidewire_store::{Batch, DATABASE, Kind, POLICY, Store, TableName, Value};

use crate::api_error::ApiError;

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
    /// This is `None` until the first request with a key.
    keys: Mutex<Option<KeyIndex>>,
    request_ended: Condvar,
}

#[derive(Debug, Default)]
struct KeyIndex {
    known: HashMap<Arc<str>, KeyUse>,
    /// Keys of written requests, oldest first.
    order: VecDeque<Arc<str>>,
    last_row_time: i64,
}

#[derive(Clone, Copy, Debug)]
enum KeyUse {
    InFlight,
    Stored(StoredRequest),
}

#[derive(Clone, Copy, Debug)]
struct StoredRequest {
    /// The journal sequence number to wait for. It is 0 if the rows are known to be durable.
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
    /// The value to combine with a checksum by XOR, so that equal bodies for different databases
    /// differ.
    pub fn salt(database: &str) -> i64 {
        if database == DATABASE { 0 } else { crc32fast::hash(database.as_bytes()).into() }
    }

    /// Hashes the next chunk. The parser has consumed its first `used` bytes. The others come again
    /// at the start of the following chunk, and are not hashed twice.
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

/// Marks a key as in flight. If it is dropped without a write, the key is free again.
#[derive(Debug)]
pub struct KeyGuard<'a> {
    owner: &'a IdempotencyKeys,
    key: Arc<str>,
    written: Option<StoredRequest>,
}

impl IdempotencyKeys {
    pub fn new(store: Arc<Store>) -> Self {
        Self { store, keys: Mutex::new(None), request_ended: Condvar::new() }
    }

    /// Claims a key, or reports that its request is already stored.
    pub fn begin(&self, key: &str) -> Result<KeyState<'_>, ApiError> {
        if key.len() > MAX_KEY_BYTES {
            let text = format!("an Idempotency-Key may have at most {MAX_KEY_BYTES} bytes");
            return Err(ApiError::new(400, text));
        }

        let deadline = Instant::now() + IN_FLIGHT_TIMEOUT;
        let Some(mut keys) = self.keys.try_lock_until(deadline) else {
            return Err(ApiError::busy("requests with keys wait for the disk"));
        };
        if keys.is_none() {
            *keys = Some(self.load()?);
        }

        while let Some(key_use) = keys.as_ref().and_then(|keys| keys.known.get(key).copied()) {
            match key_use {
                KeyUse::Stored(written) => {
                    drop(keys);
                    // The sync that the first request waited for may have failed.
                    self.store.wait(written.seq)?;
                    return Ok(KeyState::Written(written.checksum));
                }
                KeyUse::InFlight => {
                    if self.request_ended.wait_until(&mut keys, deadline).timed_out() {
                        return Err(ApiError::busy("a request with the same key is in progress"));
                    }
                }
            }
        }

        let key = Arc::<str>::from(key);
        keys.get_or_insert_default().known.insert(key.clone(), KeyUse::InFlight);
        Ok(KeyState::New(KeyGuard { owner: self, key, written: None }))
    }

    /// Loads the newest keys from the recording.
    fn load(&self) -> Result<KeyIndex, ApiError> {
        // In a cluster, each group's log checks the key of its own part of a request.
        if self.store.is_replicated()
            || !self.store.catalog().databases.contains_key(INTERNAL_DATABASE)
        {
            return Ok(KeyIndex::default());
        }
        let text = format!(
            "SELECT \"key\", body FROM {TABLE} WHERE time > now() - {}s ORDER BY time DESC LIMIT \
             {MAX_KEYS}",
            KEY_RETENTION.as_secs()
        );
        let statement = parse(&text).map_err(ApiError::internal)?.remove(0);
        let result = Influx::new(self.store.clone())
            .run(&statement, Some(INTERNAL_DATABASE), &Options::default())
            .map_err(ApiError::internal)?;

        let mut keys = KeyIndex::default();
        let rows: Vec<_> = result.series.iter().flat_map(|series| series.rows()).collect();
        for row in rows.into_iter().rev() {
            if let [_, Cell::Text(key), body] = row {
                let checksum =
                    if let Cell::Integer(checksum) = body { Some(*checksum) } else { None };
                keys.add(key.clone(), StoredRequest { seq: 0, checksum });
            }
        }
        Ok(keys)
    }

    /// Each key row needs a timestamp of its own, or it would overwrite another.
    fn next_row_time(&self) -> i64 {
        let mut keys = self.keys.lock();
        let keys = keys.get_or_insert_default();
        keys.last_row_time = tidewire_store::store::now_ns().max(keys.last_row_time + 1);
        keys.last_row_time
    }
}

impl KeyIndex {
    fn add(&mut self, key: Arc<str>, written: StoredRequest) {
        self.known.insert(key.clone(), KeyUse::Stored(written));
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
        create_internal_database(store)?;

        // Only a replicated store writes here. Its log tracks the keys.
        let key = IdempotencyKey { text: self.key.to_string(), body: checksum };
        if let Some(outcome) = store.write_once(&mut batch, key)? {
            let stored_checksum = match outcome {
                WriteOutcome::Before(earlier) => earlier,
                WriteOutcome::Written => checksum,
            };
            self.written = Some(StoredRequest { seq: 0, checksum: stored_checksum });
            return match (checksum, stored_checksum) {
                (Some(sent), Some(stored)) if sent != stored => Err(key_conflict()),
                _ => Ok(()),
            };
        }

        self.add_key_row(&mut batch, checksum);
        let seq = store.write(batch)?;
        // From here on the key is used, even if the sync fails: a retry must not add the rows
        // again.
        self.written = Some(StoredRequest { seq, checksum });
        Ok(store.wait(seq)?)
    }

    fn add_key_row(&self, batch: &mut Batch, checksum: Option<i64>) {
        let time = self.owner.next_row_time();
        let rows = batch.rows(&TableName::of(INTERNAL_DATABASE, POLICY, TABLE));
        let series = rows.series([]);
        let key_column = rows.column("key", Kind::Text);
        rows.set(key_column, Value::Text(&self.key));
        if let Some(checksum) = checksum {
            let checksum_column = rows.column("body", Kind::Integer);
            rows.set(checksum_column, Value::Integer(checksum));
        }
        rows.end(series, time);
    }
}

/// The error for a key that was used before with a different body.
pub fn key_conflict() -> ApiError {
    let text = "another request had this Idempotency-Key, and is stored: give each request a key \
                of its own";
    ApiError::new(422, text).with("stored", 0)
}

impl Drop for KeyGuard<'_> {
    fn drop(&mut self) {
        let mut keys = self.owner.keys.lock();
        if let Some(keys) = keys.as_mut() {
            match self.written {
                Some(written) => keys.add(self.key.clone(), written),
                None => {
                    keys.known.remove(&self.key);
                }
            }
        }
        self.owner.request_ended.notify_all();
    }
}

/// Creates the database unless it exists. Its retention policy makes old keys expire.
fn create_internal_database(store: &Store) -> Result<(), ApiError> {
    if !store.catalog().databases.contains_key(INTERNAL_DATABASE) {
        let policy = Policy { duration: KEY_RETENTION.as_nanos() as i64 };
        store.set_policy(INTERNAL_DATABASE, POLICY, policy, true)?;
    }
    Ok(())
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
