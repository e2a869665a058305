use std::io::{self, Cursor, Read};

use flate2::read::MultiGzDecoder;

const GZIP: [u8; 2] = [0x1f, 0x8b];

/// Reads a file's contents, and decompresses them if they are gzip, as in `tank.csv.gz`.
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
    let mut first = Vec::new();
    inner.by_ref().take(GZIP.len() as u64).read_to_end(&mut first)?;
    let is_packed = first == GZIP;
    let whole = Cursor::new(first).chain(inner);
    Ok(if is_packed { Box::new(Unpacked(MultiGzDecoder::new(whole))) } else { Box::new(whole) })
}

struct Unpacked<R>(MultiGzDecoder<R>);

impl<R: Read> Read for Unpacked<R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes).map_err(|error| {
            let what = format!("what gzip has compressed is damaged or cut off here: {error}");
            io::Error::new(error.kind(), what)
        })
    }
}
