//! Assigns the collection points of a topic that was recorded from other sites to the replay's
//! writers.
//!
//! A *collection point* is the machine or robot that a sample is about, such as `site/pump1`.
//! Readers learn it from what the sample's writer *announces*. The replay has one writer for each
//! point, so that detectors and viewers tell the robots of a fleet apart as they did live.

use std::collections::HashMap;

use tidewire_bus::origin::any_point_at;
use tidewire_idl::{ColumnType, Columns, TypeDescriptor};

/// The index for all points that have no writer of their own. Their shared writer announces no
/// point, so its readers report the replay's name.
pub(crate) const SHARED_POINT: usize = 0;

/// The points that the writers of one topic announce.
pub(crate) struct WriterPoints {
    /// The first is the empty one of [`SHARED_POINT`].
    announced: Vec<String>,
    /// For each recorded point that has a writer, its index in `announced`.
    indices: HashMap<String, usize>,
}

impl WriterPoints {
    pub(crate) fn new(recorded: &[String], ty: Option<&TypeDescriptor>) -> Self {
        let mut points = Self { announced: vec![String::new()], indices: HashMap::new() };
        let has_key_point = !recorded.is_empty() && ty.is_some_and(has_key_point);
        for point in recorded {
            if !has_key_point {
                points.assign(point, point.clone());
            } else if let Some((site, _)) = point.split_once('/') {
                // The key names the point, so one writer for each site is enough. Without a site,
                // the shared writer is.
                points.assign(point, any_point_at(site));
            }
        }
        points
    }

    /// Gives a recorded point to the writer that announces `announced`, which is added if it is
    /// new.
    fn assign(&mut self, recorded: &str, announced: String) {
        let index = match self.announced.iter().position(|known| *known == announced) {
            Some(index) => index,
            None => {
                self.announced.push(announced);
                self.announced.len() - 1
            }
        };
        self.indices.insert(recorded.to_owned(), index);
    }

    /// The number of announced points, including the shared one.
    pub(crate) fn count(&self) -> usize {
        self.announced.len()
    }

    pub(crate) fn announced(&self, index: usize) -> &str {
        &self.announced[index]
    }

    pub(crate) fn index_of(&self, recorded: &str) -> usize {
        self.indices.get(recorded).copied().unwrap_or(SHARED_POINT)
    }

    /// Keeps the first `count` announced points, and gives all others to the shared writer. Returns
    /// how many recorded points have lost their own writer.
    pub(crate) fn truncate(&mut self, count: usize) -> usize {
        let before = self.indices.len();
        self.announced.truncate(count);
        self.indices.retain(|_, index| *index < count);
        before - self.indices.len()
    }
}

/// Whether the type has a key member `point`, from which readers take the collection point.
fn has_key_point(ty: &TypeDescriptor) -> bool {
    let columns = Columns::new(ty);
    let mut keys = columns.columns().iter().filter(|column| column.key);
    keys.any(|key| key.name == "point" && key.ty == ColumnType::Text)
}

#[cfg(test)]
mod tests {
    use tidewire_idl::TypeSupport;
    use tidewire_types::replay::Status;

    use super::*;

    #[test]
    fn points_that_keys_name_share_the_writer_of_their_site() {
        let recorded = ["mine/pump1", "mine/pump2", "pump3", "ship/pump1"].map(String::from);
        let points = WriterPoints::new(&recorded, Some(&*Status::descriptor()));
        let announced = recorded.map(|point| points.announced(points.index_of(&point)));
        assert_eq!(announced, ["mine/*", "mine/*", "", "ship/*"]);
        assert_eq!(points.count(), 3);
    }
}
