//! Tells a misspelt name in a profile file, which is an error, from a vendor's extension, which is
//! ignored. The "did you mean" of the error comes from `tidewire_text`.

use tidewire_text::suggest::distance;
pub(crate) use tidewire_text::suggest::{format_remedy, nearest, remedy};

/// A typo has one edit, and one more for so many bytes of the shorter name, up to [`MAX_EDITS`].
const BYTES_PER_EXTRA_EDIT: usize = 6;
const MAX_EDITS: usize = 3;

/// From this length on, a name that begins another one counts as a typo of it, and vice versa.
const MIN_PREFIX_BYTES: usize = 3;

/// The candidate that `wrong` is a typo of: a few letters, other separators, or a missing or extra
/// suffix. This is stricter than [`nearest`], because any other name may be a vendor's extension.
pub(crate) fn misspelt<'a>(wrong: &str, candidates: &[&'a str]) -> Option<&'a str> {
    let wrong = wrong.to_ascii_lowercase();
    candidates.iter().copied().find(|candidate| is_typo_of(&wrong, candidate))
}

fn is_typo_of(wrong: &str, right: &str) -> bool {
    let shorter = wrong.len().min(right.len());
    let max_edits = (1 + shorter / BYTES_PER_EXTRA_EDIT).min(MAX_EDITS);
    let differs_by_suffix = wrong.starts_with(right) || right.starts_with(wrong);
    distance(wrong, right) <= max_edits || (shorter >= MIN_PREFIX_BYTES && differs_by_suffix)
}

#[cfg(test)]
mod tests {
    use super::misspelt;

    #[test]
    fn a_typo_is_distinguished_from_a_vendor_extension() {
        let known = ["reliability", "resource_limits", "max_samples", "latency_budget"];
        assert_eq!(misspelt("relibility", &known), Some("reliability"));
        assert_eq!(misspelt("maxSamples", &known), Some("max_samples"));
        assert_eq!(misspelt("reliability_qos", &known), Some("reliability"));
        assert_eq!(misspelt("latency", &known), Some("latency_budget"));
        for foreign in ["writer_resource_limits", "initial_samples", "protocol", "batch"] {
            assert_eq!(misspelt(foreign, &known), None, "{foreign}");
        }
        let long = ["autopurge_disposed_samples_delay"];
        assert_eq!(misspelt("autopurge_disposed_instances_delay", &long), None);
    }
}
