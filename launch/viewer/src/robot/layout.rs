//! The views of a robot: one in 3D, one for each camera, a map, plots and diagnostics.

use std::collections::{BTreeMap, BTreeSet};

use rerun::EntityPath;
use rerun::blueprint::{
    ContainerLike, Grid, Horizontal, MapView, Spatial2DView, Spatial3DView, StateTimelineView,
    Tabs, TimeSeriesView,
};

use super::RobotName;

/// What the topics of one robot have shown.
#[derive(Clone, Default, PartialEq)]
pub struct Layout {
    /// Topics in the 3D view, each with its first frame.
    shapes: BTreeMap<EntityPath, String>,
    /// Topics of images, with their frames.
    pub(super) images: BTreeMap<EntityPath, String>,
    /// Frames of calibrated cameras.
    pub(super) cameras: BTreeSet<String>,
    /// The parent of each frame.
    pub(super) parents: BTreeMap<String, String>,
    pub(super) fixes: BTreeSet<EntityPath>,
    pub(super) plots: BTreeSet<EntityPath>,
    /// The components that report diagnostics. Those with numbers are in `plots` too.
    pub(super) statuses: BTreeSet<EntityPath>,
    pub(super) has_log: bool,
}

impl Layout {
    pub(super) fn add_shape(&mut self, topic: &EntityPath, frame: &str) {
        if !self.shapes.contains_key(topic) {
            self.shapes.insert(topic.clone(), frame.to_owned());
        }
    }

    /// Merges in another layout. Returns whether the views have changed.
    pub fn merge(&mut self, new: Self) -> bool {
        let size = |it: &Self| {
            [
                it.shapes.len(),
                it.images.len(),
                it.cameras.len(),
                it.fixes.len(),
                it.plots.len(),
                it.statuses.len(),
                it.has_log.into(),
            ]
        };
        let before = size(self);
        new.shapes.iter().for_each(|(topic, frame)| self.add_shape(topic, frame));
        self.images.extend(new.images);
        self.cameras.extend(new.cameras);
        self.parents.extend(new.parents);
        self.fixes.extend(new.fixes);
        self.plots.extend(new.plots);
        self.statuses.extend(new.statuses);
        self.has_log |= new.has_log;
        size(self) != before
    }

    /// The frame of the 3D view: the root of the tree that most frames and topics belong to.
    pub fn root(&self) -> Option<&str> {
        let mut counts = BTreeMap::<&str, usize>::new();
        for frame in self.shapes.values().chain(self.parents.keys()) {
            // A wrong tree may have a cycle.
            let ancestors = std::iter::successors(Some(frame), |it| self.parents.get(*it))
                .take(self.parents.len() + 1);
            *counts.entry(ancestors.last()?).or_default() += 1;
        }
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(frame, _)| frame)
    }

    pub fn views(&self, name: &RobotName) -> Option<ContainerLike> {
        let origin = name.path();
        let title = |path: &EntityPath| {
            path.iter()
                .skip(origin.len())
                .map(|part| format!("/{}", part.unescaped_str()))
                .collect::<String>()
        };
        let image = |path: &EntityPath| {
            Spatial2DView::new(title(path))
                .with_origin(path.clone())
                .with_contents([path.to_string()])
                .into()
        };
        let mut beside: Vec<ContainerLike> = self.images.keys().map(image).collect();
        if !self.fixes.is_empty() {
            beside.push(
                MapView::new("position")
                    .with_contents(self.fixes.iter().map(EntityPath::to_string).collect::<Vec<_>>())
                    .into(),
            );
        }
        let plot = |path: &EntityPath| {
            TimeSeriesView::new(title(path))
                .with_origin(path.clone())
                .with_contents([format!("{path}/**")])
                .into()
        };
        let plots: Vec<ContainerLike> = self.plots.difference(&self.statuses).map(plot).collect();
        if !plots.is_empty() {
            beside.push(Tabs::new(plots).into());
        }
        if !self.statuses.is_empty() {
            let levels = StateTimelineView::new("diagnostics")
                .with_origin(origin.clone())
                .with_contents(self.statuses.iter().map(EntityPath::to_string));
            let mut tabs: Vec<ContainerLike> = vec![levels.into()];
            tabs.extend(self.plots.intersection(&self.statuses).map(plot));
            beside.push(Tabs::new(tabs).into());
        }
        let beside = (!beside.is_empty()).then(|| ContainerLike::from(Grid::new(beside)));
        let images = self
            .images
            .iter()
            .filter(|(_, frame)| self.cameras.contains(*frame))
            .map(|(path, _)| path.to_string());
        let contents: Vec<String> =
            self.shapes.keys().map(|path| format!("{path}/**")).chain(images).collect();
        let space = (!contents.is_empty()).then(|| {
            Spatial3DView::new(name.title())
                .with_origin(origin.clone())
                .with_contents(contents)
                .into()
        });
        let all: Vec<ContainerLike> = space.into_iter().chain(beside).collect();
        (!all.is_empty()).then(|| Horizontal::new(all).with_name(name.title()).into())
    }
}
