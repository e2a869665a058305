//! The variable-length part of an endpoint: names, partition, and user, topic and group data.
//!
//! A participant's presence file describes each endpoint in a small slot of fixed size, which peers
//! scan. What does not fit there is in the slot's *annex*, as a series of parts. Each part follows
//! its length, a little-endian `u16`:
//!
//! ```text
//! topic | type name | user data | topic data | group data | any number of partition names
//! ```

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use tidewire_qos::Qos;

use crate::error::ShmError;

/// Longest topic or type name in bytes.
const NAME_MAX: usize = 255;

/// The limit for one endpoint's partition names and user, topic and group data, counting two extra
/// bytes for each.
pub const ANNOUNCED_MAX: usize = 4096;

/// The size of the length before each part.
const LENGTH_BYTES: usize = size_of::<u16>();
const WORD_BYTES: usize = size_of::<u64>();
/// An [`Annex`] has room for the policies and the two names.
const WORDS: usize = (ANNOUNCED_MAX + 2 * (NAME_MAX + LENGTH_BYTES)).div_ceil(WORD_BYTES);

/// How many bytes of [`ANNOUNCED_MAX`] these policies use.
pub fn announced_len(qos: &Qos) -> usize {
    let names = qos.partition.iter().map(String::len);
    let octets = [&qos.user_data, &qos.topic_data, &qos.group_data].map(Vec::len);
    names.chain(octets).map(|len| len + LENGTH_BYTES).sum()
}

/// Whether the policies have parts that do not fit into a slot.
pub(super) fn is_needed(qos: &Qos) -> bool {
    !qos.partition.is_empty()
        || !qos.user_data.is_empty()
        || !qos.topic_data.is_empty()
        || !qos.group_data.is_empty()
}

/// The storage for the slot of the same index. It uses no memory until it is touched.
#[repr(C)]
pub(crate) struct Annex {
    /// How many bytes of `words` are used.
    len: AtomicU32,
    /// The bytes are kept in atomics, because a peer may still read them while the slot is reused.
    words: [AtomicU64; WORDS],
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TopicNames {
    pub(crate) topic: String,
    pub(crate) type_name: String,
}

impl Annex {
    /// Fills the annex. The owner does so before it claims the slot, while no peer reads it.
    pub(super) fn store(&self, encoded: &EncodedAnnex) {
        for (word, bytes) in self.words.iter().zip(encoded.0.chunks(WORD_BYTES)) {
            let mut value = [0; WORD_BYTES];
            value[..bytes.len()].copy_from_slice(bytes);
            word.store(u64::from_le_bytes(value), Ordering::Relaxed);
        }
        self.len.store(encoded.0.len() as u32, Ordering::Relaxed);
    }

    /// Copies the contents. The caller must check that the slot was not reused meanwhile.
    pub(super) fn load(&self) -> EncodedAnnex {
        let len = (self.len.load(Ordering::Relaxed) as usize).min(WORDS * WORD_BYTES);
        let words = self.words[..len.div_ceil(WORD_BYTES)].iter();
        let mut bytes: Vec<u8> =
            words.flat_map(|word| word.load(Ordering::Relaxed).to_le_bytes()).collect();
        bytes.truncate(len);
        EncodedAnnex(bytes)
    }
}

/// The contents of an annex, in process memory.
pub(super) struct EncodedAnnex(Vec<u8>);

impl EncodedAnnex {
    pub(super) fn new(names: &TopicNames, qos: &Qos) -> Result<Self, ShmError> {
        check_length("topic name", &names.topic, names.topic.len(), NAME_MAX)?;
        check_length("type name", &names.type_name, names.type_name.len(), NAME_MAX)?;
        let policies = "partition and user, topic and group data of";
        check_length(policies, &names.topic, announced_len(qos), ANNOUNCED_MAX)?;

        let mut bytes = Vec::new();
        let fixed = [
            names.topic.as_bytes(),
            names.type_name.as_bytes(),
            &qos.user_data,
            &qos.topic_data,
            &qos.group_data,
        ];
        for part in fixed.into_iter().chain(qos.partition.iter().map(String::as_bytes)) {
            bytes.extend_from_slice(&(part.len() as u16).to_le_bytes());
            bytes.extend_from_slice(part);
        }
        Ok(Self(bytes))
    }

    /// Returns the names and stores the policies in `qos`. Truncated parts, which Tidewire never
    /// writes, are skipped.
    pub(super) fn decode_into(&self, qos: &mut Qos) -> TopicNames {
        let mut parts = AnnexParts(&self.0);
        let topic = lossy_string(parts.next().unwrap_or_default());
        let type_name = lossy_string(parts.next().unwrap_or_default());
        qos.user_data = parts.next().unwrap_or_default().to_vec();
        qos.topic_data = parts.next().unwrap_or_default().to_vec();
        qos.group_data = parts.next().unwrap_or_default().to_vec();
        qos.partition = parts.map(lossy_string).collect();
        TopicNames { topic, type_name }
    }
}

fn check_length(what: &'static str, name: &str, len: usize, max: usize) -> Result<(), ShmError> {
    if len > max {
        return Err(ShmError::TooLong { what, name: name.to_owned(), len, max });
    }
    Ok(())
}

fn lossy_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Iterates over the parts in the bytes that are not read yet.
struct AnnexParts<'encoded>(&'encoded [u8]);

impl<'encoded> Iterator for AnnexParts<'encoded> {
    type Item = &'encoded [u8];

    fn next(&mut self) -> Option<&'encoded [u8]> {
        let (len, rest) = self.0.split_first_chunk::<LENGTH_BYTES>()?;
        let (part, rest) = rest.split_at_checked(u16::from_le_bytes(*len).into())?;
        self.0 = rest;
        Some(part)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> TopicNames {
        TopicNames { topic: "plant/pump".into(), type_name: "T".into() }
    }

    #[test]
    fn names_partition_and_octets_survive_shared_memory() {
        let qos = Qos {
            partition: vec!["east".into(), String::new(), "plant*".into()],
            user_data: vec![0, 1, 255],
            group_data: vec![7; 300],
            ..Qos::default()
        };
        let annex = Annex { len: 0.into(), words: [const { AtomicU64::new(u64::MAX) }; WORDS] };
        annex.store(&EncodedAnnex::new(&names(), &qos).unwrap());
        let mut found = Qos::default();
        assert_eq!(annex.load().decode_into(&mut found), names());
        assert_eq!(found, qos);
        // Whatever another process may have left there.
        annex.len.store(u32::MAX, Ordering::Relaxed);
        annex.words.iter().for_each(|word| word.store(0xffff_ffff_ffff_ff00, Ordering::Relaxed));
        annex.load().decode_into(&mut found);
    }

    #[test]
    fn the_longest_fits_and_one_byte_more_is_refused_with_its_name() {
        let longest = TopicNames { topic: "t".repeat(NAME_MAX), type_name: "T".repeat(NAME_MAX) };
        let mut qos = Qos { user_data: vec![9; ANNOUNCED_MAX - 6], ..Qos::default() };
        assert_eq!(announced_len(&qos), ANNOUNCED_MAX);
        let annex = Annex { len: 0.into(), words: [const { AtomicU64::new(0) }; WORDS] };
        annex.store(&EncodedAnnex::new(&longest, &qos).unwrap());
        let mut found = Qos::default();
        assert_eq!((annex.load().decode_into(&mut found), &found), (longest, &qos));
        qos.group_data.push(1);
        let error = EncodedAnnex::new(&names(), &qos).err().unwrap().to_string();
        assert!(error.contains("plant/pump") && error.contains("4097"), "{error}");
    }
}
