//! Channels, which group the readers of a topic, and the kinds of endpoint.
//!
//! A participant's presence file has a slot for each endpoint. The slot's [`EndpointKind`] tells
//! writers on which [`Channel`] they reach a reader.

/// One of the iceoryx2 services of a topic.
///
/// Channels differ in reliability: a full RELIABLE reader blocks the writer, and a full BEST_EFFORT
/// one loses its oldest sample. They also differ in width, because iceoryx2 visits every subscriber
/// slot on each send. The first readers share a narrow service, and later ones get wider ones at
/// the price of a copy.
///
/// The number is part of the service's name. Even numbers are RELIABLE and odd ones BEST_EFFORT,
/// and each pair is one step wider than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Channel(u8);

impl Channel {
    /// The reader capacity of each width.
    const WIDTHS: [usize; 3] = [8, 32, 128];
    /// Each width has a RELIABLE and a BEST_EFFORT channel.
    const PER_WIDTH: usize = 2;
    pub(crate) const COUNT: usize = Self::PER_WIDTH * Self::WIDTHS.len();

    pub(crate) fn narrowest(reliable: bool) -> Self {
        Self(u8::from(!reliable))
    }

    pub(crate) fn is_reliable(self) -> bool {
        self.0 & 1 == 0
    }

    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (0..Self::COUNT as u8).map(Self)
    }

    /// The next wider channel of the same reliability, if there is one.
    pub(crate) fn wider(self) -> Option<Self> {
        Self::from_index(self.index() + Self::PER_WIDTH)
    }

    /// How many readers the channel can have.
    pub(crate) fn width(self) -> usize {
        Self::WIDTHS[self.index() / Self::PER_WIDTH]
    }

    /// The maximum readers of a topic on one host, for each reliability.
    pub(crate) fn max_readers() -> usize {
        Self::WIDTHS.iter().sum()
    }

    pub(crate) fn index(self) -> usize {
        usize::from(self.0)
    }

    fn from_index(index: usize) -> Option<Self> {
        (index < Self::COUNT).then_some(Self(index as u8))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndpointKind {
    Reader(Channel),
    /// A writer has no channel of its own. It sends on every one that has readers.
    Writer,
}

impl EndpointKind {
    const WRITER: u32 = 0x100;
    const READER: u32 = 0x200;
    const TAG_MASK: u32 = 0xff00;
    const CHANNEL_MASK: u32 = 0xff;

    /// A tag in the second byte, and a reader's channel in the first. The result is never 0, which
    /// marks a free slot.
    pub(super) fn encode(self) -> u32 {
        match self {
            Self::Reader(channel) => Self::READER | u32::from(channel.0),
            Self::Writer => Self::WRITER,
        }
    }

    pub(super) fn decode(word: u32) -> Option<Self> {
        match (word & Self::TAG_MASK, word & Self::CHANNEL_MASK) {
            (Self::READER, channel) => Channel::from_index(channel as usize).map(Self::Reader),
            (Self::WRITER, 0) => Some(Self::Writer),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_endpoint_is_distinguished() {
        let mut kinds = vec![EndpointKind::Writer];
        for reliable in [true, false] {
            let mut channel = Some(Channel::narrowest(reliable));
            while let Some(now) = channel {
                assert_eq!(now.is_reliable(), reliable);
                kinds.push(EndpointKind::Reader(now));
                channel = now.wider();
            }
        }
        assert_eq!(kinds.len(), 1 + Channel::COUNT);
        for kind in &kinds {
            assert_eq!(EndpointKind::decode(kind.encode()), Some(*kind));
        }
        assert_eq!(EndpointKind::decode(0), None);
        assert_eq!(EndpointKind::decode(EndpointKind::READER | 6), None);
    }
}
