//! The collection point of a sample, and its form in published results.
//!
//! A collection point is the machine, robot or gateway that a sample is about. A type may have it
//! as a key member `point`. Otherwise it comes from the sample's writer.

use std::borrow::Cow;

use tidewire_bus::origin::point_of_key;
use tidewire_idl::SampleInfo;
use tidewire_types::line::read_tags;

/// The bound of the key member `point` in `Anomaly`, `Incident` and `Forecast`.
const MAX_PUBLISHED_BYTES: usize = 63;

/// The collection point of a sample whose key member `point` is `key_point`. Where several sites
/// use that value, the site goes before it, as in `robot1/pump1`.
pub(crate) fn of_sample<'a>(info: &'a SampleInfo, key_point: Option<&'a str>) -> Cow<'a, str> {
    match key_point {
        Some(key_point) => point_of_key(&info.point, key_point),
        None => Cow::Borrowed(&info.point),
    }
}

/// Whether `--point` chooses a series. One without a collection point, as in most files, goes by
/// the values of its tags.
pub(crate) fn is_chosen(point: &str, tags: &str, is_wanted: impl Fn(&str) -> bool) -> bool {
    if is_wanted(point) {
        return true;
    }
    point.is_empty()
        && read_tags(tags).is_ok_and(|tags| tags.iter().any(|(_, value)| is_wanted(value)))
}

/// Shortens a point that a result cannot hold. A checksum keeps it apart from similar ones.
pub(crate) fn published(point: &str) -> String {
    if point.len() <= MAX_PUBLISHED_BYTES {
        return point.to_owned();
    }
    let checksum = format!("~{:08x}", crc32fast::hash(point.as_bytes()));
    let kept = point.floor_char_boundary(MAX_PUBLISHED_BYTES - checksum.len());
    format!("{}{checksum}", &point[..kept])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_points_fit_and_stay_apart() {
        let longest = "x".repeat(MAX_PUBLISHED_BYTES);
        assert_eq!(published(&longest), longest);

        let namespace = format!("robot1/{}", "ä".repeat(40));
        let left = published(&format!("{namespace}/left"));
        let right = published(&format!("{namespace}/right"));
        assert!(left.len() <= MAX_PUBLISHED_BYTES && left.starts_with("robot1/ää"), "{left}");
        assert_ne!(left, right);
    }
}
