//! Renders the samples of a topic: as curves, as parts of a robot, or events as lines of text.

use rerun::{RecordingStream, Scalars, TextLog, TextLogLevel};
use tidewire_bus::origin::point_of_key;
use tidewire_idl::{Sample, TypeHandle, TypeSupport};
use tidewire_types::event::{Anomaly, FaultTruth, Forecast};
use tidewire_types::sensor::JointState;

use crate::ViewError;
use crate::arm::Arms;
use crate::robot::{Fleet, Skeletons, VideoFrame};
use crate::scene::{Scene, TIMELINE, topic_path};
use crate::series::TopicCurves;

/// Renders the samples of one topic.
pub enum Renderer {
    /// With the arms in 3D, where it has their joints.
    Curves(Box<TopicCurves>, Option<Arms>),
    Robot(Box<Fleet>),
    /// With the name of the site.
    Anomalies(String),
    /// With the name of the site.
    Truths(String),
    Forecasts(String),
}

impl Renderer {
    pub fn new(site: &str, topic: &str, ty: &TypeHandle, max_hz: f64) -> Self {
        match ty.name.as_str() {
            Anomaly::TYPE_NAME => Self::Anomalies(site.to_owned()),
            FaultTruth::TYPE_NAME => Self::Truths(site.to_owned()),
            Forecast::TYPE_NAME => Self::Forecasts(site.to_owned()),
            name => match Fleet::new(site, topic, ty) {
                Some(robot) => Self::Robot(Box::new(robot)),
                None => {
                    let arms = (name == JointState::TYPE_NAME).then(|| Arms::new(site, max_hz));
                    Self::Curves(Box::new(TopicCurves::new(site, topic, ty, max_hz)), arms)
                }
            },
        }
    }

    /// Keeps the frames of this site apart from those of the other sites that are shown.
    pub fn qualify_frames(&mut self) {
        if let Self::Robot(fleet) = self {
            fleet.qualify_frames();
        }
    }

    /// Shows a sample, which a bridge may have brought from `robot`. Returns whether its bytes fit
    /// its type.
    ///
    /// # Errors
    /// Rerun refused it.
    pub fn show(
        &mut self,
        sample: &Sample,
        robot: &str,
        skeletons: &mut Skeletons,
        out: &RecordingStream,
    ) -> Result<bool, ViewError> {
        let payload = &sample.payload;
        let point = |key_point: &str| point_of_key(&sample.info.point, key_point).into_owned();
        match self {
            Self::Robot(fleet) => fleet.show(sample, robot, skeletons, out),
            Self::Curves(curves, arms) => {
                arms.iter_mut().try_for_each(|arms| arms.show(sample, out))?;
                Ok(curves.push(&sample.info.point, sample.info.source_time, payload).is_ok())
            }
            Self::Anomalies(site) => match Anomaly::decode(payload) {
                Ok(mut anomaly) => {
                    anomaly.point = point(&anomaly.point);
                    log_anomaly(site, &anomaly, out).map(|()| true)
                }
                Err(_) => Ok(false),
            },
            Self::Truths(site) => match FaultTruth::decode(payload) {
                Ok(mut truth) => {
                    truth.point = point(&truth.point);
                    log_truth(site, &truth, out).map(|()| true)
                }
                Err(_) => Ok(false),
            },
            Self::Forecasts(site) => match Forecast::decode(payload) {
                Ok(mut forecast) => {
                    forecast.point = point(&forecast.point);
                    log_forecast(site, &forecast, out).map(|()| true)
                }
                Err(_) => Ok(false),
            },
        }
    }

    /// Returns `None` if the sample is no frame of a video.
    pub fn video_frame(&self, sample: &Sample) -> Option<VideoFrame> {
        if let Self::Robot(fleet) = self { fleet.video_frame(sample) } else { None }
    }

    /// How many points of curves were sent.
    pub fn sent(&self) -> usize {
        match self {
            Self::Curves(curves, _) => curves.sent(),
            Self::Robot(robot) => robot.sent(),
            Self::Anomalies(_) | Self::Truths(_) | Self::Forecasts(_) => 0,
        }
    }

    /// Sends the buffered points; with `at_once` also those of open intervals.
    ///
    /// # Errors
    /// Rerun refused it.
    pub fn flush(
        &mut self,
        out: &RecordingStream,
        scene: &mut Scene,
        at_once: bool,
    ) -> Result<(), ViewError> {
        match self {
            Self::Curves(curves, arms) => {
                curves.flush(out, at_once)?;
                curves.lay_out(scene, at_once);
                arms.iter().for_each(|arms| arms.lay_out(scene));
            }
            Self::Robot(robot) => robot.lay_out(scene),
            Self::Anomalies(_) | Self::Truths(_) | Self::Forecasts(_) => {}
        }
        Ok(())
    }
}

/// Logs an anomaly as a line of text beside its curves, and its score as a curve of its own.
fn log_anomaly(site: &str, anomaly: &Anomaly, out: &RecordingStream) -> Result<(), ViewError> {
    let path = topic_path(site, &anomaly.point, &anomaly.topic);
    out.set_timestamp_nanos_since_epoch(TIMELINE, anomaly.end_ns);
    let text = format!(
        "ANOMALY {} {}: score {:.2} (threshold {:.2}) in {} by {}",
        anomaly.point,
        anomaly.topic,
        anomaly.score,
        anomaly.threshold,
        anomaly.fields.join(", "),
        anomaly.model
    );
    out.log(format!("{path}/anomaly"), &TextLog::new(text).with_level(TextLogLevel::WARN))?;
    out.log(format!("{path}/anomaly/score"), &Scalars::single(anomaly.score))?;
    Ok(())
}

/// Draws the last value of each forecast with its prediction interval, as a curve that runs ahead
/// of the actual values.
fn log_forecast(site: &str, next: &Forecast, out: &RecordingStream) -> Result<(), ViewError> {
    let path = topic_path(site, &next.point, &next.topic);
    let Some(last) = next.values.len().checked_sub(1) else { return Ok(()) };
    let ahead = next.step_ns.saturating_mul(next.values.len() as i64);
    out.set_timestamp_nanos_since_epoch(TIMELINE, next.made_ns.saturating_add(ahead));
    for (name, values) in [("expected", &next.values), ("low", &next.low), ("high", &next.high)] {
        if let Some(value) = values.get(last) {
            out.log(format!("{path}/forecast/{}/{name}", next.field), &Scalars::single(*value))?;
        }
    }
    Ok(())
}

fn log_truth(site: &str, truth: &FaultTruth, out: &RecordingStream) -> Result<(), ViewError> {
    let path = topic_path(site, &truth.point, &truth.topic);
    let over = truth.end_ns > truth.start_ns;
    out.set_timestamp_nanos_since_epoch(TIMELINE, if over { truth.end_ns } else { truth.start_ns });
    let text = format!(
        "injected {} {} {}: {} {}",
        if over { "end of" } else { "start of" },
        truth.kind,
        truth.point,
        truth.topic,
        truth.detail
    );
    out.log(format!("{path}/truth"), &TextLog::new(text).with_level(TextLogLevel::INFO))?;
    Ok(())
}
