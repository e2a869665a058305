//! "Did you mean": the nearest of the names that would have been right.

use tidewire_text::suggest::distance;
pub(crate) use tidewire_text::suggest::{format_remedy, nearest, remedy};

/// The candidate that `wrong` is a typo of: one or two letters, other separators, or a missing or
/// extra suffix. Stricter than [`nearest`], because any other name may be a vendor's extension.
pub(crate) fn misspelt<'a>(wrong: &str, candidates: &[&'a str]) -> Option<&'a str> {
    let folded = wrong.to_ascii_lowercase();
    let slip = |candidate: &&&str| {
        let short = folded.len().min(candidate.len());
        distance(&folded, candidate) <= (1 + short / 6).min(3)
            || (short >= 3 && (folded.starts_with(**candidate) || candidate.starts_with(&folded)))
    };
    candidates.iter().find(slip).copied()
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
