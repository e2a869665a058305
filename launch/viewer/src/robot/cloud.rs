//! Draws the point clouds and laser scans of ROS 2 as points in 3D.
//!
//! A `PointCloud2` is rows of fixed-size records, one per point, whose layout the message describes
//! itself. A function returns `None` if the message lacks something or contradicts itself.

use rerun::{Color, Points3D};
use tidewire_idl::Value;

use super::Canvas;
use super::fields::Fields;

// These are the values of `PointField.datatype`.
const INT8: usize = 1;
const UINT8: usize = 2;
const INT16: usize = 3;
const UINT16: usize = 4;
const INT32: usize = 5;
const UINT32: usize = 6;
const FLOAT32: usize = 7;
const FLOAT64: usize = 8;

// Intensities are shaded from blue to yellow.
const WEAKEST_RGB: [f32; 3] = [40.0, 90.0, 230.0];
const STRONGEST_RGB: [f32; 3] = [255.0, 230.0, 40.0];

/// Where one value is in the record of a point: a `sensor_msgs/msg/PointField`.
#[derive(Clone, Copy)]
struct PointField {
    offset: usize,
    datatype: usize,
    is_big_endian: bool,
}

impl PointField {
    fn find(message: &Value, name: &str) -> Option<Self> {
        let field =
            message.list("fields")?.iter().find(|field| field.text("name") == Some(name))?;
        let is_big_endian = message.unsigned("is_bigendian")? != 0;
        Some(Self {
            offset: field.unsigned("offset")?,
            datatype: field.unsigned("datatype")?,
            is_big_endian,
        })
    }

    /// Returns the bytes of the field in little-endian order.
    fn bytes<const N: usize>(self, point: &[u8]) -> Option<[u8; N]> {
        let mut bytes = *point.get(self.offset..)?.first_chunk()?;
        if self.is_big_endian {
            <[u8]>::reverse(&mut bytes);
        }
        Some(bytes)
    }

    fn read(self, point: &[u8]) -> Option<f32> {
        Some(match self.datatype {
            INT8 => i8::from_le_bytes(self.bytes(point)?).into(),
            UINT8 => u8::from_le_bytes(self.bytes(point)?).into(),
            INT16 => i16::from_le_bytes(self.bytes(point)?).into(),
            UINT16 => u16::from_le_bytes(self.bytes(point)?).into(),
            INT32 => i32::from_le_bytes(self.bytes(point)?) as f32,
            UINT32 => u32::from_le_bytes(self.bytes(point)?) as f32,
            FLOAT32 => f32::from_le_bytes(self.bytes(point)?),
            FLOAT64 => f64::from_le_bytes(self.bytes(point)?) as f32,
            _ => return None,
        })
    }
}

pub(super) fn draw_cloud(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let x = PointField::find(message, "x")?;
    let y = PointField::find(message, "y")?;
    let z = PointField::find(message, "z");
    let color = PointField::find(message, "rgb").or_else(|| PointField::find(message, "rgba"));
    let intensity = PointField::find(message, "intensity");

    let mut positions = Vec::new();
    let mut colors = Vec::new();
    let mut intensities = Vec::new();
    for point in point_records(message)? {
        let height = match z {
            Some(z) => z.read(point)?,
            None => 0.0,
        };
        let position = [x.read(point)?, y.read(point)?, height];
        // A cloud marks the points that it could not measure with NaN.
        if !position.iter().all(|coordinate| coordinate.is_finite()) {
            continue;
        }

        positions.push(position);
        if let Some([blue, green, red, _]) = color.and_then(|field| field.bytes(point)) {
            colors.push(Color::from_rgb(red, green, blue));
        }
        if let Some(value) = intensity.and_then(|field| field.read(point)) {
            intensities.push(value);
        }
    }

    if colors.is_empty() {
        colors = shades(&intensities);
    }
    canvas.log(&Points3D::new(positions).with_colors(colors));
    canvas.place(message)
}

/// Returns the bytes of each point, without the padding at the end of each row.
fn point_records(message: &Value) -> Option<impl Iterator<Item = &[u8]>> {
    let width = message.unsigned("width")?;
    // A step of zero would make `chunks` panic.
    let point_step = message.unsigned("point_step")?.max(1);
    let row_step = message.unsigned("row_step")?.max(width * point_step).max(1);
    let rows = message.bytes("data")?.chunks(row_step);
    Some(rows.flat_map(move |row| row.chunks_exact(point_step).take(width)))
}

pub(super) fn draw_scan(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let first_angle = message.number("angle_min")?;
    let angle_step = message.number("angle_increment")?;
    let valid_ranges = message.number("range_min")?..=message.number("range_max")?;

    let points = message.list("ranges")?.iter().enumerate().filter_map(|(index, range)| {
        let range = range.as_f64().filter(|range| valid_ranges.contains(range))?;
        let (sin, cos) = (first_angle + angle_step * index as f64).sin_cos();
        Some([(range * cos) as f32, (range * sin) as f32, 0.0])
    });
    canvas.log(&Points3D::new(points));
    canvas.place(message)
}

/// Colours each intensity by its place between the least and the greatest one.
fn shades(intensities: &[f32]) -> Vec<Color> {
    let mut min = f32::MAX;
    let mut max = f32::MIN;
    for &intensity in intensities {
        min = min.min(intensity);
        max = max.max(intensity);
    }
    let spread = (max - min).max(f32::MIN_POSITIVE);
    intensities.iter().map(|intensity| shade((intensity - min) / spread)).collect()
}

fn shade(fraction: f32) -> Color {
    let channel =
        |i: usize| (WEAKEST_RGB[i] + (STRONGEST_RGB[i] - WEAKEST_RGB[i]) * fraction) as u8;
    Color::from_rgb(channel(0), channel(1), channel(2))
}
