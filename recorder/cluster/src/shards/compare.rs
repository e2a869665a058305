//! Passes a user's request for a comparison of the replicas to the leader of each group.
//!
//! A comparison takes longer than an RPC may. So the user's request has a random id, and is
//! repeated with it until all groups have their result.

use std::sync::Arc;

use tidewire_store::replication::checksum::{Comparison, GroupComparison};

use super::GroupError;
use super::link::{GroupLink, Recipient};
use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse};

impl Recorder {
    /// Starts or polls the comparisons. Returns `None` while some group is still comparing.
    pub async fn poll_comparisons(&self, request: u64) -> Option<Vec<GroupComparison>> {
        let Ok(Some(Route { map, .. })) = self.route() else {
            // Without a usable shard map, only this group is compared.
            let response = self.ask_leader(GroupRequest::Compare { request }).await;
            let group = self.group_name().unwrap_or_default();
            return Some(vec![comparison(group, response)?]);
        };

        let ask = |link: Arc<GroupLink>, group| async move {
            Ok(link.ask(group, Recipient::Leader, GroupRequest::Compare { request }).await?)
        };
        let responses = self.link.in_parallel(map.ids(), ask).await;
        let names = map.groups.iter().map(|group| group.name.clone());
        names.zip(responses).map(|(group, response)| comparison(group, response)).collect()
    }
}

/// Returns `None` while the group is comparing. A failure becomes a comparison with that problem.
fn comparison(
    group: String,
    response: Result<GroupResponse, GroupError>,
) -> Option<GroupComparison> {
    let problem = match response {
        Ok(GroupResponse::Pending) => return None,
        Ok(GroupResponse::Compared(comparison)) => return Some(comparison),
        Ok(other) => other.into_error(),
        Err(error) => error.to_string(),
    };
    Some(Comparison { group, problems: vec![problem], ..Comparison::default() }.into())
}
