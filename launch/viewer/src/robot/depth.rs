//! Converts the depth images of ROS 2's `compressed_depth_image_transport` to a form that Rerun's
//! viewer decodes. They are compressed as PNG, or as RVL, a run-length code for depth:
//!
//! ```text
//! | format: i32 | a: f32 | b: f32 | a PNG file, or: width: u32, height: u32, RVL words |
//! ```
//!
//! Pixels have 16 bits. Those of a `16UC1` image are mm. Those of a `32FC1` image are inverse
//! depth: `a / (pixel - b)` is the depth in m.

use std::io::Cursor;

use re_rvl::RosRvlMetadata;
use rerun::external::re_sdk_types::external::image::{ImageFormat, ImageReader, Limits};
use rerun::{EncodedDepthImage, MediaType};

use super::compressed::PNG_SIGNATURE;

const HEADER_BYTES: usize = 12;
const MM_PER_METER: f32 = 1000.0;

/// A small PNG file can claim any size. This is enough for 16 million pixels.
const MAX_DECODED_BYTES: u64 = 32 << 20;

/// Returns `None` if the data is no such image. `format` is in lower case.
pub(super) fn archetype(format: &str, data: &[u8]) -> Option<EncodedDepthImage> {
    let (header, body) = data.split_at_checked(HEADER_BYTES)?;
    let is_inverse = format.starts_with("32fc1");
    if body.starts_with(PNG_SIGNATURE) {
        if is_inverse {
            // Rerun converts inverse depth only in RVL, and floats would take far more space.
            return rvl([header, &png_to_rvl(body)?].concat(), 1.0);
        }
        let image = EncodedDepthImage::new(body).with_media_type(MediaType::png());
        return Some(image.with_meter(MM_PER_METER));
    }
    if !format.contains("compresseddepth rvl") {
        return None;
    }
    if is_inverse {
        return rvl(data.to_vec(), 1.0);
    }
    // ROS ignores `a` and `b` here, but Rerun applies them unless they are zero.
    rvl([&[0; HEADER_BYTES][..], body].concat(), MM_PER_METER)
}

fn rvl(data: Vec<u8>, units_per_meter: f32) -> Option<EncodedDepthImage> {
    RosRvlMetadata::parse(&data).ok()?;
    Some(EncodedDepthImage::new(data).with_media_type(MediaType::rvl()).with_meter(units_per_meter))
}

/// Returns the width, the height and the RVL words of a PNG file with 16-bit grey pixels.
fn png_to_rvl(png: &[u8]) -> Option<Vec<u8>> {
    let mut limits = Limits::default();
    limits.max_alloc = Some(MAX_DECODED_BYTES);
    let mut reader = ImageReader::with_format(Cursor::new(png), ImageFormat::Png);
    reader.limits(limits);
    let decoded = reader.decode().ok()?;
    let image = decoded.as_luma16()?;

    let mut writer = RvlWriter::default();
    writer.bytes.extend(image.width().to_le_bytes());
    writer.bytes.extend(image.height().to_le_bytes());
    writer.write_pixels(image.as_raw());
    Some(writer.finish())
}

/// Encodes RVL (A. Wilson, "Fast Lossless Depth Image Compression", 2017).
#[derive(Default)]
struct RvlWriter {
    bytes: Vec<u8>,
    /// The word that is being filled, from its highest nibble down.
    word: u32,
    nibbles: u32,
}

impl RvlWriter {
    const NIBBLES_PER_WORD: u32 = 8;

    /// Runs of zeros alternate with runs of other pixels, which are stored as differences.
    fn write_pixels(&mut self, mut pixels: &[u16]) {
        let mut previous = 0;
        while !pixels.is_empty() {
            let zeros = pixels.iter().take_while(|pixel| **pixel == 0).count();
            let others = pixels[zeros..].iter().take_while(|pixel| **pixel != 0).count();
            self.write_number(zeros as u32);
            self.write_number(others as u32);
            for pixel in &pixels[zeros..zeros + others] {
                let difference = i32::from(*pixel) - previous;
                let zigzag = (difference << 1) ^ (difference >> 31);
                self.write_number(zigzag as u32);
                previous = i32::from(*pixel);
            }
            pixels = &pixels[zeros + others..];
        }
    }

    /// A nibble has three bits of the number, lowest first. Its fourth bit says that more follow.
    fn write_number(&mut self, mut number: u32) {
        while number > 0b111 {
            self.write_nibble(0b1000 | (number & 0b111));
            number >>= 3;
        }
        self.write_nibble(number);
    }

    fn write_nibble(&mut self, nibble: u32) {
        self.word = (self.word << 4) | nibble;
        self.nibbles = (self.nibbles + 1) % Self::NIBBLES_PER_WORD;
        if self.nibbles == 0 {
            self.bytes.extend(self.word.to_le_bytes());
        }
    }

    fn finish(mut self) -> Vec<u8> {
        while self.nibbles != 0 {
            self.write_nibble(0);
        }
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use rerun::external::re_sdk_types::external::image::{ImageBuffer, Luma};

    use super::*;

    fn png(width: u32, pixels: Vec<u16>) -> Vec<u8> {
        let height = pixels.len() as u32 / width;
        let image = ImageBuffer::<Luma<u16>, _>::from_raw(width, height, pixels).unwrap();
        let mut file = Cursor::new(Vec::new());
        image.write_to(&mut file, ImageFormat::Png).unwrap();
        file.into_inner()
    }

    #[test]
    fn the_decoder_of_rerun_gets_the_pixels_of_a_png_file() {
        let mut pixels = vec![0, 0, 1, u16::MAX, 1, 0, 700, 701, 699, 0];
        pixels.extend((0..990).map(|at| if at % 97 < 9 { 0 } else { 600 + at * 7 % 130 }));
        let data = [vec![0; HEADER_BYTES], png_to_rvl(&png(50, pixels.clone())).unwrap()].concat();
        let metadata = RosRvlMetadata::parse(&data).unwrap();
        assert_eq!([metadata.width, metadata.height], [50, 20]);
        let decoded = re_rvl::decode_rvl_with_quantization(&data, &metadata).unwrap();
        assert_eq!(decoded, pixels.into_iter().map(f32::from).collect::<Vec<_>>());
    }

    #[test]
    fn truncated_images_are_not_shown() {
        let data = [vec![0; HEADER_BYTES], png(2, vec![1, 2, 3, 4])].concat();
        assert!(archetype("32fc1; compresseddepth png", &data).is_some());
        assert!(archetype("32fc1; compresseddepth png", &data[..40]).is_none());
        assert!(archetype("16uc1; compresseddepth rvl", &[0; 16]).is_none());
        assert!(archetype("16uc1; compresseddepth png", &[0; 5]).is_none());
    }
}
