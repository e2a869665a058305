//! Images, cameras and occupancy grids.

use rerun::archetypes::GridMap;
use rerun::components::{Colormap, ImageFormat};
use rerun::datatypes::{ChannelDatatype as Type, ColorModel, PixelFormat};
use rerun::{CoordinateFrame, DepthImage, Image, Pinhole};
use tidewire_idl::Value;

use super::Canvas;
use super::fields::Fields;

/// The frame of a camera's pixels.
fn plane(frame: &str) -> String {
    format!("{frame}_image_plane")
}

/// Gives the topic a view, and puts it on the image plane of the camera in `frame`.
pub(super) fn place(canvas: &mut Canvas<'_>, frame: &str) {
    let frame = canvas.frame(frame);
    canvas.log(&CoordinateFrame::new(plane(&frame)));
    canvas.topic.layout.images.insert(canvas.topic.path.clone(), frame);
}

/// The channels of an encoding of `sensor_msgs/image_encodings.hpp`. A Bayer pattern is shown as it is.
fn channels(encoding: &str) -> Option<(ColorModel, Type)> {
    let (model, bits) =
        encoding.split_at(encoding.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    let ty = match (model, bits) {
        ("8UC", _) | (_, "8") => Type::U8,
        ("16UC", _) | (_, "16") => Type::U16,
        ("8SC", _) => Type::I8,
        ("16SC", _) => Type::I16,
        ("32SC", _) => Type::I32,
        ("32FC", _) => Type::F32,
        ("64FC", _) => Type::F64,
        _ => return None,
    };
    let model = match (model, bits) {
        ("rgb", _) => ColorModel::RGB,
        ("rgba", _) => ColorModel::RGBA,
        ("bgr", _) | (_, "3") => ColorModel::BGR,
        ("bgra", _) | (_, "4") => ColorModel::BGRA,
        ("mono", _) | (_, "1") => ColorModel::L,
        _ if model.starts_with("bayer_") => ColorModel::L,
        _ => return None,
    };
    Some((model, ty))
}

/// The pixel rows without their padding.
fn pixels(message: &Value, rows: usize, row_bytes: usize) -> Option<Vec<u8>> {
    let (data, step) = (message.bytes("data")?, message.size("step")?.max(row_bytes).max(1));
    let own: Vec<&[u8]> =
        data.chunks(step).take(rows).map(|row| row.get(..row_bytes)).collect::<Option<_>>()?;
    (own.len() == rows).then(|| own.concat())
}

pub(super) fn raw(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let (encoding, width, height) =
        (message.text("encoding")?, message.size("width")?, message.size("height")?);
    let size = [width as u32, height as u32];
    match encoding {
        "nv12" => canvas.log(&Image::from_pixel_format(
            size,
            PixelFormat::NV12,
            pixels(message, height * 3 / 2, width)?,
        )),
        "yuyv" | "yuv422_yuy2" | "uyvy" | "yuv422" => {
            let mut data = pixels(message, height, 2 * width)?;
            if matches!(encoding, "uyvy" | "yuv422") {
                data.chunks_exact_mut(2).for_each(<[u8]>::reverse);
            }
            canvas.log(&Image::from_pixel_format(size, PixelFormat::YUY2, data));
        }
        _ => {
            let (model, ty) = channels(encoding)?;
            let bytes = ty.bits() / 8;
            let mut data = pixels(message, height, width * model.num_channels() * bytes)?;
            if message.size("is_bigendian")? != 0 {
                data.chunks_exact_mut(bytes).for_each(<[u8]>::reverse);
            }
            // REP 118: depth is in mm as an integer, and in m as a float.
            match encoding {
                "16UC1" => canvas
                    .log(&DepthImage::from_data_type_and_bytes(data, size, ty).with_meter(1000.0)),
                "32FC1" => canvas
                    .log(&DepthImage::from_data_type_and_bytes(data, size, ty).with_meter(1.0)),
                _ => canvas.log(&Image::from_color_model_and_bytes(data, size, model, ty)),
            }
        }
    }
    place(canvas, message.frame()?);
    Some(())
}

pub(super) fn camera(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let frame = canvas.frame(message.frame()?);
    let k = message.list("k")?;
    let k: Vec<f32> = k.iter().map(|it| it.as_f64().unwrap_or_default() as f32).collect();
    let [fx, skew, cx, _, fy, cy, ..] = k[..] else { return None };
    // A camera that is not calibrated has zeros.
    if fx != 0.0 {
        let pinhole = Pinhole::new([[fx, 0.0, 0.0], [skew, fy, 0.0], [cx, cy, 1.0]])
            .with_resolution([message.number("width")? as f32, message.number("height")? as f32])
            .with_image_plane_distance(0.3);
        canvas.log(&pinhole.with_parent_frame(&*frame).with_child_frame(plane(&frame)));
        canvas.topic.layout.add_shape(&canvas.topic.path, &frame);
        canvas.topic.layout.cameras.insert(frame);
    }
    Some(())
}

pub(super) fn grid(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let (info, mut cells) = (message.get("info")?, message.bytes("data").map(<[u8]>::to_vec));
    let (width, height) = (info.size("width")?, info.size("height")?);
    if cells.is_none() {
        cells = message.list("data")?.iter().map(|cell| cell.as_i64().map(|it| it as u8)).collect();
    }
    let cells = cells.filter(|cells| width > 0 && cells.len() == width * height)?;
    // The first row of a grid is at its origin, and that of an image at its top.
    let pixels = cells.chunks(width).rev().collect::<Vec<_>>().concat();
    let format =
        ImageFormat::from(rerun::datatypes::ImageFormat::l8([width as u32, height as u32]));
    let map = GridMap::new(pixels, format, info.number("resolution")? as f32)
        .with_translation(info.xyz("origin.position")?)
        .with_quaternion(info.rotation("origin.orientation")?);
    let is_costmap = canvas.topic.path.to_string().contains("costmap");
    canvas.log(&map.with_colormap(if is_costmap {
        Colormap::RvizCostmap
    } else {
        Colormap::RvizMap
    }));
    canvas.place(message)
}
