//! "Did you mean": the nearest of the names that would have been right.
//!
//! ```
//! use tidewire_text::suggest::remedy;
//!
//! assert_eq!(remedy("colr", &["size", "color"]), "did you mean `color`? known: size, color");
//! ```

/// Longer input gets no suggestion: the distance is quadratic in the length.
const MAX_NAME_BYTES: usize = 256;

/// A name of at least this length also matches the candidates that contain it.
const MIN_SUBSTRING_CHARS: usize = 4;

/// A misspelling may have one edit for so many characters, and always one.
const CHARS_PER_EDIT: usize = 3;

/// How far a candidate is from what was typed. Less is better, and the edits weigh more.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NameDistance {
    edits: usize,
    length_difference: usize,
}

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
    let near = candidates.into_iter().filter_map(|candidate| {
        let distance = distance_if_near(&wrong, &candidate.to_lowercase())?;
        Some((candidate, distance))
    });
    near.min_by_key(|(_, distance)| *distance).map(|(candidate, _)| candidate)
}

fn distance_if_near(wrong: &str, candidate: &str) -> Option<NameDistance> {
    let wrong_length = wrong.chars().count();
    let candidate_length = candidate.chars().count();
    let length_difference = wrong_length.abs_diff(candidate_length);
    if wrong_length >= MIN_SUBSTRING_CHARS && candidate.contains(wrong) {
        return Some(NameDistance { edits: length_difference, length_difference });
    }

    let max_edits = (wrong_length.max(candidate_length) / CHARS_PER_EDIT).max(1);
    // The difference in length is a lower bound of the edits, and much cheaper.
    if length_difference > max_edits {
        return None;
    }
    let edits = distance(wrong, candidate);
    (edits <= max_edits).then_some(NameDistance { edits, length_difference })
}

/// Suggests the nearest candidate, and lists all: `` did you mean `x`? known: a, b, c ``.
pub fn remedy(wrong: &str, candidates: &[&str]) -> String {
    format_remedy(nearest(wrong, candidates.iter().copied()), candidates)
}

/// The text of [`remedy`], for a caller that has chosen the nearest candidate itself.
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
