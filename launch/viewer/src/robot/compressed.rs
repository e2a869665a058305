//! Passes the compressed pictures of ROS 2 on to Rerun's viewer, which decodes them: JPEG, PNG,
//! depth images and video.

use rerun::components::VideoCodec;
use rerun::{EncodedImage, VideoStream};
use tidewire_idl::Value;

use super::fields::{Fields, frame_name};
use super::{Canvas, depth, image};

/// The types whose messages [`draw`] takes.
pub(super) const TYPES: [&str; 3] = [
    "sensor_msgs/msg/CompressedImage",
    "foxglove_msgs/msg/CompressedVideo",
    "ffmpeg_image_transport_msgs/msg/FFMPEGPacket",
];

pub(super) const PNG_SIGNATURE: &[u8] = b"\x89PNG";
const JPEG_SIGNATURE: &[u8] = b"\xff\xd8\xff";

/// What a frame of a video needs to be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VideoFrame {
    /// It needs no other frame.
    Key,
    /// It needs all frames since the last key frame.
    Delta,
}

/// Returns `None` if the message lacks something, or if its format is unknown.
pub(super) fn draw(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let data = message.bytes("data")?;
    let format = format_of(message)?;
    if data.starts_with(JPEG_SIGNATURE) || data.starts_with(PNG_SIGNATURE) {
        canvas.log(&EncodedImage::from_file_contents(data.to_vec()));
    } else if let Some(codec) = video_codec(&format, data) {
        canvas.log(&VideoStream::new(codec).with_sample(data));
    } else {
        canvas.log(&depth::archetype(&format, data)?);
    }

    // Foxglove's messages have no header.
    let frame = message.frame().or_else(|| message.text("frame_id").map(frame_name))?;
    image::place(canvas, frame);
    Some(())
}

/// Returns `None` if the message is no frame of a video.
pub(super) fn video_frame(message: &Value) -> Option<VideoFrame> {
    let data = message.bytes("data")?;
    let codec = video_codec(&format_of(message)?, data)?;
    let is_key = re_video::is_start_of_gop(data, codec.into()).unwrap_or(false);
    Some(if is_key { VideoFrame::Key } else { VideoFrame::Delta })
}

/// The format in lower case. The packets of ffmpeg_image_transport call it `encoding`.
fn format_of(message: &Value) -> Option<String> {
    message.text("format").or_else(|| message.text("encoding")).map(str::to_ascii_lowercase)
}

/// The format may name the codec (`h264`) or the encoder (`libx264`, `hevc_nvenc`).
fn video_codec(format: &str, data: &[u8]) -> Option<VideoCodec> {
    // Rerun takes only the byte stream of Annex B, in which each unit has a start code.
    if !data.starts_with(&[0, 0, 1]) && !data.starts_with(&[0, 0, 0, 1]) {
        return None;
    }
    if format.contains("264") {
        Some(VideoCodec::H264)
    } else if format.contains("265") || format.contains("hevc") {
        Some(VideoCodec::H265)
    } else {
        None
    }
}
