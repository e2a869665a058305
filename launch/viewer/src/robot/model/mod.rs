//! Draws the model of a robot from its description, a URDF document on `/robot_description`.
//!
//! A URDF has rigid *links*, connected by joints. Each link has *visuals*, shapes or meshes that
//! are drawn in its coordinate frame. All of it is logged as static, so that it outlasts a viewer's
//! memory limit and does not stretch the timeline back to when the robot was started.

mod meshes;
mod skeleton;
mod urdf;

use rerun::components::Color;
use rerun::{
    AsComponents, Asset3D, Boxes3D, Clear, CoordinateFrame, Cylinders3D, Ellipsoids3D, EntityPath,
    FillMode, InstancePoses3D, MediaType,
};
use tidewire_idl::Value;

use super::fields::Fields;
use super::{Canvas, child};
use meshes::{MeshError, MeshReader};
pub use skeleton::Skeletons;
pub(super) use skeleton::{Skeleton, move_joints, tf_entity};
use urdf::{Geometry, Urdf, Visual};

/// The colour of a visual without a material.
const DEFAULT_RGBA: [u8; 4] = [190, 190, 190, 255];

/// What a topic of descriptions shows at present.
#[derive(Default)]
pub(super) struct ShownModel {
    xml: String,
    visuals: Vec<EntityPath>,
}

/// Replaces the topic's model, unless the description is unchanged. Returns `None` if it is
/// invalid.
pub(super) fn draw_description(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let xml = message.text("data")?;
    if !xml.is_empty() && xml == canvas.topic.model.xml {
        return Some(());
    }
    let topic = canvas.topic.path.clone();
    let urdf = match Urdf::parse(xml) {
        Ok(urdf) => urdf,
        Err(error) => {
            tracing::warn!("the robot of {topic} is not shown: {error}");
            return None;
        }
    };

    for old in std::mem::take(&mut canvas.topic.model.visuals) {
        canvas.log_static_at(&old, &Clear::flat());
    }
    xml.clone_into(&mut canvas.topic.model.xml);
    draw_visuals(canvas, &urdf.visuals);
    skeleton::set_joints(canvas, urdf.joints);
    Some(())
}

/// A mesh that cannot be read does not prevent the other visuals.
fn draw_visuals(canvas: &mut Canvas<'_>, visuals: &[Visual]) {
    let topic = canvas.topic.path.clone();
    let mut meshes = MeshReader::of_environment();
    let mut missing = Vec::new();
    for visual in visuals {
        match shape(visual, &mut meshes) {
            Ok(shape) => draw_visual(canvas, visual, &*shape),
            Err(error) => missing.push(error),
        }
    }

    canvas.topic.bytes_shown += meshes.bytes_read();
    if let Some(first) = missing.first() {
        let counts = format!("{} of {}", missing.len(), visuals.len());
        tracing::warn!("{counts} visuals of {topic} are not shown: {first}");
    }
}

fn draw_visual(canvas: &mut Canvas<'_>, visual: &Visual, shape: &dyn AsComponents) {
    let link = child(&canvas.topic.path, &visual.link);
    let path = child(&link, &visual.index.to_string());
    let frame = canvas.frame(&visual.link);
    let mut pose = InstancePoses3D::new()
        .with_translations([visual.origin.translation()])
        .with_quaternions([visual.origin.quaternion()]);
    if let Geometry::Mesh { scale, .. } = visual.geometry {
        pose = pose.with_scales([scale]);
    }

    canvas.log_static_at(&path, shape);
    canvas.log_static_at(&path, &pose);
    canvas.log_static_at(&path, &CoordinateFrame::new(frame.as_str()));
    canvas.topic.layout.add_shape(&canvas.topic.path, &frame);
    canvas.topic.model.visuals.push(path);
}

fn shape(visual: &Visual, meshes: &mut MeshReader) -> Result<Box<dyn AsComponents>, MeshError> {
    let rgba = visual.rgba.unwrap_or(DEFAULT_RGBA);
    let colors = [Color::from(rgba)];
    let solid = FillMode::Solid;
    Ok(match &visual.geometry {
        Geometry::Box { size } => {
            Box::new(Boxes3D::from_sizes([*size]).with_fill_mode(solid).with_colors(colors))
        }
        Geometry::Cylinder { length, radius } => {
            let cylinder = Cylinders3D::from_lengths_and_radii([*length], [*radius]);
            Box::new(cylinder.with_fill_mode(solid).with_colors(colors))
        }
        Geometry::Sphere { radius } => {
            Box::new(Ellipsoids3D::from_radii([*radius]).with_fill_mode(solid).with_colors(colors))
        }
        Geometry::Mesh { url, .. } => {
            let mesh = meshes.read(url)?;
            let mut asset = Asset3D::new(mesh.bytes).with_media_type(mesh.media_type);
            // Files of the other formats have materials of their own.
            if [MediaType::STL, MediaType::OBJ].contains(&mesh.media_type) {
                asset = asset.with_albedo_factor(rgba);
            }
            Box::new(asset)
        }
    })
}
