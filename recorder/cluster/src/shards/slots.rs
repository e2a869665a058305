//! Caches the slot of each series, since hashing its key for every write would cost a tenth of the
//! write.
//!
//! A *slot* is the bucket to which a series' shard key hashes, and by which the shard map names its
//! owner. It depends on the [`Sharding`] settings, which may differ between ranges of time.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tidewire_store::replication::shards::{Sharding, Slot};
use tidewire_table::{Span, Table};

/// This marks a series whose slot is not computed yet. No real slot is that high.
const UNKNOWN: Slot = Slot::MAX;

#[derive(Debug, Default)]
pub struct SlotCache {
    /// The key is the table's address in memory, which the weak reference keeps from being reused.
    tables: Mutex<HashMap<usize, TableSlots>>,
    /// The tables are the rollups of topics, whose key is always the collection point.
    is_for_topics: bool,
}

#[derive(Debug)]
struct TableSlots {
    table: Weak<Table>,
    /// For each sharding that was used, the slots by the number of their series.
    by_sharding: Vec<(Sharding, Vec<Slot>)>,
}

impl TableSlots {
    fn under(&mut self, sharding: &Sharding) -> &mut Vec<Slot> {
        let position = match self.by_sharding.iter().position(|(known, _)| known == sharding) {
            Some(position) => position,
            None => {
                self.by_sharding.push((sharding.clone(), Vec::new()));
                self.by_sharding.len() - 1
            }
        };
        &mut self.by_sharding[position].1
    }
}

impl SlotCache {
    pub fn for_topics() -> Self {
        Self { is_for_topics: true, ..Self::default() }
    }

    /// The slot of each span's series.
    pub fn slots(&self, table: &Arc<Table>, sharding: &Sharding, spans: &[Span]) -> Vec<Slot> {
        let series = table.series.read();
        let mut tables = self.tables.lock();
        let address = Arc::as_ptr(table).addr();
        // Dropped tables are swept out only at some sizes, so that most new tables cost no sweep.
        if !tables.contains_key(&address) && tables.len().is_power_of_two() {
            tables.retain(|_, cached| cached.table.strong_count() > 0);
        }

        let cached = tables.entry(address).or_insert_with(|| TableSlots {
            table: Arc::downgrade(table),
            by_sharding: Vec::new(),
        });
        let slots = cached.under(sharding);
        slots.resize(series.len(), UNKNOWN);

        // The table's key is looked up only if some series is new.
        let mut key = None;
        let slot_of = |span: &Span| {
            let slot = &mut slots[span.series as usize];
            if *slot == UNKNOWN {
                let key = key.get_or_insert_with(|| {
                    sharding.key(&table.name, self.is_for_topics).of(&series)
                });
                *slot = key.slot(span.series);
            }
            *slot
        };
        spans.iter().map(slot_of).collect()
    }
}
