//! Copies the rows and samples that this group loses in a move to their new owners.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_store::StoreError;
use tidewire_store::replication::Change;
use tidewire_store::replication::shards::{GroupId, Moved, ShardMap};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::command::{CommandHeader, Fence};
use crate::error::text;
use crate::proposer::Proposer;
use crate::raft::idempotency::IdempotencyKeys;
use crate::rpc::GroupResponse;

/// How long a recorder may take to apply the map that begins the move.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// So many keys make a command of about a megabyte.
const KEYS_PER_COMMAND: usize = 2000;

/// The version of the map of the last copy, and its result once it has ended.
pub type CopyTask = Mutex<(u64, Option<Result<(), String>>)>;

impl Proposer {
    pub(super) async fn poll_copy(self: &Arc<Self>, version: u64, starts: bool) -> GroupResponse {
        if starts {
            let until = Instant::now() + APPLY_TIMEOUT;
            let applied = || self.share.get().filter(|(_, map)| map.version >= version);
            while applied().is_none() && Instant::now() < until {
                sleep(Duration::from_millis(5)).await;
            }
            let Some((own, map)) = applied().filter(|(_, map)| map.version == version) else {
                return GroupResponse::Refused("it has another version of the shard map".into());
            };
            *self.groups.copy.lock() = (version, None);
            let proposer = self.clone();
            spawn_blocking(move || {
                let result = proposer.copy(&map, own).map_err(text);
                let mut task = proposer.groups.copy.lock();
                if task.0 == version {
                    task.1 = Some(result);
                }
            });
        }
        match &*self.groups.copy.lock() {
            (other, _) if *other != version => GroupResponse::Refused("it has restarted".into()),
            (_, None) => GroupResponse::Pending,
            (_, Some(Ok(()))) => GroupResponse::Done,
            (_, Some(Err(what))) => GroupResponse::Refused(what.clone()),
        }
    }

    fn copy(self: &Arc<Self>, map: &ShardMap, own: GroupId) -> Result<(), StoreError> {
        self.copy_keys(map, own)?;
        self.open_store()?.export_moved(map, own, &mut |group, moved| {
            let mut head = CommandHeader::default();
            let mut payload = Vec::new();
            match moved {
                Moved::Topic(meta) => head.change = Some(Change::Topic { meta }),
                Moved::Marks(marks) => head.marks = Some(marks),
                Moved::Rows(rows) => payload = rows,
                Moved::Samples(samples) => (head.samples, payload) = (true, samples),
            }
            self.send_moved(map, group, head, payload)
        })
    }

    /// Sends the Idempotency-Keys of the rows that move. They need no purge if the move is aborted: their rows are stored either way.
    fn copy_keys(self: &Arc<Self>, map: &ShardMap, own: GroupId) -> Result<(), StoreError> {
        for (times, from, to) in map.moves() {
            let [gains, losses] = to.gains_and_losses(from);
            if !losses.contains(&own) {
                continue;
            }
            let keys = IdempotencyKeys::export(&*self.open_store()?, &times, own)?;
            for group in gains.into_iter().filter(|group| *group != own) {
                for some in keys.chunks(KEYS_PER_COMMAND) {
                    let head = CommandHeader { moved_keys: some.to_vec(), ..Default::default() };
                    self.send_moved(map, group, head, Vec::new())?;
                }
            }
        }
        Ok(())
    }

    fn send_moved(
        self: &Arc<Self>,
        map: &ShardMap,
        group: GroupId,
        head: CommandHeader,
        payload: Vec<u8>,
    ) -> Result<(), StoreError> {
        let head = CommandHeader { fence: Fence::at(group, map), moved: true, ..head };
        if self.propose(head, payload)?.stale {
            return Err(StoreError::Alone { what: "the move was aborted".into() });
        }
        Ok(())
    }
}
