//! Bodies: taken in as they arrive, and read without being copied together.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, BufRead, Read};
use std::pin::Pin;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use bytes::{Buf, Bytes};
use flate2::bufread::MultiGzDecoder;
use hyper::HeaderMap;
use hyper::body::Body as _;
use hyper::header::{CONTENT_ENCODING, EXPECT};
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::{Instant, timeout, timeout_at};

use crate::gate::Share;
use crate::reply::Problem;

/// How long the next bytes of a body may take.
const PAUSE: Duration = Duration::from_secs(30);

/// The same of a stream, whose sender may have nothing to say for a while.
const SILENCE: Duration = Duration::from_secs(300);

/// Pieces of a stream that wait to be read.
const AHEAD: usize = 8;

/// A body packed with zstd may refer back by 2 to this many bytes (RFC 9659).
const WINDOW: u32 = 23;

/// How long the rest of a body that is too large is read and forgotten. Many clients look for an
/// answer only when they have sent everything.
const LINGER: Duration = Duration::from_secs(10);

/// Pieces with fewer bytes are copied together, so that their handles take no more than they do.
const SMALL: usize = 1024;

/// Bytes that are unpacked at once: they stay in the processor's cache.
const PIECE: usize = 256 << 10;

/// A body, in the pieces in which it comes.
#[derive(Debug)]
pub struct Received {
    pieces: Pieces,
    packed: Packed,
    /// Bytes that it may have when it is unpacked; of a stream, bytes of one point.
    most: usize,
    is_stream: bool,
    /// Its place in memory.
    share: Share,
}

/// How a body is packed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Packed {
    No,
    Gzip,
    Zstd,
    /// All of it at once, as Prometheus does it.
    Snappy,
}

impl Received {
    /// Takes in a body of at most `most` bytes.
    pub async fn read(request: Request, most: usize, mut share: Share) -> Result<Self, Problem> {
        let (head, mut body) = request.into_parts();
        let packed = Packed::of(&head.headers)?;
        if body.size_hint().lower() > most as u64 {
            if !head.headers.contains_key(EXPECT) {
                forget(&mut body).await;
            }
            return Err(Problem::too_large(most));
        }
        let (mut pieces, mut small, mut len) = (VecDeque::new(), Vec::new(), 0);
        let join = |small: &mut Vec<u8>, pieces: &mut VecDeque<Bytes>| {
            if !small.is_empty() {
                pieces.push_back(std::mem::take(small).into());
            }
        };
        loop {
            let Some(piece) = next_in_time(&mut body, PAUSE).await? else {
                join(&mut small, &mut pieces);
                let pieces = Pieces { here: pieces, coming: None, problem: None };
                return Ok(Self { pieces, packed, most, is_stream: false, share });
            };
            len += piece.len();
            let refused = match len > most {
                true => Err(Problem::too_large(most)),
                false => share.grow(piece.len()),
            };
            if let Err(problem) = refused {
                drop((pieces, small));
                forget(&mut body).await;
                return Err(problem);
            }
            if piece.len() < SMALL {
                small.extend_from_slice(&piece);
            } else {
                join(&mut small, &mut pieces);
                pieces.push_back(piece);
            }
        }
    }

    /// A body without an end that is known: its pieces are read while others come. A slow reader slows the sender
    /// down. It breaks off when `ended` returns.
    pub fn stream(
        request: Request,
        most: usize,
        share: Share,
        ended: impl Future<Output = Problem> + Send + 'static,
    ) -> Result<Self, Problem> {
        let (head, mut body) = request.into_parts();
        let packed = Packed::of(&head.headers)?;
        let (sender, coming) = channel(AHEAD);
        tokio::spawn(async move {
            let mut ended = std::pin::pin!(ended);
            loop {
                let next = tokio::select! {
                    biased;
                    problem = &mut ended => Err(problem),
                    () = sender.closed() => return,
                    next = next_in_time(&mut body, SILENCE) => next,
                };
                let last = !matches!(next, Ok(Some(_)));
                if sender.send(next.transpose()).await.is_err() || last {
                    return;
                }
            }
        });
        let pieces = Pieces { here: VecDeque::new(), coming: Some(coming), problem: None };
        Ok(Self { pieces, packed, most, is_stream: true, share })
    }

    /// Bytes that are here already.
    pub fn of(bytes: Bytes, share: Share) -> Self {
        let pieces = Pieces { here: [bytes].into(), coming: None, problem: None };
        Self { pieces, packed: Packed::No, most: usize::MAX, is_stream: false, share }
    }

    /// All of it in one piece, unpacked.
    pub fn whole(mut self) -> Result<Bytes, Problem> {
        if self.pieces.here.len() == 1 && self.packed == Packed::No {
            return Ok(self.pieces.here.pop_front().unwrap_or_default());
        }
        let mut whole = Vec::new();
        self.each(|piece, _| {
            whole.extend_from_slice(piece);
            Ok(piece.len())
        })?;
        Ok(whole.into())
    }

    /// Hands over the unpacked body piece by piece. `take` says how many bytes of a piece it has
    /// used; the others come again, with those that follow them. It is told which is the last piece.
    pub fn each(
        mut self,
        mut take: impl FnMut(&[u8], bool) -> Result<usize, Problem>,
    ) -> Result<(), Problem> {
        let mut rest = Rest::default();
        if self.packed == Packed::Snappy {
            let bytes = self.snappy()?;
            rest.next(&bytes, &mut take)?;
            return rest.last(&mut take);
        }
        let Self { most, is_stream, .. } = self;
        // The unfinished point of a stream is all of it that stays in memory.
        let mut hold = |rest: &Rest| match rest.bytes.len() {
            _ if !is_stream => Ok(()),
            bytes if bytes <= most => self.share.resize(bytes),
            _ => Err(Problem::new(
                413,
                format!(
                    "a point of a stream may have {most} bytes: does each line end with a line feed?"
                ),
            )),
        };
        // Some clients say it of every request.
        let empty = self.pieces.fill_buf().map_or(true, <[u8]>::is_empty);
        let mut unpacked: Box<dyn Read + '_> = match self.packed {
            Packed::Gzip if !empty => Box::new(MultiGzDecoder::new(&mut self.pieces)),
            Packed::Zstd if !empty => {
                let mut unpacked = zstd::stream::read::Decoder::with_buffer(&mut self.pieces)
                    .map_err(|error| Problem::new(500, error.to_string()))?;
                let _ = unpacked.window_log_max(WINDOW);
                Box::new(unpacked)
            }
            _ => {
                while let Some(piece) = self.pieces.next() {
                    rest.next(&piece, &mut take).and_then(|()| hold(&rest))?;
                }
                self.pieces.problem.map_or(Ok(()), Err)?;
                return rest.last(&mut take);
            }
        };
        let (mut piece, mut len) = (vec![0; PIECE], 0);
        let wrong = loop {
            match unpacked.read(&mut piece) {
                Ok(0) => break None,
                Ok(read) => {
                    len += read;
                    if len > most && !is_stream {
                        return Err(Problem::too_large(most));
                    }
                    rest.next(&piece[..read], &mut take).and_then(|()| hold(&rest))?;
                }
                Err(error) => break Some(error),
            }
        };
        drop(unpacked);
        if let Some(problem) = self.pieces.problem {
            return Err(problem);
        }
        match wrong {
            None => rest.last(&mut take),
            Some(error) => {
                let name = if self.packed == Packed::Gzip { "gzip" } else { "zstd" };
                let text = format!("the body says it is {name}, but cannot be unpacked: {error}");
                Err(Problem::new(400, text))
            }
        }
    }
}

impl Received {
    fn snappy(&mut self) -> Result<Vec<u8>, Problem> {
        let mut packed = Vec::new();
        while let Some(piece) = self.pieces.next() {
            packed.extend_from_slice(&piece);
            if packed.len() > self.most {
                return Err(Problem::too_large(self.most));
            }
            if self.is_stream {
                self.share.resize(packed.len())?;
            }
        }
        let wrong = |error: snap::Error| {
            Problem::new(400, format!("the body is not packed with snappy: {error}"))
        };
        if snap::raw::decompress_len(&packed).map_err(wrong)? > self.most {
            return Err(Problem::too_large(self.most));
        }
        snap::raw::Decoder::new().decompress_vec(&packed).map_err(wrong)
    }
}

/// What `take` has not used yet.
#[derive(Default)]
struct Rest {
    bytes: Vec<u8>,
    /// It is not tried again before there are so many.
    enough: usize,
}

impl Rest {
    fn next(
        &mut self,
        mut piece: &[u8],
        take: &mut impl FnMut(&[u8], bool) -> Result<usize, Problem>,
    ) -> Result<(), Problem> {
        if !self.bytes.is_empty() {
            // Most often it is the beginning of a line: so much belongs to it.
            let end = memchr::memchr(b'\n', piece).map_or(piece.len(), |end| end + 1);
            self.bytes.extend_from_slice(&piece[..end]);
            piece = &piece[end..];
            if self.bytes.len() >= self.enough && self.bytes.ends_with(b"\n") {
                let used = take(&self.bytes, false)?;
                self.bytes.drain(..used);
                // A text of many lines is looked at again when it has doubled.
                self.enough = 2 * self.bytes.len();
            }
            if !self.bytes.is_empty() {
                self.bytes.extend_from_slice(piece);
                return Ok(());
            }
        }
        let used = take(piece, false)?;
        self.bytes.shrink_to(PIECE);
        self.bytes.extend_from_slice(&piece[used..]);
        self.enough = 0;
        Ok(())
    }

    fn last(
        self,
        take: &mut impl FnMut(&[u8], bool) -> Result<usize, Problem>,
    ) -> Result<(), Problem> {
        take(&self.bytes, true).map(drop)
    }
}

async fn next(body: &mut Body) -> Result<Option<Bytes>, axum::Error> {
    loop {
        match poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await {
            None => return Ok(None),
            Some(Err(error)) => return Err(error),
            Some(Ok(frame)) => {
                // Trailers say nothing that is needed here.
                if let Ok(data) = frame.into_data() {
                    return Ok(Some(data));
                }
            }
        }
    }
}

async fn next_in_time(body: &mut Body, patience: Duration) -> Result<Option<Bytes>, Problem> {
    match timeout(patience, next(body)).await {
        Ok(Ok(piece)) => Ok(piece),
        Ok(Err(error)) => Err(Problem::new(400, format!("the body ended early: {error}"))),
        Err(_) => Err(Problem::new(408, "the rest of the body did not come")),
    }
}

async fn forget(body: &mut Body) {
    let until = Instant::now() + LINGER;
    while let Ok(Ok(Some(_))) = timeout_at(until, next(body)).await {}
}

impl Packed {
    fn of(headers: &HeaderMap) -> Result<Self, Problem> {
        match headers.get(CONTENT_ENCODING).map(|value| value.as_bytes()) {
            None | Some(b"" | b"identity") => Ok(Self::No),
            Some(b"gzip" | b"x-gzip") => Ok(Self::Gzip),
            Some(b"zstd") => Ok(Self::Zstd),
            Some(b"snappy") => Ok(Self::Snappy),
            Some(_) => Err(Problem::new(
                415,
                "the body is packed in an unknown way: send it plain, or as gzip, zstd or snappy",
            )),
        }
    }
}

/// Pieces as one stream, without a copy.
#[derive(Debug)]
struct Pieces {
    here: VecDeque<Bytes>,
    /// Where more come from.
    coming: Option<Receiver<Option<Result<Bytes, Problem>>>>,
    /// Why there are no more.
    problem: Option<Problem>,
}

impl Pieces {
    /// The next one that is not empty.
    fn next(&mut self) -> Option<Bytes> {
        loop {
            match self.here.pop_front() {
                Some(piece) if piece.is_empty() => {}
                Some(piece) => return Some(piece),
                None => match self.coming.as_mut()?.blocking_recv() {
                    Some(Some(Ok(piece))) => self.here.push_back(piece),
                    other => {
                        self.coming = None;
                        self.problem = other.flatten().and_then(Result::err);
                        return None;
                    }
                },
            }
        }
    }
}

impl Read for Pieces {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(out)?;
        self.consume(read);
        Ok(read)
    }
}

impl BufRead for Pieces {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.here.front().is_none_or(Bytes::is_empty)
            && let Some(next) = self.next()
        {
            self.here.push_front(next);
        }
        Ok(self.here.front().map_or(&[], |piece| &piece[..]))
    }

    fn consume(&mut self, used: usize) {
        if let Some(piece) = self.here.front_mut() {
            piece.advance(used);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Cuts a text everywhere; what is taken are whole sentences, which end with a stop and a line
    /// feed.
    #[test]
    fn what_is_not_used_comes_again() {
        let text = b"one.\ntwo\nlines.\nx.\nand\nmany\nmore\nlines.\nlast";
        for size in 1..text.len() {
            let (mut rest, mut seen) = (Rest::default(), Vec::new());
            let mut take = |bytes: &[u8], last: bool| {
                let end = bytes.windows(2).rposition(|pair| pair == b".\n").map_or(0, |at| at + 2);
                let used = if last { bytes.len() } else { end };
                seen.extend_from_slice(&bytes[..used]);
                Ok(used)
            };
            for piece in text.chunks(size) {
                rest.next(piece, &mut take).unwrap();
            }
            rest.last(&mut take).unwrap();
            assert_eq!(seen, text, "pieces of {size}");
        }
    }
}
