//! Arranges the views in Rerun, which calls that a *blueprint*, and names the entities of curves.
//!
//! Each *site*, a bus or a recording, has a container with a view for each topic of each *point*,
//! the machine that samples come from. A topic whose fields need several plots has a tab for each,
//! and so has each ROS 2 robot. The log of anomalies is below all sites.

use std::collections::{BTreeMap, BTreeSet};

use rerun::blueprint::{
    Blueprint, BlueprintActivation, BlueprintPanel, ContainerLike, Grid, SelectionPanel,
    Spatial3DView, Tabs, TextLogView, TimePanel, TimeSeriesView, Vertical,
};
use rerun::external::re_sdk_types::blueprint::components::PanelState;
use rerun::{CoordinateFrame, EntityPath, RecordingStream};

use crate::ViewError;
use crate::plots::Plot;
use crate::robot::{RobotLayout, RobotName};

/// The timeline all entities are on: source time.
pub const TIMELINE: &str = "time";

/// The sites are this many times as high as the log.
const SITES_TO_LOG_RATIO: f32 = 4.0;

const MAX_GRID_COLUMNS: f64 = 5.0;

type PlotsByTopic = BTreeMap<String, Vec<Plot>>;
type TopicsByPoint = BTreeMap<String, PlotsByTopic>;

#[derive(Default)]
struct SceneRobot {
    layout: RobotLayout,
    /// The coordinate frame that the robot's 3D view was last given.
    root_frame: Option<String>,
}

/// All that needs a view so far.
#[derive(Default)]
pub struct Scene {
    sites: BTreeMap<String, TopicsByPoint>,
    robots: BTreeMap<RobotName, SceneRobot>,
    /// The entities of each site's arms.
    arms: BTreeMap<String, BTreeSet<String>>,
    /// Something was added since the blueprint was last sent.
    changed: bool,
}

impl Scene {
    /// Notes the plots of `topic` at `point`.
    pub fn add(&mut self, site: &str, point: &str, topic: &str, plots: Vec<Plot>) {
        let topics =
            self.sites.entry(site.to_owned()).or_default().entry(point.to_owned()).or_default();
        let is_new = topics.insert(topic.to_owned(), plots).is_none();
        self.changed |= is_new;
    }

    /// Notes what topics of ROS 2 have shown.
    pub fn add_robot(&mut self, name: &RobotName, layout: RobotLayout) {
        // The site needs a container even if it has no curves.
        self.sites.entry(name.site.clone()).or_default();
        let robot = self.robots.entry(name.clone()).or_default();
        self.changed |= robot.layout.merge(layout);
    }

    /// Notes the entity of an arm.
    pub fn add_arm(&mut self, site: &str, path: String) {
        self.changed |= self.arms.entry(site.to_owned()).or_default().insert(path);
    }

    /// Sends the blueprint, but only if something was added since the last call, because it
    /// replaces what a person has arranged by hand.
    ///
    /// # Errors
    /// Rerun refused the blueprint.
    pub fn send(&mut self, stream: &RecordingStream) -> Result<(), ViewError> {
        for (name, robot) in &mut self.robots {
            if let Some(root) = robot.layout.root()
                && robot.root_frame.as_deref() != Some(root)
            {
                stream.log_static(name.path(), &CoordinateFrame::new(root))?;
                robot.root_frame = Some(root.to_owned());
            }
        }

        if self.changed {
            self.changed = false;
            self.blueprint().send(stream, BlueprintActivation::default())?;
        }
        Ok(())
    }

    fn blueprint(&self) -> Blueprint {
        let sites: Vec<ContainerLike> =
            self.sites.keys().map(|site| self.site_container(site)).collect();
        let title = if self.robots.is_empty() {
            "anomalies and injected faults"
        } else {
            "log and anomalies"
        };
        let log: ContainerLike = TextLogView::new(title).with_contents(["/**"]).into();
        let plots: ContainerLike =
            if sites.len() > 1 { Vertical::new(sites).into() } else { Tabs::new(sites).into() };

        Blueprint::new(Vertical::new([plots, log]).with_row_shares(vec![SITES_TO_LOG_RATIO, 1.0]))
            .with_blueprint_panel(BlueprintPanel::from_state(PanelState::Collapsed))
            .with_selection_panel(SelectionPanel::from_state(PanelState::Collapsed))
            .with_time_panel(
                TimePanel::new().with_state(PanelState::Collapsed).with_timeline(TIMELINE),
            )
    }

    fn site_container(&self, site: &str) -> ContainerLike {
        let views = self.curve_and_arm_views(site);
        let has_views = !views.is_empty();
        // The grid is about square.
        let columns = (views.len() as f64).sqrt().ceil().clamp(1.0, MAX_GRID_COLUMNS) as u32;
        let grid = Grid::new(views).with_grid_columns(columns);

        let robots = self.robots.iter().filter(|(name, _)| name.site == site);
        let mut tabs: Vec<_> =
            robots.filter_map(|(name, robot)| robot.layout.views(name)).collect();
        if tabs.is_empty() {
            return grid.with_name(site).into();
        }
        if has_views {
            tabs.push(grid.with_name("curves").into());
        }
        tabs_unless_single(tabs, site)
    }

    fn curve_and_arm_views(&self, site: &str) -> Vec<ContainerLike> {
        let mut views = Vec::new();
        for (point, topics) in &self.sites[site] {
            for (topic, plots) in topics {
                views.push(topic_container(site, point, topic, plots));
            }
        }
        for path in self.arms.get(site).into_iter().flatten() {
            let title = path.strip_prefix('/').unwrap_or(path);
            views.push(Spatial3DView::new(title).with_origin(path.as_str()).into());
        }
        views
    }
}

fn topic_container(site: &str, point: &str, topic: &str, plots: &[Plot]) -> ContainerLike {
    let name = format!("{point} {topic}");
    let mut views = Vec::new();
    for (index, plot) in plots.iter().enumerate() {
        let title = if plots.len() == 1 {
            name.clone()
        } else if index == 0 {
            format!("{name}: {}", plot.title)
        } else {
            plot.title.clone()
        };

        // The curves of a keyed topic's instances are below the entity of their field.
        let contents = plot.fields.iter().map(|field| {
            let path = EntityPath::from(field_path(site, point, topic, field));
            format!("{path}/**")
        });
        let view = TimeSeriesView::new(title).with_origin(topic_path(site, point, topic));
        views.push(view.with_contents(contents).into());
    }
    tabs_unless_single(views, &name)
}

fn tabs_unless_single(mut views: Vec<ContainerLike>, name: &str) -> ContainerLike {
    if views.len() == 1 { views.remove(0) } else { Tabs::new(views).with_name(name).into() }
}

/// Returns the entity of a field: `pose.q[2]` becomes `/site/point/topic/pose/q2`.
pub fn field_path(site: &str, point: &str, topic: &str, field: &str) -> String {
    let field = field.replace('.', "/").replace(['[', ']'], "");
    format!("{}/{field}", topic_path(site, point, topic))
}

/// Returns `/site/point/topic`. The point may have slashes of its own, and if its first part is
/// the site, that is not repeated.
pub fn topic_path(site: &str, point: &str, topic: &str) -> String {
    let point = match point.strip_prefix(site) {
        Some(rest) if rest.is_empty() || rest.starts_with('/') => rest,
        _ => point,
    };
    format!("/{site}/{}/{}", point.trim_matches('/'), topic.trim_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_named_after_its_site_does_not_repeat_it() {
        assert_eq!(topic_path("plant", "plant/pump1", "vibration"), "/plant/pump1/vibration");
        assert_eq!(topic_path("plant", "arm", "/imu"), "/plant/arm/imu");
    }

    #[test]
    fn a_point_that_only_begins_like_its_site_keeps_its_name() {
        assert_eq!(topic_path("plant", "plant2/pump1", "state"), "/plant/plant2/pump1/state");
        assert_eq!(topic_path("pump", "pump1", "state"), "/pump/pump1/state");
    }

    #[test]
    fn the_layout_is_sent_once_per_change() {
        let mut scene = Scene::default();
        let plots = |fields: &[&str]| {
            let plot = |field: &&str| Plot {
                title: (*field).to_owned(),
                fields: vec![(*field).to_owned()],
            };
            fields.iter().map(plot).collect::<Vec<_>>()
        };
        scene.add("plant", "pump1", "vibration", plots(&["x"]));
        scene.add("plant", "pump1", "state", plots(&["rpm", "on"]));
        assert!(scene.changed);
        let (stream, storage) = rerun::RecordingStreamBuilder::new("test").memory().unwrap();
        scene.send(&stream).unwrap();
        let after_first = storage.take().len();
        scene.add("plant", "pump1", "vibration", plots(&["x"]));
        scene.send(&stream).unwrap();
        assert!(after_first > 0);
        assert_eq!(storage.take().len(), 0, "nothing new, nothing sent");
    }
}
