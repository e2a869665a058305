//! The leader tells the replicas through the log how far data has aged.
//!
//! An *expiry order* has the time from which the replicas count ages, and the leader's retention
//! rules. That time is one that a majority of the voters have reached, so a single wrong clock
//! deletes nothing (`docs/decisions/0039-replicas-follow-the-log.md`).

use std::sync::Arc;
use std::time::Duration;

use tidewire_store::Store;
use tidewire_store::replication::ExpiryOrder;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;

use crate::command::CommandHeader;
use crate::recorder::Recorder;

const ORDER_INTERVAL: Duration = Duration::from_secs(5);

/// Commits an order at intervals, for as long as the cluster runs.
pub async fn run(recorder: Arc<Recorder>, store: Arc<Store>) {
    loop {
        sleep(ORDER_INTERVAL).await;
        commit_order(&recorder, &store).await;
    }
}

/// Commits an order, if this recorder leads and something expires by age.
pub async fn commit_order(recorder: &Arc<Recorder>, store: &Store) {
    if !recorder.is_leader() || recorder.why_unwritable().is_some() {
        return;
    }
    let Some(local_order) = block_in_place(|| store.expiry_order()) else { return };

    let clocks = clocks_of_voters(recorder, local_order.time).await;
    let Some(time) = time_of_majority(clocks) else { return };

    // IMPORTANT: the rules are read after the time. They may have become longer while the voters
    // were asked, and the shorter ones never held at this time.
    let Some(current_order) = block_in_place(|| store.expiry_order()) else { return };
    let order = ExpiryOrder { time, ..current_order };
    let header = CommandHeader { expiry: Some(order), ..CommandHeader::default() };
    if let Err(error) = recorder.submit(header, Vec::new()).await {
        tracing::debug!(%error, "the time of retention was not committed");
    }
}

/// The time of each voter, or `None` if it does not respond.
async fn clocks_of_voters(recorder: &Recorder, own_time: i64) -> Vec<Option<i64>> {
    let mut polls = JoinSet::new();
    for address in recorder.voter_addresses() {
        let peer = recorder.peer(&address);
        // An earlier release does not tell its time, and expires data by itself.
        polls.spawn(
            async move { peer.status().await.map(|status| status.time.unwrap_or(own_time)) },
        );
    }

    let mut clocks = Vec::new();
    while let Some(clock) = polls.join_next().await {
        clocks.push(clock.ok().flatten());
    }
    clocks
}

/// The latest time that the clocks of a majority have reached.
fn time_of_majority(mut clocks: Vec<Option<i64>>) -> Option<i64> {
    // The latest clock comes first and silent voters last, so a majority ends at the middle.
    clocks.sort_unstable_by(|one, other| other.cmp(one));
    *clocks.get(clocks.len() / 2)?
}

#[cfg(test)]
mod tests {
    use super::time_of_majority;

    #[test]
    fn one_wrong_clock_decides_nothing() {
        assert_eq!(time_of_majority(vec![Some(10), Some(9_000), Some(11)]), Some(11));
        assert_eq!(time_of_majority(vec![Some(10), Some(-9_000), Some(11)]), Some(10));
        assert_eq!(time_of_majority(vec![Some(9_000), Some(10)]), Some(10));
        assert_eq!(time_of_majority(vec![Some(9_000), None, Some(10)]), Some(10));
        assert_eq!(time_of_majority(vec![Some(9_000), None, None]), None);
    }
}
