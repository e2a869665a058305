//! Decompresses gzip and Zstandard while a file is read.
//!
//! A small file can expand without end, so both the output and the decoder's memory are limited.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use flate2::bufread::MultiGzDecoder;

use crate::size::format_size;

/// Any file may expand to this size.
const FREE_EXPANSION_BYTES: u64 = 256 << 20;

/// Beyond that, a file may expand this many times. Measurements compress 3 to 50 times.
const MAX_EXPANSION_RATIO: u64 = 200;

/// The window may have 128 MiB, which is also what the `zstd` command accepts without an option.
const MAX_ZSTD_WINDOW_LOG: u32 = 27;

const MAGIC_BYTES: u64 = 4;
const BUFFER_BYTES: usize = 64 << 10;

/// Whether a file that begins with these bytes is compressed with gzip or Zstandard. Four bytes are
/// enough.
pub fn is_packed(head: &[u8]) -> bool {
    is_gzip(head) || is_zstd(head)
}

fn is_gzip(head: &[u8]) -> bool {
    head.starts_with(&[0x1f, 0x8b])
}

/// Recognises a frame, or a skippable frame, with which `pzstd` begins (RFC 8878, 3.1).
fn is_zstd(head: &[u8]) -> bool {
    matches!(head, [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..])
}

/// The size that compressed data may expand to.
pub fn max_expansion(packed_bytes: u64) -> u64 {
    packed_bytes.saturating_mul(MAX_EXPANSION_RATIO).max(FREE_EXPANSION_BYTES)
}

/// The error of data that exceeds [`max_expansion`].
pub fn expansion_error() -> io::Error {
    let what = format!(
        "it expands to more than {} and {MAX_EXPANSION_RATIO} times its size: if that is right, \
         decompress it first",
        format_size(FREE_EXPANSION_BYTES)
    );
    io::Error::new(io::ErrorKind::FileTooLarge, what)
}

/// Reads a file's contents, and decompresses them if they are gzip or Zstandard, as in
/// `tank.csv.gz`. Reading fails beyond [`max_expansion`].
///
/// ```
/// use std::io::Read;
///
/// let mut text = String::new();
/// tidewire_text::unpack(&b"time,level\n"[..])?.read_to_string(&mut text)?;
/// assert_eq!(text, "time,level\n");
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// # Errors
/// The first bytes cannot be read.
pub fn unpack<'a>(mut inner: impl Read + Send + 'a) -> io::Result<Box<dyn Read + Send + 'a>> {
    let mut magic = Vec::new();
    inner.by_ref().take(MAGIC_BYTES).read_to_end(&mut magic)?;
    let is_gzip = is_gzip(&magic);
    let is_zstd = is_zstd(&magic);
    let whole = Cursor::new(magic).chain(inner);
    if !is_gzip && !is_zstd {
        return Ok(Box::new(whole));
    }

    let packed = BufReader::with_capacity(BUFFER_BYTES, whole).take(u64::MAX);
    let decompressor = if is_gzip {
        Decompressor::Gzip(Box::new(MultiGzDecoder::new(packed)))
    } else {
        let mut decoder = zstd::Decoder::with_buffer(packed)?;
        decoder.window_log_max(MAX_ZSTD_WINDOW_LOG)?;
        Decompressor::Zstd(decoder)
    };
    Ok(Box::new(BoundedUnpacker { decompressor, unpacked_bytes: 0 }))
}

/// The `Take` limits nothing. It counts the compressed bytes, down from `u64::MAX`.
enum Decompressor<R> {
    Gzip(Box<MultiGzDecoder<io::Take<R>>>),
    Zstd(zstd::Decoder<'static, io::Take<R>>),
}

impl<R: BufRead> Decompressor<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Gzip(decoder) => decoder.read(buffer).map_err(|error| explain("gzip", &error)),
            Self::Zstd(decoder) => decoder.read(buffer).map_err(|error| explain("zstd", &error)),
        }
    }

    /// How many compressed bytes have been consumed.
    fn packed_bytes(&self) -> u64 {
        let input = match self {
            Self::Gzip(decoder) => decoder.get_ref(),
            Self::Zstd(decoder) => decoder.get_ref(),
        };
        u64::MAX - input.limit()
    }
}

/// Rewords the error of a decoder for the user.
fn explain(codec: &str, error: &io::Error) -> io::Error {
    // The `zstd` crate passes on only the text of an error, not its code.
    let what = if error.to_string().contains("too much memory") {
        "its zstd window exceeds 128 MiB: run `zstd -d --long=31` first".to_owned()
    } else {
        format!("what {codec} has compressed is damaged or cut off here: {error}")
    };
    io::Error::new(error.kind(), what)
}

/// Fails as soon as the output exceeds the [`max_expansion`] of the input so far.
struct BoundedUnpacker<R> {
    decompressor: Decompressor<R>,
    unpacked_bytes: u64,
}

impl<R: BufRead> Read for BoundedUnpacker<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.decompressor.read(buffer)?;
        self.unpacked_bytes += read as u64;
        if self.unpacked_bytes > max_expansion(self.decompressor.packed_bytes()) {
            return Err(expansion_error());
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> io::Result<String> {
        io::read_to_string(unpack(bytes)?)
    }

    fn frame(bytes: &[u8]) -> Vec<u8> {
        zstd::encode_all(bytes, 1).unwrap()
    }

    #[test]
    fn all_frames_are_read_and_a_cut_one_is_an_error() {
        let skippable = b"\x5e\x2a\x4d\x18\x02\0\0\0ab";
        let all =
            [skippable, &frame(b"one\n")[..], skippable, &frame(b"two\n"), skippable].concat();
        assert_eq!(read(&all).unwrap(), "one\ntwo\n");
        let error = read(&all[..all.len() - skippable.len() - 2]).unwrap_err();
        assert!(error.to_string().contains("cut off"), "{error}");
    }

    #[test]
    fn window_and_expansion_are_limited() {
        // A header with a window of 2 GiB, and an empty last block.
        let error = read(b"\x28\xb5\x2f\xfd\0\xa8\x01\0\0").unwrap_err();
        assert!(error.to_string().contains("--long=31"), "{error}");
        let zeros = frame(&vec![0; 1 << 20]).repeat(257);
        let error = io::copy(&mut unpack(&zeros[..]).unwrap(), &mut io::sink()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge, "{error}");
    }
}
