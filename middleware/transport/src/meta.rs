//! The header that travels with a payload inside one host.
//!
//! A *late joiner* is a reader that appears after samples were written. A writer that keeps a
//! *history* resends it for such a reader; all other samples are *live*. The domain's *generation*
//! is a counter that rises whenever an endpoint comes or goes on the host. Live samples carry it,
//! so that a late joiner can tell whether their writer has noticed it yet.

use tidewire_idl::{Guid, InstanceState, KeyHash};

/// The 12-byte GUID prefix that names a participant (RTPS 2.5, 8.2.4.2).
pub type Prefix = [u8; 12];

/// [`SampleMeta::flags`]: the sample predates the reader, and is resent for it
/// (TRANSIENT_LOCAL durability, DDS 1.4, 2.2.3.4).
pub const HISTORY: u32 = 1;

/// [`SampleMeta::flags`]: an unregister that disposes the instance too, as
/// `autodispose_unregistered_instances` asks for (WRITER_DATA_LIFECYCLE, DDS 1.4, 2.2.3.21).
pub const DISPOSES: u32 = 2;

/// [`SampleMeta::flags`]: the first sample of a resent history. A reader that joins during
/// another reader's history waits for its own.
pub const HISTORY_START: u32 = 4;

/// The bits of [`SampleMeta::flags`] that give a sample's kind. The higher bits hold a generation:
/// see [`SampleMeta::looked`].
pub const KIND: u32 = 0xff;

/// Whether the expiry time `expires`, as in [`SampleMeta::expires`], has passed at `now`.
#[inline]
pub fn is_over(expires: i64, now: i64) -> bool {
    expires != 0 && expires < now
}

/// The writer, time and instance of a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct SampleMeta {
    /// The writer.
    pub writer: Guid,
    /// The writer's own count, from 1, without gaps.
    pub sequence: u64,
    /// When the sample was written, in ns since the Unix epoch, UTC.
    pub source_time: i64,
    /// The instance; all zero on topics without a key.
    pub key: KeyHash,
    /// Data, dispose or unregister.
    pub state: InstanceState,
    /// The expiry time in ns since the Unix epoch (LIFESPAN, DDS 1.4, 2.2.3.16); 0 for never.
    pub expires: i64,
    /// The low byte has bits such as [`HISTORY`] and [`DISPOSES`]. A writer that keeps a history
    /// puts a generation into the other 24 bits: see [`looked`](Self::looked).
    pub flags: u32,
}

impl SampleMeta {
    /// The flags of a live sample whose writer has already sent its history to all readers of this
    /// domain generation.
    #[inline]
    pub fn looked(generation: u64) -> u32 {
        (generation as u32) << KIND.count_ones()
    }

    /// Whether the writer has [served late joiners](Self::looked) since `generation`, which must be
    /// within 2^23. If not, a reader that joined in that generation may get this sample before its
    /// history.
    #[inline]
    pub fn looked_since(&self, generation: u64) -> bool {
        let generation_bits = self.flags & !KIND;
        // The 24 bits wrap around, so the sign of the difference tells which generation is later.
        let difference = generation_bits.wrapping_sub(Self::looked(generation)) as i32;
        difference >= 0
    }

    /// Whether the sample is resent for late joiners.
    #[inline]
    pub fn is_history(&self) -> bool {
        self.flags & HISTORY != 0
    }

    /// Whether it is the first sample of a resent history.
    #[inline]
    pub fn starts_history(&self) -> bool {
        self.flags & HISTORY_START != 0
    }

    /// Whether it ends the instance for all writers: a dispose, or an unregister that is one too.
    pub fn disposes(&self) -> bool {
        self.state == InstanceState::Disposed || self.flags & DISPOSES != 0
    }

    /// Whether its lifespan is over at `now`, ns since the Unix epoch.
    #[inline]
    pub fn is_expired(&self, now: i64) -> bool {
        is_over(self.expires, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generations_are_compared_around_the_turn() {
        for joined in [0, 5, (1 << 24) - 1, (1 << 24) + 3, u64::MAX] {
            let looked = |generation: u64| {
                let flags = DISPOSES | SampleMeta::looked(generation);
                SampleMeta { flags, ..SampleMeta::default() }.looked_since(joined)
            };
            let seen = [-1000, -1, 0, 1, 1000].map(|n| looked(joined.wrapping_add_signed(n)));
            assert_eq!(seen, [false, false, true, true, true], "{joined}");
        }
    }
}
