//! Point clouds and laser scans.

use rerun::{Color, Points3D};
use tidewire_idl::Value;

use super::Canvas;
use super::fields::Fields;

/// A `sensor_msgs/msg/PointField`.
#[derive(Clone, Copy)]
struct Field {
    offset: usize,
    datatype: usize,
    is_big_endian: bool,
}

impl Field {
    fn find(message: &Value, name: &str) -> Option<Self> {
        let field = message.list("fields")?.iter().find(|it| it.text("name") == Some(name))?;
        let is_big_endian = message.size("is_bigendian")? != 0;
        Some(Self {
            offset: field.size("offset")?,
            datatype: field.size("datatype")?,
            is_big_endian,
        })
    }

    /// In little-endian order.
    fn bytes<const N: usize>(self, point: &[u8]) -> Option<[u8; N]> {
        let mut bytes = *point.get(self.offset..)?.first_chunk()?;
        if self.is_big_endian {
            <[u8]>::reverse(&mut bytes);
        }
        Some(bytes)
    }

    fn read(self, point: &[u8]) -> Option<f32> {
        Some(match self.datatype {
            1 => i8::from_le_bytes(self.bytes(point)?).into(),
            2 => u8::from_le_bytes(self.bytes(point)?).into(),
            3 => i16::from_le_bytes(self.bytes(point)?).into(),
            4 => u16::from_le_bytes(self.bytes(point)?).into(),
            5 => i32::from_le_bytes(self.bytes(point)?) as f32,
            6 => u32::from_le_bytes(self.bytes(point)?) as f32,
            7 => f32::from_le_bytes(self.bytes(point)?),
            8 => f64::from_le_bytes(self.bytes(point)?) as f32,
            _ => return None,
        })
    }
}

pub(super) fn points(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let field = |name| Field::find(message, name);
    let (x, y, z) = (field("x")?, field("y")?, field("z"));
    let (rgb, intensity) = (field("rgb").or(field("rgba")), field("intensity"));
    let (width, step) = (message.size("width")?, message.size("point_step")?.max(1));
    let rows = message.bytes("data")?.chunks(message.size("row_step")?.max(width * step).max(1));
    let (mut positions, mut colors, mut intensities) = (Vec::new(), Vec::new(), Vec::new());
    for point in rows.flat_map(|row| row.chunks_exact(step).take(width)) {
        let position = [x.read(point)?, y.read(point)?, z.map_or(Some(0.0), |z| z.read(point))?];
        if position.iter().all(|it| it.is_finite()) {
            positions.push(position);
            colors.extend(
                rgb.and_then(|it| it.bytes(point)).map(|[b, g, r, _]| Color::from_rgb(r, g, b)),
            );
            intensities.extend(intensity.and_then(|it| it.read(point)));
        }
    }
    canvas.log(&Points3D::new(positions).with_colors(if colors.is_empty() {
        shades(&intensities)
    } else {
        colors
    }));
    canvas.place(message)
}

pub(super) fn scan(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let (first, step) = (message.number("angle_min")?, message.number("angle_increment")?);
    let valid = message.number("range_min")?..=message.number("range_max")?;
    let point = |(at, range): (usize, &Value)| {
        let (range, (sin, cos)) =
            (range.as_f64().filter(|it| valid.contains(it))?, (first + step * at as f64).sin_cos());
        Some([(range * cos) as f32, (range * sin) as f32, 0.0])
    };
    canvas.log(&Points3D::new(message.list("ranges")?.iter().enumerate().filter_map(point)));
    canvas.place(message)
}

/// From blue for the least value to yellow for the greatest.
fn shades(values: &[f32]) -> Vec<Color> {
    let (min, max) =
        values.iter().fold((f32::MAX, f32::MIN), |(min, max), it| (min.min(*it), max.max(*it)));
    let shade = |value: &f32| {
        let part = (value - min) / (max - min).max(f32::MIN_POSITIVE);
        Color::from_rgb(
            (40.0 + 215.0 * part) as u8,
            (90.0 + 140.0 * part) as u8,
            (230.0 - 190.0 * part) as u8,
        )
    };
    values.iter().map(shade).collect()
}
