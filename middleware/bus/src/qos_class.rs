//! Which QoS a recorder or a bridge requests.
//!
//! A reader matches only writers that offer at least what it requests (DDS 1.4, 2.2.3), and it gets
//! no more than it requests. So the writers of a topic are grouped into classes of equal offers,
//! and each class gets a reader that requests exactly that.

use tidewire_qos::Qos;
use tidewire_qos::policy::{DataRepresentation, Durability, History, Ownership, Reliability};

/// The policies that decide whether and how a writer matches a reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QosClass {
    reliable: bool,
    /// The writer keeps history for late joiners.
    history: bool,
    exclusive: bool,
    partition: Vec<String>,
}

impl QosClass {
    /// The class of a writer that offers this QoS.
    pub fn of(offered: &Qos) -> Self {
        let mut partition = offered.partition.clone();
        partition.sort();
        partition.dedup();
        Self {
            reliable: matches!(offered.reliability, Reliability::Reliable { .. }),
            history: !matches!(offered.durability, Durability::Volatile),
            exclusive: offered.ownership == Ownership::Exclusive,
            partition,
        }
    }

    /// The reader QoS that receives all this class offers. History is KEEP_ALL: the reader drops
    /// nothing, and when it cannot keep up, a RELIABLE writer blocks.
    pub fn request(&self) -> Qos {
        let mut qos = Qos::default_reader();
        if self.reliable {
            qos.reliability = Reliability::reliable();
        }
        if self.history {
            qos.durability = Durability::TransientLocal;
        }
        if self.exclusive {
            qos.ownership = Ownership::Exclusive;
        }
        qos.history = History::KeepAll;
        qos.partition = self.partition.clone();
        qos.data_representation = vec![DataRepresentation::Xcdr1, DataRepresentation::Xcdr2];
        qos
    }

    /// Whether writers of this class also match the other class's reader, partitions aside.
    pub fn serves(&self, reader: &Self) -> bool {
        let offers_reliability = self.reliable || !reader.reliable;
        let offers_history = self.history || !reader.history;
        offers_reliability && offers_history && self.exclusive == reader.exclusive
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_is_matched_by_the_writers_of_its_class() {
        for offered in [Qos::sensor_data(), Qos::reliable(), Qos::event(), Qos::default_writer()] {
            let request = QosClass::of(&offered).request();
            assert!(tidewire_qos::check(&offered, &request).is_empty(), "{offered} for {request}");
        }
        let volatile = QosClass::of(&Qos::reliable());
        let durable = QosClass::of(&Qos::event());
        assert!(durable.serves(&volatile) && !volatile.serves(&durable));
        assert!(!tidewire_qos::check(&Qos::reliable(), &durable.request()).is_empty());
    }
}
