//! Fuzzes what the recorders of a cluster send each other.
//!
//! Commands, Raft entries, requests and responses all have the same *body*: the length of a JSON
//! header, that header, and a payload. A *frame* is a body with its length in front. The targets
//! add these lengths, so that mutations get past them.

use tidewire_cluster::fuzzing::{
    passes_handshake, reencode_command, reencode_entry, reencode_request, reencode_response,
};

use crate::input::{derived_offset, split_first_line};
use crate::memory::bounded;

type Reencode = fn(&[u8]) -> Option<Vec<u8>>;

/// The input is a header, a line feed and a payload. Whatever a recorder accepts, it can pass on.
pub fn rpc(data: &[u8]) {
    bounded(data.len(), || {
        check_as_each_message(data);
        // Taken as it is, the input has arbitrary lengths.
        for reencode in [reencode_command, reencode_entry, reencode_request] {
            reencode(data);
        }
    });
}

/// Returns whether the input is a valid message of some kind.
fn check_as_each_message(data: &[u8]) -> bool {
    let (header, payload) = split_first_line(data);
    let body = [&with_length(header), payload].concat();
    let frame = with_length(&body);

    let cut_frame = &frame[..derived_offset(data, frame.len())];
    assert_eq!(reencode_request(cut_frame), None);

    let with_payload = [
        round_trip(reencode_command, &body),
        round_trip(reencode_request, &frame),
        round_trip(reencode_response, &frame),
    ];
    assert!(with_payload.iter().flatten().all(|message| message.ends_with(payload)));

    // Only an entry of commands keeps its payload.
    let entry = round_trip(reencode_entry, &body);
    entry.is_some() || with_payload.iter().any(Option::is_some)
}

/// Returns a message as a recorder would send it, and checks that the next one reads the same.
fn round_trip(reencode: Reencode, message: &[u8]) -> Option<Vec<u8>> {
    let sent = reencode(message)?;
    let passed_on = reencode(&sent).expect("a recorder has encoded it");
    // The members of a set come in any order.
    assert_eq!(sorted(passed_on), sorted(sent.clone()), "{}", sent.escape_ascii());
    Some(sent)
}

fn sorted(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.sort_unstable();
    bytes
}

/// Each line is the header of a frame. No input may pass, since a valid proof of the secret depends
/// on the recorder's random nonce.
pub fn handshake(data: &[u8]) {
    let headers = data.split(|byte| *byte == b'\n');
    let frames: Vec<u8> = headers.flat_map(|header| with_length(&with_length(header))).collect();
    for received in [data, &frames] {
        assert!(!bounded(received.len(), || passes_handshake(received)));
    }
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_le_bytes(), bytes].concat()
}

pub const WORDS: &[&str] = &[
    "null",
    "{}",
    "[]",
    "18446744073709551615",
    "é",
    "\"error\":\"\",",
    "\"proof\":\"\",",
    "\"change\":",
    "\"deletion\":",
    "\"correction\":",
    "\"map\":",
    "\"Checksum\"",
    "\"Packed\"",
];

/// In these requests and responses, `VOTE` and `LOG_ID` stand for the constants below.
const MESSAGES: &[&str] = &[
    r#"{"Append":{"vote":VOTE,"before":LOG_ID,"commit":null}}"#,
    r#"{"Vote":{"vote":VOTE,"last_log_id":LOG_ID}}"#,
    r#""Order""#,
    r#"{"Join":{"node":7,"address":"b:7700"}}"#,
    r#"{"Piece":{"vote":VOTE,"number":1,"file":"rows/1"}}"#,
    r#"{"Read":{"volume":1,"file":2,"offset":0,"length":4096}}"#,
    r#"{"Group":{"request":{"Find":{"node":7,"address":"b","records":true,"may_found":false}}}}"#,
    r#"{"Append":{"HigherVote":VOTE}}"#,
    r#"{"Told":{"applied":3,"last":4,"full":false,"http":"b:8080","bytes_on_disk":9}}"#,
    r#"{"Lives":{"called":"a","mourned":["b"]}}"#,
    r#"{"Group":{"Extents":[[-5,9,100]]}}"#,
    r#"{"Failed":{"what":"not known to this release"}}"#,
];
const VOTE: &str = r#"{"leader_id":{"term":2,"node_id":7},"committed":true}"#;
const LOG_ID: &str = r#"{"leader_id":{"term":2,"node_id":7},"index":3}"#;
const COMMAND: &str = r#"{"sender":1,"number":2,"settled":1,"time":5,"basis":3,"samples":true}"#;
const MEMBERSHIP: &str = r#"{"Membership":{"configs":[[7]],"nodes":{"7":{"addr":"b:7700"}}}}"#;

pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = vec![format!("{COMMAND}\npayload").into_bytes()];
    for message in MESSAGES {
        let message = message.replace("VOTE", VOTE).replace("LOG_ID", LOG_ID);
        seeds.push(format!("{{\"id\":1,\"say\":{message}}}\npayload").into_bytes());
    }

    let commands = with_length(&with_length(COMMAND.as_bytes()));
    for content in [r#""Blank""#, r#"{"Normal":{}}"#, MEMBERSHIP] {
        let header = format!("{{\"log_id\":{LOG_ID},\"payload\":{content}}}\n");
        seeds.push([header.as_bytes(), &commands].concat());
    }

    for seed in &seeds {
        assert!(check_as_each_message(seed), "{}", seed.escape_ascii());
    }
    seeds
}

/// These handshakes are right in all but their proof, which is empty, short or wrong.
pub fn hellos() -> Vec<Vec<u8>> {
    let with_proof = |bytes: usize| {
        let hello = serde_json::json!({"id": 0, "say": {
            "speaks": 2, "understands": 1, "release": "0.2.0", "node": 7, "name": "b:7700",
            "cluster": "plant", "once": "1f", "proof": "a5".repeat(bytes),
        }});
        format!("{hello}\n{hello}").into_bytes()
    };
    [0, 1, 32].map(with_proof).into()
}
