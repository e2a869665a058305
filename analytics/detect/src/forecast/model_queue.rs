//! Runs a pretrained forecasting model on live fields in turn, within its share of a core.
//!
//! The model may be too slow to run on every new value. Fields with new values queue for it, and
//! each run is charged a multiple of the time that it took. The queue rests while too much is
//! unpaid.

use std::collections::{HashSet, VecDeque};
use std::time::{Duration, Instant};

use tidewire_forecast::{GridForecaster, Pretrained};

use super::{LiveTopic, run_model};
use crate::series_id::SeriesId;

/// The model gets one part in this many of the time, and may be this far ahead of that.
const TIME_DIVISOR: u32 = 4;
const TIME_CREDIT: Duration = Duration::from_secs(2);

/// The fields in one run of the model, and the backtests that it keeps current for each.
const FIELDS_PER_TURN: usize = 16;
const LIVE_BACKTESTS: usize = 2;

#[derive(Clone, PartialEq, Eq, Hash)]
struct QueuedField {
    /// The index of the topic among the node's inputs.
    input: usize,
    series: SeriesId,
    field: usize,
}

pub(super) struct ModelQueue<'a> {
    model: &'a dyn Pretrained,
    /// The fields with values that the model has not seen, in the order of their turns.
    waiting: VecDeque<QueuedField>,
    /// The same fields as a set, so that none is queued twice.
    queued: HashSet<QueuedField>,
    /// The time at which the model's runs so far are paid for.
    paid_at: Instant,
}

impl<'a> ModelQueue<'a> {
    pub fn new(model: &'a dyn Pretrained) -> Self {
        Self { model, waiting: VecDeque::new(), queued: HashSet::new(), paid_at: Instant::now() }
    }

    /// Queues all fields of a series that has a new row.
    pub fn add(&mut self, input: usize, series: &SeriesId, fields: usize) {
        for field in 0..fields {
            let entry = QueuedField { input, series: series.clone(), field };
            if self.queued.insert(entry.clone()) {
                self.waiting.push_back(entry);
            }
        }
    }

    /// Runs the model until no field waits, or its time is used up.
    pub fn run(&mut self, inputs: &mut [LiveTopic]) {
        while !self.waiting.is_empty() && self.paid_at < Instant::now() + TIME_CREDIT {
            let begun = Instant::now();
            let count = self.waiting.len().min(FIELDS_PER_TURN);
            let turn: HashSet<_> = self.waiting.drain(..count).collect();
            self.queued.retain(|field| !turn.contains(field));

            run_model(self.model, &mut forecasters_of(&turn, inputs), LIVE_BACKTESTS);
            self.paid_at = self.paid_at.max(begun) + begun.elapsed() * TIME_DIVISOR;
        }
    }
}

/// Finds the forecasters of some fields. It walks over all, to borrow several mutably at once.
fn forecasters_of<'a>(
    fields: &HashSet<QueuedField>,
    inputs: &'a mut [LiveTopic],
) -> Vec<&'a mut GridForecaster> {
    let mut forecasters = Vec::new();
    for (input, LiveTopic { topic, .. }) in inputs.iter_mut().enumerate() {
        for (id, series) in &mut topic.series {
            for (field, forecaster) in series.rows.fields.iter_mut().enumerate() {
                if fields.contains(&QueuedField { input, series: id.clone(), field }) {
                    forecasters.push(forecaster);
                }
            }
        }
    }
    forecasters
}
