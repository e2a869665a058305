//! Fuzzes the messages in which a durability service sends earlier samples to a late reader.

use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_transport::history::{Message, read};

use crate::input::Input;
use crate::memory::bounded;
use crate::random::Dice;

/// Valid messages round-trip; corrupt ones are decoded or rejected.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let mut message = Message::new();
    let mut samples = Vec::new();
    while input.more() && !message.is_full() {
        let sample = sample(&mut input);
        let expires = input.next() as i64;
        message.push(&sample, expires);
        samples.push((sample, expires));
    }

    let is_last = samples.len() % 2 == 1;
    let mut bytes = message.finish(is_last);
    let (decoded_is_last, decoded) = read(&bytes.clone().into()).expect("our own");
    assert_eq!((decoded_is_last, decoded.len()), (is_last, samples.len()));
    for ((decoded, decoded_expiry), (sample, expires)) in decoded.iter().zip(&samples) {
        let info = &sample.info;
        assert_eq!(
            (decoded.writer, decoded.key, decoded.state),
            (info.writer, info.key, info.state)
        );
        assert_eq!((decoded.sequence, decoded.source_time), (info.sequence, info.source_time));
        assert_eq!((&decoded.payload, decoded_expiry), (&sample.payload, expires));
    }

    // Each round overwrites a byte, and then cuts off a third.
    for _ in 0..4 {
        let offset = (data.len() * 31 + bytes.len() * 7) % bytes.len();
        bytes[offset] = data.first().copied().unwrap_or(0xff);
        bounded(bytes.len(), || read(&bytes.clone().into()));
        bytes.truncate(bytes.len() - bytes.len() / 3);
    }
    bounded(data.len(), || read(&data.to_vec().into()));
}

fn sample(input: &mut Input<'_>) -> Sample {
    let info = SampleInfo {
        source_time: input.next() as i64,
        reception_time: 0,
        writer: Guid([input.next() as u8; 16]),
        sequence: input.next(),
        key: KeyHash([input.next() as u8; 16]),
        state: InstanceState::from_u8(input.below(3) as u8).unwrap_or_default(),
        point: "".into(),
    };
    Sample { info, payload: input.bytes(64).to_vec().into() }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let mut message = Message::new();
    message.push(&sample(&mut Input::new(&[7; 256])), 0);
    vec![message.finish(true), Message::new().finish(false)]
}
