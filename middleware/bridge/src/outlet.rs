//! A topic of other sites as it is written here: of one type, with a writer per representation.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::time::Instant;

use tidewire_bus::{RawTopic, RawWriter, representation_of};
use tidewire_idl::TypeHandle;
use tidewire_qos::policy::DataRepresentation;
use tidewire_qos::{Durability, Duration, History, Qos, Reliability, ResourceLimits};

use crate::run::Bus;
use crate::wire::Header;

/// Per topic. Bounded, since any program on zenoh can make up names of sites.
const MAX_WARNINGS: usize = 64;

/// After this long without a sample of its type, a topic accepts another type: its writers may have been restarted with that.
const TYPE_CHANGE_DELAY: std::time::Duration = std::time::Duration::from_secs(10);

/// One topic. The first sample decides its type: a topic has one in a domain.
pub struct Outlet {
    raw: RawTopic,
    /// The site that sent the first sample.
    site: String,
    /// By data representation, which a writer has to announce. `None` where none could be created.
    writers: [OnceCell<Option<RawWriter>>; 2],
    /// Sites whose samples are of another type.
    warned: HashSet<String>,
    /// When the last sample of its type came.
    last: Instant,
}

impl Outlet {
    pub fn new(topic: &str, site: &str, header: &Header) -> Self {
        Self {
            raw: RawTopic::new(topic, &header.type_name, header.keyed),
            site: site.to_owned(),
            writers: Default::default(),
            warned: HashSet::new(),
            last: Instant::now(),
        }
    }

    /// Whether a sample that comes `now` is of the topic's type, which it may change.
    pub fn takes(&mut self, site: &str, header: &Header, now: Instant) -> bool {
        if self.raw.type_name == header.type_name && self.raw.keyed == header.keyed {
            self.last = now;
        } else if now.saturating_duration_since(self.last) > TYPE_CHANGE_DELAY {
            *self = Self { last: now, ..Self::new(&self.raw.name, site, header) };
        }
        self.last == now
    }

    /// Warns of a site whose samples are of another type: once, it may send many.
    pub fn warn_of(&mut self, site: &str, header: &Header) {
        if self.warned.len() >= MAX_WARNINGS || !self.warned.insert(site.to_owned()) {
            return;
        }
        let here = kind(&self.raw.type_name, self.raw.keyed);
        let there = kind(&header.type_name, header.keyed);
        tracing::warn!(
            "topic {:?} is written here as {here} of site {:?}; site {site:?} sends {there}: its \
             samples are refused until no site has sent the other for ten seconds; use the same type \
             at both, or deny the topic at one of them",
            self.raw.name,
            self.site,
        );
    }

    /// The writer for a payload like this one, made when first needed. It announces `ty`, the type at the
    /// sample's site, unless one of that name is known here.
    pub fn writer(
        &self,
        bus: &Bus,
        header: &Header,
        ty: Option<&TypeHandle>,
        payload: &[u8],
    ) -> Option<&RawWriter> {
        let representation = representation_of(payload).unwrap_or(DataRepresentation::Xcdr1);
        let at = usize::from(representation == DataRepresentation::Xcdr2);
        self.writers[at].get_or_init(|| self.open(bus, header, ty, representation)).as_ref()
    }

    fn open(
        &self,
        bus: &Bus,
        header: &Header,
        ty: Option<&TypeHandle>,
        representation: DataRepresentation,
    ) -> Option<RawWriter> {
        let topic = &self.raw.name;
        let mut qos = if header.reliable { Qos::reliable() } else { Qos::sensor_data() };
        if header.reliable {
            // A reader may block for ever: flow control keeps the samples at their site.
            qos.reliability = Reliability::Reliable { max_blocking_time: Duration::INFINITE };
        }
        if header.late > 0 {
            qos.durability = Durability::TransientLocal;
            qos.history = History::KeepLast(header.late);
            // By instance, however many there are.
            qos.resource_limits = ResourceLimits::UNLIMITED;
        }
        if let Some(profile) = &bus.profile {
            qos = profile.writer_qos(topic);
        }
        qos.data_representation = vec![representation];
        let known = bus.types.get(&self.raw.type_name);
        let writer = bus.writer(&self.raw, known.as_ref().or(ty), &qos);
        let what = "topic of another site cannot be written here";
        writer.inspect_err(|error| tracing::warn!(%topic, %error, "{what}")).ok()
    }
}

fn kind(type_name: &str, keyed: bool) -> String {
    format!("{type_name:?} {} a key", if keyed { "with" } else { "without" })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::header;

    #[test]
    fn a_type_that_is_no_longer_sent_is_replaced() {
        let first = header();
        let second = Header { type_name: "Second".into(), ..header() };
        let mut outlet = Outlet::new("t", "a", &first);
        let begun = outlet.last;
        let after = |seconds| begun + std::time::Duration::from_secs(seconds);
        assert!(outlet.takes("a", &first, after(5)));
        assert!(!outlet.takes("b", &second, after(15)), "not yet");
        assert!(outlet.takes("b", &second, after(16)));
        assert!(!outlet.takes("a", &first, after(17)) && outlet.takes("b", &second, after(17)));
    }
}
