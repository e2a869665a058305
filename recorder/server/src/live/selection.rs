//! Selects the events of the store's feed that are worth decoding for live subscribers.
//!
//! An event is one sample of a topic, or some rows of a table. That topic or table is its *source*.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_store::FeedEvent;
use tidewire_store::tables::Catalog;

/// Identifies a source by the address of its metadata, so that its name is looked up once and not
/// for every event. It is valid while the events are alive.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct SourceId(usize);

impl SourceId {
    fn of(event: &FeedEvent) -> Option<Self> {
        match event {
            FeedEvent::Rows(table, _) => Some(Self(Arc::as_ptr(table) as usize)),
            FeedEvent::Sample(meta, _) => Some(Self(Arc::as_ptr(meta) as usize)),
            _ => None,
        }
    }
}

/// The sources that have both new data and a subscriber, with their names.
pub struct WantedSources(HashMap<SourceId, String>);

pub struct SelectedEvents {
    pub events: Vec<FeedEvent>,
    /// The number of rows beyond the limit, by the name of their source.
    pub dropped_rows: HashMap<String, u64>,
}

#[derive(Default)]
struct RowCounts {
    kept: usize,
    dropped: u64,
}

impl WantedSources {
    pub fn find(events: &[FeedEvent], catalog: &Catalog, is_wanted: &dyn Fn(&str) -> bool) -> Self {
        let mut names = HashMap::new();
        for event in events {
            let Some(source) = SourceId::of(event) else { continue };
            names.entry(source).or_insert_with(|| match event {
                FeedEvent::Rows(table, _) => catalog.title(&table.name),
                FeedEvent::Sample(meta, _) => meta.name.clone(),
                _ => String::new(),
            });
        }
        names.retain(|_, name| is_wanted(name));
        Self(names)
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.0.values()
    }

    /// Keeps the newest events of each wanted source, until they have `max_rows` rows. An event is
    /// not cut, so they may have more.
    pub fn select(&self, events: Vec<FeedEvent>, max_rows: usize) -> SelectedEvents {
        let mut counts: HashMap<SourceId, RowCounts> = HashMap::new();
        let mut kept = Vec::new();
        for event in events.into_iter().rev() {
            let Some(source) = SourceId::of(&event) else { continue };
            if !self.0.contains_key(&source) {
                continue;
            }
            let rows = counts.entry(source).or_default();
            if rows.kept >= max_rows {
                rows.dropped += event.count();
            } else {
                rows.kept += event.count() as usize;
                kept.push(event);
            }
        }
        kept.reverse();

        let mut dropped_rows = HashMap::new();
        for (source, rows) in counts {
            *dropped_rows.entry(self.0[&source].clone()).or_default() += rows.dropped;
        }
        SelectedEvents { events: kept, dropped_rows }
    }
}
