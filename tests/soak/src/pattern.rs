//! A payload pattern that identifies its sample and reveals corruption.
//!
//! Each 64-bit word holds the sample's counter XOR the word's index, so the first word is the
//! counter.

/// Fills `bytes`, whose length is a multiple of eight, with the pattern for `counter`.
pub fn fill(bytes: &mut [u8], counter: u64) {
    for (index, word) in bytes.as_chunks_mut().0.iter_mut().enumerate() {
        *word = (counter ^ index as u64).to_le_bytes();
    }
}

/// The counter that `bytes` were filled with; `None` if they are corrupt.
pub fn read(bytes: &[u8]) -> Option<u64> {
    let (words, rest) = bytes.as_chunks::<8>();
    let counter = u64::from_le_bytes(*words.first()?);
    let is_intact = rest.is_empty()
        && (0..).zip(words).all(|(index, word)| u64::from_le_bytes(*word) == counter ^ index);
    is_intact.then_some(counter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_byte_is_noticed() {
        let mut bytes = [0; 64];
        fill(&mut bytes, 77);
        assert_eq!(read(&bytes), Some(77));
        for offset in [0, 8, 63] {
            let mut broken = bytes;
            broken[offset] ^= 1;
            assert_eq!(read(&broken), None, "byte {offset}");
        }
        assert_eq!(read(&bytes[..60]), None);
        assert_eq!(read(&[]), None);
    }
}
