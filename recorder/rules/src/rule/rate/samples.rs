//! The rule `rate` for a topic: compares each number of a sample with the newest recorded one of
//! the same instance. These are only kept in memory, so a restart forgets them.

use std::collections::HashMap;

use super::{RateLimit, Reading};
use crate::decoded::{DecodedSample, PerInstance};
use crate::rule::{Rejection, SampleCheck};

#[derive(Debug)]
pub(super) struct SampleRateCheck {
    limit: RateLimit,
    /// The newest reading of each member, by its path.
    newest: PerInstance<HashMap<String, Reading>>,
}

impl SampleRateCheck {
    pub fn new(limit: RateLimit) -> Self {
        Self { limit, newest: PerInstance::default() }
    }
}

impl SampleCheck for SampleRateCheck {
    fn check(&mut self, sample: &DecodedSample<'_>) -> Result<(), Rejection> {
        let newest = self.newest.state_for(sample);
        let time = sample.info.source_time;
        let mut first_reason = None;
        sample.visit_numbers(&self.limit.fields, &mut |path, value| {
            if first_reason.is_none()
                && let Some(previous) = newest.get(path)
            {
                first_reason = self.limit.violation(path, *previous, Reading { time, value });
            }
        });
        first_reason.map_or(Ok(()), |reason| Err(Rejection::Invalid(reason)))
    }

    fn on_recorded(&mut self, sample: &DecodedSample<'_>) {
        let newest = self.newest.state_for(sample);
        let time = sample.info.source_time;
        sample.visit_numbers(&self.limit.fields, &mut |path, value| match newest.get_mut(path) {
            // A late sample does not replace a newer reading.
            Some(previous) if previous.time > time => {}
            Some(previous) => *previous = Reading { time, value },
            None => {
                newest.insert(path.to_owned(), Reading { time, value });
            }
        });
    }

    fn member_names(&self) -> Vec<&str> {
        self.limit.fields.iter().collect()
    }

    fn fresh_copy(&self) -> Box<dyn SampleCheck> {
        Box::new(Self::new(self.limit.clone()))
    }
}
