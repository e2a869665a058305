//! Chooses how a topic is shown, by its type, and passes its samples on. Live views and recordings
//! both go through here.
//!
//! The messages of ROS 2 that have a picture become parts of a robot, Tidewire's own events become
//! log lines, and all else becomes curves. A *site* is the bus or the recording that is shown.

use rerun::{RecordingStream, Scalars, TextLog, TextLogLevel};
use tidewire_bus::origin::point_of_key;
use tidewire_idl::{Sample, TypeHandle, TypeSupport};
use tidewire_types::event::{Anomaly, FaultTruth, Forecast};
use tidewire_types::sensor::JointState;

use crate::ViewError;
use crate::arm::Arms;
use crate::robot::{FleetTopic, Skeletons, VideoFrame};
use crate::scene::{Scene, TIMELINE, topic_path};
use crate::series::TopicCurves;

/// Renders the samples of one topic.
pub enum Renderer {
    /// The joint states of the simulated arm are drawn in 3D as well.
    Curves(Box<TopicCurves>, Option<Arms>),
    Robot(Box<FleetTopic>),
    Anomalies {
        site: String,
    },
    InjectedFaults {
        site: String,
    },
    Forecasts {
        site: String,
    },
}

impl Renderer {
    pub fn new(site: &str, topic: &str, ty: &TypeHandle, max_hz: f64) -> Self {
        match ty.name.as_str() {
            Anomaly::TYPE_NAME => Self::Anomalies { site: site.to_owned() },
            FaultTruth::TYPE_NAME => Self::InjectedFaults { site: site.to_owned() },
            Forecast::TYPE_NAME => Self::Forecasts { site: site.to_owned() },
            name => match FleetTopic::new(site, topic, ty) {
                Some(fleet) => Self::Robot(Box::new(fleet)),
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
        // A writer, such as a bridge, may ask for its site to come before the key's point.
        let full_point = |key_point: &str| point_of_key(&sample.info.point, key_point).into_owned();
        match self {
            Self::Robot(fleet) => fleet.show(sample, robot, skeletons, out),
            Self::Curves(curves, arms) => {
                if let Some(arms) = arms {
                    arms.show(sample, out)?;
                }
                Ok(curves.push(&sample.info.point, sample.info.source_time, payload).is_ok())
            }
            Self::Anomalies { site } => {
                let Ok(mut anomaly) = Anomaly::decode(payload) else { return Ok(false) };
                anomaly.point = full_point(&anomaly.point);
                log_anomaly(site, &anomaly, out)?;
                Ok(true)
            }
            Self::InjectedFaults { site } => {
                let Ok(mut truth) = FaultTruth::decode(payload) else { return Ok(false) };
                truth.point = full_point(&truth.point);
                log_injected_fault(site, &truth, out)?;
                Ok(true)
            }
            Self::Forecasts { site } => {
                let Ok(mut forecast) = Forecast::decode(payload) else { return Ok(false) };
                forecast.point = full_point(&forecast.point);
                log_forecast(site, &forecast, out)?;
                Ok(true)
            }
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
            Self::Robot(fleet) => fleet.sent(),
            Self::Anomalies { .. } | Self::InjectedFaults { .. } | Self::Forecasts { .. } => 0,
        }
    }

    /// Sends the buffered points of curves, and adds new views to the scene. The final flush also
    /// sends what is held back while more samples may come.
    ///
    /// # Errors
    /// Rerun refused it.
    pub fn flush(
        &mut self,
        out: &RecordingStream,
        scene: &mut Scene,
        is_final: bool,
    ) -> Result<(), ViewError> {
        match self {
            Self::Curves(curves, arms) => {
                curves.flush(out, is_final)?;
                curves.lay_out(scene, is_final);
                if let Some(arms) = arms {
                    arms.lay_out(scene);
                }
            }
            Self::Robot(fleet) => fleet.lay_out(scene),
            Self::Anomalies { .. } | Self::InjectedFaults { .. } | Self::Forecasts { .. } => {}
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
fn log_forecast(site: &str, forecast: &Forecast, out: &RecordingStream) -> Result<(), ViewError> {
    let path = topic_path(site, &forecast.point, &forecast.topic);
    let Some(last) = forecast.values.len().checked_sub(1) else { return Ok(()) };
    let horizon_ns = forecast.step_ns.saturating_mul(forecast.values.len() as i64);
    out.set_timestamp_nanos_since_epoch(TIMELINE, forecast.made_ns.saturating_add(horizon_ns));

    for (name, values) in
        [("expected", &forecast.values), ("low", &forecast.low), ("high", &forecast.high)]
    {
        if let Some(value) = values.get(last) {
            out.log(
                format!("{path}/forecast/{}/{name}", forecast.field),
                &Scalars::single(*value),
            )?;
        }
    }
    Ok(())
}

/// Logs the start or the end of a fault that a simulator has injected.
fn log_injected_fault(
    site: &str,
    truth: &FaultTruth,
    out: &RecordingStream,
) -> Result<(), ViewError> {
    let path = topic_path(site, &truth.point, &truth.topic);
    let has_ended = truth.end_ns > truth.start_ns;
    out.set_timestamp_nanos_since_epoch(
        TIMELINE,
        if has_ended { truth.end_ns } else { truth.start_ns },
    );
    let text = format!(
        "injected {} {} {}: {} {}",
        if has_ended { "end of" } else { "start of" },
        truth.kind,
        truth.point,
        truth.topic,
        truth.detail
    );
    out.log(format!("{path}/truth"), &TextLog::new(text).with_level(TextLogLevel::INFO))?;
    Ok(())
}
