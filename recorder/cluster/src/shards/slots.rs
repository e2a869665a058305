//! Caches the slot of each series, since hashing its key for every write would cost a tenth of the write.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tidewire_store::replication::shards::{Sharding, Slot};
use tidewire_table::{Span, Table};

const UNKNOWN: Slot = Slot::MAX;

#[derive(Debug, Default)]
pub struct SlotCache {
    /// By the address of the table, which the weak reference keeps unique.
    tables: Mutex<HashMap<usize, TableSlots>>,
    /// Its tables are the rollups of topics, whose key is always the collection point.
    is_for_topics: bool,
}

#[derive(Debug)]
struct TableSlots {
    table: Weak<Table>,
    /// By series number.
    slots: Vec<(Sharding, Vec<Slot>)>,
}

impl SlotCache {
    pub fn for_topics() -> Self {
        Self { is_for_topics: true, ..Self::default() }
    }

    /// The slot of each span's series.
    pub fn of(&self, table: &Arc<Table>, sharding: &Sharding, spans: &[Span]) -> Vec<Slot> {
        let (series, mut tables) = (table.series.read(), self.tables.lock());
        let address = Arc::as_ptr(table).addr();
        if !tables.contains_key(&address) && tables.len().is_power_of_two() {
            tables.retain(|_, it| it.table.strong_count() > 0);
        }
        let new = || TableSlots { table: Arc::downgrade(table), slots: Vec::new() };
        let all = &mut tables.entry(address).or_insert_with(new).slots;
        let at = all.iter().position(|(known, _)| known == sharding).unwrap_or_else(|| {
            all.push((sharding.clone(), Vec::new()));
            all.len() - 1
        });
        let (slots, mut key) = (&mut all[at].1, None);
        slots.resize(series.len(), UNKNOWN);
        let slot = |span: &Span| {
            let slot = &mut slots[span.series as usize];
            if *slot == UNKNOWN {
                let key = key.get_or_insert_with(|| {
                    sharding.key(&table.name, self.is_for_topics).of(&series)
                });
                *slot = key.slot(span.series);
            }
            *slot
        };
        spans.iter().map(slot).collect()
    }
}
