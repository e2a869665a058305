//! Reads points in Protocol Buffers, as `points.proto` describes them, and as Prometheus sends
//! them.
//!
//! Either request is one message whose top-level fields, here called *parts*, are points or series.
//! A part is decoded as soon as all its bytes have arrived: by `point`, by `series`, or by
//! `prometheus::write`. An invalid part does not affect the others, but nothing can be read after
//! an error in the framing of the parts.

mod column;
pub mod error;
mod fields;
pub mod head;
mod point;
mod schema;
mod series;
pub mod wire;

use parking_lot::RwLockReadGuard;
use tidewire_table::{Batch, Value};

use crate::heads::{HeadCache, WireFormat};
use crate::prometheus::{self, schema::write_request};
use crate::row_builder::RowBuilder;
use crate::{Heads, PointError, Report, Target};
use error::{RejectedRows, Wrong};
use wire::{Broken, Wire, WireValue};

/// Reads the parts of a message that arrives in chunks.
#[derive(Debug)]
pub struct ProtobufReader<'a> {
    wire_format: WireFormat,
    pub builder: RowBuilder<'a>,
    /// How many points and series have been read, valid or not. Errors use these as indices.
    point_count: u64,
    series_count: u64,
    /// The incomplete part has at least this length.
    needed_bytes: usize,
    /// The first byte of the request, which gives away JSON that was sent as another format.
    first_byte: Option<u8>,
    /// Whether the framing was invalid, after which all input is discarded.
    has_failed: bool,
    /// Scratch space for reordering a point's fields.
    scratch: Vec<u8>,
}

impl<'a> ProtobufReader<'a> {
    pub fn new(
        wire_format: WireFormat,
        heads: &'a Heads,
        batch: Batch,
        target: Target<'a>,
    ) -> Self {
        Self {
            wire_format,
            builder: RowBuilder::new(heads, wire_format, batch, target),
            point_count: 0,
            series_count: 0,
            needed_bytes: 0,
            first_byte: None,
            has_failed: false,
            scratch: Vec::new(),
        }
    }

    /// Reads complete parts and returns the number of bytes consumed. The caller passes the rest
    /// again.
    pub fn read(&mut self, bytes: &[u8], is_last: bool) -> usize {
        if self.has_failed {
            return bytes.len();
        }
        if bytes.len() < self.needed_bytes && !is_last {
            return 0;
        }
        self.needed_bytes = 0;
        self.first_byte = self.first_byte.or(bytes.first().copied());

        let heads = self.builder.heads;
        let mut cache = heads.cache.read();
        let mut wire = Wire::new(bytes);
        while !self.is_full() {
            if self.builder.should_flush_heads() {
                // Flushing takes the write lock of the series cache.
                drop(cache);
                self.builder.flush_heads();
                cache = heads.cache.read();
            }

            let part_start = wire.offset;
            match wire.next() {
                Ok(None) => break,
                Ok(Some((field, WireValue::Bytes(part)))) => self.read_part(&cache, field, part),
                Ok(Some(_)) => {}
                Err(Broken::Short(part_end)) if !is_last => {
                    wire.offset = part_start;
                    self.needed_bytes = part_end - part_start;
                    break;
                }
                Err(broken) => {
                    self.fail(broken);
                    wire.offset = bytes.len();
                    break;
                }
            }
            // Another reader may be waiting to add to the series cache.
            RwLockReadGuard::bump(&mut cache);
        }

        drop(cache);
        self.builder.flush_heads();
        wire.offset
    }

    pub fn is_full(&self) -> bool {
        self.builder.is_full()
    }

    pub fn take(&mut self, next: Batch) -> Batch {
        self.builder.take(next)
    }

    pub fn end(self) -> (Batch, Report) {
        (self.builder.batch, self.builder.report)
    }

    /// Reports invalid framing, and gives up on the request.
    fn fail(&mut self, broken: Broken) {
        let part_count = self.point_count + self.series_count;
        let reason = if part_count == 0 && matches!(self.first_byte, Some(b'{' | b'[')) {
            "this looks like JSON: name its content type, application/json".into()
        } else {
            format!("{broken}: nothing after this position could be read")
        };
        let index = Some(part_count);
        self.builder.report.refuse_point(|| PointError { index, ..PointError::new(reason) });
        self.has_failed = true;
    }

    #[inline]
    fn read_part(&mut self, cache: &HeadCache, field: u32, part: &[u8]) {
        match (self.wire_format, field) {
            (WireFormat::Prometheus, write_request::SERIES) => {
                self.read_prometheus_series(cache, part)
            }
            // Metric metadata is ignored.
            (WireFormat::Prometheus, _) => {}
            (_, schema::points::POINT) => self.read_point(cache, part),
            (_, schema::points::SERIES) => self.read_series(cache, part),
            _ => {}
        }
    }

    fn read_point(&mut self, cache: &HeadCache, message: &[u8]) {
        if let Err(error) = point::read(&mut self.builder, cache, &mut self.scratch, message) {
            let index = Some(self.point_count);
            self.builder.report.refuse_point(|| PointError { index, ..error.into() });
        }
        self.point_count += 1;
    }

    fn read_series(&mut self, cache: &HeadCache, message: &[u8]) {
        let result = series::read(&mut self.builder, cache, message);
        if let Err(RejectedRows { error, row_count }) = result {
            let path = format!("series[{}].{}", self.series_count, error.member);
            // An error of the whole series has no member, which leaves a dot at the end.
            let member = Some(path.trim_end_matches('.').to_owned());
            self.builder.report.refuse_points(row_count, || PointError { member, ..error.into() });
        }
        self.series_count += 1;
    }

    fn read_prometheus_series(&mut self, cache: &HeadCache, message: &[u8]) {
        let result = prometheus::write::read(&mut self.builder, cache, message);
        if let Err(RejectedRows { error, row_count }) = result {
            let index = Some(self.series_count);
            self.builder.report.refuse_points(row_count, || PointError { index, ..error.into() });
        }
        self.series_count += 1;
    }
}

/// Decodes a string; `member` names it in errors.
fn decode_string<'b>(value: WireValue<'b>, member: &str) -> Result<&'b str, Wrong> {
    let WireValue::Bytes(bytes) = value else { return Err(Wrong::wire_type(member)) };
    std::str::from_utf8(bytes).map_err(|_| Wrong::new(member, "expected UTF-8"))
}

/// A float as a value, unless it is NaN or infinite.
fn finite_value(number: f64) -> Option<Value<'static>> {
    number.is_finite().then_some(Value::Float(number))
}
