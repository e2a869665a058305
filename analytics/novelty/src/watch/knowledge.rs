//! What a [`Watch`] can be told in advance: what its fields mean, and what a training has found.

use super::Watch;
use crate::arm::{ArmModel, ArmView, Layout};
use crate::experience::Tolerance;
use crate::spectrum::KnownBands;
use crate::watched_field::Role;

impl Watch {
    /// Changes which views judge a field.
    fn set_role(&mut self, field: usize, role: Role) {
        let Some(watched) = self.fields.get_mut(field).filter(|watched| watched.role() != role)
        else {
            return;
        };
        if !watched.try_set_role(role) {
            self.fields[field] = self.new_field(role, self.fields.len());
        }
        self.joint.forget(field);
    }

    /// Tells the watch which fields are the joints of an arm. Without a `model`, it learns their
    /// efforts as it goes.
    #[doc(hidden)]
    pub fn expect_arm(&mut self, layout: &Layout, model: Option<&ArmModel>) {
        let is_unchanged =
            self.arm.as_ref().is_some_and(|arm| !arm.has_model() && arm.layout() == layout);
        if model.is_some() || !is_unchanged {
            self.arm = Some(ArmView::new(layout.clone(), model.cloned()));
        }
        for field in layout.temperatures() {
            self.set_role(field, Role::Lagging);
        }
        self.assign_joints();
    }

    /// Leaves the joints to the view of the arm, unless that has nothing to judge them by.
    pub(super) fn assign_joints(&mut self) {
        let Some(arm) = &self.arm else { return };
        let roles = arm.layout().moving_fields().map(|field| match arm.is_idle() {
            false => (field, Role::Joint),
            true if arm.layout().is_position(field) => (field, Role::Pose),
            true => (field, Role::Measurement),
        });
        for (field, role) in Vec::from_iter(roles) {
            self.set_role(field, role);
        }
    }

    /// Leaves the level of a field to a trained model, which knows its lag.
    #[doc(hidden)]
    pub fn expect_lag(&mut self, field: usize) {
        self.set_role(field, Role::Lagging);
    }

    /// Allows a field any level, since it is part of a robot's pose.
    #[doc(hidden)]
    pub fn expect_pose(&mut self, field: usize) {
        if self.fields.get(field).is_some_and(|watched| watched.role() == Role::Measurement) {
            self.set_role(field, Role::Pose);
        }
    }

    /// Sets whether a trained model judges the next rows. Its silence then speaks for them.
    #[doc(hidden)]
    pub fn expect_model(&mut self, is_judging: bool) {
        self.is_model_judging = is_judging;
    }

    /// Leaves out the fields from `first` on, which are only the inputs of a trained model.
    #[doc(hidden)]
    pub fn expect_inputs(&mut self, first: usize) {
        for field in first..self.fields.len() {
            self.set_role(field, Role::Input);
        }
    }

    /// Learns rows that are known to be healthy, and reports nothing of them.
    pub fn teach<Row: AsRef<[f64]>>(&mut self, rows: &[(i64, Row)]) {
        // The rows that a model keeps lack the joints.
        let arm = self.arm.take();
        self.is_taught = true;
        self.joint.begin_lesson();
        self.push_all(rows, |_, _, _| {});
        self.joint.end_lesson();
        self.is_taught = false;
        self.arm = arm;
        self.end();
    }

    /// Learns only how long values rest and rows pause, from healthy ticks whose levels may be
    /// outdated.
    pub fn teach_pauses<Row: AsRef<[f64]>>(&mut self, rows: &[(i64, Row)]) {
        for (time, _) in rows {
            self.silence.teach(*time);
        }
        let fields = self.fields.iter_mut().enumerate();
        for (field, watched) in fields.filter(|(_, watched)| watched.role() != Role::Joint) {
            watched
                .teach_rests(rows.iter().filter_map(|(_, row)| row.as_ref().get(field).copied()));
        }
    }

    /// Prepares to run beside a trained model, and raises the thresholds by the factors that its
    /// training has found. It never lowers them.
    pub fn tolerate(&mut self, tolerance: Tolerance) {
        self.event_tolerance = tolerance.events.max(1.0);
        self.joint.tolerate(tolerance.states.max(1.0));
    }

    /// Sets whether a trained model knows relations that are not linear. Slightly broken relations
    /// are then left to that model.
    #[doc(hidden)]
    pub fn expect_curves(&mut self, expects_curves: bool) {
        self.joint.expect_curves(expects_curves);
    }

    /// Takes the full circle of each field that is a direction. The steps of those are watched in
    /// place of their values.
    #[doc(hidden)]
    pub fn expect_directions(&mut self, turns: &[Option<f64>]) {
        for (field, (watched, turn)) in self.fields.iter_mut().zip(turns).enumerate() {
            for channel in watched.channels() {
                if channel.set_turn(*turn) {
                    self.joint.forget(field);
                }
            }
        }
    }

    /// Sets for each field whether a trained model predicts it from the others.
    #[doc(hidden)]
    pub fn expect_predictions(&mut self, is_predicted: &[bool]) {
        for (watched, is_predicted) in self.fields.iter_mut().zip(is_predicted) {
            watched.channels().for_each(|channel| channel.set_predicted(*is_predicted));
        }
    }

    /// Compares the spectrum of a field with these bands from now on.
    pub fn set_bands(&mut self, field: usize, known: KnownBands) {
        if let Some(watched) = self.fields.get_mut(field) {
            watched.channels().for_each(|channel| channel.set_bands(known.clone()));
        }
    }
}
