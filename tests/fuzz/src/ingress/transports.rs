//! Sends input over each transport of the ingress and captures the output.

use parking_lot::Mutex;
use tidewire_ingress::frame::{Frame, Reply};
use tidewire_ingress::fuzzing::{Ingress, ethernet, refuse};
use tidewire_ingress::udp::Datagram;
use tidewire_ingress::{EndpointReport, Format, IngressOptions};

use super::ethernet::EthernetFrame;
use super::outcome::ReplySummary;
use crate::input::Input;
use crate::random::Dice;

#[derive(Clone, Copy, PartialEq)]
pub enum Transport {
    /// A Unix socket that may split the bytes anywhere.
    Stream,
    /// A Unix socket that keeps the boundaries of writes.
    Packets,
    /// UDP, on which the client gets no replies.
    Datagrams,
}

/// A topic that the bus rejects.
pub const REFUSED: &str = "refused";

/// Whether the bus rejects a topic. A measurement name may exceed the limit for topic names.
pub fn refuses(topic: &str) -> bool {
    topic == REFUSED || topic.len() > 255
}

/// The samples written to the bus, and the replies to the client.
pub struct Output {
    /// Each sample as a frame.
    pub written: Vec<Vec<u8>>,
    pub replies: Vec<u8>,
}

/// An ingress that takes frames of at most `max` bytes.
pub fn ingress(max: usize) -> Ingress {
    let options = IngressOptions {
        listen: vec!["udp://127.0.0.1:1".into()],
        max_frame: max,
        measurements: [("temp".into(), "tidewire::sensor::Temperature@t/temp".into())].into(),
        ..IngressOptions::default()
    };
    options.check().expect("options that make sense");
    Ingress::new(options, tidewire_types::registry())
}

/// Runs `transport` against a mock bus that collects the samples.
fn with_mock_bus<R>(
    transport: impl FnOnce(&(dyn Fn(&Frame<'_>) -> Result<(), tidewire_ingress::Reject> + Sync)) -> R,
) -> (R, Vec<Vec<u8>>) {
    let written = Mutex::new(Vec::new());
    let result = transport(&|frame| {
        if refuses(frame.topic) {
            return Err(refuse(frame));
        }
        let mut bytes = Vec::new();
        frame.encode(&mut bytes)?;
        written.lock().push(bytes);
        Ok(())
    });
    (result, written.into_inner())
}

/// Writes the parts to a Unix socket.
pub fn connection(
    ingress: &Ingress,
    format: Format,
    transport: Transport,
    parts: &[Vec<u8>],
) -> Output {
    let packets = transport == Transport::Packets;
    let (replies, written) =
        with_mock_bus(|write| ingress.connection(format, packets, parts, write).expect("sockets"));
    Output { written, replies }
}

/// Sends one datagram, which may come in an Ethernet frame.
pub fn datagram(
    ingress: &Ingress,
    format: Format,
    bytes: &[u8],
    input: &mut Input<'_>,
) -> (EndpointReport, Vec<Vec<u8>>) {
    let frame = EthernetFrame::new(bytes, input);
    let datagram = if input.chance(2) {
        frame.check_damaged_copies(input);
        ethernet(&frame.bytes).expect("what we sent is right")
    } else {
        Datagram { source: frame.source, bytes }
    };
    assert_eq!((datagram.source, datagram.bytes), (frame.source, bytes));
    with_mock_bus(|write| ingress.datagram(format, datagram, write).expect("right options"))
}

/// Splits a stream as a socket might, rarely at frame boundaries.
pub fn cut(stream: &[u8], input: &mut Input<'_>) -> Vec<Vec<u8>> {
    let mut rest = stream;
    let mut parts = Vec::new();
    while !rest.is_empty() {
        let max = [1, 9, 30, 400, 20_000][input.below(5)];
        let length = if input.more() { 1 + input.below(max) } else { 20_000 };
        let (part, after) = rest.split_at(length.min(rest.len()));
        parts.push(part.to_vec());
        rest = after;
    }
    parts
}

/// The replies to frames.
pub fn replies(mut bytes: &[u8]) -> Vec<ReplySummary> {
    let mut replies = Vec::new();
    while let Some((reply, length)) = Reply::decode(bytes) {
        assert_eq!(reply.text.is_empty(), reply.code == 0, "{reply:?}");
        replies.push(ReplySummary { id: reply.id, code: reply.code, closes: reply.closes });
        bytes = &bytes[length..];
    }
    assert!(bytes.is_empty(), "half a reply: {bytes:02x?}");
    replies
}
