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

pub(crate) mod command;
mod membership;
mod placement;
pub(crate) mod samples;
mod seen;
mod shipping;
pub mod volumes;

use std::fmt::Debug;
use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use tidewire_idl::SampleInfo;

use crate::deletion::predicate::Deletion;
use crate::index::remote::Lend;
use crate::index::remote_file::Loans;
use crate::lock::WriterLock;
use crate::{StoreError, StoreReader};

pub use crate::catalog::tables::Table;
pub use crate::rows::batch::tags_of;
pub use command::{Captured, Change, Key, Span, Told, deletion};
pub use membership::{Member, Mourn, StaysError};
pub use placement::{Arrange, Share, Shares};
pub use samples::Samples;
pub use seen::Heard;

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

/// Takes connections of others.
pub type Host = Box<dyn Fn(TcpStream) + Send + Sync>;

/// Works on the files of a recording while nobody has it open.
///
/// # Errors
/// [`StoreError::Locked`] if somebody has.
pub fn while_closed<T>(dir: &Path, work: impl FnOnce() -> T) -> Result<T, StoreError> {
    let _lock = WriterLock::take(dir)?;
    Ok(work())
}

/// The recorders of a cluster: what all have agreed to remove, each removes by itself.
impl Lend for Arc<dyn Agree> {
    fn borrow(&self, volume: u64) -> Result<Loans, String> {
        Agree::borrow(&**self, volume)
    }
}

impl StoreReader {
    /// Opens the recording of a replica, as [`Self::open`] does. Offloaded volumes are read from the other replicas.
    pub fn open_among(
        dir: impl AsRef<Path>,
        replicator: Option<Arc<dyn Agree>>,
    ) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref(), replicator.map(|it| Arc::new(it) as Arc<dyn Lend>))
    }
}
