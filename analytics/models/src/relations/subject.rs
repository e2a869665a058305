//! What a model knows of its fields besides their values: which are the joints of an arm or the
//! pose of a vehicle, and which come from other topics. The model file holds it.

use serde::{Deserialize, Serialize};
use tidewire_novelty::Watch;
use tidewire_novelty::arm::{ArmModel, Layout};

use super::signals::{Signal, turns};
use super::{Fleet, TimedRow};

/// Another topic of the same machine, whose latest values help to predict the model's own topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Companion {
    pub topic: String,
    pub type_name: String,
    /// The fields as that topic names them.
    pub fields: Vec<String>,
    /// A row takes the values of its own collection point and key. Otherwise the topic is that of
    /// one machine, whoever writes it.
    pub is_per_machine: bool,
}

/// The fields of a machine's pose in space. They are not judged, since they follow the other fields
/// only by the chance of one route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pose {
    /// These predict nothing either, since they have no bounds.
    pub place: Vec<usize>,
    /// These may predict others, as they do the gravity in an accelerometer.
    pub orientation: Vec<usize>,
}

impl Pose {
    pub(super) fn fields(&self) -> impl Iterator<Item = usize> {
        self.place.iter().chain(&self.orientation).copied()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Subject {
    /// The model of the arm judges the joints, and the relations leave them out.
    pub(super) arm: Option<Layout>,
    /// Their fields come last in a row, in this order. They are not judged.
    pub(super) companions: Vec<Companion>,
    #[serde(default)]
    pub(super) pose: Pose,
}

impl Subject {
    /// `names` are those of the model's own topic.
    pub fn new(names: &[String], companions: Vec<Companion>) -> Self {
        Self { arm: Layout::of(names), companions, pose: Pose::default() }
    }

    pub fn set_pose(&mut self, pose: Pose) {
        self.pose = pose;
    }

    /// Whether the relations judge one of so many fields.
    pub(super) fn judges(&self, field: usize, fields: usize) -> bool {
        field < self.own_fields(fields) && !self.pose.orientation.contains(&field)
    }

    /// The fields that the relations leave out.
    pub(super) fn hidden_fields(&self) -> impl Iterator<Item = usize> {
        let of_arm =
            self.arm.iter().flat_map(|layout| layout.moving_fields().chain(layout.temperatures()));
        of_arm.chain(self.pose.place.iter().copied())
    }

    /// How many of so many fields are those of the model's own topic.
    pub(super) fn own_fields(&self, fields: usize) -> usize {
        fields - self.companion_fields()
    }

    /// Whether some of so many fields are not hidden.
    pub(super) fn has_other_fields(&self, fields: usize) -> bool {
        let own_fields = self.own_fields(fields);
        self.hidden_fields().filter(|field| *field < own_fields).count() < own_fields
    }

    fn companion_fields(&self) -> usize {
        self.companions.iter().map(|companion| companion.fields.len()).sum()
    }

    /// Trains the model of the arm. Joints that nothing could judge become fields like any other.
    pub(super) fn fit_arm(&mut self, fleet: &Fleet) -> Option<ArmModel> {
        let layout = self.arm.as_ref()?;
        let model = ArmModel::fit(layout, &Vec::from_iter(fleet.values().map(Vec::as_slice)));
        let has_efforts = fleet.values().flatten().any(|(_, row)| layout.has_effort(row));
        if model.is_none() && !(layout.has_positions() && has_efforts) {
            self.arm = None;
        }
        model
    }

    /// Tells a watch what to make of each field, apart from those of the arm.
    pub(super) fn prepare(&self, watch: &mut Watch, signals: &[Signal]) {
        for (field, _) in signals.iter().enumerate().filter(|(_, signal)| signal.lag.is_some()) {
            watch.expect_lag(field);
        }
        self.pose.fields().for_each(|field| watch.expect_pose(field));
        watch.expect_inputs(self.own_fields(signals.len()));
        watch.expect_directions(&turns(signals));
    }

    /// Makes the hidden fields missing.
    pub(super) fn hide(&self, (_, row): &mut TimedRow) {
        for field in self.hidden_fields() {
            if let Some(value) = row.get_mut(field) {
                *value = f64::NAN;
            }
        }
    }

    /// Whether it refers to no more than so many fields. That of a damaged file may.
    pub(super) fn is_valid_for(&self, fields: usize) -> bool {
        self.companion_fields() < fields
            && self.pose.fields().all(|field| field < fields)
            && self.arm.as_ref().is_none_or(|layout| layout.is_valid_for(fields))
    }
}
