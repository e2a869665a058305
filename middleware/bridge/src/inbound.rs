//! A topic of other sites → bus.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use tidewire_bus::{RawWriter, WriteError};
use tidewire_idl::{InstanceState, TypeHandle};

use crate::dedup::Seen;
use crate::outlet::Outlet;
use crate::run::{BridgeStats, Bus};
use crate::wire::Header;

/// A sample of another site.
pub struct Arrival {
    pub site: String,
    pub header: Header,
    pub payload: Bytes,
    /// Its source and its position there, if it was requested.
    pub position: Option<(u64, u64)>,
    /// The topic's type at that site, with its first sample.
    pub ty: Option<TypeHandle>,
}

impl Arrival {
    /// An unsolicited sample.
    pub fn new(site: &str, header: Header, payload: impl Into<Bytes>) -> Self {
        Self { site: site.to_owned(), header, payload: payload.into(), position: None, ty: None }
    }
}

/// Writes a topic of other sites onto this site's bus.
pub struct Inbound {
    topic: String,
    bus: Arc<Bus>,
    outlet: Option<Outlet>,
    /// By site.
    types: HashMap<String, TypeHandle>,
    seen: Seen,
}

impl Inbound {
    pub fn new(topic: &str, bus: &Arc<Bus>) -> Self {
        let (topic, bus) = (topic.to_owned(), bus.clone());
        Self { topic, bus, outlet: None, types: HashMap::new(), seen: Seen::default() }
    }

    /// Writes one sample, and waits for RELIABLE readers. An invalid one is counted and logged, and affects no other.
    pub fn write(&mut self, arrival: &Arrival, stats: &BridgeStats) {
        let Arrival { site, header, payload, .. } = arrival;
        let topic = &self.topic;
        if let Some(ty) = &arrival.ty {
            self.types.insert(site.clone(), ty.clone());
        }
        if header.state() != InstanceState::Alive && payload.is_empty() {
            tracing::debug!(%topic, site, "a remote instance with an unknown key has ended");
            return;
        }
        if !self.seen.is_new(header) {
            return;
        }
        let outlet = self.outlet.get_or_insert_with(|| Outlet::new(topic, site, header));
        if !outlet.takes(site, header, Instant::now()) {
            stats.refused.fetch_add(1, Ordering::Relaxed);
            stats.other_type.fetch_add(1, Ordering::Relaxed);
            outlet.warn_of(site, header);
            return;
        }
        let ty = self.types.get(site).filter(|ty| ty.name == header.type_name);
        let Some(writer) = outlet.writer(&self.bus, header, ty, payload) else {
            stats.refused.fetch_add(1, Ordering::Relaxed);
            return;
        };
        match put(writer, header, payload) {
            Ok(()) => {
                stats.received.fetch_add(1, Ordering::Relaxed);
                *stats.written.lock().entry(topic.clone()).or_default() += 1;
            }
            Err(error) => {
                stats.refused.fetch_add(1, Ordering::Relaxed);
                tracing::warn!(%topic, %error, "sample from another site not written");
            }
        }
    }
}

fn put(writer: &RawWriter, header: &Header, payload: &[u8]) -> Result<(), WriteError> {
    let key = header.keyed.then(|| header.key());
    match header.state() {
        InstanceState::Alive => writer.write(payload, header.source_time, key),
        InstanceState::Disposed => writer.dispose(payload, key, header.source_time),
        InstanceState::Unregistered => writer.unregister(payload, key, header.source_time),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{arrival, bus, header, warnings};

    const XCDR1: &[u8] = &[0, 1, 0, 0, 1, 2, 3, 4];
    const XCDR2: &[u8] = &[0, 7, 0, 0, 1, 2, 3, 4];

    /// Writes the samples, and gives the bridge's counts and what it warned of.
    fn write(arrivals: &[Arrival]) -> (BridgeStats, Vec<String>) {
        let stats = BridgeStats::default();
        let mut inbound = Inbound::new("topic", &bus());
        let warned = warnings(|| arrivals.iter().for_each(|one| inbound.write(one, &stats)));
        (stats, warned)
    }

    fn counts(stats: &BridgeStats) -> [u64; 3] {
        [&stats.received, &stats.refused, &stats.other_type].map(|n| n.load(Ordering::Relaxed))
    }

    #[test]
    fn a_site_of_another_type_is_refused_counted_and_named_once() {
        let unkeyed = |sequence| Header { sequence, writer: [3; 16], keyed: false, ..header() };
        let other =
            |sequence| Header { sequence, writer: [2; 16], type_name: "Other".into(), ..header() };
        let (stats, warned) = write(&[
            arrival("a", &header(), XCDR1),
            arrival("b", &other(1), XCDR1),
            arrival("b", &other(2), XCDR1),
            arrival("c", &unkeyed(1), XCDR1),
            arrival("a", &Header { sequence: 2, ..header() }, XCDR1),
        ]);
        assert_eq!(counts(&stats), [2, 3, 3]);
        assert_eq!(warned.len(), 2, "{warned:?}");
        let says = |text: &str, words: &[&str]| words.iter().all(|word| text.contains(word));
        let b = ["\"topic\"", "\"T\" with a key", "\"a\"", "\"Other\" with a key", "\"b\""];
        assert!(says(&warned[0], &b), "{}", warned[0]);
        assert!(says(&warned[1], &["\"T\" without a key", "\"c\""]), "{}", warned[1]);
    }

    #[test]
    fn samples_of_both_representations_are_written() {
        // With history, samples always go through DDS, which accepts only the announced representation.
        let of = |writer| Header { writer: [writer; 16], key: [writer; 16], late: 1, ..header() };
        let (stats, warned) = write(&[arrival("a", &of(1), XCDR1), arrival("a", &of(2), XCDR2)]);
        assert_eq!(counts(&stats), [2, 0, 0], "{warned:?}");
    }

    #[test]
    fn an_end_without_a_number_is_written_and_one_without_a_key_is_no_error() {
        let end = Header { sequence: 0, state: 1, ..header() };
        let unknown = Header { sequence: 0, state: 1, source_time: 2, ..header() };
        let (stats, warned) = write(&[
            arrival("a", &unknown, &[]),
            arrival("a", &header(), XCDR1),
            arrival("a", &end, XCDR1),
        ]);
        assert_eq!(counts(&stats), [2, 0, 0]);
        assert!(warned.is_empty(), "{warned:?}");
    }
}
