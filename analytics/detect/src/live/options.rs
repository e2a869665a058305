//! The options that only a live detector has: its recording, its saved state, the topic of its
//! incidents, and ROS 2.

use std::path::PathBuf;

use crate::incident::{self, Incidents};
use crate::{StateDir, StateError};

/// What a live detector uses beside its [`DetectOptions`](crate::DetectOptions).
#[derive(Debug)]
pub struct LiveOptions {
    pub(super) recording: Option<PathBuf>,
    pub(super) incident_topic: String,
    pub(super) state: Option<StateDir>,
    /// The incidents of earlier runs, as read from `state`.
    pub(super) incidents: Incidents,
    pub(super) is_ros: bool,
}

impl Default for LiveOptions {
    fn default() -> Self {
        Self {
            recording: None,
            incident_topic: incident::TOPIC.into(),
            state: None,
            incidents: Incidents::default(),
            is_ros: false,
        }
    }
}

impl LiveOptions {
    /// Reads samples that were lost, or written while the detector was down, from this recording.
    #[must_use]
    pub fn with_recording(self, recording: Option<PathBuf>) -> Self {
        Self { recording, ..self }
    }

    /// Publishes incidents on this topic.
    #[must_use]
    pub fn with_incident_topic(self, incident_topic: String) -> Self {
        Self { incident_topic, ..self }
    }

    /// Also publishes anomalies as ROS 2 diagnostics, and names the collection points of ROS 2
    /// topics after their nodes.
    #[must_use]
    pub fn with_ros(self, is_ros: bool) -> Self {
        Self { is_ros, ..self }
    }

    /// Continues from this state, and keeps it up to date.
    ///
    /// # Errors
    /// When its incidents cannot be read.
    pub fn with_state(self, state: StateDir) -> Result<Self, StateError> {
        let mut incidents = state.incidents()?;
        incidents.end_history();
        Ok(Self { state: Some(state), incidents, ..self })
    }
}
