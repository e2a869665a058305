//! Seeded mutation of query text, shared with the tests of InfluxQL.

/// The SplitMix64 generator. The field is its seed, and then its state.
pub struct Rng(pub u64);

impl Rng {
    /// A number less than `n`, or 0 if `n` is 0.
    pub fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % n.max(1) as u64) as usize
    }

    /// Applies fewer than `limit` edits to `original`: it deletes, replaces, repeats, truncates, or
    /// inserts one of `words`.
    pub fn mutate(&mut self, original: &str, limit: usize, words: &[&str]) -> String {
        let mut text: Vec<char> = original.chars().collect();
        for _ in 0..self.below(limit) {
            let position = self.below(text.len());
            match self.below(6) {
                0 if !text.is_empty() => drop(text.remove(position)),
                1 if !text.is_empty() => text[position] = char::from(self.below(256) as u8),
                2 | 3 => {
                    drop(text.splice(position..position, words[self.below(words.len())].chars()))
                }
                4 => {
                    let end = (position + self.below(12)).min(text.len());
                    let repeated: Vec<char> = text[position..end].to_vec();
                    text.splice(position..position, repeated);
                }
                _ => text.truncate(position.max(1)),
            }
        }
        text.into_iter().collect()
    }
}
