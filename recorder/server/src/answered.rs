//! Requests that were written before, by the keys that clients gave them.
//!
//! A key is a row of a table of its own, in the same batch as the request's rows: after a crash both are there, or
//! neither is.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tidewire_influxql::{Options, Value as Cell, parse};
use tidewire_query::influx::Influx;
use tidewire_store::agree::{Key, Told};
use tidewire_store::tables::Policy;
use tidewire_store::{Batch, DATABASE, Kind, POLICY, Store, TableName, Value};

use crate::reply::Problem;

/// The database of what the server remembers for itself.
pub const OWN: &str = "_internal";

const TABLE: &str = "requests";

/// How long a key is remembered.
const AGE: Duration = Duration::from_secs(24 * 3600);

/// So many keys are remembered; the oldest go first.
const MAX_KEYS: usize = 1_000_000;

/// Longer keys are refused.
const LONGEST: usize = 200;

/// How long a request waits for one with the same key that is at work.
const PATIENCE: Duration = Duration::from_secs(10);

/// Knows which requests were written.
#[derive(Debug)]
pub struct Answered {
    store: Arc<Store>,
    keys: Mutex<Option<Keys>>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct Keys {
    /// Requests that were written; `None` while one is at work.
    known: HashMap<Arc<str>, Option<Written>>,
    /// Those that were written, the oldest first.
    order: VecDeque<Arc<str>>,
    /// Each row has a time of its own.
    last: i64,
}

#[derive(Clone, Copy, Debug)]
struct Written {
    /// Where in the journal it is.
    seq: u64,
    /// The sum of its body.
    sum: Option<i64>,
}

/// Tells the bodies of requests apart.
#[derive(Debug, Default)]
pub struct Sum {
    crc: crc32fast::Hasher,
    length: u32,
    /// Bytes that come again, in front of the next ones.
    rest: usize,
}

impl Sum {
    /// What tells equal bodies for two databases apart.
    pub fn salt(database: &str) -> i64 {
        if database == DATABASE { 0 } else { crc32fast::hash(database.as_bytes()).into() }
    }

    /// Adds the bytes that are new, however a body is cut into pieces. `used` of all are not given again.
    pub fn add(&mut self, bytes: &[u8], used: usize) {
        let new = bytes.get(self.rest..).unwrap_or_default();
        self.crc.update(new);
        self.length = self.length.wrapping_add(new.len() as u32);
        self.rest = bytes.len() - used;
    }

    pub fn end(self) -> i64 {
        i64::from(self.length) << 32 | i64::from(self.crc.finalize())
    }
}

/// What is known of a key.
#[derive(Debug)]
pub enum Begun<'a> {
    /// Nothing: this request is the first.
    New(Keyed<'a>),
    /// Its rows are there already. Of most requests the sum of the body is known.
    Written(Option<i64>),
}

/// A request with a key, while it is at work.
#[derive(Debug)]
pub struct Keyed<'a> {
    of: &'a Answered,
    key: Arc<str>,
    written: Option<Written>,
}

impl Answered {
    pub fn new(store: Arc<Store>) -> Self {
        Self { store, keys: Mutex::new(None), ended: Condvar::new() }
    }

    /// Begins a request, unless its rows are there already.
    pub fn begin(&self, key: &str) -> Result<Begun<'_>, Problem> {
        if key.len() > LONGEST {
            let text = format!("an Idempotency-Key may have {LONGEST} bytes");
            return Err(Problem::new(400, text));
        }
        let until = Instant::now() + PATIENCE;
        let busy = || Problem::busy("requests with keys wait for the disk");
        let mut keys = self.keys.try_lock_until(until).ok_or_else(busy)?;
        loop {
            if keys.is_none() {
                *keys = Some(self.read()?);
            }
            match keys.as_ref().and_then(|keys| keys.known.get(key).copied()) {
                Some(Some(written)) => {
                    drop(keys);
                    // The disk may have refused while the first one waited for it.
                    self.store.wait(written.seq)?;
                    return Ok(Begun::Written(written.sum));
                }
                None => break,
                Some(None) => {
                    if self.ended.wait_until(&mut keys, until).timed_out() {
                        return Err(Problem::busy("a request with the same key is at work"));
                    }
                }
            }
        }
        let key = Arc::<str>::from(key);
        keys.get_or_insert_default().known.insert(key.clone(), None);
        Ok(Begun::New(Keyed { of: self, key, written: None }))
    }

    /// The newest keys, from the recording.
    fn read(&self) -> Result<Keys, Problem> {
        if !self.store.catalog().databases.contains_key(OWN) {
            return Ok(Keys::default());
        }
        let text = format!(
            "SELECT \"key\", body FROM {TABLE} WHERE time > now() - {}s ORDER BY time DESC LIMIT {MAX_KEYS}",
            AGE.as_secs()
        );
        let failed = |error: &dyn std::fmt::Display| Problem::new(500, error.to_string());
        let statement = parse(&text).map_err(|error| failed(&error))?.remove(0);
        let answer = Influx::new(self.store.clone())
            .run(&statement, Some(OWN), &Options::default())
            .map_err(|error| failed(&error))?;
        let mut keys = Keys::default();
        let rows: Vec<_> = answer.series.iter().flat_map(|series| series.rows()).collect();
        for row in rows.into_iter().rev() {
            if let [_, Cell::Text(key), body] = row {
                let sum = if let Cell::Integer(sum) = body { Some(*sum) } else { None };
                keys.add(key.clone(), Written { seq: 0, sum });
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

impl Keyed<'_> {
    /// Writes all rows of the request, with its key and the sum of its body.
    pub fn write(
        mut self,
        store: &Store,
        mut batch: Batch,
        sum: Option<i64>,
    ) -> Result<(), Problem> {
        if !store.catalog().databases.contains_key(OWN) {
            store.set_policy(OWN, POLICY, Policy { duration: AGE.as_nanos() as i64 }, true)?;
        }
        // The recorders of a cluster know each other's keys.
        let key = Key { text: self.key.to_string(), body: sum };
        if let Some(told) = store.write_once(&mut batch, key)? {
            let before = if let Told::Before(before) = told { before } else { sum };
            self.written = Some(Written { seq: 0, sum: before });
            let same = sum.zip(before).is_none_or(|(sum, before)| sum == before);
            return if same { Ok(()) } else { Err(another()) };
        }
        let time = {
            let mut keys = self.of.keys.lock();
            let keys = keys.get_or_insert_default();
            keys.last = tidewire_store::store::now_ns().max(keys.last + 1);
            keys.last
        };
        let rows = batch.rows(&TableName::of(OWN, POLICY, TABLE));
        let (series, column) = (rows.series([]), rows.column("key", Kind::Text));
        rows.set(column, Value::Text(&self.key));
        if let Some(sum) = sum {
            let column = rows.column("body", Kind::Integer);
            rows.set(column, Value::Integer(sum));
        }
        rows.end(series, time);
        let seq = store.write(batch)?;
        self.written = Some(Written { seq, sum });
        Ok(store.wait(seq)?)
    }
}

/// The key is known, and what was sent with it was something else.
pub fn another() -> Problem {
    let text = "another request had this Idempotency-Key, and is stored: give each request a key of its own";
    Problem::new(422, text).with("stored", 0)
}

impl Drop for Keyed<'_> {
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
    fn the_sum_is_the_same_however_a_body_is_cut() {
        let mut whole = Sum::default();
        whole.add(b"cpu v=1\ncpu v=2\n", 16);
        let mut cut = Sum::default();
        cut.add(b"cpu v=1\ncpu", 8);
        cut.add(b"cpu v=2\n", 7);
        cut.add(b"\n", 0);
        assert_eq!(whole.end(), cut.end());
    }
}
