//! Holds the rows of a topic back until the *companions* of its model have caught up with them.
//!
//! The topics are read in turns, so a row may come before the command that preceded it. It must
//! still get the values that it would have got in training.

use std::collections::VecDeque;

use tidewire_idl::SampleInfo;
use tidewire_models::relations::Companion;

use crate::arrivals::Delivery;
use crate::companion_values::CompanionValues;
use crate::series_id::SeriesId;

/// A row waits for so long after it or an earlier sample of a companion has arrived, in ns. A
/// command that does not change may not be sent again.
const MAX_WAIT_NS: i64 = 250_000_000;
/// These bound the memory while one topic is far ahead of another.
const MAX_WAITING_ROWS: usize = 10_000;
const MAX_COMPANION_SAMPLES: usize = 100_000;
/// After so many rows without any sample of a companion, the user is warned.
const LONELY_ROWS: u64 = 200;

/// Series that take turns so often are those of several machines.
const MAX_TURNS: u64 = 50;

/// The numbers of one sample.
pub(super) struct ArrivedRow {
    pub id: SeriesId,
    pub info: SampleInfo,
    pub delivery: Delivery,
    pub values: Vec<f64>,
}

/// The numbers of a sample of a model's companion with this index.
pub(crate) struct CompanionRow {
    pub companion: usize,
    pub id: SeriesId,
    pub time: i64,
    pub values: Vec<f64>,
}

struct JoinedTopic {
    companion: Companion,
    values: CompanionValues,
    lonely_rows: u64,
}

#[derive(Default)]
pub(super) struct Join {
    topics: Vec<JoinedTopic>,
    waiting: VecDeque<ArrivedRow>,
    /// When a companion last came closer to the first waiting row, on the arrival clock.
    caught_up_at: i64,
    /// The series of the last row, and how often that has changed.
    last_id: Option<SeriesId>,
    turns: u64,
}

impl Join {
    /// Joins these companions from now on.
    pub fn expect(&mut self, companions: &[Companion]) {
        if self.topics.iter().map(|topic| &topic.companion).eq(companions) {
            return;
        }
        let topics = companions.iter().map(|companion| JoinedTopic {
            companion: companion.clone(),
            values: CompanionValues::new(companion.fields.len(), companion.is_per_machine),
            lonely_rows: 0,
        });
        self.topics = topics.collect();
    }

    pub fn push(&mut self, row: ArrivedRow) {
        if let Some(topic) = self.topics.iter().find(|topic| !topic.companion.is_per_machine) {
            self.turns +=
                u64::from(self.last_id.replace(row.id.clone()).is_some_and(|last| last != row.id));
            if self.turns == MAX_TURNS {
                self.turns += 1;
                tracing::warn!(
                    topic = topic.companion.topic,
                    "the model takes this topic for that of one machine, but watches several: run one detector for each, with --point"
                );
            }
        }
        self.waiting.push_back(row);
    }

    pub fn push_companion(&mut self, row: &CompanionRow, now: i64) {
        let Some(topic) = self.topics.get_mut(row.companion) else { return };
        topic.values.push(&row.id, row.time, &row.values, MAX_COMPANION_SAMPLES);
        if self.waiting.front().is_some_and(|first| row.time <= first.info.source_time) {
            self.caught_up_at = now;
        }
    }

    /// The first waiting row with the values of the companions, if it need not wait at `now`.
    pub fn pop(&mut self, now: i64) -> Option<ArrivedRow> {
        let first = self.waiting.front()?;
        let time = first.info.source_time;
        let is_complete =
            self.topics.iter().all(|topic| topic.values.newest(&first.id) >= Some(time));
        let waited = now.saturating_sub(first.delivery.now.max(self.caught_up_at));
        if !is_complete && waited < MAX_WAIT_NS && self.waiting.len() < MAX_WAITING_ROWS {
            return None;
        }

        let mut row = self.waiting.pop_front()?;
        for topic in &mut self.topics {
            topic.values.append_to(&mut row.values, &row.id, time);
            if topic.values.newest(&row.id).is_none() {
                topic.lonely_rows += 1;
                if topic.lonely_rows == LONELY_ROWS {
                    tracing::warn!(
                        topic = topic.companion.topic,
                        point = &*row.id.point,
                        "the model predicts nothing until this topic has a sample of the machine too"
                    );
                }
            }
        }
        Some(row)
    }
}
