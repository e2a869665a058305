//! "Did you mean": the nearest of the names that would have been right.
//!
//! ```
//! use tidewire_text::suggest::remedy;
//!
//! assert_eq!(remedy("colr", &["size", "color"]), "did you mean `color`? known: size, color");
//! ```

/// Longer input gets no suggestion: the distance is quadratic in the length.
const MAX_NAME_BYTES: usize = 256;

/// The edit distance. A transposition counts as one edit.
pub fn distance(a: &str, b: &str) -> usize {
    strsim::osa_distance(a, b)
}

/// The candidate nearest to `wrong`, if one is near enough to be meant. Case is ignored.
pub fn nearest<'a>(wrong: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if wrong.len() > MAX_NAME_BYTES {
        return None;
    }
    let wrong = wrong.to_lowercase();
    let length = wrong.chars().count();
    let near = |candidate: &'a str| {
        let folded = candidate.to_lowercase();
        let other = folded.chars().count();
        let max_edits = (length.max(other) / 3).max(1);
        if length >= 4 && folded.contains(&wrong) {
            return Some(((other - length, other - length), candidate));
        }
        let difference = length.abs_diff(other);
        let edits = (difference <= max_edits).then(|| distance(&wrong, &folded))?;
        (edits <= max_edits).then_some(((edits, difference), candidate))
    };
    candidates.into_iter().filter_map(near).min_by_key(|(rank, _)| *rank).map(|(_, name)| name)
}

/// `` did you mean `x`? known: a, b, c ``
pub fn remedy(wrong: &str, candidates: &[&str]) -> String {
    format_remedy(nearest(wrong, candidates.iter().copied()), candidates)
}

/// As [`remedy`], where the nearest is known.
pub fn format_remedy(near: Option<&str>, candidates: &[&str]) -> String {
    let known = format!("known: {}", candidates.join(", "));
    match near {
        Some(near) => format!("did you mean `{near}`? {known}"),
        None => known,
    }
}

#[doc(hidden)]
#[deprecated(note = "use `format_remedy`")]
pub fn told(near: Option<&str>, candidates: &[&str]) -> String {
    format_remedy(near, candidates)
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn finds_what_was_meant_and_stays_silent_otherwise() {
        let known = ["reliability", "durability", "history", "deadline"];
        assert_eq!(nearest("relibility", known), Some("reliability"));
        assert_eq!(nearest("Deadlien", known), Some("deadline"));
        assert_eq!(
            nearest("RELIABLE", ["RELIABLE_RELIABILITY_QOS"]),
            Some("RELIABLE_RELIABILITY_QOS")
        );
        assert_eq!(nearest("colour", known), None);
        assert_eq!(nearest("dobule", ["double"]), Some("double"));
        assert_eq!(nearest("FÜLSTAND", ["füllstand"]), Some("füllstand"));
    }
}
