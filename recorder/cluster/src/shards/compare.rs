//! Passes a user's request for a comparison of the replicas to the leader of each group.

use std::sync::Arc;

use tidewire_store::replication::checksum::Comparison;

use super::link::{Link, Target};
use crate::error::text;
use crate::proposer::Proposer;
use crate::rpc::{GroupRequest, GroupResponse};

impl Proposer {
    /// `None` while some group is still comparing.
    pub async fn poll_comparisons(&self, request: u64) -> Option<Vec<Comparison>> {
        let Ok(Some((_, map))) = self.route() else {
            let response = self.ask_leader(GroupRequest::Compare { request }).await;
            let group = self.handshaker.group.lock().clone().unwrap_or_default();
            return Some(vec![comparison(group, response)?]);
        };
        let ask = |link: Arc<Link>, group| async move {
            link.ask(group, Target::Leader, GroupRequest::Compare { request }).await.map_err(text)
        };
        let responses = self.link.each(map.ids(), ask).await;
        let names = map.groups.iter().map(|group| group.name.clone());
        names.zip(responses).map(|(group, response)| comparison(group, response)).collect()
    }
}

fn comparison(group: String, response: Result<GroupResponse, String>) -> Option<Comparison> {
    let problem = match response {
        Ok(GroupResponse::Pending) => return None,
        Ok(GroupResponse::Compared(comparison)) => return Some(comparison),
        Ok(other) => other.into_error(),
        Err(problem) => problem,
    };
    Some(Comparison { group, problems: vec![problem], ..Comparison::default() })
}
