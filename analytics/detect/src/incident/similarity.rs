//! Compares incidents, in two ways.
//!
//! *Similarity* points an operator to an earlier incident like the present one. *Covering* is
//! stricter: an incident that was marked as normal silences the later ones that it covers.
//!
//! Both look at the fields. A field's *symptoms* say how it was anomalous, such as stuck or rising,
//! and its *excursion* how far it moved in its own unit.

use super::{Field, Incident, Similar};

/// Similarity looks at this many of the leading fields.
const COMPARED_FIELDS: usize = 16;
/// A common field counts this much if its symptoms differ.
const OTHER_SYMPTOMS_WEIGHT: f64 = 0.5;

/// How much of the similarity the fields give alone, and what equal scores, durations and
/// collection points add. The weights add up to 1.
const FIELDS_WEIGHT: f64 = 0.6;
const SCORE_WEIGHT: f64 = 0.2;
const DURATION_WEIGHT: f64 = 0.1;
const POINT_WEIGHT: f64 = 0.1;

/// Less similar incidents are not named.
const MIN_SIMILARITY: f64 = 0.2;

/// An incident marked as normal covers those with up to these multiples of its measures.
const NORMAL_SCORE_FACTOR: f64 = 2.0;
const NORMAL_EXCURSION_FACTOR: f64 = 2.0;
const NORMAL_DURATION_FACTOR: i64 = 3;

/// A field without symptoms and with a lower score does not set an incident apart from a normal
/// one.
const MINOR_SCORE: f64 = 2.0;

impl Incident {
    /// How alike two incidents are, from 0 to 1.
    pub(super) fn similarity(&self, other: &Self) -> f64 {
        let common = self.common_share(other) / self.leading_share().max(other.leading_share());
        let closeness = FIELDS_WEIGHT
            + SCORE_WEIGHT * ratio(self.score, other.score)
            + DURATION_WEIGHT * ratio(self.duration() as f64, other.duration() as f64)
            + POINT_WEIGHT * f64::from(self.point == other.point);
        // Without fields, `common` is NaN.
        if common > 0.0 { (common * closeness).min(1.0) } else { 0.0 }
    }

    fn leading_fields(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().take(COMPARED_FIELDS)
    }

    fn leading_share(&self) -> f64 {
        self.leading_fields().map(|field| field.share).sum()
    }

    /// How much of both incidents is due to the same leading fields.
    fn common_share(&self, other: &Self) -> f64 {
        let mut common = 0.0;
        for ours in self.leading_fields() {
            let Some(theirs) = other.leading_fields().find(|field| field.is_same(ours)) else {
                continue;
            };
            let is_alike = ours.symptoms.are_among(theirs.symptoms);
            let weight = if is_alike { 1.0 } else { OTHER_SYMPTOMS_WEIGHT };
            common += ours.share.min(theirs.share) * weight;
        }
        common
    }

    /// The most similar of the candidates that began earlier. The last one wins a tie.
    pub(super) fn most_similar<'a>(
        &self,
        candidates: impl Iterator<Item = &'a Self>,
    ) -> Option<Similar> {
        let earlier =
            candidates.filter(|other| other.start_ns < self.start_ns && other.id != self.id);
        let rated = earlier.map(|other| (self.similarity(other), other));
        let (similarity, best) = rated.max_by(|(one, _), (other, _)| one.total_cmp(other))?;
        (similarity >= MIN_SIMILARITY).then(|| Similar { id: best.id.clone(), similarity })
    }

    /// Whether `other` has the same cause as far as can be seen, and is neither much stronger nor
    /// much longer. Durations may differ by `slack` ns more.
    pub(super) fn covers(&self, other: &Self, slack: i64) -> bool {
        let longest = self.duration().saturating_mul(NORMAL_DURATION_FACTOR).saturating_add(slack);
        self.point == other.point
            && other.duration() <= longest
            && other.fields.first().is_some_and(|leader| self.counterpart(leader).is_some())
            && other.fields.iter().all(|field| self.covers_field(field))
    }

    /// The same field in this incident, if it had all the symptoms here too.
    fn counterpart(&self, field: &Field) -> Option<&Field> {
        let ours = self.fields.iter().find(|ours| ours.is_same(field))?;
        field.symptoms.are_among(ours.symptoms).then_some(ours)
    }

    fn covers_field(&self, field: &Field) -> bool {
        let Some(ours) = self.counterpart(field) else {
            return field.symptoms.is_empty() && field.score < MINOR_SCORE;
        };
        let is_excursion_unknown = ours.excursion == 0.0;
        field.score <= NORMAL_SCORE_FACTOR * ours.score
            && (is_excursion_unknown || field.excursion <= NORMAL_EXCURSION_FACTOR * ours.excursion)
    }
}

/// The smaller number as a share of the larger. Two zeros give 1.
fn ratio(one: f64, other: f64) -> f64 {
    if one == other { 1.0 } else { one.min(other) / one.max(other) }
}
