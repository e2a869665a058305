//! The blueprint: a container per site, a view per point and topic, and anomalies below. A topic
//! whose fields need several plots has a tab for each.

use std::collections::{BTreeMap, BTreeSet};

use rerun::blueprint::{
    Blueprint, BlueprintActivation, BlueprintPanel, ContainerLike, Grid, SelectionPanel,
    Spatial3DView, Tabs, TextLogView, TimePanel, TimeSeriesView, Vertical,
};
use rerun::external::re_sdk_types::blueprint::components::PanelState;
use rerun::{CoordinateFrame, EntityPath, RecordingStream};

use crate::ViewError;
use crate::plots::Plot;
use crate::robot::{Layout, RobotName};

/// The timeline all entities are on: source time.
pub const TIMELINE: &str = "time";

/// What the scene shows: site → point → topic → plots.
#[derive(Default)]
pub struct Scene {
    sites: BTreeMap<String, BTreeMap<String, BTreeMap<String, Vec<Plot>>>>,
    /// Each with the frame that its 3D view was last given.
    robots: BTreeMap<RobotName, (Layout, Option<String>)>,
    /// The entities of each site's arms.
    arms: BTreeMap<String, BTreeSet<String>>,
    changed: bool,
}

impl Scene {
    /// Notes the plots of `topic` at `point`.
    pub fn add(&mut self, site: &str, point: &str, topic: &str, plots: Vec<Plot>) {
        let topics =
            self.sites.entry(site.to_owned()).or_default().entry(point.to_owned()).or_default();
        self.changed |= topics.insert(topic.to_owned(), plots).is_none();
    }

    /// Notes what topics of ROS 2 have shown.
    pub fn add_robot(&mut self, name: &RobotName, layout: Layout) {
        self.sites.entry(name.site.clone()).or_default();
        self.changed |= self.robots.entry(name.clone()).or_default().0.merge(layout);
    }

    /// Notes the entity of an arm.
    pub fn add_arm(&mut self, site: &str, path: String) {
        self.changed |= self.arms.entry(site.to_owned()).or_default().insert(path);
    }

    /// Sends the layout where something new appeared since the last call. Only then: it replaces
    /// what a person has arranged by hand.
    ///
    /// # Errors
    /// Rerun refused the blueprint.
    pub fn send(&mut self, stream: &RecordingStream) -> Result<(), ViewError> {
        for (name, (layout, sent)) in &mut self.robots {
            if let Some(root) = layout.root().filter(|root| sent.as_deref() != Some(root)) {
                stream.log_static(name.path(), &CoordinateFrame::new(root))?;
                *sent = Some(root.to_owned());
            }
        }
        if !std::mem::take(&mut self.changed) {
            return Ok(());
        }
        self.blueprint().send(stream, BlueprintActivation::default())?;
        Ok(())
    }

    fn blueprint(&self) -> Blueprint {
        let sites: Vec<ContainerLike> = self.sites.keys().map(|site| self.site(site)).collect();
        let title = if self.robots.is_empty() {
            "anomalies and injected faults"
        } else {
            "log and anomalies"
        };
        let log: ContainerLike = TextLogView::new(title).with_contents(["/**"]).into();
        let plots: ContainerLike =
            if sites.len() > 1 { Vertical::new(sites).into() } else { Tabs::new(sites).into() };
        Blueprint::new(Vertical::new([plots, log]).with_row_shares(vec![4.0, 1.0]))
            .with_blueprint_panel(BlueprintPanel::from_state(PanelState::Collapsed))
            .with_selection_panel(SelectionPanel::from_state(PanelState::Collapsed))
            .with_time_panel(
                TimePanel::new().with_state(PanelState::Collapsed).with_timeline(TIMELINE),
            )
    }

    fn site(&self, site: &str) -> ContainerLike {
        let arm = |path: &String| Spatial3DView::new(&path[1..]).with_origin(&**path).into();
        let plots: Vec<ContainerLike> = self.sites[site]
            .iter()
            .flat_map(|(point, topics)| {
                topics.iter().map(|(topic, plots)| place(site, point, topic, plots))
            })
            .chain(self.arms.get(site).into_iter().flatten().map(arm))
            .collect();
        let robots = self.robots.iter().filter(|(name, _)| name.site == site);
        let mut tabs: Vec<ContainerLike> =
            robots.filter_map(|(name, (layout, _))| layout.views(name)).collect();
        let has_plots = !plots.is_empty();
        let columns = (plots.len() as f64).sqrt().ceil().clamp(1.0, 5.0) as u32;
        let plots = Grid::new(plots).with_grid_columns(columns);
        if tabs.is_empty() {
            return plots.with_name(site).into();
        }
        if has_plots {
            tabs.push(plots.with_name("curves").into());
        }
        if tabs.len() == 1 { tabs.remove(0) } else { Tabs::new(tabs).with_name(site).into() }
    }
}

/// The plots of a topic at a point, one behind the other.
fn place(site: &str, point: &str, topic: &str, plots: &[Plot]) -> ContainerLike {
    let name = format!("{point} {topic}");
    let view = |(at, plot): (usize, &Plot)| -> ContainerLike {
        let title = match (plots.len(), at) {
            (1, _) => name.clone(),
            (_, 0) => format!("{name}: {}", plot.title),
            _ => plot.title.clone(),
        };
        // Below a field are its instances.
        let fields = plot.fields.iter().map(|field| {
            let path = EntityPath::from(field_path(site, point, topic, field));
            format!("{path}/**")
        });
        TimeSeriesView::new(title)
            .with_origin(topic_path(site, point, topic))
            .with_contents(fields.collect::<Vec<_>>())
            .into()
    };
    let mut views = plots.iter().enumerate().map(view);
    match (plots.len(), views.next()) {
        (1, Some(view)) => view,
        (_, first) => Tabs::new(first.into_iter().chain(views)).with_name(name.clone()).into(),
    }
}

/// Where a field of a topic is, and below it its instances. Entity paths use `/` between parts, members
/// `.`.
pub fn field_path(site: &str, point: &str, topic: &str, field: &str) -> String {
    let field = field.replace('.', "/").replace(['[', ']'], "");
    format!("{}/{field}", topic_path(site, point, topic))
}

/// `/site/point/topic`, where `point` may carry slashes of its own.
pub fn topic_path(site: &str, point: &str, topic: &str) -> String {
    let point = point.strip_prefix(site).unwrap_or(point);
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
