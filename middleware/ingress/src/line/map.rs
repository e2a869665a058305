//! Turns a line of line protocol into a sample with a topic and a time.
//!
//! A measurement that the option `measurements` names becomes a sample of the user's type. Any
//! other becomes a generic row, on the topic of its own name.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_bus::now_ns;
use tidewire_idl::{Encoding, TypeRegistry, TypeSupport};
use tidewire_types::line::Row;

use super::row::to_row;
use super::typed::TypedTarget;
use super::{Line, parse};
use crate::frame::Frame;
use crate::intake::{EncodedBy, WriteSample};
use crate::{IngressError, IngressOptions, Precision, Reject};

const INITIAL_PAYLOAD_CAPACITY: usize = 256;

/// The options that say how lines become samples. All connections share it.
pub(crate) struct LineMap {
    /// The user's types, by measurement.
    targets: HashMap<String, TypedTarget>,
    /// The collection point (machine, robot or gateway) of lines without the tag `point_tag`.
    default_point: String,
    point_tag: String,
    precision: Precision,
    has_warned_of_unit: AtomicBool,
}

pub(crate) struct TimedLine<'a> {
    pub line: Line<'a>,
    /// The line's timestamp in ns since the Unix epoch, if it has one.
    pub time: Option<i64>,
}

impl LineMap {
    /// Looks up the types that measurements are mapped to.
    ///
    /// # Errors
    /// A type is unknown or not a struct.
    pub fn new(options: &IngressOptions, types: &TypeRegistry) -> Result<Self, IngressError> {
        let mut targets = HashMap::new();
        for (measurement, target) in &options.measurements {
            targets.insert(measurement.clone(), TypedTarget::new(measurement, target, types)?);
        }
        Ok(Self {
            targets,
            default_point: options.point.clone(),
            point_tag: options.point_tag.clone(),
            precision: options.precision,
            has_warned_of_unit: AtomicBool::new(false),
        })
    }

    /// Parses a line. Returns `None` for a comment or an empty line.
    pub fn read<'a>(&self, bytes: &'a [u8]) -> Result<Option<TimedLine<'a>>, Reject> {
        let text = std::str::from_utf8(bytes).map_err(|error| {
            Reject::malformed(format!("byte {} is not UTF-8", error.valid_up_to() + 1))
        })?;
        let Some(line) = parse(text)? else { return Ok(None) };
        let time = line.timestamp.map(|timestamp| self.to_nanos(timestamp)).transpose()?;
        Ok(Some(TimedLine { line, time }))
    }

    /// Parses a line and passes its sample to `write`. Without a timestamp it gets the present
    /// time.
    pub fn write(&self, bytes: &[u8], write: WriteSample<'_>) -> Result<(), Reject> {
        let Some(TimedLine { line, time }) = self.read(bytes)? else { return Ok(()) };
        let time = time.unwrap_or_else(now_ns);
        match self.targets.get(&*line.measurement) {
            Some(target) => self.write_typed(&line, target, time, write),
            None => self.write_row(&line, time, write),
        }
    }

    /// Converts a timestamp to ns. One that would be plausible in another unit is still taken as
    /// written, and a warning names the option once.
    fn to_nanos(&self, timestamp: i64) -> Result<i64, Reject> {
        let unit = self.precision.name();
        let likelier_unit = Precision::guess(timestamp).filter(|guess| *guess != self.precision);

        let Some(nanos) = timestamp.checked_mul(self.precision.nanos()) else {
            let remedy = likelier_unit.map(precision_remedy).unwrap_or_default();
            let text =
                format!("timestamp {timestamp} read as {unit} is beyond the year 2262{remedy}");
            return Err(Reject::malformed(text));
        };

        if let Some(likelier_unit) = likelier_unit
            && !self.has_warned_of_unit.swap(true, Ordering::Relaxed)
        {
            let remedy = precision_remedy(likelier_unit);
            tracing::warn!("timestamp {timestamp} read as {unit} is far from now{remedy}");
        }
        Ok(nanos)
    }

    fn write_typed(
        &self,
        line: &Line<'_>,
        target: &TypedTarget,
        time: i64,
        write: WriteSample<'_>,
    ) -> Result<(), Reject> {
        let payload = target.encode(line, &self.default_point, &self.point_tag)?;
        // The publisher knows the type, and reads any key from the payload.
        let frame = Frame {
            topic: &target.topic,
            type_name: &target.type_name,
            source_time: time,
            payload: &payload,
            ..Frame::default()
        };
        write(&frame, time, EncodedBy::Ingress)
    }

    fn write_row(&self, line: &Line<'_>, time: i64, write: WriteSample<'_>) -> Result<(), Reject> {
        let row = to_row(line, &self.default_point, &self.point_tag)?;
        let mut payload = Vec::with_capacity(INITIAL_PAYLOAD_CAPACITY);
        row.encode(Encoding::XCDR1, &mut payload);

        let frame = Frame {
            topic: &line.measurement,
            type_name: Row::TYPE_NAME,
            keyed: true,
            key: Some(row.key_hash()),
            source_time: time,
            payload: &payload,
            ..Frame::default()
        };
        write(&frame, time, EncodedBy::Ingress)
    }
}

/// Returns the end of a message that recommends another precision.
fn precision_remedy(precision: Precision) -> String {
    let unit = precision.name();
    format!(
        ": it seems to count {unit}, so use `--precision {unit}` (launch file: `precision: {unit}`)"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(precision: Precision, count: i64) -> Result<(i64, bool), String> {
        let options = IngressOptions { precision, ..IngressOptions::default() };
        let map = LineMap::new(&options, &TypeRegistry::new()).unwrap();
        let time = map.to_nanos(count).map_err(|reject| reject.text)?;
        Ok((time, map.has_warned_of_unit.load(Ordering::Relaxed)))
    }

    #[test]
    fn a_time_in_another_unit_is_reported_with_the_option() {
        use Precision::{Ms, Ns, S, Us};
        assert_eq!(time(S, 1_700_000_000), Ok((1_700_000_000_000_000_000, false)));
        assert_eq!(time(Ns, 0), Ok((0, false)));
        assert_eq!(time(Ms, -5), Ok((-5_000_000, false)));
        assert_eq!(time(Ns, 1_700_000_000), Ok((1_700_000_000, true)));
        assert_eq!(time(Us, 1_700_000_000_000), Ok((1_700_000_000_000_000, true)));
        for (precision, count, word) in [
            (S, 1_700_000_000_000, "--precision ms"),
            (Ms, 1_700_000_000_000_000, "--precision us"),
            (Us, 1_700_000_000_000_000_000, "--precision ns"),
            (S, i64::MAX, "beyond the year 2262"),
        ] {
            let error = time(precision, count).unwrap_err();
            assert!(error.contains(word), "{error}");
        }
    }
}
