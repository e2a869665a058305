//! Messages of another site's bridge.

use tidewire_bridge::durable::is_message;

use crate::memory::bounded;

/// Messages are decoded or rejected.
pub fn run(data: &[u8]) {
    bounded(data.len(), || is_message(data));
}

/// One of each kind, as `docs/reference/file-formats.md` draws them.
pub fn seeds() -> Vec<Vec<u8>> {
    let about = br#"{"id":1,"born":1,"way":["mine"],"in_order":false,"topic":{"name":"t","type_name":"T","keyed":true,"qos":{}}}"#;
    let writers = br#"{"store_id":1,"version":2,"writers":[{"guid":[1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1],"point":"p"}]}"#;
    let entry = [&[0x1c, 2, 2, 2, 0][..], &[1; 32], b"\x01p\x04\0\x01\0\0"].concat();
    let data = |parcel: &[u8]| {
        [&[2, 7, 0, 0, 0, 1, 0, 1, parcel.len() as u8 | 0x80, (parcel.len() >> 7) as u8], parcel]
            .concat()
    };
    let all = vec![
        vec![1, 7, 0, 0, 0, 1],
        data(&[&[2, about.len() as u8][..], about, &entry].concat()),
        data(&[&[0][..], &entry, &entry].concat()),
        [&[3, 7, 0, 0, 0][..], br#"{"depot":1,"allow":["*"],"deny":[],"neighbours":[]}"#].concat(),
        vec![4, 7, 0, 0, 0, 1, 0x80, 1, 0],
        b"\x05\x07\0\0\0full".to_vec(),
        vec![1, 7, 0, 0, 0, 1, 9, 0x80, 1],
        data(&[&[4, writers.len() as u8][..], writers, &entry].concat()),
        vec![6, 7, 0, 0, 0, 0, 1, 3, 2],
    ];
    assert!(all.iter().all(|seed| is_message(seed)));
    all
}
