//! When a node's report is looked at, and when it is sent to the launcher.
//!
//! Both happen the less often, the longer the report has stayed the same. So an idle node is hardly
//! ever woken, and one that has just become idle is still followed closely.

use std::time::{Duration, Instant};

use super::Report;

/// A report is sent at least this often, so that the launcher can tell an idle node from one that is
/// held up.
const MAX_REPEAT_INTERVAL: Duration = Duration::from_secs(60);

pub struct ReportPace {
    last: Report,
    changed_at: Instant,
}

impl ReportPace {
    pub fn new() -> Self {
        Self { last: Report::default(), changed_at: Instant::now() }
    }

    pub fn observe(&mut self, report: &Report) {
        if *report != self.last {
            self.last.clone_from(report);
            self.restart();
        }
    }

    /// Acts as if the report had just changed.
    pub fn restart(&mut self) {
        self.changed_at = Instant::now();
    }

    /// How long to wait before the next look, within these bounds.
    pub fn pause(&self, min: Duration, max: Duration) -> Duration {
        self.changed_at.elapsed().clamp(min, max)
    }

    /// When a report that was sent at this time is to be sent again.
    pub fn repeat_due(&self, sent_at: Instant) -> Instant {
        sent_at + sent_at.saturating_duration_since(self.changed_at).min(MAX_REPEAT_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_become_rarer_until_the_report_changes() {
        let mut pace = ReportPace::new();
        let start = pace.changed_at;
        let after = |seconds| start + Duration::from_secs(seconds);
        let repeats = |pace: &ReportPace| [0, 1, 4, 100].map(|sent| pace.repeat_due(after(sent)));

        pace.observe(&Report::default());
        assert_eq!(repeats(&pace), [0, 2, 8, 160].map(after));

        pace.changed_at = after(1000);
        pace.observe(&Report { ready: true, ..Report::default() });
        assert!(pace.changed_at < after(1000));
    }
}
