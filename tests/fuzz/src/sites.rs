//! Fuzzes the messages that a bridge gets from another site's.

use tidewire_bridge::durable::is_message;

use crate::memory::bounded;

/// Messages are decoded or rejected.
pub fn run(data_message: &[u8]) {
    bounded(data_message.len(), || is_message(data_message));
}

/// There is a seed for each kind of message, which its first byte tells, as
/// `docs/development/file-formats.md` draws them.
pub fn seeds() -> Vec<Vec<u8>> {
    let topic = br#"{"id":1,"born":1,"way":["mine"],"in_order":false,"topic":{"name":"t","type_name":"T","keyed":true,"qos":{}}}"#;
    let writers = br#"{"store_id":1,"version":2,"writers":[{"guid":[1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1],"point":"p"}]}"#;
    // An entry has flags and four deltas, the writer and the key, the point and the payload.
    let entry = [&[0x1c, 2, 2, 2, 0][..], &[1; 32], b"\x01p\x04\0\x01\0\0"].concat();

    // A transfer batch follows its length, which is a varint of two bytes here.
    let data_message = |batch: &[u8]| {
        [&[2, 7, 0, 0, 0, 1, 0, 1, batch.len() as u8 | 0x80, (batch.len() >> 7) as u8], batch]
            .concat()
    };

    // The kinds are 1 hello, 2 data, 3 welcome, 4 acknowledgment, 5 refusal and 6 interests.
    let seeds = vec![
        vec![1, 7, 0, 0, 0, 1],
        data_message(&[&[2, topic.len() as u8][..], topic, &entry].concat()),
        data_message(&[&[0][..], &entry, &entry].concat()),
        [&[3, 7, 0, 0, 0][..], br#"{"depot":1,"allow":["*"],"deny":[],"neighbours":[]}"#].concat(),
        vec![4, 7, 0, 0, 0, 1, 0x80, 1, 0],
        b"\x05\x07\0\0\0full".to_vec(),
        vec![1, 7, 0, 0, 0, 1, 9, 0x80, 1],
        data_message(&[&[4, writers.len() as u8][..], writers, &entry].concat()),
        vec![6, 7, 0, 0, 0, 0, 1, 3, 2],
    ];
    assert!(seeds.iter().all(|seed| is_message(seed)));
    seeds
}
