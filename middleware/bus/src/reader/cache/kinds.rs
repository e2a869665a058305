//! The sample, view and instance states that a cached reader reports, and masks that select by
//! them.
//!
//! The value of each state is its bit in a [`States`] mask. An instance begins a new *generation*
//! each time that it becomes alive again.

use tidewire_idl::SampleInfo;

/// Whether a sample was read before (`sample_state`, DDS 1.4, 2.2.2.5.1.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SampleStateKind {
    /// It was returned by an earlier read.
    Read = 1,
    /// It is returned for the first time.
    NotRead = 2,
}

/// Whether an instance is new to the reader (`view_state`, DDS 1.4, 2.2.2.5.1.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ViewStateKind {
    /// No sample of the instance's current generation has been read.
    New = 1,
    /// A sample of its current generation has been read.
    NotNew = 2,
}

/// The state of an instance (`instance_state`, DDS 1.4, 2.2.2.5.1.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum InstanceStateKind {
    /// It has a live writer.
    Alive = 1,
    /// A writer has disposed it, and it has not been written since.
    NotAliveDisposed = 2,
    /// All its writers have unregistered it or are gone.
    NotAliveNoWriters = 4,
}

/// A mask of sample, view and instance states. A sample is selected if all three of its states are
/// in the mask.
///
/// ```
/// use tidewire_bus::{InstanceStateKind, SampleStateKind, States};
///
/// let fresh = States::ANY.samples(SampleStateKind::NotRead);
/// assert_eq!(fresh, States::NOT_READ);
/// let ended = States::ANY
///     .instances([InstanceStateKind::NotAliveDisposed, InstanceStateKind::NotAliveNoWriters]);
/// assert_eq!(ended, States::NOT_ALIVE);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct States {
    samples: u8,
    views: u8,
    instances: u8,
}

impl States {
    /// All states.
    pub const ANY: Self = Self { samples: 0b11, views: 0b11, instances: 0b111 };
    /// Samples that were not read yet.
    pub const NOT_READ: Self = Self { samples: SampleStateKind::NotRead as u8, ..Self::ANY };
    /// Samples of ALIVE instances.
    pub const ALIVE: Self = Self { instances: InstanceStateKind::Alive as u8, ..Self::ANY };
    /// Samples of instances that are disposed or have no writers.
    pub const NOT_ALIVE: Self = Self {
        instances: InstanceStateKind::NotAliveDisposed as u8
            | InstanceStateKind::NotAliveNoWriters as u8,
        ..Self::ANY
    };

    /// Restricts the mask to this sample state.
    pub const fn samples(self, kind: SampleStateKind) -> Self {
        Self { samples: kind as u8, ..self }
    }

    /// Restricts the mask to this view state.
    pub const fn views(self, kind: ViewStateKind) -> Self {
        Self { views: kind as u8, ..self }
    }

    /// Restricts the mask to these instance states.
    pub fn instances(self, kinds: impl IntoIterator<Item = InstanceStateKind>) -> Self {
        let instances = kinds.into_iter().fold(0, |mask, kind| mask | kind as u8);
        Self { instances, ..self }
    }

    pub(super) fn has_instance(self, view: ViewStateKind, instance: InstanceStateKind) -> bool {
        self.views & view as u8 != 0 && self.instances & instance as u8 != 0
    }

    pub(super) fn has_sample(self, sample: SampleStateKind) -> bool {
        self.samples & sample as u8 != 0
    }
}

/// The states and ranks that complete a sample's [`SampleInfo`] (DDS 1.4, 2.2.2.5.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleStates {
    /// Whether it was read before this call.
    pub sample_state: SampleStateKind,
    /// Whether its instance was new before this call.
    pub view_state: ViewStateKind,
    /// The current state of its instance.
    pub instance_state: InstanceStateKind,
    /// How often the instance had become alive again after a dispose, when the sample arrived.
    pub disposed_generation_count: u32,
    /// How often the instance had become alive again after having no writers, when the sample
    /// arrived.
    pub no_writers_generation_count: u32,
    /// How many samples of the same instance follow in the returned collection.
    pub sample_rank: u32,
    /// Generations between this sample and the last of its instance in the returned collection.
    pub generation_rank: u32,
    /// Generations between this sample and the newest received sample of its instance.
    pub absolute_generation_rank: u32,
}

/// A sample from a cached reader. `D` is the topic's type, or [`Bytes`](bytes::Bytes) for a raw
/// reader.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedSample<D> {
    /// The value; `None` where only the state of the instance has changed (`valid_data` is false,
    /// DDS 1.4, 2.2.2.5.1.1).
    pub data: Option<D>,
    /// For a sample without data: the key members, with defaults in all others, or the serialised
    /// key for a raw reader. `None` on topics without a key, and if the writer sent only a hash.
    pub key: Option<D>,
    /// Writer, time and instance. For NOT_ALIVE_NO_WRITERS it has the last writer, the time of
    /// detection, and sequence number 0.
    pub info: SampleInfo,
    /// The states of the sample and its instance.
    pub states: SampleStates,
}
