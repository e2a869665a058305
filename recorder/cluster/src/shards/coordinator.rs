//! The coordinator: the leader of the first group gives the other groups their slots.
//!
//! A *slot* is a bucket of hashed series, and the shard map has an owner for each slot and time.
//! This task compares the map with what the groups and settings call for. [`plan`] computes the
//! next *move*, a change of owners for a range of times, and this file carries it out.
//!
//! A move has three steps, each after all groups concerned have the one before: the map freezes the
//! rows that change their owner, the old owners copy them, and the map switches the owners. Any
//! other change of the map aborts the move.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_store::replication::shards::{GroupId, Move, ShardMap, Sharding};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::GroupError;
use super::link::{GroupLink, Recipient};
use super::plan::{self, Boundaries, Extent, PostponedUntil};
use crate::command::CommandHeader;
use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse, Request, Response};

const TICK: Duration = Duration::from_millis(100);

/// How often any other recorder checks whether it has become the coordinator.
const IDLE_TICK: Duration = TICK.saturating_mul(5);

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Writes and deletions that waited for a step get this long before the next one.
const STEP_PAUSE: Duration = Duration::from_millis(200);

/// A copy is polled again after this fraction of its time so far, but not sooner than the interval
/// below, nor later than [`RETRY_DELAY`].
const COPY_POLL_FRACTION: u32 = 20;
const COPY_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What the coordinator remembers between ticks, so that it need not ask the groups at each.
#[derive(Default)]
struct CoordinatorProgress {
    /// The version of the map that all groups have.
    synced_version: u64,
    /// The last inputs that needed no step.
    settled: Option<PlanInputs>,
    postponed: Option<PostponedMove>,
}

#[derive(PartialEq)]
struct PlanInputs {
    map_version: u64,
    sharding: Option<Sharding>,
    /// The lengths of the rollups' windows, in ns.
    windows: Vec<i64>,
}

/// A move waits until a time, as long as the map has this version.
struct PostponedMove {
    map_version: u64,
    until: i64,
}

/// Runs on every recorder, and is idle unless that is the coordinator.
pub async fn run(recorder: Arc<Recorder>) {
    let mut progress = CoordinatorProgress::default();
    loop {
        let Some(map) = recorder.coordinated_map() else {
            sleep(IDLE_TICK).await;
            continue;
        };

        let problem =
            recorder.advance(&map, &mut progress).await.err().map(|error| error.to_string());
        let previous = std::mem::replace(
            &mut *recorder.shard_state.coordinator_problem.lock(),
            problem.clone(),
        );
        if previous.is_none()
            && let Some(problem) = &problem
        {
            tracing::warn!("the shard map waits: {problem}");
        }
        sleep(if problem.is_some() { RETRY_DELAY } else { TICK }).await;
    }
}

impl Recorder {
    /// The shard map, if this recorder is the coordinator.
    pub(super) fn coordinated_map(&self) -> Option<Arc<ShardMap>> {
        let Route { own_group, map } = self.share.get()?;
        let is_newest = self.link.learn_map(map.clone()).version == map.version;
        (is_newest && map.coordinator() == own_group && self.is_leader()).then_some(map)
    }

    /// Commits the successor of a map in this group's log. `None` if the map has another successor
    /// already.
    pub(super) async fn commit_map(
        &self,
        mut map: ShardMap,
    ) -> Result<Option<Arc<ShardMap>>, GroupError> {
        map.version += 1;
        // The group that commits the first map has the id 0.
        let own_group = self.share.group().unwrap_or(0);
        let applied = self.submit(CommandHeader::of_map(&map, own_group), Vec::new()).await?;
        if applied.stale {
            return Ok(None);
        }

        let map = Arc::new(map);
        self.link.learn_map(map.clone());
        Ok(Some(map))
    }

    /// Takes one step towards the map that the groups and settings call for.
    async fn advance(
        self: &Arc<Self>,
        map: &ShardMap,
        progress: &mut CoordinatorProgress,
    ) -> Result<(), GroupError> {
        if map.moving.is_some() {
            // The move has failed, or an earlier leader began it, so it is aborted.
            return self.commit_map(ShardMap { moving: None, ..map.clone() }).await.map(drop);
        }
        self.finish_own_statements(map).await?;
        if progress.synced_version != map.version {
            // IMPORTANT: a group purges by the last move that it has seen, so it must see the end
            // of each.
            self.link.sync_all(map).await?;
            progress.synced_version = map.version;
        }

        let sharding = self.shard_state.wanted_sharding();
        let store = self.open_store()?;
        let now = store.now();
        let windows = store.rollups().iter().map(|rollup| rollup.every).collect();
        drop(store);
        let inputs = PlanInputs { map_version: map.version, sharding, windows };
        if progress.settled.as_ref() == Some(&inputs) {
            return Ok(());
        }

        // The owners of new rows come first, then the captors of samples, and stored rows last.
        if let Some(to) = plan::wanted(map, inputs.sharding.clone()) {
            let extents = self.extents(map.ids()).await?;
            let boundaries = Boundaries::for_new_rows(to.sharding.period, &inputs.windows);
            return self.carry_out(map, plan::move_future(to, &extents, now, boundaries)).await;
        }
        if let Some(captors) = plan::captors(map, now) {
            return self.commit_map(ShardMap { captors, ..map.clone() }).await.map(drop);
        }
        self.move_stored_rows(map, inputs, now, progress).await
    }

    /// Aligns a change of owners with a new rollup, or else takes the next step of a drain. If
    /// neither is needed, the map is settled.
    async fn move_stored_rows(
        self: &Arc<Self>,
        map: &ShardMap,
        inputs: PlanInputs,
        now: i64,
        progress: &mut CoordinatorProgress,
    ) -> Result<(), GroupError> {
        let alignment = plan::align(map, &inputs.windows);
        let draining = plan::draining(map);
        if alignment.is_none() && draining.is_empty() {
            progress.settled = Some(inputs);
            return Ok(());
        }

        let task = if alignment.is_some() { "the move for a new rollup" } else { "the drain" };
        let planned = if let Some(postponed) = &progress.postponed
            && postponed.map_version == map.version
            && now < postponed.until
        {
            Err(PostponedUntil(postponed.until))
        } else if let Some(step) = alignment {
            plan::unless_open(step, &self.extents(map.ids()).await?, now)
        } else {
            let period = map.owners.at(i64::MAX).sharding.period;
            let boundaries = Boundaries::for_stored_rows(period, &inputs.windows);
            plan::drain_step(map, &self.extents(draining).await?, now, boundaries)
        };

        match planned {
            Ok(step) => {
                progress.postponed = None;
                self.carry_out(map, step).await?;
                sleep(STEP_PAUSE).await;
                Ok(())
            }
            Err(PostponedUntil(until)) => {
                progress.postponed = Some(PostponedMove { map_version: map.version, until });
                let time = jiff::Timestamp::from_nanosecond(until.into()).unwrap_or_default();
                Err(GroupError::Postponed { task, time })
            }
        }
    }

    /// Asks some groups for the time ranges and row counts of their files.
    async fn extents(&self, groups: Vec<GroupId>) -> Result<Vec<Extent>, GroupError> {
        let ask = |link: Arc<GroupLink>, group| async move {
            link.ask(group, Recipient::Leader, GroupRequest::Extents).await
        };
        let mut extents = Vec::new();
        for response in self.link.in_parallel(groups, ask).await {
            match response? {
                GroupResponse::Extents(files) => {
                    for (first, last, rows) in files {
                        extents.push(Extent { first, last, rows });
                    }
                }
                other => return Err(GroupError::Response(other.into_error())),
            }
        }
        Ok(extents)
    }

    /// Runs the three steps of a move. If the copy fails, the last one keeps the old owners.
    async fn carry_out(self: &Arc<Self>, map: &ShardMap, step: Move) -> Result<(), GroupError> {
        let frozen = ShardMap { moving: Some(step), ..map.clone() };
        let Some(frozen) = self.commit_map(frozen).await? else { return Ok(()) };

        let copied = self.copy_all(&frozen).await;

        let mut next = ShardMap::clone(&frozen);
        match copied {
            Ok(()) => next.finish_move(),
            Err(_) => next.moving = None,
        }
        // A change that came in between has aborted the move, which is no failure.
        let Some(next) = self.commit_map(next).await? else { return Ok(()) };
        let synced = self.link.sync_all(&next).await;
        copied?;
        Ok(synced?)
    }

    /// Passes on the statements that have reached only some groups.
    async fn finish_own_statements(self: &Arc<Self>, map: &ShardMap) -> Result<(), GroupError> {
        let unfinished = self.corrections.lock().tickets.unfinished.clone();
        if unfinished.is_empty() {
            return Ok(());
        }
        let (recorder, map) = (self.clone(), map.clone());
        Ok(spawn_blocking(move || recorder.finish_statements(&map, &unfinished)).await??)
    }

    async fn copy_all(self: &Arc<Self>, map: &ShardMap) -> Result<(), GroupError> {
        // IMPORTANT: a statement may have come just before the map that froze the rows. They must
        // not be copied without it, or get it twice.
        self.finish_own_statements(map).await?;
        self.link.sync_all(map).await?;

        let mut losing_groups = BTreeSet::new();
        for (_, from, to) in map.moves() {
            let [_, losses] = to.gains_and_losses(from);
            losing_groups.extend(losses);
        }
        let results = self
            .link
            .in_parallel(losing_groups, |link, group| copy(link, group, map.version))
            .await;
        results.into_iter().collect()
    }
}

/// Has one recorder of a group copy the rows that the group loses. A second attempt would send
/// samples twice.
async fn copy(link: Arc<GroupLink>, group: GroupId, version: u64) -> Result<(), GroupError> {
    let failed = |what: String| GroupError::from(link.unavailable(group, what));
    let address = link.leader(group).ok_or_else(|| failed("it has no leader".into()))?;

    let began = Instant::now();
    let mut starts = true;
    loop {
        let request = GroupRequest::Copy { version, starts }.into();
        let request = Request::Group { group: Some(group), request };
        match link.call(&address, request, Bytes::new()).await {
            Ok(Response::Group(response)) => match *response {
                GroupResponse::Done => return Ok(()),
                GroupResponse::Pending => {}
                other => {
                    return Err(GroupError::CopyFailed { address, reason: other.into_error() });
                }
            },
            other => return Err(failed(format!("{address}: {}", Response::error_text(other)))),
        }
        starts = false;
        sleep((began.elapsed() / COPY_POLL_FRACTION).clamp(COPY_POLL_INTERVAL, RETRY_DELAY)).await;
    }
}
