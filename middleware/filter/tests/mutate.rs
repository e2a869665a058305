//! Seeded mutation of query text, shared with the tests of InfluxQL.

/// SplitMix64.
pub struct Rng(pub u64);

impl Rng {
    pub fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % n.max(1) as u64) as usize
    }

    /// Applies fewer than `limit` edits to `seed`: it deletes, replaces, repeats, truncates, or inserts one of `words`.
    pub fn mutate(&mut self, seed: &str, limit: usize, words: &[&str]) -> String {
        let mut text: Vec<char> = seed.chars().collect();
        for _ in 0..self.below(limit) {
            let at = self.below(text.len());
            match self.below(6) {
                0 if !text.is_empty() => drop(text.remove(at)),
                1 if !text.is_empty() => text[at] = char::from(self.below(256) as u8),
                2 | 3 => drop(text.splice(at..at, words[self.below(words.len())].chars())),
                4 => {
                    let end = (at + self.below(12)).min(text.len());
                    let copy: Vec<char> = text[at..end].to_vec();
                    text.splice(at..at, copy);
                }
                _ => text.truncate(at.max(1)),
            }
        }
        text.into_iter().collect()
    }
}
