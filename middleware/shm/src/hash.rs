//! How processes name things alike without communicating: topics and domains by a stable hash, and
//! participants by their GUID prefix in hexadecimal.

const FNV_OFFSET_BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
const FNV_PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;

/// 128-bit FNV-1a: the same in every process and version, unlike `std`'s hasher.
pub(crate) fn fnv128(parts: &[&[u8]]) -> u128 {
    let mut hash = FNV_OFFSET_BASIS;
    for part in parts {
        // The length keeps ("ab", "c") apart from ("a", "bc").
        let length = (part.len() as u64).to_le_bytes();
        for byte in part.iter().copied().chain(length) {
            hash = (hash ^ u128::from(byte)).wrapping_mul(FNV_PRIME);
        }
    }
    hash
}

/// Reads back what [`tidewire_text::hex`] wrote for a 12-byte prefix.
pub(crate) fn prefix_from_hex(text: &str) -> Option<[u8; 12]> {
    tidewire_text::unhex(text)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_round_trips_and_refuses_other_names() {
        let prefix = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 0xab, 0xff];
        assert_eq!(prefix_from_hex(&tidewire_text::hex(&prefix)), Some(prefix));
        assert_eq!(prefix_from_hex("control"), None);
        assert_eq!(prefix_from_hex("zz0102030405060708090aff"), None);
    }

    #[test]
    fn hash_distinguishes_split_names() {
        assert_ne!(fnv128(&[b"ab", b"c"]), fnv128(&[b"a", b"bc"]));
        assert_ne!(fnv128(&[b"a"]), fnv128(&[b"b"]));
    }
}
