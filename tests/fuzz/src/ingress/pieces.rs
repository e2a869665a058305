//! Checks the splitter, which cuts a stream into *pieces*: frames or lines. Its output must not
//! depend on the *parts* in which the stream is read, and its memory is bounded.

use tidewire_ingress::frame::{Frame, Reply};
use tidewire_ingress::split::{Piece, Splitter, datagram};
use tidewire_ingress::{Format, Reason, line};

use crate::memory::{bounded, peak};

/// Size of the read buffer.
const READ_BYTES: usize = 64 << 10;

#[derive(Debug, PartialEq)]
enum OwnedPiece {
    Whole(Vec<u8>),
    Skipped(Reason, u32),
    Lost(Reason, String),
}

impl From<Piece<'_>> for OwnedPiece {
    fn from(piece: Piece<'_>) -> Self {
        match piece {
            Piece::Whole(bytes) => Self::Whole(bytes.to_vec()),
            Piece::Skipped(reject, id) => Self::Skipped(reject.reason, id),
            Piece::Lost(reject) => Self::Lost(reject.reason, reject.text),
        }
    }
}

/// Calls `on_piece` for each piece until the stream ends or its framing is lost.
fn walk(format: Format, max_bytes: usize, parts: &[&[u8]], mut on_piece: impl FnMut(Piece<'_>)) {
    let mut splitter = Splitter::new(format, max_bytes);
    for part in parts {
        splitter.feed(part);
        while let Some(piece) = splitter.next() {
            let lost = matches!(piece, Piece::Lost(_));
            on_piece(piece);
            if lost {
                return;
            }
        }
    }
    while let Some(piece) = splitter.rest() {
        on_piece(piece);
    }
}

fn pieces(format: Format, max_bytes: usize, parts: &[&[u8]]) -> Vec<OwnedPiece> {
    let mut out = Vec::new();
    walk(format, max_bytes, parts, |piece| out.push(piece.into()));
    out
}

/// The lines of a stream or a datagram; `None` for those that are too long.
pub fn lines(max_bytes: usize, text: &[u8], stream: bool) -> Vec<Option<Vec<u8>>> {
    let mut out = Vec::new();
    let on_piece = |piece: Piece<'_>| {
        out.push(if let Piece::Whole(line) = piece { Some(line.to_vec()) } else { None });
    };
    if stream {
        walk(Format::Lines, max_bytes, &[text], on_piece);
    } else {
        datagram(Format::Lines, max_bytes, text, on_piece);
    }
    out
}

/// Splits the same bytes whole and in `parts`.
///
/// # Panics
/// The results differ, or the splitter buffers more than one frame and one read.
pub fn check(format: Format, max_bytes: usize, parts: &[Vec<u8>]) {
    let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
    let stream = parts.concat();
    let ((), held) = peak(|| walk(format, max_bytes, &parts, |_| {}));
    // A growing vector allocates up to twice its length.
    let allowed = 2 * (max_bytes + 2 * READ_BYTES) + 4096;
    assert!(held <= allowed, "{held} bytes held for pieces of {max_bytes}, {allowed} are allowed");

    let found = pieces(format, max_bytes, &parts);
    assert_eq!(pieces(format, max_bytes, &[&stream]), found, "cut into {} parts", parts.len());
    bounded(stream.len(), || found.iter().for_each(|piece| check_piece(format, max_bytes, piece)));

    check_as_datagram(format, max_bytes, &stream);
    check_as_replies(&stream);
}

fn check_as_datagram(format: Format, max_bytes: usize, bytes: &[u8]) {
    let mut bytes_in_pieces = 0;
    datagram(format, max_bytes, bytes, |piece| {
        let piece = piece.into();
        check_piece(format, max_bytes, &piece);
        if let OwnedPiece::Whole(bytes) = piece {
            bytes_in_pieces += bytes.len();
        }
    });
    assert!(bytes_in_pieces <= bytes.len());
}

/// A client's decoder of replies stays within any bytes.
fn check_as_replies(stream: &[u8]) {
    for offset in 0..stream.len().min(64) {
        if let Some((reply, length)) = Reply::decode(&stream[offset..]) {
            assert!(length <= stream.len() - offset && reply.text.len() <= length);
        }
    }
}

fn check_piece(format: Format, max_bytes: usize, piece: &OwnedPiece) {
    let OwnedPiece::Whole(bytes) = piece else { return };
    assert!(bytes.len() <= max_bytes, "a piece of {} bytes", bytes.len());
    match (format, std::str::from_utf8(bytes)) {
        (Format::Frames, _) => {
            if let Ok(frame) = Frame::decode(bytes) {
                let mut again = Vec::new();
                assert_eq!(frame.encode(&mut again), Ok(()));
                assert_eq!(&again, bytes);
            }
        }
        (Format::Lines, Ok(text)) => drop(line::parse(text)),
        (Format::Lines, Err(_)) => {}
    }
}
