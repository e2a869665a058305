//! Points in Protocol Buffers, as `points.proto` describes them, and as Prometheus sends them.
//!
//! `wire` decodes fields, `point` reads one row, and `series` many. An invalid one does not affect the others.

mod point;
mod series;
pub mod wire;

use parking_lot::RwLockReadGuard;
use tidewire_table::{Batch, Value};

use crate::heads::{HeadCache, WireFormat};
use crate::prometheus::write;
use crate::report::TOO_OLD;
use crate::row_builder::{NameError, RowBuilder, check};
use crate::{Heads, PointError, Report, Target};
pub use point::series as series_of;
use wire::{Broken, Value as Plain, Wire};

/// Reads the parts of a message that arrives in chunks.
#[derive(Debug)]
pub struct Protobuf<'a> {
    wire_format: WireFormat,
    pub into: RowBuilder<'a>,
    /// The numbers of points and series so far.
    points: u64,
    series: u64,
    /// How many bytes the next one needs at least.
    needed: usize,
    has_failed: bool,
    /// Scratch space for reordering a point's fields.
    ordered: Vec<u8>,
}

/// Why a point is rejected.
#[derive(Debug)]
pub struct Wrong {
    /// Which part of it.
    member: String,
    reason: String,
}

impl From<Broken> for Wrong {
    fn from(broken: Broken) -> Self {
        Self::new("", broken.to_string())
    }
}

impl Wrong {
    pub fn new(member: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { member: member.into(), reason: reason.into() }
    }

    /// A field whose wire type differs from `points.proto`.
    fn kind(member: &str) -> Self {
        Self::new(member, "its type does not match points.proto")
    }

    /// A tag or field with an invalid name.
    fn name(of: &str, name: &str, why: NameError) -> Self {
        match why {
            NameError::Empty => Self::new(of, "expected a name for each value"),
            NameError::Time => {
                let reason = "each point has a time of its own: give this another name";
                Self::new(format!("{of}.{name}"), reason)
            }
        }
    }

    fn old() -> Self {
        Self::new("time", TOO_OLD)
    }
}

impl From<Wrong> for PointError {
    fn from(invalid: Wrong) -> Self {
        let member = Some(invalid.member).filter(|member| !member.is_empty());
        Self { member, ..Self::new(invalid.reason) }
    }
}

impl<'a> Protobuf<'a> {
    pub fn new(
        wire_format: WireFormat,
        heads: &'a Heads,
        batch: Batch,
        target: Target<'a>,
    ) -> Self {
        Self {
            wire_format,
            into: RowBuilder::new(heads, wire_format, batch, target),
            points: 0,
            series: 0,
            needed: 0,
            has_failed: false,
            ordered: Vec::new(),
        }
    }

    pub fn read(&mut self, bytes: &[u8], last: bool) -> usize {
        if self.has_failed {
            return bytes.len();
        }
        if bytes.len() < self.needed && !last {
            return 0;
        }
        self.needed = 0;
        let heads = self.into.heads;
        let mut known = heads.known.read();
        let mut wire = Wire::new(bytes);
        while !self.is_full() {
            if self.into.should_flush_heads() {
                drop(known);
                self.into.flush_heads();
                known = heads.known.read();
            }
            let begin = wire.at;
            match wire.next() {
                Ok(None) => break,
                Ok(Some((field, Plain::Bytes(part)))) => match (self.wire_format, field) {
                    (WireFormat::Prometheus, 1) => self.samples(&known, part),
                    // Metric metadata is ignored.
                    (WireFormat::Prometheus, _) => {}
                    (_, 1) => self.point(&known, part),
                    (_, 2) => self.series(&known, part),
                    _ => {}
                },
                Ok(Some(_)) => {}
                Err(Broken::Short(needed)) if !last => {
                    wire.at = begin;
                    self.needed = needed - begin;
                    break;
                }
                Err(broken) => {
                    let is_json = self.points + self.series == 0 && matches!(bytes[0], b'{' | b'[');
                    let reason = match is_json {
                        true => {
                            "this looks like JSON: name its content type, application/json".into()
                        }
                        false => format!("{broken}: nothing after this position could be read"),
                    };
                    let index = Some(self.points + self.series);
                    self.into
                        .report
                        .point_error(|| PointError { index, ..PointError::new(reason) });
                    (self.has_failed, wire.at) = (true, bytes.len());
                    break;
                }
            }
            RwLockReadGuard::bump(&mut known);
        }
        drop(known);
        self.into.flush_heads();
        wire.at
    }

    pub fn is_full(&self) -> bool {
        self.into.is_full()
    }

    pub fn take(&mut self, next: Batch) -> Batch {
        self.into.take(next)
    }

    pub fn end(self) -> (Batch, Report) {
        (self.into.batch, self.into.report)
    }

    fn point(&mut self, known: &HeadCache, message: &[u8]) {
        if let Err(invalid) = point::read(&mut self.into, known, &mut self.ordered, message) {
            let index = Some(self.points);
            self.into.report.point_error(|| PointError { index, ..invalid.into() });
        }
        self.points += 1;
    }

    fn series(&mut self, known: &HeadCache, message: &[u8]) {
        let (index, report) = (self.series, series::read(&mut self.into, known, message));
        if let Err((invalid, rows)) = report {
            let prefix = format!("series[{index}].{}", invalid.member);
            let member = Some(prefix.trim_end_matches('.').to_owned());
            self.into
                .report
                .point_error(|| PointError { member, ..PointError::new(invalid.reason) });
            self.into.report.refused += rows.max(1) - 1;
        }
        self.series += 1;
    }

    /// The samples of a Prometheus series.
    fn samples(&mut self, known: &HeadCache, message: &[u8]) {
        if let Err((invalid, samples)) = write::read(&mut self.into, known, message) {
            let index = Some(self.series);
            self.into.report.point_error(|| PointError { index, ..invalid.into() });
            self.into.report.refused += samples.max(1) - 1;
        }
        self.series += 1;
    }
}

/// Decodes a string; `member` names it in errors.
fn text<'b>(value: Plain<'b>, member: &str) -> Result<&'b str, Wrong> {
    let Plain::Bytes(bytes) = value else { return Err(Wrong::kind(member)) };
    std::str::from_utf8(bytes).map_err(|_| Wrong::new(member, "expected UTF-8"))
}

pub fn measurement(bytes: &[u8]) -> Result<&str, Wrong> {
    let name = text(Plain::Bytes(bytes), "measurement")?;
    match name.is_empty() || name.contains('\0') {
        true => Err(Wrong::new("measurement", "expected a name")),
        false => Ok(name),
    }
}

/// Decodes tags from consecutive map entries, each with its key. The last entry of a name wins.
fn tags(entries: &[u8]) -> Result<Vec<(&str, &str)>, Wrong> {
    let (mut tags, mut wire) = (Vec::with_capacity(16), Wire::new(entries));
    while let Some((_, entry)) = wire.next()? {
        let Plain::Bytes(entry) = entry else { return Err(Wrong::kind("tags")) };
        let (mut name, mut tag, mut entry) = ("", "", Wire::new(entry));
        while let Some((field, value)) = entry.next()? {
            match field {
                1 => name = text(value, "tags")?,
                2 => tag = text(value, "tags")?,
                _ => {}
            }
        }
        check(name).map_err(|why| Wrong::name("tags", name, why))?;
        tags.push((name, tag));
    }
    // Keep the last entry of each name.
    tags.reverse();
    tags.sort_by_key(|(name, _)| *name);
    tags.dedup_by_key(|(name, _)| *name);
    Ok(tags)
}

/// A float as a value, unless it is NaN or infinite.
fn finite(number: f64) -> Option<Value<'static>> {
    number.is_finite().then_some(Value::Float(number))
}
