//! Records the QoS that each writer of a topic has offered, so that a replay can offer the same.
//!
//! The JSON in [`TopicMeta::qos`] is one *offer* that serves the readers of all writers. Where the
//! writers differ, its member `offers` lists each different offer with its writers. The first one
//! is the default: it lists no writers, and stands for all that are not listed elsewhere.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tidewire_idl::Guid;
use tidewire_qos::{Durability, Qos};

use super::TopicMeta;

/// A topic has at most this many offers. Writers with yet another one count as having the default.
const MAX_OFFERS: usize = 8;

/// An offer lists at most this many writers. The oldest are forgotten.
const MAX_WRITERS: usize = 256;

/// The position of the default offer.
const DEFAULT_OFFER: usize = 0;

/// The key by which the writer of a bridge names the site of its samples, in USER_DATA.
const SITE_KEY: &[u8] = b"tidewiresite=";

/// The member that says whether all writers have announced the recorded type.
const ANNOUNCES_TYPE: &str = "announces_type";

/// An element of the JSON member `offers`.
#[derive(Serialize, Deserialize)]
struct Offer {
    qos: Qos,
    /// GUIDs as 32 hexadecimal digits.
    writers: Vec<String>,
}

/// The different offers of a topic's writers, and which writer has made which.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Offers {
    all: Vec<Qos>,
    /// The position in `all` for each writer that does not have the default offer.
    of_writer: HashMap<Guid, usize>,
}

impl Offers {
    /// The offers, the default first. There are none if the recording has no QoS of the topic.
    pub fn all(&self) -> &[Qos] {
        &self.all
    }

    /// The position of a writer's offer in [`Self::all`].
    pub fn index_of(&self, writer: &Guid) -> usize {
        self.of_writer.get(writer).copied().unwrap_or(DEFAULT_OFFER)
    }

    /// Whether two writers agree in the policies that tell offers apart.
    pub fn are_alike(a: &Qos, b: &Qos) -> bool {
        a.reliability.is_reliable() == b.reliability.is_reliable()
            && a.durability == b.durability
            && a.deadline == b.deadline
            && a.lifespan == b.lifespan
            && a.ownership == b.ownership
            && a.ownership_strength == b.ownership_strength
            && a.liveliness == b.liveliness
            && a.partition == b.partition
    }
}

impl TopicMeta {
    /// Parses the member `offers`. Without it, the topic's QoS is the only offer.
    fn listed_offers(&self) -> Vec<Offer> {
        if let Ok(offers) = Vec::deserialize(&self.qos["offers"]) {
            return offers;
        }
        match Qos::deserialize(&self.qos) {
            Ok(qos) => vec![Offer { qos, writers: Vec::new() }],
            Err(_) => Vec::new(),
        }
    }

    /// What the topic's writers have offered.
    pub fn offers(&self) -> Offers {
        let mut offers = Offers::default();
        for (position, Offer { qos, writers }) in self.listed_offers().into_iter().enumerate() {
            let writers = writers.iter().filter_map(|text| u128::from_str_radix(text, 16).ok());
            offers.of_writer.extend(writers.map(|guid| (Guid(guid.to_be_bytes()), position)));
            offers.all.push(qos);
        }
        offers
    }

    /// Records a writer's offer. Returns whether the topic has to be registered again.
    pub fn add_writer(&mut self, writer: Guid, qos: &Qos) -> bool {
        let is_listed = self.list_writer(writer, qos);
        // An offer beyond `MAX_OFFERS` is dropped with its USER_DATA, and yet the topic has to
        // count as bridged.
        let is_marked = names_site(qos) && self.mark_bridged();
        is_listed || is_marked
    }

    /// Whether any of its writers was the proxy of one at another site.
    #[doc(hidden)]
    pub fn is_bridged(&self) -> bool {
        self.listed_offers().iter().any(|offer| names_site(&offer.qos))
    }

    /// Makes [`Self::is_bridged`] true for a topic that has a QoS. Returns whether that is a
    /// change.
    #[doc(hidden)]
    pub fn mark_bridged(&mut self) -> bool {
        let mut offers = self.listed_offers();
        if offers.is_empty() || offers.iter().any(|offer| names_site(&offer.qos)) {
            return false;
        }

        // An entry with an empty site is enough.
        let default = &mut offers[DEFAULT_OFFER].qos;
        default.user_data = [SITE_KEY, b";", &default.user_data].concat();
        self.set_offers(&offers);
        true
    }

    /// Lists a writer under its offer, which may be a new one. Returns whether that is a change.
    fn list_writer(&mut self, writer: Guid, qos: &Qos) -> bool {
        let mut offers = self.listed_offers();
        let guid = format!("{:032x}", u128::from_be_bytes(writer.0));

        // A bridge that backfills has to tell this site's own writers from proxies and local
        // replays.
        let is_same = |offer: &Offer| {
            Offers::are_alike(&offer.qos, qos) && names_site(&offer.qos) == names_site(qos)
        };
        let position = match offers.iter().position(is_same) {
            Some(DEFAULT_OFFER) => return false,
            Some(position) if offers[position].writers.contains(&guid) => return false,
            Some(position) => position,
            None if offers.len() == MAX_OFFERS => return false,
            None => {
                offers.push(Offer { qos: qos.clone(), writers: Vec::new() });
                offers.len() - 1
            }
        };

        if position != DEFAULT_OFFER {
            let writers = &mut offers[position].writers;
            writers.push(guid);
            writers.drain(..writers.len().saturating_sub(MAX_WRITERS));
        }
        self.set_offers(&offers);
        true
    }

    /// Whether all its writers have announced the type that [`Self::descriptor`] describes. `None`
    /// if that was not recorded.
    #[doc(hidden)]
    pub fn is_type_announced(&self) -> Option<bool> {
        self.qos[ANNOUNCES_TYPE].as_bool()
    }

    /// Records whether a writer that was added announces that type. Returns whether the topic has
    /// to be registered again.
    #[doc(hidden)]
    pub fn note_announced_type(&mut self, is_announced: bool) -> bool {
        let before = self.is_type_announced();
        let by_all = is_announced && before != Some(false);
        let Some(members) = self.qos.as_object_mut() else { return false };
        members.insert(ANNOUNCES_TYPE.to_owned(), by_all.into());
        before != Some(by_all)
    }

    /// Replaces the JSON in [`Self::qos`], but keeps its member [`ANNOUNCES_TYPE`].
    fn set_offers(&mut self, offers: &[Offer]) {
        let is_type_announced = self.is_type_announced();

        let strongest = offers.iter().map(|offer| offer.qos.clone()).reduce(Qos::or_stronger);
        self.qos = serde_json::json!(strongest);
        if offers.len() > 1 {
            self.qos["offers"] = serde_json::json!(offers);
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

/// Whether the USER_DATA has a [`SITE_KEY`], as that of a bridge's proxy or a local replay does.
fn names_site(qos: &Qos) -> bool {
    qos.user_data.split(|byte| *byte == b';').any(|entry| entry.starts_with(SITE_KEY))
}
