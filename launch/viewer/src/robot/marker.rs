//! Markers, as RViz draws them. Meshes from files and lifetimes are not shown.

use rerun::{
    Arrows3D, AsComponents, Boxes3D, Clear, Color, Cylinders3D, Ellipsoids3D, FillMode,
    LineStrips3D, Mesh3D, Points3D,
};
use tidewire_idl::Value;

use super::fields::Fields;
use super::geometry::instances;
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

/// A marker that cannot be drawn does not prevent the others.
pub(super) fn many(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let failed = message.list("markers")?.iter().filter(|marker| one(canvas, marker).is_none());
    (failed.count() == 0).then_some(())
}

pub(super) fn one(canvas: &mut Canvas<'_>, marker: &Value) -> Option<()> {
    let namespace = Some(marker.text("ns")?).filter(|name| !name.is_empty());
    let path = namespace.map_or(canvas.topic.path.clone(), |name| child(&canvas.topic.path, name));
    let path = child(&path, &marker.get("id")?.as_i64()?.to_string());
    let deleted: Vec<_> = match marker.size("action")? {
        DELETE => canvas.topic.markers.take(&path).into_iter().collect(),
        DELETE_ALL => std::mem::take(&mut canvas.topic.markers).into_iter().collect(),
        _ => {
            canvas.log_at(&path, &*shape(marker)?);
            canvas.log_at(&path, &instances(std::slice::from_ref(marker.get("pose")?))?);
            canvas.topic.markers.insert(path.clone());
            return canvas.place_at(&path, marker);
        }
    };
    deleted.iter().for_each(|path| canvas.log_at(path, &Clear::flat()));
    Some(())
}

fn color(value: &Value) -> Option<Color> {
    let part = |name| value.number(name).map(|it| (it * 255.0).round() as u8);
    Some(Color::from_unmultiplied_rgba(part("r")?, part("g")?, part("b")?, part("a")?))
}

fn shape(marker: &Value) -> Option<Box<dyn AsComponents>> {
    let (scale @ [x, y, z], own) = (marker.xyz("scale")?, color(marker.get("color")?)?);
    let points: Vec<[f32; 3]> =
        marker.list("points")?.iter().map(|it| it.xyz("")).collect::<Option<_>>()?;
    let mut colors: Vec<Color> = marker.list("colors")?.iter().map(color).collect::<Option<_>>()?;
    colors.resize(points.len().max(1), own);
    let (half, solid) = (scale.map(|it| it / 2.0), FillMode::Solid);
    Some(match (marker.size("type")?, &points[..]) {
        (ARROW, [from, to]) => {
            let vector: [f32; 3] = std::array::from_fn(|at| to[at] - from[at]);
            Box::new(
                Arrows3D::from_vectors([vector])
                    .with_origins([*from])
                    .with_radii([x])
                    .with_colors([own]),
            )
        }
        (ARROW, _) => {
            Box::new(Arrows3D::from_vectors([[x, 0.0, 0.0]]).with_radii([y]).with_colors([own]))
        }
        (CUBE, _) => {
            Box::new(Boxes3D::from_half_sizes([half]).with_fill_mode(solid).with_colors([own]))
        }
        (SPHERE, _) => {
            Box::new(Ellipsoids3D::from_half_sizes([half]).with_fill_mode(solid).with_colors([own]))
        }
        (CYLINDER, _) => Box::new(
            Cylinders3D::from_lengths_and_radii([z], [half[0]])
                .with_fill_mode(solid)
                .with_colors([own]),
        ),
        (LINE_STRIP, _) => {
            Box::new(LineStrips3D::new([points]).with_radii([half[0]]).with_colors([colors[0]]))
        }
        (LINE_LIST, _) => {
            let lines = LineStrips3D::new(points.chunks_exact(2).map(<[_]>::to_vec));
            Box::new(lines.with_radii([half[0]]).with_colors(colors.into_iter().step_by(2)))
        }
        (CUBE_LIST, _) => {
            let boxes = Boxes3D::from_centers_and_half_sizes(&points, vec![half; points.len()]);
            Box::new(boxes.with_fill_mode(solid).with_colors(colors))
        }
        (SPHERE_LIST | POINTS, _) => {
            Box::new(Points3D::new(points).with_radii([half[0]]).with_colors(colors))
        }
        (TEXT, _) => Box::new(
            Points3D::new([[0.0; 3]]).with_labels([marker.text("text")?]).with_colors([own]),
        ),
        (TRIANGLE_LIST, _) => {
            let scaled = points.iter().map(|point| [point[0] * x, point[1] * y, point[2] * z]);
            Box::new(Mesh3D::new(scaled).with_vertex_colors(colors))
        }
        _ => return None,
    })
}
