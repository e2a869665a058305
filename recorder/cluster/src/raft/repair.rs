//! Damage in the Raft log: distinguishing it from a torn write, and recovering the lost entries.
//!
//! Raft relies on a node never forgetting an entry that it has acknowledged. A node that has forgotten some cuts its log at the
//! damage and enters a new term, so that no leader counts on them any more. It does not campaign, and does not vote for a candidate
//! that may lack them, until a leader of a later term has filled its log.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use tidewire_log::files::{if_exists, sync_dir};
use tidewire_log::{Frame, Scanner, TornWrite};
use tidewire_store::Problem;

use super::applied::AppliedState;
use super::entry::{Entries, LAYOUT};
use super::log::segments;
use super::{LogId, Vote, files};
use crate::ClusterError;
use crate::snapshot::DIR;

/// Exists while the log lacks entries that it had.
const FILE: &str = "repair.json";

/// The files of the log as they were when damage was last found.
const ASIDE: &str = "log.damaged";

const DAMAGED: &str = "an entry of the Raft log is damaged";

/// More entries than can be lost at the end of a log without a trace.
const MAX_UNSEEN_ENTRIES: u64 = 1000;

/// The content of `repair.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Repair {
    /// It ends with the first entry of this term or a later one.
    term: u64,
    /// The last entry before the damage was found, if that is known.
    had: Option<LogId>,
    /// Whether a quorum needs all members. Then the peers have every committed entry.
    is_unanimous: bool,
    /// The state machine may have partly applied the entries up to this one.
    pub ahead: u64,
}

impl Repair {
    /// Whether a candidate with this last entry may be considered.
    pub fn admits(&self, candidate: Option<LogId>) -> bool {
        self.is_unanimous || self.had.is_some() && candidate >= self.had
    }

    /// Whether a log with this last entry is whole again.
    pub fn is_done(&self, last: Option<LogId>) -> bool {
        last.is_some_and(|last| last.leader_id.term >= self.term)
    }

    pub fn finish(dir: &Path) -> std::io::Result<()> {
        fs::remove_file(dir.join(FILE))?;
        sync_dir(dir)
    }
}

/// The result of reading the whole log.
#[derive(Default)]
struct Scan {
    /// Only the first is reported.
    damage: Option<Problem>,
    /// The last readable entry, even after damage.
    last: Option<LogId>,
    /// Whether there may have been entries after it.
    is_end_lost: bool,
    /// Whether entries follow the damage.
    is_followed: bool,
    /// Number of members, by the last membership entry.
    nodes: usize,
    /// The highest index that the log is known to have had.
    reached: u64,
}

/// Reads the Raft log of a recording, if it belongs to a cluster, and returns the first damage. A recorder may run meanwhile.
///
/// ```
/// assert_eq!(tidewire_cluster::verify(tempfile::tempdir()?.path())?, None);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// A file cannot be read.
pub fn verify(recording: impl AsRef<Path>) -> Result<Option<Problem>, ClusterError> {
    let dir = recording.as_ref().join(DIR);
    // A running recorder may have purged or truncated a segment during the scan.
    let first = scan(&dir)?.damage;
    Ok(if first.is_some() { scan(&dir)?.damage } else { None })
}

/// To be called before the log is opened: cuts a damaged one, and returns the repair that is in progress.
pub fn prepare(dir: &Path, node_id: u64) -> Result<Option<Repair>, ClusterError> {
    let before: Option<Repair> = files::read(&dir.join(FILE))?;
    let scan = scan(dir)?;
    let Some(Problem { file, offset, what, .. }) = scan.damage else { return Ok(before) };
    if scan.nodes == 1 && before.is_none() {
        if scan.is_followed {
            return Err(ClusterError::Unrepairable { path: file, offset, what });
        }
        tracing::error!("{}, offset {offset}: {what}; the last writes may be lost", file.display());
        cut(dir, &file, offset).map_err(ClusterError::io(&file))?;
        return Ok(None);
    }
    tracing::error!(
        "{}, offset {offset}: {what}; this recorder gets the entries from the leader, and does not stand for election until then",
        file.display()
    );
    let vote: Option<Vote> = files::read(&dir.join("vote.json"))?;
    let terms = [vote.map(|vote| vote.leader_id.term), scan.last.map(|id| id.leader_id.term)];
    let repair = Repair {
        term: terms.into_iter().flatten().max().unwrap_or(0) + 1,
        had: scan.last.filter(|_| !scan.is_end_lost && before.is_none()),
        is_unanimous: scan.nodes == 2,
        ahead: before.map_or(0, |it| it.ahead).max(scan.reached + MAX_UNSEEN_ENTRIES),
    };
    // IMPORTANT: both are on disk before the evidence goes.
    files::write(&dir.join(FILE), &repair)
        .and_then(|()| files::write(&dir.join("vote.json"), &Vote::new(repair.term, node_id)))
        .and_then(|()| cut(dir, &file, offset))
        .map_err(ClusterError::io(dir))?;
    Ok(Some(repair))
}

/// Truncates the log at an offset of a segment, and sets aside what it had from that segment on.
fn cut(dir: &Path, file: &Path, offset: u64) -> std::io::Result<()> {
    let aside = dir.join(ASIDE);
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
    fs::write(dir.join("committed"), "")?;
    segments(dir).sync().or_else(|_| sync_dir(dir))
}

fn scan(dir: &Path) -> Result<Scan, ClusterError> {
    // Read before the log, which only grows. Damage in these files is reported where they are used.
    let saved = files::read::<AppliedState>(&dir.join(AppliedState::FILE))
        .ok()
        .flatten()
        .unwrap_or_default();
    let committed = files::read::<Option<LogId>>(&dir.join("committed")).ok().flatten().flatten();
    let paths = segments(dir).list().map_err(ClusterError::io(dir))?;
    let purged = files::read::<LogId>(&dir.join("purged.json")).ok().flatten();
    let mut scan = Scan { nodes: saved.members.nodes().count(), ..Scan::default() };
    let mut end = (dir.join("log").join("~"), 0);
    for (number, (_, path)) in paths.iter().enumerate() {
        let Some(bytes) = if_exists(fs::read(path)).map_err(ClusterError::io(path))? else {
            continue;
        };
        let bytes = Bytes::from(bytes);
        let mut scanner = Scanner::new(Entries(&bytes), 0);
        for Frame { offset, skipped, record } in &mut scanner {
            // Opening the log refuses an entry of a newer release.
            let Ok(entry) = record else { return Ok(Scan::default()) };
            if skipped > 0 {
                scan.note(path, offset - skipped, DAMAGED);
            }
            let (index, first) = (entry.log_id.index, purged.map_or(0, |id| id.index + 1));
            if scan.last.map_or(index > first, |last| index != last.index + 1) {
                scan.note(path, offset, &format!("entries before number {index} are missing"));
            }
            if let EntryPayload::Membership(members) = &entry.payload
                && Some(entry.log_id) > saved.applied
            {
                scan.nodes = members.nodes().count();
            }
            (scan.last, scan.is_end_lost) = (Some(entry.log_id), false);
            scan.is_followed = scan.damage.is_some();
        }
        let (at, is_last) = (scanner.end(), number + 1 == paths.len());
        if at < bytes.len() && !(is_last && LAYOUT.is_torn(&bytes, at, TornWrite::Strict)) {
            scan.note(path, at, DAMAGED);
            scan.is_end_lost = true;
        }
        end = (path.clone(), at);
    }
    let known = committed.max(saved.applied);
    scan.reached = known.max(scan.last).map_or(0, |id| id.index);
    if known > scan.last.max(purged) {
        scan.note(
            &end.0,
            end.1,
            &format!("the Raft log ends before the committed entry {}", scan.reached),
        );
        scan.is_end_lost = true;
    }
    Ok(scan)
}

impl Scan {
    fn note(&mut self, file: &Path, offset: usize, what: &str) {
        let remedy = "restart this recorder: it repairs its log from the leader".to_owned();
        let (file, offset, what) = (file.to_owned(), offset as u64, what.to_owned());
        self.damage.get_or_insert(Problem { file, offset, what, remedy });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunks::Chunks;
    use crate::raft::{Entry, entry, log::Log};

    #[test]
    fn every_cut_is_a_torn_write_and_every_flipped_byte_is_damage() {
        let (dir, mut out, mut bytes) =
            (tempfile::tempdir().unwrap(), Chunks::default(), Vec::new());
        for index in 0..3 {
            let log_id = LogId { index, ..LogId::default() };
            entry::put(&mut out, &Entry { log_id, payload: EntryPayload::Blank });
        }
        out.write(&mut bytes).unwrap();
        let (dir, each) = (dir.path(), bytes.len() / 3);
        let (last, path) = (|| Log::open(dir, 0).unwrap().last(), segments(dir).path(0));
        assert_eq!(last(), None);
        for at in 0..bytes.len() {
            fs::write(&path, &bytes[..at]).unwrap();
            assert_eq!(scan(dir).unwrap().damage, None, "cut at {at}");
            assert_eq!(last().map_or(0, |id| id.index + 1), (at / each) as u64);
            fs::write(&path, [&bytes[..at], &[!bytes[at]], &bytes[at + 1..]].concat()).unwrap();
            let Scan { damage, is_followed, .. } = scan(dir).unwrap();
            assert_eq!(damage.map(|it| it.offset), Some((at - at % each) as u64), "byte {at}");
            assert_eq!(is_followed, at < 2 * each);
        }
    }
}
