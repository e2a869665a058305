//! Tells a program that follows all topics when to list them again.

use std::time::{Duration, Instant};

use tidewire_text::duration::Backoff;

use super::Participant;

/// The pauses after a change. Some details of an endpoint become known a little later than itself,
/// and what has failed is worth trying again, but ever less often.
const PAUSES: Backoff =
    Backoff { initial: Duration::from_millis(25), max: Duration::from_secs(10) };

/// Listing hundreds of topics takes milliseconds, so it follows changes and is rare otherwise.
#[derive(Default)]
pub struct DiscoveryTimer {
    /// `None` before the first listing.
    listed_at: Option<Instant>,
    /// The count of [changes](Participant::changes) at that time.
    seen_changes: u64,
    listings_since_change: u32,
}

impl DiscoveryTimer {
    /// Returns whether the topics are to be listed now, and restarts the timer if so.
    pub fn poll(&mut self, participant: &Participant) -> bool {
        // The count is read before the topics are, so that a concurrent change is found next time.
        let changes = participant.changes();
        if changes != self.seen_changes {
            self.seen_changes = changes;
            self.listings_since_change = 0;
        } else if self.time_left().is_zero() {
            self.listings_since_change = self.listings_since_change.saturating_add(1);
        } else {
            return false;
        }
        self.listed_at = Some(Instant::now());
        true
    }

    /// Brings the next listing forward, since the caller awaits something that is no change.
    pub fn hurry(&mut self) {
        self.listings_since_change = 0;
    }

    /// The time until the next listing, unless something changes.
    pub fn time_left(&self) -> Duration {
        let pause = PAUSES.delay(self.listings_since_change);
        self.listed_at.map_or(Duration::ZERO, |listed| pause.saturating_sub(listed.elapsed()))
    }
}
