//! Stores that several machines keep alike.
//!
//! What is written to such a store is not taken in at once: [`Agree`] carries it to all of them. Each takes it in with
//! [`Store::take_rows`] and [`Store::take_change`], in the same order. Taking in the last part of that order once more
//! changes nothing, so that a store may begin again a little earlier than where it ended.
//!
//! ```
//! use std::sync::{Arc, Mutex};
//! use tidewire_store::agree::{Agree, Change, Key, Told};
//! use tidewire_store::{Store, StoreError, StoreOptions, TableName, Value};
//!
//! /// Keeps what is written for later.
//! #[derive(Debug, Default)]
//! struct Notes(Mutex<Vec<Vec<u8>>>);
//!
//! impl Agree for Notes {
//!     fn rows(&self, batch: Vec<u8>, _: Option<Key>) -> Result<Told, StoreError> {
//!         self.0.lock().unwrap().push(batch);
//!         Ok(Told::Written)
//!     }
//!     fn change(&self, _: Change) -> Result<(), StoreError> {
//!         Ok(())
//!     }
//! }
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let notes = Arc::new(Notes::default());
//! store.agree(Some(notes.clone()));
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("weather"));
//! let (oslo, degrees) = (rows.series([("city", "oslo")]), rows.column("degrees", Value::Float(0.0).kind()));
//! rows.set(degrees, Value::Float(21.5));
//! rows.end(oslo, 1_700_000_000_000_000_000);
//! store.write(batch)?;
//! assert_eq!(store.stats().rows, 0);
//!
//! for batch in notes.0.lock().unwrap().iter() {
//!     store.take_rows(batch)?;
//! }
//! assert_eq!(store.stats().rows, 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod heard;
mod samples;
mod shares;

use std::fmt::Debug;
use std::io;
use std::net::TcpStream;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, Sample, SampleInfo};
use tidewire_table::{Batch, Series, TableName};

use crate::catalog::{TopicId, TopicMeta};
use crate::deletion::Deletion;
use crate::lock::WriterLock;
use crate::store::state::Shared;
use crate::tables::{Policy, Whose};
use crate::volumes::Loans;
use crate::{Store, StoreError};

pub use heard::Heard;
pub use samples::Samples;
pub(crate) use samples::sum;
pub use shares::{Arrange, Share, Shares};

/// Carries what is written to all stores that are kept alike.
pub trait Agree: Debug + Send + Sync {
    /// Returns once a batch of rows (`docs/format.md` has its bytes) is safe and this store has taken it in. One whose
    /// key is known is left out.
    ///
    /// # Errors
    /// Too few of the others answer. The rows may be taken in all the same.
    fn rows(&self, batch: Vec<u8>, key: Option<Key>) -> Result<Told, StoreError>;

    /// The same for a change.
    ///
    /// # Errors
    /// As for rows.
    fn change(&self, change: Change) -> Result<(), StoreError>;

    /// The same for a deletion. `resolved` is what it means on this recorder now, for those that take no predicates.
    ///
    /// # Errors
    /// As for rows.
    fn delete(&self, deletion: Deletion, resolved: Vec<Change>) -> Result<(), StoreError> {
        let _ = deletion;
        resolved.into_iter().try_for_each(|change| self.change(change))
    }

    /// The same for rows of rollups that were computed when this store had [reached](Self::reached) `basis`. Returns the basis of
    /// further ones. They are left out, and it is `None`, if rows were deleted or other rollups written since.
    ///
    /// # Errors
    /// As for rows.
    fn rollups(&self, batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError> {
        self.rows(batch, None).map(|_| Some(basis))
    }

    /// Returns once what this recorder has heard on the bus is safe. What others have brought before is left out: the
    /// number of those samples.
    ///
    /// # Errors
    /// As for rows.
    fn captured(&self, captured: Captured) -> Result<u64, StoreError> {
        let _ = captured;
        Err(StoreError::Alone { what: "the others take no samples".to_owned() })
    }

    /// How many of some samples of one writer are taken already, from the first one to the first that is not.
    fn known(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        let _ = samples;
        0
    }

    /// How many of the others come before this recorder when a topic's samples are to be brought. It changes with who is
    /// there.
    fn rank(&self, topic: &str) -> usize {
        let _ = topic;
        0
    }

    /// Whether this recorder takes no part any more, so that nothing will ever be taken.
    fn is_over(&self) -> bool {
        false
    }

    /// Why nothing can be written now, if so.
    fn trouble(&self) -> Option<String> {
        None
    }

    /// Tells the others what this recorder is called elsewhere, and is told of those of them that have died, by that
    /// name. `None` ends it.
    fn introduce(&self, own: Option<(String, Mourn)>) {
        let _ = own;
    }

    /// The last of what all have agreed on that this store has taken in.
    fn reached(&self) -> u64 {
        0
    }

    /// Waits until it has taken in so much; `false` if that takes too long.
    fn wait_for(&self, reached: u64) -> bool {
        let _ = reached;
        true
    }

    /// Waits until it has taken in what any of the others has now, for a while at most.
    fn catch_up(&self) {}

    /// Connects to one of the others, for something else than what this trait is for.
    ///
    /// # Errors
    /// It does not answer.
    fn visit(&self, address: &str) -> io::Result<TcpStream> {
        let _ = address;
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Who takes such connections here.
    fn welcome(&self, host: Host) {
        let _ = host;
    }

    /// The files of a volume that this recorder has given away, from one that keeps it. As long as nothing in it is changed,
    /// the same ones come again.
    ///
    /// # Errors
    /// Why nobody can be asked.
    fn borrow(&self, volume: u64) -> Result<Loans, String> {
        let _ = volume;
        Err("none of them lends anything".to_owned())
    }

    /// Counts files of others that could not be read any more, since who lent them is gone. A question that failed then
    /// is worth asking again.
    fn lost(&self) -> u64 {
        0
    }

    /// Who keeps old rows and samples.
    fn shares(&self) -> Shares {
        Shares::default()
    }

    /// Changes who does. The files follow in the background.
    ///
    /// # Errors
    /// There is no such recorder or volume, or too few of the others answer.
    fn arrange(&self, change: Arrange) -> Result<(), StaysError> {
        let _ = change;
        Err(StaysError::Impossible("it is in no cluster".to_owned()))
    }

    /// Who keeps the same rows. Each is asked, for a second at most.
    fn members(&self) -> Vec<Member> {
        Vec::new()
    }

    /// The same, each with the number of its damaged files.
    fn members_with_damage(&self) -> Vec<(Member, u64)> {
        self.members().into_iter().map(|member| (member, 0)).collect()
    }

    /// Goes on without one that has stopped for good.
    ///
    /// # Errors
    /// It still runs, there is none at that address, or too few of the others answer.
    fn remove(&self, address: &str) -> Result<(), StaysError> {
        Err(StaysError::Unknown { address: address.to_owned(), known: "none".to_owned() })
    }
}

/// Is told of those that have died.
pub type Mourn = Box<dyn Fn(&str) + Send + Sync>;

/// Takes connections of others.
pub type Host = Box<dyn Fn(TcpStream) + Send + Sync>;

/// One of those that keep the same rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Where the others reach it.
    pub address: String,
    /// Whether it is the one that tells this.
    pub here: bool,
    /// Whether all writes go through it.
    pub leads: bool,
    /// Whether it counts when most have to agree. One that has just joined catches up first.
    pub votes: bool,
    /// Whether it answers. If not, the rest is empty.
    pub answers: bool,
    /// Entries of the common log that it has not carried out yet.
    pub behind: u64,
    /// Whether its disk is full.
    pub full: bool,
    /// Where programs write and ask, as it listens there itself.
    pub http: String,
    /// Bytes of its recording.
    pub bytes_on_disk: u64,
    /// Bytes that its disk has left, if it says so.
    #[serde(default)]
    pub free_bytes: Option<u64>,
    /// Volumes that it keeps for the others. `None` if its release knows of none.
    #[serde(default)]
    pub volumes: Option<u64>,
    /// Volumes on their way to it, or about to go.
    #[serde(default)]
    pub moving: u64,
    /// Whether others take over what it keeps, so that it can leave.
    #[serde(default)]
    pub leaves: bool,
}

/// Why a cluster stays as it is.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StaysError {
    /// Nobody is there.
    #[error("the cluster has no recorder at {address}; it has {known}")]
    Unknown {
        /// Where it should be.
        address: String,
        /// The addresses that there are.
        known: String,
    },
    /// It would ask to come back.
    #[error("{0} still runs: stop it first")]
    Runs(String),
    /// Most of the others, and of all with it, have to agree.
    #[error("too few recorders of the cluster answer ({0}): start more of them first")]
    Alone(String),
    /// It makes no sense.
    #[error("{0}")]
    Impossible(String),
}

/// What one recorder has heard on the bus, and others maybe, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Captured {
    /// [`Samples`] of topics.
    Samples(Vec<u8>),
    /// A batch of rows that were samples.
    Rows {
        /// The rows.
        batch: Vec<u8>,
        /// Which samples they were.
        from: Vec<Span>,
    },
}

/// Samples of one writer that follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The writer's GUID.
    pub writer: [u8; 16],
    /// The first sequence number.
    pub first: u64,
    /// The last one.
    pub last: u64,
}

impl Span {
    /// One sample.
    pub fn of(writer: &Guid, sequence: u64) -> Self {
        Self { writer: writer.0, first: sequence, last: sequence }
    }
}

/// What tells a batch that is sent again from others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// The sender's text.
    pub text: String,
    /// The sum of what was sent, if it is known.
    #[serde(default)]
    pub body: Option<i64>,
}

/// What became of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Told {
    /// It is written.
    Written,
    /// Another with its key was written before: the sum of that one.
    Before(Option<i64>),
}

/// A change of databases, tables and topics, with names instead of the numbers that each store has for itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Change {
    CreateDatabase { name: String },
    SetPolicy { database: String, name: String, policy: Policy, default: bool },
    DropPolicy { database: String, name: String },
    DropDatabase { name: String },
    DropTable { table: Table },
    Delete { table: Table, series: Vec<Vec<(String, String)>>, first: i64, last: i64 },
    Topic { meta: Box<TopicMeta> },
}

/// The full name of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct Table {
    pub database: String,
    pub policy: String,
    pub name: String,
}

impl From<&TableName> for Table {
    fn from(TableName { database, policy, name }: &TableName) -> Self {
        Self { database: database.clone(), policy: policy.clone(), name: name.clone() }
    }
}

impl From<Table> for TableName {
    fn from(Table { database, policy, name }: Table) -> Self {
        Self { database, policy, name }
    }
}

/// Works on the files of a recording while nobody has it open.
///
/// # Errors
/// [`StoreError::Locked`] if somebody has.
pub fn while_closed<T>(dir: &Path, work: impl FnOnce() -> T) -> Result<T, StoreError> {
    let _lock = WriterLock::take(dir)?;
    Ok(work())
}

impl Store {
    /// Takes in rows that all have agreed on, and returns their journal seq.
    ///
    /// # Errors
    /// As [`Store::write`], and if the bytes are no batch.
    pub fn take_rows(&self, batch: &[u8]) -> Result<u64, StoreError> {
        self.shared.write_bytes(batch)
    }

    /// Takes in rows that follow from what all have agreed on.
    ///
    /// # Errors
    /// As [`Store::write`].
    pub fn take_batch(&self, batch: Batch) -> Result<u64, StoreError> {
        self.shared.write_of(Whose::All, batch)
    }

    /// Takes in rows that this store has to keep, while others do not need them.
    ///
    /// # Errors
    /// As [`Store::write`].
    pub fn take_own(&self, batch: Batch) -> Result<u64, StoreError> {
        self.shared.write_of(Whose::Kept, batch)
    }

    /// Takes in a sample that all have agreed on.
    ///
    /// # Errors
    /// As [`Store::append`].
    pub fn take_sample(&self, topic: TopicId, sample: &Sample) -> Result<u64, StoreError> {
        self.shared.append(topic, sample, true)
    }

    /// What a topic is called.
    pub fn topic_name(&self, topic: TopicId) -> Option<String> {
        self.shared.state.lock().topics.get(topic.0 as usize).map(|it| it.meta.name.clone())
    }

    /// Rows as others understand them; `None` if there are none.
    ///
    /// # Errors
    /// There are too many for one batch.
    pub fn pack(&self, batch: Batch) -> Result<Option<Vec<u8>>, StoreError> {
        crate::tables::bytes(self.let_in(batch)?)
    }

    /// Bytes that its disk has left, if the system tells.
    pub fn free_bytes(&self) -> Option<u64> {
        self.shared.options.files.free_bytes(self.dir()).ok()
    }

    /// Why this store's own disk takes no new rows now, if so.
    pub fn refusal(&self) -> Option<StoreError> {
        self.shared.refusal()
    }

    /// Makes everything so far visible to those who read the recording's files. Where nobody has to agree, that is
    /// so once a writer has been answered.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn show(&self) -> Result<(), StoreError> {
        if !self.is_agreed() {
            return Ok(());
        }
        match self.sync() {
            // Older rows are better than no answer.
            Err(error @ StoreError::DiskFull { .. }) => {
                tracing::warn!(%error, "answers may lack the newest rows");
                Ok(())
            }
            shown => shown.map(drop),
        }
    }

    /// Carries out a change that all have agreed on.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn take_change(&self, change: Change) -> Result<(), StoreError> {
        let shared = &self.shared;
        // IMPORTANT: first, so that no copy of a volume that is made meanwhile counts.
        shared.changed.fetch_add(1, Ordering::AcqRel);
        match change {
            Change::CreateDatabase { name } => shared.create_database(&name),
            Change::SetPolicy { database, name, policy, default } => {
                shared.set_policy(&database, &name, policy, default)
            }
            Change::DropPolicy { database, name } => shared.drop_policy(&database, &name),
            Change::DropDatabase { name } => shared.drop_database(&name),
            Change::DropTable { table } => {
                let table = TableName::from(table);
                shared.drop_tables(|name| *name == table)
            }
            Change::Delete { table, series, first, last } => {
                let name = TableName::from(table);
                let Some(table) = shared.registry.find(&name) else { return Ok(()) };
                // Series have numbers once the files that name them are open.
                for file in shared.files().iter().filter(|file| file.touches(first, last)) {
                    file.open(&shared.registry, &shared.cache)?;
                }
                let known = table.series.read().clone();
                let own = |tags: &Vec<(String, String)>| {
                    known.find(tags.iter().map(|(tag, value)| (tag.as_str(), value.as_str())))
                };
                let series: Vec<u32> = series.iter().filter_map(own).collect();
                shared.delete(&name, &series, &(first..=last))
            }
            Change::Topic { meta } => self.take_topic(&meta),
        }
    }
}

/// Some series of a table by their tags. There is none to delete from if the table is not there.
pub fn deletion(
    shared: &Shared,
    name: &TableName,
    series: &[u32],
    times: &RangeInclusive<i64>,
) -> Option<Change> {
    let known = shared.registry.find(name)?.series.read().clone();
    let (first, last) = (*times.start(), *times.end());
    Some(Change::Delete { table: name.into(), series: tags_of(&known, series), first, last })
}

/// The tags of some series by their numbers.
pub fn tags_of(known: &Series, series: &[u32]) -> Vec<Vec<(String, String)>> {
    let tags = |series: &u32| {
        let tags = known.tags().enumerate();
        let tags = tags.map(|(at, tag)| (tag.to_string(), known.value(*series, at).to_owned()));
        tags.filter(|(_, value)| !value.is_empty()).collect()
    };
    series.iter().filter(|series| (**series as usize) < known.len()).map(tags).collect()
}
