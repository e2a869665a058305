//! Breaks the deadlock in which a topic that is not read holds up the bridge's own publishing.
//!
//! While a topic's log is full, the bridge stops reading the topic. But its reader also gets the
//! samples that the bridge's *outlets* publish for other sites, so a full reader blocks those. Two
//! sites that write the same topic would then wait for each other for good. The *relief* is to read
//! the topic once more.

use std::time::{Duration, Instant};

use crate::context::BridgeContext;

/// How long an outlet must have stood still to count as held up.
const STALL_TIME: Duration = Duration::from_millis(100);

#[derive(Default)]
pub struct StallWatch {
    last_check: Option<Instant>,
    /// The sum of the outlets' positions at that time. It changes whenever any of them moves.
    progress_at_check: Option<u64>,
    /// The same sum when the topic was last read for their sake.
    progress_at_relief: Option<u64>,
}

impl StallWatch {
    /// Whether the topic should be read once although its log has no space. That is not repeated
    /// unless it has helped.
    pub fn needs_relief(&mut self, context: &BridgeContext, topic: &str) -> bool {
        if self.last_check.is_some_and(|last| last.elapsed() < STALL_TIME) {
            return false;
        }

        let mut progress = 0;
        let mut has_backlog = false;
        for feed in context.store.feeds() {
            if feed.is_received && feed.local_name == topic {
                let index = context.consumed_until(&feed);
                progress += index;
                has_backlog |= index < feed.log.next_index();
            }
        }

        let is_stalled = has_backlog && self.progress_at_check == Some(progress);
        self.last_check = Some(Instant::now());
        self.progress_at_check = Some(progress);

        if !is_stalled || self.progress_at_relief == Some(progress) {
            return false;
        }
        self.progress_at_relief = Some(progress);
        true
    }
}
