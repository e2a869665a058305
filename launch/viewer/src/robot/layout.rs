//! Arranges the views of a robot: one in 3D, and beside it the cameras, a map, plots and
//! diagnostics.
//!
//! While a topic is drawn, it notes the entities that need a view in a [`RobotLayout`] of its own.
//! The scene merges those of a robot. A *frame* is one of the robot's coordinate frames.

use std::collections::{BTreeMap, BTreeSet};

use rerun::EntityPath;
use rerun::blueprint::{
    ContainerLike, Grid, Horizontal, MapView, Spatial2DView, Spatial3DView, StateTimelineView,
    Tabs, TimeSeriesView,
};

use super::RobotName;

/// What the topics of one robot have shown.
#[derive(Clone, Default, PartialEq)]
pub struct RobotLayout {
    /// Topics in the 3D view, each with its first frame.
    shapes: BTreeMap<EntityPath, String>,
    /// Topics of images, with their frames.
    pub(super) images: BTreeMap<EntityPath, String>,
    /// Frames of calibrated cameras.
    pub(super) cameras: BTreeSet<String>,
    /// The parent of each frame.
    pub(super) parents: BTreeMap<String, String>,
    /// Topics of satellite positions, which go on the map.
    pub(super) fixes: BTreeSet<EntityPath>,
    pub(super) plots: BTreeSet<EntityPath>,
    /// The components that report diagnostics. Those with numbers are in `plots` too.
    pub(super) statuses: BTreeSet<EntityPath>,
    pub(super) has_log: bool,
}

impl RobotLayout {
    pub(super) fn add_shape(&mut self, topic: &EntityPath, frame: &str) {
        if !self.shapes.contains_key(topic) {
            self.shapes.insert(topic.clone(), frame.to_owned());
        }
    }

    /// Merges in another layout. Returns whether the views have changed.
    pub fn merge(&mut self, new: Self) -> bool {
        let count_before = self.view_content_count();
        for (topic, frame) in &new.shapes {
            self.add_shape(topic, frame);
        }
        self.images.extend(new.images);
        self.cameras.extend(new.cameras);
        self.parents.extend(new.parents);
        self.fixes.extend(new.fixes);
        self.plots.extend(new.plots);
        self.statuses.extend(new.statuses);
        self.has_log |= new.has_log;
        self.view_content_count() != count_before
    }

    /// Counts all that the views depend on. Nothing is ever removed, so any addition raises this.
    fn view_content_count(&self) -> usize {
        self.shapes.len()
            + self.images.len()
            + self.cameras.len()
            + self.fixes.len()
            + self.plots.len()
            + self.statuses.len()
            + usize::from(self.has_log)
    }

    /// The frame of the 3D view: the root of the tree that most frames and topics belong to.
    pub fn root(&self) -> Option<&str> {
        let mut counts = BTreeMap::<&str, usize>::new();
        for frame in self.shapes.values().chain(self.parents.keys()) {
            // The walk is bounded, because wrong transforms may form a cycle.
            let ancestors = std::iter::successors(Some(frame), |child| self.parents.get(*child))
                .take(self.parents.len() + 1);
            *counts.entry(ancestors.last()?).or_default() += 1;
        }
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(frame, _)| frame)
    }

    /// Returns `None` if the robot has nothing to show.
    pub fn views(&self, name: &RobotName) -> Option<ContainerLike> {
        let side_views = self.side_views(&name.path());
        let mut columns = Vec::from_iter(self.view_in_3d(name));
        if !side_views.is_empty() {
            columns.push(Grid::new(side_views).into());
        }

        if columns.is_empty() {
            return None;
        }
        Some(Horizontal::new(columns).with_name(name.title()).into())
    }

    fn view_in_3d(&self, name: &RobotName) -> Option<ContainerLike> {
        let mut contents: Vec<String> =
            self.shapes.keys().map(|path| format!("{path}/**")).collect();
        for (path, frame) in &self.images {
            // Only the image of a calibrated camera has a place in space.
            if self.cameras.contains(frame) {
                contents.push(path.to_string());
            }
        }

        if contents.is_empty() {
            return None;
        }
        Some(
            Spatial3DView::new(name.title())
                .with_origin(name.path())
                .with_contents(contents)
                .into(),
        )
    }

    fn side_views(&self, robot: &EntityPath) -> Vec<ContainerLike> {
        let mut views: Vec<_> = self.images.keys().map(|path| image_view(robot, path)).collect();

        if !self.fixes.is_empty() {
            let contents = self.fixes.iter().map(EntityPath::to_string);
            views.push(MapView::new("position").with_contents(contents).into());
        }

        let plots: Vec<_> =
            self.plots.difference(&self.statuses).map(|path| plot_view(robot, path)).collect();
        if !plots.is_empty() {
            views.push(Tabs::new(plots).into());
        }

        if !self.statuses.is_empty() {
            views.push(self.diagnostics_tabs(robot));
        }
        views
    }

    fn diagnostics_tabs(&self, robot: &EntityPath) -> ContainerLike {
        let levels = StateTimelineView::new("diagnostics")
            .with_origin(robot.clone())
            .with_contents(self.statuses.iter().map(EntityPath::to_string));
        let mut tabs: Vec<ContainerLike> = vec![levels.into()];
        tabs.extend(self.plots.intersection(&self.statuses).map(|path| plot_view(robot, path)));
        Tabs::new(tabs).into()
    }
}

fn image_view(robot: &EntityPath, path: &EntityPath) -> ContainerLike {
    let view = Spatial2DView::new(view_title(robot, path));
    view.with_origin(path.clone()).with_contents([path.to_string()]).into()
}

fn plot_view(robot: &EntityPath, path: &EntityPath) -> ContainerLike {
    let view = TimeSeriesView::new(view_title(robot, path));
    view.with_origin(path.clone()).with_contents([format!("{path}/**")]).into()
}

/// Returns the part of `path` below the robot, which begins with the topic's name in ROS 2.
fn view_title(robot: &EntityPath, path: &EntityPath) -> String {
    path.iter().skip(robot.len()).map(|part| format!("/{}", part.unescaped_str())).collect()
}
