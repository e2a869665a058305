//! The dashboards that nodes serve on the launcher's host. The launcher prints links to them, and
//! can serve them again after the run. A "board" is a page of a dashboard, defined in a YAML file.

use std::path::Path;

use tidewire_graph::LOCAL;

use super::plan::Program;
use super::supervisor::SupervisedNode;
use crate::base::NodeSpec;

/// The dashboard that a node has served.
pub struct Dashboard {
    pub spec: NodeSpec,
    /// The socket address on which the node listened.
    pub address: String,
    pub url: String,
}

impl Dashboard {
    /// Returns `None` for a node that has reported no dashboard, or that may run on another host.
    pub(super) fn of(node: &SupervisedNode) -> Option<Self> {
        let Program::Builtin(spec) = &node.plan.program else { return None };
        if node.plan.hosts != [LOCAL] {
            return None;
        }
        Some(Self {
            address: node.http_address()?.to_owned(),
            url: node.dashboard_url()?.to_owned(),
            spec: (**spec).clone(),
        })
    }

    /// The link to `board` if the node's folder of boards has it, or else to the front page.
    pub fn link(&self, board: Option<&str>) -> String {
        match (board, self.boards()) {
            (Some(board), Some(folder)) if folder.join(format!("{board}.yaml")).is_file() => {
                format!("{}/#/look?board={board}", self.url)
            }
            _ => format!("{}/", self.url),
        }
    }

    /// The node's folder of boards.
    pub fn boards(&self) -> Option<&Path> {
        self.spec.params["boards"].as_str().map(Path::new)
    }
}
