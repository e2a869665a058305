//! The interface through which one ROS 2 message is drawn.
//!
//! Rerun stores data under *entities*, which have paths like files. The methods that end in `_at`
//! take an entity, and the others use that of the topic. *Static* data holds at all times, while
//! other data has the time of the message.

use rerun::{AsComponents, CoordinateFrame, EntityPath, RecordingStream, Scalars};
use tidewire_idl::Value;

use super::fields::Fields;
use super::model::Skeleton;
use super::{RobotTopic, child};
use crate::ViewError;

pub(super) struct Canvas<'a> {
    pub topic: &'a mut RobotTopic,
    /// The joints of the robot's model, which all its topics share.
    pub skeleton: &'a mut Skeleton,
    pub out: &'a RecordingStream,
    /// Rerun's first error is kept here, so that the drawing code need not pass it on. Nothing is
    /// logged after it.
    pub result: Result<(), ViewError>,
}

impl Canvas<'_> {
    /// Draws the items of an array. One that cannot be drawn does not prevent the others, but makes
    /// the result `None`.
    pub fn draw_each(
        &mut self,
        items: &[Value],
        draw: impl Fn(&mut Self, &Value) -> Option<()>,
    ) -> Option<()> {
        let mut all_drawn = true;
        for item in items {
            all_drawn &= draw(self, item).is_some();
        }
        all_drawn.then_some(())
    }

    pub fn write(&mut self, path: &EntityPath, is_static: bool, data: &dyn AsComponents) {
        if self.result.is_ok() {
            self.result =
                self.out.log_with_static(path.clone(), is_static, data).map_err(Into::into);
        }
    }

    pub fn log_at(&mut self, path: &EntityPath, data: &dyn AsComponents) {
        self.write(path, self.topic.is_static, data);
    }

    pub fn log_static_at(&mut self, path: &EntityPath, data: &dyn AsComponents) {
        self.write(path, true, data);
    }

    pub fn log(&mut self, data: &dyn AsComponents) {
        self.log_at(&self.topic.path.clone(), data);
    }

    /// Returns the name in Rerun of one of this robot's coordinate frames.
    pub fn frame(&self, name: &str) -> String {
        format!("{}{name}", self.topic.frame_prefix)
    }

    /// Puts an entity into the 3D view, in the frame of a message's header.
    pub fn place_at(&mut self, path: &EntityPath, message: &Value) -> Option<()> {
        let frame = self.frame(message.frame()?);
        self.topic.layout.add_shape(&self.topic.path, &frame);
        self.log_at(path, &CoordinateFrame::new(frame.as_str()));
        Some(())
    }

    pub fn place(&mut self, message: &Value) -> Option<()> {
        self.place_at(&self.topic.path.clone(), message)
    }

    /// Adds a value to a curve of a plot below the topic.
    pub fn plot(&mut self, plot: &str, curve: &str, value: f64) {
        self.plot_at(&child(&self.topic.path, plot), curve, value);
    }

    pub fn plot_at(&mut self, plot: &EntityPath, curve: &str, value: f64) {
        self.log_at(&child(plot, curve), &Scalars::single(value));
        self.topic.layout.plots.insert(plot.clone());
    }
}
