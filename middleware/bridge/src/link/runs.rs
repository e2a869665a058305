//! Decides which of the bridges that use one site name has its link.
//!
//! A *run* is one start of a bridge. The first run *holds* the name, and later ones are its *twins*.
//! A twin gets the name when the holder has gone, since it may be the same robot after a reboot. But
//! one that has run beside the holder is another machine, and never does.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A holder that has responded so long after a twin appeared was not that twin's former self.
const OVERLAP: Duration = Duration::from_secs(3);

/// The oldest ones beyond this number are forgotten.
const MAX_BARRED: usize = 16;

#[derive(Default)]
pub struct SiteRuns {
    /// The runs that are alive, oldest first, with when they appeared.
    alive: Vec<(String, Instant)>,
    /// Runs that never get the name. They are remembered while their link is down.
    barred: VecDeque<String>,
}

impl SiteRuns {
    pub fn add(&mut self, run: String, now: Instant) {
        if !self.alive().any(|known| *known == run) {
            self.alive.push((run, now));
        }
    }

    /// `holder_responded` is when the holder last did, if it has a log to come back with.
    pub fn remove(&mut self, run: &str, holder_responded: Option<Instant>) {
        if self.holder().is_some_and(|holder| holder == run) {
            for (twin, appeared) in &self.alive {
                let has_overlapped =
                    holder_responded.is_some_and(|time| time > *appeared + OVERLAP);
                if twin != run && has_overlapped && !self.barred.contains(twin) {
                    self.barred.push_back(twin.clone());
                }
            }
            self.barred.drain(..self.barred.len().saturating_sub(MAX_BARRED));
        }
        self.alive.retain(|(known, _)| known != run);
    }

    pub fn alive(&self) -> impl Iterator<Item = &String> {
        self.alive.iter().map(|(run, _)| run)
    }

    pub fn holder(&self) -> Option<&String> {
        self.alive().find(|run| !self.barred.contains(run))
    }

    pub fn twins(&self) -> Vec<String> {
        self.alive().filter(|run| Some(*run) != self.holder()).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rebooted_robot_gets_its_name_back_and_another_machine_never_does() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut runs = SiteRuns::default();
        runs.add("robot".into(), at(0));
        runs.add("other".into(), at(10));
        runs.add("rebooted".into(), at(65));

        runs.remove("robot", Some(at(60)));
        assert_eq!(
            (runs.holder().unwrap().as_str(), runs.twins()),
            ("rebooted", vec!["other".into()])
        );

        runs.remove("rebooted", Some(at(70)));
        runs.remove("other", None);
        runs.add("other".into(), at(80));
        assert_eq!(runs.holder(), None);
    }
}
