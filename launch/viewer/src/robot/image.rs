//! Draws the uncompressed images, camera calibrations and occupancy grids of ROS 2.
//!
//! An image lies in the *image plane* of its camera's coordinate frame. A calibration connects that
//! plane to the frame, and so lets the image appear in 3D as well. A function returns `None` if the
//! message lacks something or contradicts itself.

use rerun::archetypes::GridMap;
use rerun::components::{Colormap, ImageFormat};
use rerun::datatypes::{ChannelDatatype, ColorModel, PixelFormat};
use rerun::{CoordinateFrame, DepthImage, Image, Pinhole};
use tidewire_idl::Value;

use super::Canvas;
use super::fields::Fields;

/// The 3D view shows a camera's image this far in front of it.
const IMAGE_PLANE_DISTANCE_M: f32 = 0.3;

/// The frame of a camera's pixels.
fn image_plane(frame: &str) -> String {
    format!("{frame}_image_plane")
}

/// Gives the topic a view, and puts it on the image plane of the camera in `frame`.
pub(super) fn place(canvas: &mut Canvas<'_>, frame: &str) {
    let frame = canvas.frame(frame);
    canvas.log(&CoordinateFrame::new(image_plane(&frame)));
    canvas.topic.layout.images.insert(canvas.topic.path.clone(), frame);
}

/// Parses an encoding of `sensor_msgs/image_encodings.hpp`. A Bayer pattern is shown as it is.
fn parse_encoding(encoding: &str) -> Option<(ColorModel, ChannelDatatype)> {
    // The number at the end is the bits per channel in `rgb8`, but the channels in `8UC3`.
    let name = encoding.trim_end_matches(|c: char| c.is_ascii_digit());
    let number = &encoding[name.len()..];

    let ty = match (name, number) {
        ("8UC", _) | (_, "8") => ChannelDatatype::U8,
        ("16UC", _) | (_, "16") => ChannelDatatype::U16,
        ("8SC", _) => ChannelDatatype::I8,
        ("16SC", _) => ChannelDatatype::I16,
        ("32SC", _) => ChannelDatatype::I32,
        ("32FC", _) => ChannelDatatype::F32,
        ("64FC", _) => ChannelDatatype::F64,
        _ => return None,
    };
    let model = match (name, number) {
        ("rgb", _) => ColorModel::RGB,
        ("rgba", _) => ColorModel::RGBA,
        ("bgr", _) | (_, "3") => ColorModel::BGR,
        ("bgra", _) | (_, "4") => ColorModel::BGRA,
        ("mono", _) | (_, "1") => ColorModel::L,
        _ if name.starts_with("bayer_") => ColorModel::L,
        _ => return None,
    };
    Some((model, ty))
}

/// The pixel rows without their padding.
fn pixels(message: &Value, rows: usize, row_bytes: usize) -> Option<Vec<u8>> {
    let data = message.bytes("data")?;
    let step = message.unsigned("step")?.max(row_bytes).max(1);
    let unpadded: Vec<&[u8]> =
        data.chunks(step).take(rows).map(|row| row.get(..row_bytes)).collect::<Option<_>>()?;
    (unpadded.len() == rows).then(|| unpadded.concat())
}

pub(super) fn draw_image(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let encoding = message.text("encoding")?;
    let width = message.unsigned("width")?;
    let height = message.unsigned("height")?;
    let size = [width as u32, height as u32];

    match encoding {
        "nv12" => {
            // Half as many rows of colour follow the rows of brightness.
            let data = pixels(message, height * 3 / 2, width)?;
            canvas.log(&Image::from_pixel_format(size, PixelFormat::NV12, data));
        }
        "yuyv" | "yuv422_yuy2" | "uyvy" | "yuv422" => {
            let mut data = pixels(message, height, 2 * width)?;
            // UYVY is YUY2 with the two bytes of each pixel swapped.
            if matches!(encoding, "uyvy" | "yuv422") {
                let (pixels, _) = data.as_chunks_mut::<2>();
                pixels.iter_mut().for_each(|pixel| pixel.reverse());
            }
            canvas.log(&Image::from_pixel_format(size, PixelFormat::YUY2, data));
        }
        _ => {
            let (model, ty) = parse_encoding(encoding)?;
            let channel_bytes = ty.bits() / 8;
            let mut data = pixels(message, height, width * model.num_channels() * channel_bytes)?;
            if message.unsigned("is_bigendian")? != 0 {
                data.chunks_exact_mut(channel_bytes).for_each(<[u8]>::reverse);
            }

            if let Some(units) = depth_units_per_meter(encoding) {
                canvas.log(&DepthImage::from_data_type_and_bytes(data, size, ty).with_meter(units));
            } else {
                canvas.log(&Image::from_color_model_and_bytes(data, size, model, ty));
            }
        }
    }
    place(canvas, message.frame()?);
    Some(())
}

/// REP 118: depth is in mm as an integer, and in m as a float. Other encodings are no depth.
fn depth_units_per_meter(encoding: &str) -> Option<f32> {
    match encoding {
        "16UC1" => Some(1000.0),
        "32FC1" => Some(1.0),
        _ => None,
    }
}

pub(super) fn draw_camera(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let frame = canvas.frame(message.frame()?);
    // `k` is the intrinsic matrix row by row. Rerun takes it column by column.
    let k = message.list("k")?;
    let k: Vec<f32> = k.iter().map(|entry| entry.as_f64().unwrap_or_default() as f32).collect();
    let [fx, skew, cx, _, fy, cy, ..] = k[..] else { return None };

    // A camera that is not calibrated has zeros.
    if fx != 0.0 {
        let pinhole = Pinhole::new([[fx, 0.0, 0.0], [skew, fy, 0.0], [cx, cy, 1.0]])
            .with_resolution([message.number("width")? as f32, message.number("height")? as f32])
            .with_image_plane_distance(IMAGE_PLANE_DISTANCE_M);
        canvas.log(&pinhole.with_parent_frame(&*frame).with_child_frame(image_plane(&frame)));
        canvas.topic.layout.add_shape(&canvas.topic.path, &frame);
        canvas.topic.layout.cameras.insert(frame);
    }
    Some(())
}

pub(super) fn draw_grid(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let info = message.get("info")?;
    let width = info.unsigned("width")?;
    let height = info.unsigned("height")?;
    let cells = grid_cells(message)?;
    if width == 0 || cells.len() != width * height {
        return None;
    }

    // The first row of a grid is at its origin, and that of an image at its top.
    let pixels = cells.chunks(width).rev().collect::<Vec<_>>().concat();
    let format =
        ImageFormat::from(rerun::datatypes::ImageFormat::l8([width as u32, height as u32]));
    let map = GridMap::new(pixels, format, info.number("resolution")? as f32)
        .with_translation(info.xyz("origin.position")?)
        .with_quaternion(info.rotation("origin.orientation")?);

    let is_costmap = canvas.topic.path.to_string().contains("costmap");
    let colormap = if is_costmap { Colormap::RvizCostmap } else { Colormap::RvizMap };
    canvas.log(&map.with_colormap(colormap));
    canvas.place(message)
}

/// The cells are decoded as bytes or as signed integers, depending on the type's definition.
fn grid_cells(message: &Value) -> Option<Vec<u8>> {
    if let Some(bytes) = message.bytes("data") {
        return Some(bytes.to_vec());
    }
    message.list("data")?.iter().map(|cell| Some(cell.as_i64()? as u8)).collect()
}
