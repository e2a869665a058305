//! The part of `tidewire topic info` that shows the shared memory of a topic's writers on this
//! host.
//!
//! A *segment* holds the samples of one writer for its reliable or for its best-effort readers, in
//! chunks of equal size.

use serde_json::{Value, json};
use tidewire_bus::Segment;

use crate::base::output::{self, bytes};

/// The totals and each segment, in bytes.
pub fn json(segments: &[Segment]) -> Value {
    let segment_json = |segment: &Segment| {
        json!({
            "participant": segment.participant,
            "readers": reliability(segment),
            "chunks": segment.chunks,
            "chunk_size": segment.chunk_size,
            "reserved": segment.reserved,
            "used": segment.used,
        })
    };
    json!({
        "reserved": total_reserved(segments),
        "used": total_used(segments),
        "segments": segments.iter().map(segment_json).collect::<Vec<_>>(),
    })
}

pub fn print(segments: &[Segment]) {
    if segments.is_empty() {
        output::say("shared memory: none (no writer on this host has a reader here)");
        return;
    }
    output::say(&format!(
        "shared memory: {} used, {} reserved",
        bytes(total_used(segments)),
        bytes(total_reserved(segments))
    ));
    for segment in segments {
        output::say(&format!(
            "  {}  for {} readers  {} chunks of {} B  {} used, {} reserved",
            if segment.participant.is_empty() {
                "?".into()
            } else {
                output::plain(&segment.participant)
            },
            reliability(segment),
            segment.chunks,
            segment.chunk_size,
            bytes(segment.used),
            bytes(segment.reserved)
        ));
    }
}

fn reliability(segment: &Segment) -> &'static str {
    if segment.reliable { "RELIABLE" } else { "BEST_EFFORT" }
}

fn total_reserved(segments: &[Segment]) -> u64 {
    segments.iter().map(|segment| segment.reserved).sum()
}

fn total_used(segments: &[Segment]) -> u64 {
    segments.iter().map(|segment| segment.used).sum()
}
