//! Channels and endpoint kinds. A slot holds a writer, or a reader on one channel.

/// One of the iceoryx2 services of a topic.
///
/// Channels differ in reliability: a full RELIABLE reader blocks the writer, and a full BEST_EFFORT
/// one loses its oldest sample. They also differ in width, because iceoryx2 visits every subscriber
/// slot on each send. The first readers share a narrow service, and later ones get wider ones at
/// the price of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Channel(u8);

impl Channel {
    /// The reader capacity of each width.
    const WIDTHS: [usize; 3] = [8, 32, 128];
    pub(crate) const COUNT: usize = 2 * Self::WIDTHS.len();

    pub(crate) fn of(reliable: bool) -> Self {
        Self(u8::from(!reliable))
    }

    pub(crate) fn is_reliable(self) -> bool {
        self.0 & 1 == 0
    }

    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (0..Self::COUNT as u8).map(Self)
    }

    pub(crate) fn wider(self) -> Option<Self> {
        (self.index() + 2 < Self::COUNT).then_some(Self(self.0 + 2))
    }

    pub(crate) fn width(self) -> usize {
        Self::WIDTHS[self.index() / 2]
    }

    /// The maximum readers of a topic on one host, for each reliability.
    pub(crate) fn all_widths() -> usize {
        Self::WIDTHS.iter().sum()
    }

    pub(crate) fn index(self) -> usize {
        usize::from(self.0)
    }

    fn decode(word: u32) -> Option<Self> {
        u8::try_from(word).ok().map(Self).filter(|channel| channel.index() < Self::COUNT)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndpointKind {
    Reader(Channel),
    /// It sends on every channel that has readers.
    Writer,
}

impl EndpointKind {
    const WRITER: u32 = 0x100;
    const READER: u32 = 0x200;

    pub(super) fn encode(self) -> u32 {
        match self {
            Self::Reader(channel) => Self::READER | u32::from(channel.0),
            Self::Writer => Self::WRITER,
        }
    }

    pub(super) fn decode(word: u32) -> Option<Self> {
        match (word & 0xff00, word & 0xff) {
            (Self::READER, channel) => Channel::decode(channel).map(Self::Reader),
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
            let mut channel = Some(Channel::of(reliable));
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
