//! The coordinator: the leader of the first group gives the other groups their slots.
//!
//! A move has three steps, each after all groups concerned have the one before: the map freezes the rows that change their owner,
//! the old owners copy them, and the map switches the owners. Any other change of the map aborts the move.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_store::replication::shards::{GroupId, Move, ShardMap, Sharding};
use tokio::time::{Instant, sleep};

use super::link::{Link, Target};
use super::plan::{self, Boundaries, Extent};
use crate::command::CommandHeader;
use crate::error::text;
use crate::proposer::Proposer;
use crate::rpc::{GroupRequest, GroupResponse, Request, Response};

const TICK: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Writes and deletions that waited for a step get this long before the next one.
const STEP_PAUSE: Duration = Duration::from_millis(200);
const COPY_POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Default)]
struct Progress {
    /// The version that all groups have.
    synced: u64,
    /// The version, the settings and the rollup windows that needed no step.
    settled: Option<(u64, Option<Sharding>, Vec<i64>)>,
    /// A move waits for this time, as long as the map has this version.
    waits: Option<(u64, i64)>,
}

pub async fn run(proposer: Arc<Proposer>) {
    let mut progress = Progress::default();
    loop {
        let Some(map) = proposer.coordinated_map() else {
            sleep(5 * TICK).await;
            continue;
        };
        let problem = proposer.advance(&map, &mut progress).await.err();
        let before = std::mem::replace(&mut *proposer.groups.problem.lock(), problem.clone());
        if let Some(problem) = problem.as_ref().filter(|_| before.is_none()) {
            tracing::warn!("the shard map waits: {problem}");
        }
        sleep(if problem.is_some() { RETRY_DELAY } else { TICK }).await;
    }
}

impl Proposer {
    /// The shard map, if this recorder is the coordinator.
    pub(super) fn coordinated_map(&self) -> Option<Arc<ShardMap>> {
        let (own, map) = self.share.get()?;
        let is_newest = self.link.learn(map.clone()).version == map.version;
        (is_newest && map.coordinator() == own && self.is_leader()).then_some(map)
    }

    /// Commits the successor of a map in this group's log. `None` if the map has another successor already.
    pub(super) async fn commit_map(
        &self,
        mut map: ShardMap,
    ) -> Result<Option<Arc<ShardMap>>, String> {
        map.version += 1;
        let own = self.share.get().map_or(0, |(own, _)| own);
        let done = self.submit(CommandHeader::of_map(&map, own), Vec::new()).await.map_err(text)?;
        let map = Arc::new(map);
        Ok((!done.stale).then(|| self.link.learn(map.clone())).map(|_| map))
    }

    /// Takes one step towards the map that the groups and settings call for.
    async fn advance(
        self: &Arc<Self>,
        map: &ShardMap,
        progress: &mut Progress,
    ) -> Result<(), String> {
        if map.moving.is_some() {
            // It has failed, or an earlier leader began it.
            return self.commit_map(ShardMap { moving: None, ..map.clone() }).await.map(drop);
        }
        if progress.synced != map.version {
            // IMPORTANT: a group purges by the last move that it has seen, so it must see the end of each.
            self.link.sync_all(map).await.map_err(text)?;
            progress.synced = map.version;
        }
        let sharding = self.groups.sharding.as_ref().and_then(|wanted| wanted());
        let store = self.open_store().map_err(text)?;
        let (now, windows): (_, Vec<i64>) =
            (store.now(), store.rollups().iter().map(|it| it.every).collect());
        drop(store);
        let state = Some((map.version, sharding.clone(), windows.clone()));
        if progress.settled == state {
            return Ok(());
        }
        if let Some(to) = plan::wanted(map, sharding) {
            let extents = self.extents(map.ids()).await?;
            let boundaries = Boundaries::for_new_rows(to.sharding.period, &windows);
            return self.carry_out(map, plan::move_future(to, &extents, now, boundaries)).await;
        }
        if let Some(captors) = plan::captors(map, now) {
            return self.commit_map(ShardMap { captors, ..map.clone() }).await.map(drop);
        }
        let (unaligned, draining) = (plan::align(map, &windows), plan::draining(map));
        if unaligned.is_none() && draining.is_empty() {
            progress.settled = state;
            return Ok(());
        }
        let task = if unaligned.is_some() { "the move for a new rollup" } else { "the drain" };
        let step = match (progress.waits, unaligned) {
            (Some((version, until)), _) if version == map.version && now < until => Err(until),
            (_, Some(step)) => plan::unless_open(step, &self.extents(map.ids()).await?, now),
            _ => {
                let period = map.owners.at(i64::MAX).sharding.period;
                let boundaries = Boundaries::for_stored_rows(period, &windows);
                plan::drain_step(map, &self.extents(draining).await?, now, boundaries)
            }
        };
        progress.waits = step.as_ref().err().map(|until| (map.version, *until));
        let waits = |until: i64| {
            let time = jiff::Timestamp::from_nanosecond(until.into()).unwrap_or_default();
            format!("{task} continues after the current period, at {time}")
        };
        self.carry_out(map, step.map_err(waits)?).await?;
        sleep(STEP_PAUSE).await;
        Ok(())
    }

    async fn extents(&self, groups: Vec<GroupId>) -> Result<Vec<Extent>, String> {
        let ask = |link: Arc<Link>, group| async move {
            link.ask(group, Target::Leader, GroupRequest::Extents).await
        };
        let mut all = Vec::new();
        for response in self.link.each(groups, ask).await {
            match response.map_err(text)? {
                GroupResponse::Extents(extents) => all.extend(extents),
                other => return Err(other.into_error()),
            }
        }
        Ok(all)
    }

    async fn carry_out(self: &Arc<Self>, map: &ShardMap, step: Move) -> Result<(), String> {
        let Some(map) = self.commit_map(ShardMap { moving: Some(step), ..map.clone() }).await?
        else {
            return Ok(());
        };
        let mut next = ShardMap::clone(&map);
        let copied = self.copy_all(&map).await;
        match copied {
            Ok(()) => next.finish_move(),
            Err(_) => next.moving = None,
        }
        // A change that came in between has aborted the move, which is no failure.
        let Some(next) = self.commit_map(next).await? else { return Ok(()) };
        copied.and(self.link.sync_all(&next).await.map_err(text))
    }

    async fn copy_all(&self, map: &ShardMap) -> Result<(), String> {
        self.link.sync_all(map).await.map_err(text)?;
        let losses = map.moves().flat_map(|(_, from, to)| {
            let [_, losses] = to.gains_and_losses(from);
            losses
        });
        let (losses, version) = (losses.collect::<BTreeSet<GroupId>>(), map.version);
        self.link.each(losses, |link, group| copy(link, group, version)).await.into_iter().collect()
    }
}

/// Has one recorder of a group copy the rows that the group loses. A second attempt would send samples twice.
async fn copy(link: Arc<Link>, group: GroupId, version: u64) -> Result<(), String> {
    let failed = |what: String| link.unavailable(group, what).to_string();
    let address = link.leader(group).ok_or_else(|| failed("it has no leader".into()))?;
    let begun = Instant::now();
    let mut starts = true;
    loop {
        let request = GroupRequest::Copy { version, starts: std::mem::take(&mut starts) }.into();
        match link
            .call(&address, Request::Group { group: Some(group), request }, Bytes::new())
            .await
        {
            Ok(Response::Group(response)) => match *response {
                GroupResponse::Done => return Ok(()),
                GroupResponse::Pending => {}
                other => {
                    return Err(format!("{address} cannot copy its rows: {}", other.into_error()));
                }
            },
            other => return Err(failed(format!("{address}: {}", Response::error_text(other)))),
        }
        sleep((begun.elapsed() / 20).clamp(COPY_POLL_INTERVAL, RETRY_DELAY)).await;
    }
}
