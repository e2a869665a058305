//! Draws the markers of ROS 2 as RViz does. Meshes from files and lifetimes are not supported.
//!
//! A marker is a shape that a node adds, replaces or deletes by its namespace and id. Each is an
//! entity below its topic. A function returns `None` if the marker cannot be drawn.

use rerun::{
    Arrows3D, AsComponents, Boxes3D, Clear, Color, Cylinders3D, Ellipsoids3D, EntityPath, FillMode,
    LineStrips3D, Mesh3D, Points3D,
};
use tidewire_idl::Value;

use super::fields::Fields;
use super::geometry::instance_poses;
use super::{Canvas, child};

// The values of `action`.
const DELETE: usize = 2;
const DELETE_ALL: usize = 3;

// The values of `type`.
const ARROW: usize = 0;
const CUBE: usize = 1;
const SPHERE: usize = 2;
const CYLINDER: usize = 3;
const LINE_STRIP: usize = 4;
const LINE_LIST: usize = 5;
const CUBE_LIST: usize = 6;
const SPHERE_LIST: usize = 7;
const POINTS: usize = 8;
const TEXT: usize = 9;
const TRIANGLE_LIST: usize = 11;

pub(super) fn draw_array(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    canvas.draw_each(message.list("markers")?, draw_marker)
}

pub(super) fn draw_marker(canvas: &mut Canvas<'_>, marker: &Value) -> Option<()> {
    let path = entity(&canvas.topic.path, marker)?;
    match marker.unsigned("action")? {
        DELETE => {
            let was_shown = canvas.topic.markers.remove(&path);
            if was_shown {
                canvas.log_at(&path, &Clear::flat());
            }
        }
        DELETE_ALL => {
            for shown in std::mem::take(&mut canvas.topic.markers) {
                canvas.log_at(&shown, &Clear::flat());
            }
        }
        _ => {
            canvas.log_at(&path, &*shape(marker)?);
            canvas.log_at(&path, &instance_poses(std::slice::from_ref(marker.get("pose")?))?);
            canvas.topic.markers.insert(path.clone());
            canvas.place_at(&path, marker)?;
        }
    }
    Some(())
}

fn entity(topic: &EntityPath, marker: &Value) -> Option<EntityPath> {
    let namespace = marker.text("ns")?;
    let id = marker.get("id")?.as_i64()?;
    let parent = if namespace.is_empty() { topic.clone() } else { child(topic, namespace) };
    Some(child(&parent, &id.to_string()))
}

fn read_color(value: &Value) -> Option<Color> {
    let channel = |name| value.number(name).map(|fraction| (fraction * 255.0).round() as u8);
    Some(Color::from_unmultiplied_rgba(channel("r")?, channel("g")?, channel("b")?, channel("a")?))
}

/// Builds the shape in the marker's own frame. What `scale` means depends on the marker's type.
fn shape(marker: &Value) -> Option<Box<dyn AsComponents>> {
    let scale = marker.xyz("scale")?;
    let [x, y, z] = scale;
    let half_sizes = scale.map(|size| size / 2.0);
    let radius = x / 2.0;

    let color = read_color(marker.get("color")?)?;
    let points: Vec<[f32; 3]> =
        marker.list("points")?.iter().map(|point| point.xyz("")).collect::<Option<_>>()?;
    let mut point_colors: Vec<Color> =
        marker.list("colors")?.iter().map(read_color).collect::<Option<_>>()?;
    // A point without a colour of its own has the marker's. There is always at least one colour.
    point_colors.resize(points.len().max(1), color);

    let solid = FillMode::Solid;
    Some(match (marker.unsigned("type")?, &points[..]) {
        // An arrow either connects two points, or runs along the x axis of its pose.
        (ARROW, [from, to]) => {
            let vector: [f32; 3] = std::array::from_fn(|axis| to[axis] - from[axis]);
            Box::new(
                Arrows3D::from_vectors([vector])
                    .with_origins([*from])
                    .with_radii([x])
                    .with_colors([color]),
            )
        }
        (ARROW, _) => {
            Box::new(Arrows3D::from_vectors([[x, 0.0, 0.0]]).with_radii([y]).with_colors([color]))
        }
        (CUBE, _) => Box::new(
            Boxes3D::from_half_sizes([half_sizes]).with_fill_mode(solid).with_colors([color]),
        ),
        (SPHERE, _) => Box::new(
            Ellipsoids3D::from_half_sizes([half_sizes]).with_fill_mode(solid).with_colors([color]),
        ),
        (CYLINDER, _) => Box::new(
            Cylinders3D::from_lengths_and_radii([z], [radius])
                .with_fill_mode(solid)
                .with_colors([color]),
        ),
        (LINE_STRIP, _) => Box::new(
            LineStrips3D::new([points]).with_radii([radius]).with_colors([point_colors[0]]),
        ),
        (LINE_LIST, _) => {
            let (pairs, _) = points.as_chunks::<2>();
            let lines = LineStrips3D::new(pairs.iter().map(|pair| pair.to_vec()));
            Box::new(lines.with_radii([radius]).with_colors(point_colors.into_iter().step_by(2)))
        }
        (CUBE_LIST, _) => {
            let boxes =
                Boxes3D::from_centers_and_half_sizes(&points, vec![half_sizes; points.len()]);
            Box::new(boxes.with_fill_mode(solid).with_colors(point_colors))
        }
        (SPHERE_LIST | POINTS, _) => {
            Box::new(Points3D::new(points).with_radii([radius]).with_colors(point_colors))
        }
        (TEXT, _) => Box::new(
            Points3D::new([[0.0; 3]]).with_labels([marker.text("text")?]).with_colors([color]),
        ),
        (TRIANGLE_LIST, _) => {
            let scaled = points.iter().map(|point| [point[0] * x, point[1] * y, point[2] * z]);
            Box::new(Mesh3D::new(scaled).with_vertex_colors(point_colors))
        }
        _ => return None,
    })
}
