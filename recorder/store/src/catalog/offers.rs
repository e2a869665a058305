//! The QoS of each writer of a topic.
//!
//! [`TopicMeta::qos`] is one offer that serves the readers of all writers. Where the writers differ, its member `offers` lists each
//! different offer with its writers. The first one lists none: it stands for all others.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tidewire_idl::Guid;
use tidewire_qos::{Durability, Qos};

use super::TopicMeta;

/// Different offers of one topic. Further writers count as those of the first.
const MAX_OFFERS: usize = 8;

/// Writers that are listed for one offer. The oldest are forgotten.
const MAX_WRITERS: usize = 256;

/// The key by which the writer of a bridge names the site of its samples, in USER_DATA.
const SITE_KEY: &[u8] = b"tidewiresite=";

/// The member that says whether all writers have announced the recorded type.
const ANNOUNCES_TYPE: &str = "announces_type";

#[derive(Serialize, Deserialize)]
struct Offer {
    qos: Qos,
    /// GUIDs as 32 hexadecimal digits.
    writers: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Offers {
    all: Vec<Qos>,
    of_writer: HashMap<Guid, usize>,
}

impl Offers {
    /// Empty if the recording has no QoS of the topic.
    pub fn all(&self) -> &[Qos] {
        &self.all
    }

    /// The position of a writer's offer in [`Self::all`].
    pub fn index_of(&self, writer: &Guid) -> usize {
        self.of_writer.get(writer).copied().unwrap_or(0)
    }

    pub fn are_alike(a: &Qos, b: &Qos) -> bool {
        (
            a.reliability.is_reliable(),
            a.durability,
            a.deadline,
            a.lifespan,
            a.ownership,
            a.ownership_strength,
        ) == (
            b.reliability.is_reliable(),
            b.durability,
            b.deadline,
            b.lifespan,
            b.ownership,
            b.ownership_strength,
        ) && (&a.liveliness, &a.partition) == (&b.liveliness, &b.partition)
    }
}

impl TopicMeta {
    fn listed_offers(&self) -> Vec<Offer> {
        let only =
            || Some(vec![Offer { qos: Qos::deserialize(&self.qos).ok()?, writers: Vec::new() }]);
        Vec::deserialize(&self.qos["offers"]).ok().or_else(only).unwrap_or_default()
    }

    pub fn offers(&self) -> Offers {
        let mut offers = Offers::default();
        for (at, Offer { qos, writers }) in self.listed_offers().into_iter().enumerate() {
            let writers = writers.iter().filter_map(|text| u128::from_str_radix(text, 16).ok());
            offers.of_writer.extend(writers.map(|guid| (Guid(guid.to_be_bytes()), at)));
            offers.all.push(qos);
        }
        offers
    }

    /// Records a writer's offer. Returns whether the topic has to be registered again.
    pub fn add_writer(&mut self, writer: Guid, qos: &Qos) -> bool {
        let is_listed = self.list_writer(writer, qos);
        // The writer's USER_DATA is not kept if its offer is one too many.
        let is_marked = names_site(qos) && self.mark_bridged();
        is_listed || is_marked
    }

    /// Whether any of its writers was the proxy of one at another site.
    #[doc(hidden)]
    pub fn is_bridged(&self) -> bool {
        self.listed_offers().iter().any(|offer| names_site(&offer.qos))
    }

    /// Makes [`Self::is_bridged`] true for a topic that has a QoS. Returns whether that is a change.
    #[doc(hidden)]
    pub fn mark_bridged(&mut self) -> bool {
        let mut all = self.listed_offers();
        if all.is_empty() || all.iter().any(|offer| names_site(&offer.qos)) {
            return false;
        }
        let first = &mut all[0].qos;
        first.user_data = [SITE_KEY, b";", &first.user_data].concat();
        self.set_offers(&all);
        true
    }

    fn list_writer(&mut self, writer: Guid, qos: &Qos) -> bool {
        let (mut all, text) =
            (self.listed_offers(), format!("{:032x}", u128::from_be_bytes(writer.0)));
        // A bridge that backfills has to tell this site's own writers from proxies and local replays.
        let is_same = |offer: &Offer| {
            Offers::are_alike(&offer.qos, qos) && names_site(&offer.qos) == names_site(qos)
        };
        let at = match all.iter().position(is_same) {
            Some(at) if at == 0 || all[at].writers.contains(&text) => return false,
            Some(at) => at,
            None if all.len() == MAX_OFFERS => return false,
            None => {
                all.push(Offer { qos: qos.clone(), writers: Vec::new() });
                all.len() - 1
            }
        };
        let writers = &mut all[at].writers;
        writers.extend((at > 0).then_some(text));
        writers.drain(..writers.len().saturating_sub(MAX_WRITERS));
        self.set_offers(&all);
        true
    }

    /// Whether all its writers have announced the type that [`Self::descriptor`] describes. `None` if that was not recorded.
    #[doc(hidden)]
    pub fn is_type_announced(&self) -> Option<bool> {
        self.qos[ANNOUNCES_TYPE].as_bool()
    }

    /// Records whether a writer that was added announces that type. Returns whether the topic has to be registered again.
    #[doc(hidden)]
    pub fn note_announced_type(&mut self, is_announced: bool) -> bool {
        let before = self.is_type_announced();
        let by_all = is_announced && before != Some(false);
        let Some(members) = self.qos.as_object_mut() else { return false };
        members.insert(ANNOUNCES_TYPE.to_owned(), by_all.into());
        before != Some(by_all)
    }

    fn set_offers(&mut self, all: &[Offer]) {
        let is_type_announced = self.is_type_announced();
        self.qos =
            serde_json::json!(all.iter().map(|offer| offer.qos.clone()).reduce(Qos::or_stronger));
        if all.len() > 1 {
            self.qos["offers"] = serde_json::json!(all);
        }
        if let Some(is_announced) = is_type_announced {
            self.note_announced_type(is_announced);
        }
    }

    /// Whether late readers get a writer's last sample, however old it is.
    pub fn is_latched(&self) -> bool {
        let is_latched =
            |qos: &Qos| qos.durability > Durability::Volatile && qos.lifespan.is_infinite();
        self.offers().all.iter().any(is_latched)
    }
}

fn names_site(qos: &Qos) -> bool {
    qos.user_data.split(|byte| *byte == b';').any(|entry| entry.starts_with(SITE_KEY))
}
