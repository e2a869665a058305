//! What several unit tests of the bridge share.

use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};

use crate::wire::{Header, VERSION};

/// The first sample of a keyed topic of type `T`.
pub fn header() -> Header {
    Header {
        v: VERSION,
        type_name: "T".into(),
        keyed: true,
        reliable: true,
        late: 0,
        writer: [1; 16],
        sequence: 1,
        source_time: 1,
        key: [1; 16],
        state: 0,
    }
}

/// A local sample with a payload of `size` bytes.
pub fn sample(instance: u8, size: usize) -> Sample {
    let info = SampleInfo {
        source_time: 0,
        reception_time: 0,
        writer: Guid::default(),
        sequence: 0,
        key: KeyHash([instance; 16]),
        state: InstanceState::Alive,
        point: "writer".into(),
    };
    Sample { info, payload: vec![0; size].into() }
}
