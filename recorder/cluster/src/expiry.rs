//! The leader tells the replicas through the log how far data has aged.

use std::sync::Arc;
use std::time::Duration;

use tidewire_store::Store;
use tidewire_store::replication::ExpiryOrder;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;

use crate::command::CommandHeader;
use crate::proposer::Proposer;

const INTERVAL: Duration = Duration::from_secs(5);

pub async fn run(proposer: Arc<Proposer>, store: Arc<Store>) {
    loop {
        sleep(INTERVAL).await;
        order(&proposer, &store).await;
    }
}

/// Commits an order, if this recorder leads and something expires by age.
pub async fn order(proposer: &Arc<Proposer>, store: &Store) {
    if !proposer.is_leader() || proposer.trouble().is_some() {
        return;
    }
    let Some(own) = block_in_place(|| store.expiry_order()) else { return };
    let Some(time) = time_of_majority(clocks_of_voters(proposer, own.time).await) else { return };
    let order = ExpiryOrder { time, ..own };
    let head = CommandHeader { expiry: Some(order), ..CommandHeader::default() };
    if let Err(error) = proposer.submit(head, Vec::new()).await {
        tracing::debug!(%error, "the time of retention was not committed");
    }
}

/// The time of each voter, or `None` if it does not respond.
async fn clocks_of_voters(proposer: &Proposer, own_time: i64) -> Vec<Option<i64>> {
    let mut polls = JoinSet::new();
    for address in proposer.voter_addresses() {
        let peer = proposer.peer(&address);
        // An earlier release does not tell its time, and expires data by itself.
        polls.spawn(async move { peer.status().await.map(|it| it.time.unwrap_or(own_time)) });
    }
    let mut clocks = Vec::new();
    while let Some(clock) = polls.join_next().await {
        clocks.push(clock.ok().flatten());
    }
    clocks
}

/// The latest time that the clocks of a majority have reached.
fn time_of_majority(mut clocks: Vec<Option<i64>>) -> Option<i64> {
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
