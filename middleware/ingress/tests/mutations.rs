//! Randomly damaged frames and lines cause no panic and no unbounded memory use, and the valid ones
//! around them still count.
//!
//! The seeds are fixed, so every run sees the same inputs. The last test sends them to a running
//! ingress; the others call the splitter and the decoders directly.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, RngCore, SeedableRng};
use tidewire_idl::{InstanceState, KeyHash};
use tidewire_ingress::frame::{Frame, Reply};
use tidewire_ingress::split::{self, Piece, Splitter};
use tidewire_ingress::{Format, IngressOptions, line};

use crate::common::{self, OwnedReply, Site, encode_frame, temperature_frame};

/// Counts the allocated bytes of each thread, since other tests run at the same time.
struct CountingAllocator;

thread_local! {
    static HELD_BYTES: Cell<isize> = const { Cell::new(0) };
    static PEAK_BYTES: Cell<isize> = const { Cell::new(0) };
}

fn add_held_bytes(bytes: isize) {
    let now = HELD_BYTES.get() + bytes;
    HELD_BYTES.set(now);
    PEAK_BYTES.set(PEAK_BYTES.get().max(now));
}

// SAFETY: everything is the system's allocator; counting touches nothing of it.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        add_held_bytes(layout.size() as isize);
        // SAFETY: the caller's promise is passed on.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        add_held_bytes(-(layout.size() as isize));
        // SAFETY: the caller's promise is passed on.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const MAX_FRAME: usize = 64 << 10;

fn pick<T: Copy>(rng: &mut StdRng, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}

/// A valid frame with random contents.
fn any_frame(rng: &mut StdRng) -> Vec<u8> {
    let mut payload = vec![0; pick(rng, &[4, 12, 100, 3000])];
    rng.fill_bytes(&mut payload);

    // The first two bytes name the payload's encoding.
    payload[..2].copy_from_slice(&[0, rng.random_range(0..12)]);
    let keyed = rng.random();
    encode_frame(Frame {
        id: rng.random(),
        change: pick(rng, &[InstanceState::Alive, InstanceState::Disposed]),
        keyed,
        answer: rng.random(),
        source_time: rng.random(),
        topic: pick(rng, &["t", "plant/level", "ünï"]),
        type_name: pick(rng, &["m::T", "tidewire::sensor::Temperature"]),
        key: keyed.then(|| KeyHash(rng.random())),
        payload: &payload,
    })
}

/// A number that is likely to break a length or a count.
fn extreme(rng: &mut StdRng) -> u32 {
    let choices = [0, 1, 3, 4, 19, 20, 255, 65_535, i32::MAX as u32, u32::MAX, rng.random()];
    pick(rng, &choices)
}

// The first fields of a frame's header.
const LENGTH: Range<usize> = 0..4;
const MAGIC_AND_VERSION: Range<usize> = 4..8;
const FLAGS_AND_NAME_LENGTHS: Range<usize> = 8..12;

/// A random frame with one mutation. One in nine stays intact.
fn mutated_frame(rng: &mut StdRng) -> Vec<u8> {
    let mut bytes = any_frame(rng);
    match rng.random_range(0..9) {
        0 => bytes[LENGTH].copy_from_slice(&extreme(rng).to_le_bytes()),
        1 => {
            // The length is off by at most four.
            let near = (bytes.len() as u32).wrapping_add(rng.random_range(0..9)).wrapping_sub(8);
            bytes[LENGTH].copy_from_slice(&near.to_le_bytes());
        }
        2 => bytes[rng.random_range(FLAGS_AND_NAME_LENGTHS)] = extreme(rng) as u8,
        3 => bytes[rng.random_range(MAGIC_AND_VERSION)] = rng.random(),
        4 => bytes.truncate(rng.random_range(0..bytes.len())),
        5 => {
            // Insert noise.
            let offset = rng.random_range(0..=bytes.len());
            let noise: Vec<u8> = (0..rng.random_range(1..40)).map(|_| rng.random()).collect();
            bytes.splice(offset..offset, noise);
        }
        6 => {
            // Continue with the end of another frame.
            let offset = rng.random_range(0..bytes.len());
            let other = any_frame(rng);
            bytes.truncate(offset);
            bytes.extend_from_slice(&other[offset.min(other.len())..]);
        }
        7 => {
            // Flip a few bits.
            for _ in 0..rng.random_range(1..6) {
                let offset = rng.random_range(0..bytes.len());
                bytes[offset] ^= 1 << rng.random_range(0..8);
            }
        }
        _ => {}
    }
    bytes
}

const LINES: [&str; 6] = [
    "cpu,host=a,region=b usage=1.5,n=3i,u=7u,ok=t,text=\"a \\\"b\\\"\" 1700000000000000000",
    "m f=1",
    "my\\ m,t\\,g=v\\=x f\\ d=-1e9 -5",
    "# comment",
    "m,t=🍭 s=\"\\\\\"",
    "",
];

/// One of [`LINES`] with up to four random edits.
fn mutated_line(rng: &mut StdRng) -> Vec<u8> {
    let mut bytes = pick(rng, &LINES).as_bytes().to_vec();
    let special = b",= \\\"\n\r#i\0\xff.eE-+t1";

    for _ in 0..rng.random_range(0..5) {
        let offset = rng.random_range(0..=bytes.len());
        match rng.random_range(0..5) {
            0 => bytes.insert(offset, pick(rng, special)),
            1 if offset < bytes.len() => drop(bytes.remove(offset)),
            2 => bytes.truncate(offset),
            3 => {
                let other = pick(rng, &LINES).as_bytes();
                let from = rng.random_range(0..=other.len());
                bytes.splice(offset..offset, other[from..].iter().copied());
            }
            _ if offset < bytes.len() => bytes[offset] = rng.random(),
            _ => {}
        }
    }

    // Rarely, a long run of one character takes the line beyond the limit.
    if rng.random_range(0..1000) == 0 {
        let offset = rng.random_range(0..=bytes.len());
        let run_len = rng.random_range(1..3 * MAX_FRAME);
        bytes.splice(offset..offset, vec![pick(rng, special); run_len]);
    }
    bytes
}

fn is_valid(format: Format, message: &[u8]) -> bool {
    assert!(message.len() <= MAX_FRAME);

    match format {
        Format::Frames => Frame::decode(message).is_ok(),
        Format::Lines => std::str::from_utf8(message).is_ok_and(|text| line::parse(text).is_ok()),
    }
}

/// Feeds a stream to a splitter in random reads, as a socket might, and counts its valid messages.
fn count_valid(rng: &mut StdRng, format: Format, stream: &[u8]) -> usize {
    let mut splitter = Splitter::new(format, MAX_FRAME);
    let mut valid = 0;
    let mut message_bytes = 0;

    let mut rest = stream;
    while !rest.is_empty() {
        let read_len = rng.random_range(1..=rest.len().min(40_000));
        splitter.feed(&rest[..read_len]);
        rest = &rest[read_len..];
        while let Some(piece) = splitter.next() {
            match piece {
                Piece::Whole(message) => {
                    message_bytes += message.len();
                    valid += usize::from(is_valid(format, message));
                }
                Piece::Skipped(..) => {}
                // The ingress would close the connection here.
                Piece::Lost(_) => return valid,
            }
        }
    }

    if let Some(Piece::Whole(message)) = splitter.rest() {
        message_bytes += message.len();
        valid += usize::from(is_valid(format, message));
    }

    assert!(message_bytes <= stream.len());
    valid
}

/// One seed for each run of the tests; with `TIDEWIRE_FUZZ_SECONDS` as many as fit.
fn seeds() -> impl Iterator<Item = u64> {
    let seconds = std::env::var("TIDEWIRE_FUZZ_SECONDS").ok().and_then(|text| text.parse().ok());
    let end = Instant::now() + Duration::from_secs(seconds.unwrap_or(0));
    (1..).take_while(move |seed| *seed == 1 || Instant::now() < end)
}

#[test]
fn nothing_panics_and_memory_stays_bounded() {
    for seed in seeds() {
        let mut rng = StdRng::seed_from_u64(seed);
        let before = HELD_BYTES.get();
        PEAK_BYTES.set(before);

        let mut valid_frames = 0;
        let mut valid_lines = 0;
        for _ in 0..5_000 {
            let frames = mutated_frames(&mut rng);
            valid_frames += count_valid(&mut rng, Format::Frames, &frames);
            decode_as_datagram_and_as_replies(&frames);

            let lines: Vec<_> =
                (0..rng.random_range(1..6)).map(|_| mutated_line(&mut rng)).collect();
            let text = lines.join(&b'\n');
            valid_lines += count_valid(&mut rng, Format::Lines, &text);
            split::datagram(Format::Lines, MAX_FRAME, &text, |_| {});
        }

        assert!(valid_frames > 2_000, "seed {seed}: {valid_frames}");
        assert!(valid_lines > 5_000, "seed {seed}: {valid_lines}");
        // The streams themselves are below a megabyte.
        let peak = PEAK_BYTES.get() - before;
        assert!(peak < 24 << 20, "seed {seed}: {peak} bytes");
    }
}

fn mutated_frames(rng: &mut StdRng) -> Vec<u8> {
    let mut frames = Vec::new();
    for _ in 0..rng.random_range(1..6) {
        frames.extend(mutated_frame(rng));
    }
    frames
}

fn decode_as_datagram_and_as_replies(frames: &[u8]) {
    split::datagram(Format::Frames, MAX_FRAME, frames, |piece| {
        if let Piece::Whole(bytes) = piece {
            let _ = Frame::decode(bytes);
        }
    });

    for offset in 0..frames.len().min(64) {
        if let Some((_, length)) = Reply::decode(&frames[offset..]) {
            assert!(length <= frames.len() - offset);
        }
    }
}

#[test]
fn a_frame_that_decodes_encodes_to_the_same_bytes() {
    let mut rng = StdRng::seed_from_u64(2);
    let mut valid = 0;
    for _ in 0..20_000 {
        let bytes = mutated_frame(&mut rng);
        if let Ok(decoded) = Frame::decode(&bytes) {
            assert_eq!(encode_frame(decoded), bytes);
            valid += 1;
        }
    }

    assert!(valid > 3000, "{valid}");
}

#[test]
fn mutated_clients_disturb_no_other() {
    let site = Site::new(
        &["unix://DIR/frames", "line+unix://DIR/lines"],
        IngressOptions { max_frame: MAX_FRAME, max_topics: 16, ..IngressOptions::default() },
    );
    let mut rng = StdRng::seed_from_u64(3);
    let mut good = site.client("frames");
    let payload = common::temperature_payload("p", 1.0);

    for round in 0..150 {
        let mut frames = site.client("frames");
        let mut lines = site.client("lines");
        for _ in 0..20 {
            // The ingress may hang up on these clients.
            frames.send_unchecked(&mutated_frame(&mut rng));
            lines.send_unchecked(&[&mutated_line(&mut rng)[..], b"\n"].concat());
        }
        good.send(&temperature_frame(round, &payload));
        assert_eq!(good.reply(), OwnedReply::accepted(round));
    }

    // Lines are served too, once the earlier connections have been closed.
    let start = Instant::now();
    let replies = loop {
        let mut lines = site.client("lines");
        lines.send_unchecked(b"m f=1\n");
        let replies = lines.finish_text();
        if !replies.contains("max_connections") {
            break replies;
        }
        assert!(start.elapsed() < common::TIMEOUT, "{replies}");
    };

    // The mutated clients may have used up `max_topics`.
    assert!(replies.is_empty() || replies.contains("too many"), "{replies}");
}
