//! Fuzzes the *blocks* in which the recorder stores samples: as raw bytes, or in columns if it
//! knows their type. The input chooses the type, the samples and the damage.

use tidewire_idl::{Codec, TypeDescriptor};
use tidewire_store::{BlockHeader, Encoding, fuzzing};

use crate::cdr::{ENCODINGS, descriptor};
use crate::input::Input;
use crate::memory::{PCO_ALLOWANCE, bounded};
use crate::random::{self, Dice};

/// Samples of a random type, some malformed, round-trip through a block byte for byte. A corrupt
/// block with valid checksums is decoded or rejected.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let Some(ty) = descriptor(&mut input) else { return };
    let payloads = generate_payloads(&ty, &mut input);
    if !payloads.is_empty() {
        for ty in [None, Some(&ty)] {
            let (header, data) = fuzzing::seal(&payloads, ty);
            assert_eq!(fuzzing::header_round_trip(&header).as_ref(), Ok(&header));
            assert_eq!(fuzzing::open(&header, &data, ty).as_ref(), Ok(&payloads));
        }
    }

    let (mut header, mut data) = fuzzing::seal(&payloads, Some(&ty));
    for _ in 0..1 + input.below(6) {
        corrupt(&mut header, &mut data, &mut input);
    }
    open_corrupt(header, &data, &ty);
}

fn generate_payloads(ty: &TypeDescriptor, input: &mut Input<'_>) -> Vec<Vec<u8>> {
    let codec = Codec::new(ty).expect("a valid description");
    let encoding = input.pick(&ENCODINGS);
    let mut payloads = Vec::new();
    for _ in 0..input.below(6) {
        let value = random::value(ty, input);
        let mut payload = codec.encode(&value, encoding).expect("a value of the type");
        if input.chance(6) {
            payload = input.bytes(40).to_vec();
        } else if input.chance(4) {
            input.corrupt_byte(&mut payload);
        }
        // Repeated samples give constant columns.
        payloads.extend(std::iter::repeat_n(payload, 1 + input.below(3)));
    }
    payloads
}

fn corrupt(header: &mut BlockHeader, data: &mut Vec<u8>, input: &mut Input<'_>) {
    match input.below(6) {
        0 => header.count = boundary_number(input) as u32,
        // A block that declares a larger size may use more memory, up to 1 GiB: its columns may be
        // constant.
        1 => header.payload_bytes = boundary_number(input) & 0xffff,
        2 => header.encoding = input.pick(&[Encoding::Raw, Encoding::Columnar]),
        _ if data.is_empty() => *data = input.bytes(60).to_vec(),
        3 => data.truncate(input.below(data.len())),
        4 => {
            let offset = input.below(data.len());
            data.splice(offset..offset, input.bytes(20).iter().copied());
        }
        _ => {
            let offset = input.below(data.len());
            data[offset] = boundary_number(input) as u8;
        }
    }
}

fn open_corrupt(mut header: BlockHeader, data: &[u8], ty: &TypeDescriptor) {
    header.data_len = data.len() as u32;
    header.data_crc = crc32fast::hash(data);
    // One byte of a compressed column can expand to 2^15 bytes.
    bounded(data.len() * 16 + PCO_ALLOWANCE, || {
        for ty in [None, Some(ty)] {
            if let Ok(payloads) = fuzzing::open(&header, data, ty) {
                assert_eq!(payloads.len(), header.count as usize);
            }
        }
    });
}

fn boundary_number(input: &mut Input<'_>) -> u64 {
    let arbitrary = input.next();
    input.pick(&[0, 1, 2, 0xff, 0xffff, u64::from(u32::MAX), arbitrary])
}
