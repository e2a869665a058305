//! Copies the rows and samples that this group loses in a move to their new owners.
//!
//! A *move* is a change of owners that is under way. The coordinator starts the copy on one
//! recorder and polls it, naming it by the version of the shard map that began the move. The rows
//! go through the new owners' logs under that same version, so any change of the map ends the copy.

use std::sync::Arc;
use std::time::Duration;

use tidewire_store::StoreError;
use tidewire_store::replication::Change;
use tidewire_store::replication::shards::{GroupId, Moved, ShardMap};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::command::{CommandHeader, Fence};
use crate::raft::idempotency::IdempotencyKeys;
use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::GroupResponse;

/// How long a recorder may take to apply the map that begins the move.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);
const APPLY_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// So many keys make a command of about a megabyte.
const KEYS_PER_COMMAND: usize = 2000;

/// The last copy that this recorder has started.
#[derive(Default)]
pub struct CopyTask {
    map_version: u64,
    /// This is `None` while the copy runs.
    result: Option<Result<(), StoreError>>,
}

impl Recorder {
    /// Reports on the copy for a version of the map. With `starts`, it begins that copy first.
    pub(super) async fn poll_copy(self: &Arc<Self>, version: u64, starts: bool) -> GroupResponse {
        if starts {
            let Some(route) = self.await_map_version(version).await else {
                return GroupResponse::Refused("it has another version of the shard map".into());
            };
            self.start_copy(route);
        }

        let task = self.shard_state.copy.lock();
        if task.map_version != version {
            return GroupResponse::Refused("it has restarted".into());
        }
        match &task.result {
            None => GroupResponse::Pending,
            Some(Ok(())) => GroupResponse::Done,
            Some(Err(error)) => GroupResponse::Refused(error.to_string()),
        }
    }

    /// Waits until a version of the map is applied. Returns `None` if it is not in time, or a later
    /// one is.
    async fn await_map_version(&self, version: u64) -> Option<Route> {
        let deadline = Instant::now() + APPLY_TIMEOUT;
        let lags = || self.share.get().is_none_or(|route| route.map.version < version);
        while lags() && Instant::now() < deadline {
            sleep(APPLY_POLL_INTERVAL).await;
        }
        self.share.get().filter(|route| route.map.version == version)
    }

    fn start_copy(self: &Arc<Self>, Route { own_group, map }: Route) {
        *self.shard_state.copy.lock() = CopyTask { map_version: map.version, result: None };
        let recorder = self.clone();
        spawn_blocking(move || {
            let result = recorder.copy(&map, own_group);
            let mut task = recorder.shard_state.copy.lock();
            // The copy of a later move may have begun meanwhile.
            if task.map_version == map.version {
                task.result = Some(result);
            }
        });
    }

    fn copy(self: &Arc<Self>, map: &ShardMap, own_group: GroupId) -> Result<(), StoreError> {
        self.copy_keys(map, own_group)?;
        self.open_store()?.export_moved(map, own_group, &mut |group, moved| {
            let mut header = CommandHeader::default();
            let mut payload = Vec::new();
            match moved {
                Moved::Topic(meta) => header.change = Some(Change::Topic { meta }),
                Moved::Marks(marks) => header.marks = Some(marks),
                Moved::Rows(rows) => payload = rows,
                Moved::Samples(samples) => {
                    header.samples = true;
                    payload = samples;
                }
            }
            self.send_moved(map, group, header, payload)
        })
    }

    /// Sends the Idempotency-Keys of the rows that move. They need no purge if the move is aborted:
    /// their rows are stored either way.
    fn copy_keys(self: &Arc<Self>, map: &ShardMap, own_group: GroupId) -> Result<(), StoreError> {
        for (times, from, to) in map.moves() {
            let [gains, losses] = to.gains_and_losses(from);
            if !losses.contains(&own_group) {
                continue;
            }
            let keys = IdempotencyKeys::export(&*self.open_store()?, &times, own_group)?;
            for group in gains.into_iter().filter(|group| *group != own_group) {
                for chunk in keys.chunks(KEYS_PER_COMMAND) {
                    let header = CommandHeader { moved_keys: chunk.to_vec(), ..Default::default() };
                    self.send_moved(map, group, header, Vec::new())?;
                }
            }
        }
        Ok(())
    }

    fn send_moved(
        self: &Arc<Self>,
        map: &ShardMap,
        group: GroupId,
        header: CommandHeader,
        payload: Vec<u8>,
    ) -> Result<(), StoreError> {
        let header = CommandHeader { fence: Fence::at_version(group, map), moved: true, ..header };
        if self.propose(header, payload)?.stale {
            return Err(StoreError::Alone { what: "the move was aborted".into() });
        }
        Ok(())
    }
}
