//! Reads a *companion*: a further topic of the machine that a model watches.

use tidewire_idl::{InstanceState, Sample, TypeHandle};
use tidewire_models::relations::Companion;
use tidewire_stream::Extractor;

use crate::DetectError;
use crate::machines::Machines;
use crate::online::CompanionRow;

pub(super) struct CompanionReader {
    /// Its index among the companions of its model.
    index: usize,
    pub extractor: Extractor,
    machines: Machines,
}

impl CompanionReader {
    pub fn new(index: usize, companion: &Companion, ty: &TypeHandle) -> Result<Self, DetectError> {
        let extractor = Extractor::new(ty, Some(&companion.fields))?;
        Ok(Self { index, extractor, machines: Machines::default() })
    }

    pub fn read(&mut self, sample: &Sample) -> Option<CompanionRow> {
        if sample.info.state != InstanceState::Alive {
            return None;
        }
        let row = self.extractor.read(&sample.payload).ok().filter(|row| row.concerned)?;
        Some(CompanionRow {
            companion: self.index,
            id: self.machines.of_row(&sample.info, &row),
            time: sample.info.source_time,
            values: row.values.to_vec(),
        })
    }
}

/// The topic of a companion where a model that was `trained` on one topic is `used` on another. If
/// that is the same topic in another namespace, the companion is there too.
pub(super) fn topic_beside(trained: &str, used: &str, companion: &str) -> String {
    let shared = trained.rmatch_indices('/').map(|(slash, _)| &trained[..=slash]);
    let namespace = shared.into_iter().find(|start| companion.starts_with(start)).unwrap_or("");
    match used.strip_suffix(&trained[namespace.len()..]) {
        Some(new_namespace) => format!("{new_namespace}{}", &companion[namespace.len()..]),
        None => companion.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_companion_moves_to_the_namespace_of_its_model() {
        assert_eq!(topic_beside("rt/odom", "rt/odom", "rt/cmd_vel"), "rt/cmd_vel");
        assert_eq!(topic_beside("rt/odom", "rt/amr7/odom", "rt/cmd_vel"), "rt/amr7/cmd_vel");
        assert_eq!(topic_beside("rt/a/base/odom", "rt/b/base/odom", "rt/a/cmd"), "rt/b/cmd");
        assert_eq!(topic_beside("current", "plant2/current", "speed"), "plant2/speed");
        assert_eq!(topic_beside("current", "amps", "speed"), "speed");
    }
}
