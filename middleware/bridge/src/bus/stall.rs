//! Notices when a topic that is not read holds up the bridge's own outlets.
//!
//! The intake's reader gets the samples of the topic's proxies too, so a full one blocks them. Two sites that write the same topic
//! would then wait for each other for good.

use std::time::{Duration, Instant};

use crate::context::Context;

/// How long an outlet must have stood still to count as held up.
const STALL_TIME: Duration = Duration::from_millis(100);

#[derive(Default)]
pub struct StallWatch {
    /// The sum of the outlets' positions when they were last looked at, and when that was.
    last_look: Option<(u64, Instant)>,
    /// The same sum when the topic was last read for their sake.
    last_relief: Option<u64>,
}

impl StallWatch {
    /// Whether the topic should be read once although its log has no space. That is not repeated unless it has helped.
    pub fn needs_relief(&mut self, context: &Context, topic: &str) -> bool {
        if self.last_look.is_some_and(|(_, then)| then.elapsed() < STALL_TIME) {
            return false;
        }
        let mut position = 0;
        let mut has_backlog = false;
        for feed in
            context.store.feeds().iter().filter(|it| it.is_received && it.local_name == topic)
        {
            let index = context.positions.lock().get(&feed.key).map_or(0, |it| it.index());
            position += index;
            has_backlog |= index < feed.log.next();
        }
        let before = self.last_look.replace((position, Instant::now()));
        let is_stalled = has_backlog && before.is_some_and(|(before, _)| before == position);
        is_stalled && self.last_relief.replace(position) != Some(position)
    }
}
