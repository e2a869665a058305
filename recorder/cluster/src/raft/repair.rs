//! Damage in the Raft log: distinguishing it from a torn write, and recovering the lost entries.
//!
//! Raft relies on a node never forgetting an entry that it has acknowledged. A node that has
//! forgotten some cuts its log at the damage and enters a new term, so that no leader counts on
//! them any more. It does not campaign, and does not vote for a candidate that may lack them, until
//! a leader of a later term has filled its log.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use tidewire_log::files::{if_exists, sync_dir};
use tidewire_log::{Frame, Scanner, TornWrite};
use tidewire_store::Problem;

use super::applied::AppliedState;
use super::entry::{LAYOUT, SegmentEntries};
use super::files::{self, CLUSTER_DIR, COMMITTED_FILE, LOG_DIR, PURGED_FILE, VOTE_FILE};
use super::log::segments;
use super::{Entry, LogId, Vote};
use crate::ClusterError;

/// Exists while the log lacks entries that it had.
const REPAIR_FILE: &str = "repair.json";

/// The files of the log as they were when damage was last found.
const DAMAGED_LOG_DIR: &str = "log.damaged";

const DAMAGED: &str = "an entry of the Raft log is damaged";

/// More entries than can be lost at the end of a log without a trace.
const MAX_UNSEEN_ENTRIES: u64 = 1000;

/// The content of `repair.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Repair {
    /// The repair ends with the first entry of this term or a later one.
    term: u64,
    /// The last entry before the damage was found, if that is known.
    had: Option<LogId>,
    /// Whether a quorum needs all members. Then the peers have every committed entry.
    is_unanimous: bool,
    /// The state machine may have partly applied the entries up to this one.
    pub ahead: u64,
}

impl Repair {
    /// Whether this recorder may vote for a candidate with this last entry.
    pub fn admits(&self, candidate: Option<LogId>) -> bool {
        self.is_unanimous || (self.had.is_some() && candidate >= self.had)
    }

    /// Whether a log with this last entry is whole again.
    pub fn is_done(&self, last: Option<LogId>) -> bool {
        last.is_some_and(|last| last.leader_id.term >= self.term)
    }

    /// Notes on disk that the repair is over.
    pub fn finish(dir: &Path) -> std::io::Result<()> {
        fs::remove_file(dir.join(REPAIR_FILE))?;
        sync_dir(dir)
    }
}

/// The result of reading the whole log.
#[derive(Default)]
struct LogScan {
    /// The first damage that was found.
    damage: Option<Problem>,
    /// The last readable entry, even after damage.
    last: Option<LogId>,
    /// Whether there may have been entries after it.
    is_end_lost: bool,
    has_entries_after_damage: bool,
    /// The number of members, by the last membership entry.
    member_count: usize,
    /// The highest index that the log is known to have had.
    highest_index: u64,
}

/// Reads the Raft log of a recording, if it belongs to a cluster, and returns the first damage. A
/// recorder may run meanwhile.
///
/// ```
/// assert_eq!(tidewire_cluster::verify(tempfile::tempdir()?.path())?, None);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// A file cannot be read.
pub fn verify(recording: impl AsRef<Path>) -> Result<Option<Problem>, ClusterError> {
    let dir = recording.as_ref().join(CLUSTER_DIR);
    if scan(&dir)?.damage.is_none() {
        return Ok(None);
    }
    // A running recorder may have purged or truncated a segment during the first scan.
    Ok(scan(&dir)?.damage)
}

/// Cuts a damaged log, and returns the repair that is in progress. Call it before opening the log.
pub fn prepare(dir: &Path, node_id: u64) -> Result<Option<Repair>, ClusterError> {
    let earlier_repair: Option<Repair> = files::read(&dir.join(REPAIR_FILE))?;
    let scan = scan(dir)?;
    let Some(Problem { file, offset, what, .. }) = scan.damage else { return Ok(earlier_repair) };

    // A single recorder has no peer to repair from. It goes on only if the damage is at the very
    // end.
    if scan.member_count == 1 && earlier_repair.is_none() {
        if scan.has_entries_after_damage {
            return Err(ClusterError::Unrepairable { path: file, offset, what });
        }
        tracing::error!("{}, offset {offset}: {what}; the last writes may be lost", file.display());
        cut(dir, &file, offset).map_err(ClusterError::io(&file))?;
        return Ok(None);
    }

    tracing::error!(
        "{}, offset {offset}: {what}; this recorder gets the entries from the leader, and does not \
         stand for election until then",
        file.display()
    );
    let vote: Option<Vote> = files::read(&dir.join(VOTE_FILE))?;
    let terms = [vote.map(|vote| vote.leader_id.term), scan.last.map(|id| id.leader_id.term)];
    // The log of an unfinished repair was incomplete already.
    let is_end_known = !scan.is_end_lost && earlier_repair.is_none();
    let earlier_ahead = earlier_repair.map_or(0, |repair| repair.ahead);
    let repair = Repair {
        term: terms.into_iter().flatten().max().unwrap_or(0) + 1,
        had: if is_end_known { scan.last } else { None },
        is_unanimous: scan.member_count == 2,
        ahead: earlier_ahead.max(scan.highest_index + MAX_UNSEEN_ENTRIES),
    };

    // IMPORTANT: the repair and the new term are on disk before the cut removes the evidence.
    files::write(&dir.join(REPAIR_FILE), &repair).map_err(ClusterError::io(dir))?;
    let new_vote = Vote::new(repair.term, node_id);
    files::write(&dir.join(VOTE_FILE), &new_vote).map_err(ClusterError::io(dir))?;
    cut(dir, &file, offset).map_err(ClusterError::io(dir))?;
    Ok(Some(repair))
}

/// Truncates the log at an offset of a segment, and sets aside what it had from that segment on.
fn cut(dir: &Path, file: &Path, offset: u64) -> std::io::Result<()> {
    let aside = dir.join(DAMAGED_LOG_DIR);
    let _ = fs::remove_dir_all(&aside);
    fs::create_dir(&aside)?;

    for (_, path) in segments(dir).list()?.into_iter().rev().filter(|(_, path)| path >= file) {
        let kept = aside.join(path.file_name().unwrap_or_default());
        if path == file && offset > 0 {
            fs::copy(&path, kept)?;
            tidewire_log::truncate(&path, offset)?;
        } else {
            fs::rename(&path, kept)?;
        }
    }

    fs::write(dir.join(COMMITTED_FILE), "")?;
    // The log's folder may be missing altogether.
    segments(dir).sync().or_else(|_| sync_dir(dir))
}

fn scan(dir: &Path) -> Result<LogScan, ClusterError> {
    // These files are read before the log, which only grows. Damage in them is reported where they
    // are used.
    let saved: AppliedState =
        files::read_if_intact(&dir.join(AppliedState::FILE)).unwrap_or_default();
    let committed = files::read_if_intact::<Option<LogId>>(&dir.join(COMMITTED_FILE)).flatten();
    let paths = segments(dir).list().map_err(ClusterError::io(dir))?;
    let purged = files::read_if_intact::<LogId>(&dir.join(PURGED_FILE));

    let mut scan = LogScan { member_count: saved.members.nodes().count(), ..LogScan::default() };
    // A log without segments ends in this made-up file, whose name sorts after that of any segment.
    let mut end_file = dir.join(LOG_DIR).join("~");
    let mut end_offset = 0;
    for (number, (_, path)) in paths.iter().enumerate() {
        let Some(bytes) = if_exists(fs::read(path)).map_err(ClusterError::io(path))? else {
            continue;
        };
        let bytes = Bytes::from(bytes);
        let mut scanner = Scanner::new(SegmentEntries(&bytes), 0);
        for Frame { offset, skipped, record } in &mut scanner {
            // Opening the log refuses an entry of a newer release.
            let Ok(entry) = record else { return Ok(LogScan::default()) };
            if skipped > 0 {
                scan.note_damage(path, offset - skipped, DAMAGED);
            }
            let index = entry.log_id.index;
            if scan.has_gap_before(index, purged) {
                scan.note_damage(
                    path,
                    offset,
                    &format!("entries before number {index} are missing"),
                );
            }
            scan.note_entry(&entry, saved.applied);
        }

        end_file = path.clone();
        end_offset = scanner.end();
        if end_offset < bytes.len() {
            // A crash can tear only the last write, which was never acknowledged.
            let is_last = number + 1 == paths.len();
            let is_torn = is_last && LAYOUT.is_torn(&bytes, end_offset, TornWrite::Strict);
            if !is_torn {
                scan.note_damage(path, end_offset, DAMAGED);
                scan.is_end_lost = true;
            }
        }
    }

    let last_committed = committed.max(saved.applied);
    scan.highest_index = last_committed.max(scan.last).map_or(0, |id| id.index);
    if last_committed > scan.last.max(purged) {
        let what = format!("the Raft log ends before the committed entry {}", scan.highest_index);
        scan.note_damage(&end_file, end_offset, &what);
        scan.is_end_lost = true;
    }
    Ok(scan)
}

impl LogScan {
    fn has_gap_before(&self, index: u64, purged: Option<LogId>) -> bool {
        match self.last {
            Some(last) => index != last.index + 1,
            // The first segment may begin with purged entries.
            None => index > purged.map_or(0, |id| id.index + 1),
        }
    }

    /// Notes an intact entry. The membership up to `applied` is known already.
    fn note_entry(&mut self, entry: &Entry, applied: Option<LogId>) {
        if let EntryPayload::Membership(members) = &entry.payload
            && Some(entry.log_id) > applied
        {
            self.member_count = members.nodes().count();
        }
        self.last = Some(entry.log_id);
        self.is_end_lost = false;
        self.has_entries_after_damage = self.damage.is_some();
    }

    fn note_damage(&mut self, file: &Path, offset: usize, what: &str) {
        self.damage.get_or_insert(Problem {
            file: file.to_owned(),
            offset: offset as u64,
            what: what.to_owned(),
            remedy: "restart this recorder: it repairs its log from the leader".to_owned(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunks::Chunks;
    use crate::raft::{Entry, entry, log::RaftLog};

    #[test]
    fn every_cut_is_a_torn_write_and_every_flipped_byte_is_damage() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let mut out = Chunks::default();
        for index in 0..3 {
            let log_id = LogId { index, ..LogId::default() };
            entry::encode_into(&mut out, &Entry { log_id, payload: EntryPayload::Blank });
        }
        let mut bytes = Vec::new();
        out.write(&mut bytes).unwrap();
        let entry_bytes = bytes.len() / 3;
        let path = segments(dir).path(0);
        let last = || RaftLog::open(dir, 0).unwrap().last();

        assert_eq!(last(), None);
        for at in 0..bytes.len() {
            fs::write(&path, &bytes[..at]).unwrap();
            assert_eq!(scan(dir).unwrap().damage, None, "cut at {at}");
            assert_eq!(last().map_or(0, |id| id.index + 1), (at / entry_bytes) as u64);
            fs::write(&path, [&bytes[..at], &[!bytes[at]], &bytes[at + 1..]].concat()).unwrap();
            let LogScan { damage, has_entries_after_damage, .. } = scan(dir).unwrap();
            assert_eq!(
                damage.map(|problem| problem.offset),
                Some((at - at % entry_bytes) as u64),
                "byte {at}"
            );
            assert_eq!(has_entries_after_damage, at < 2 * entry_bytes);
        }
    }
}
