//! Gives recorded samples the collection point with which they were delivered.
//!
//! When two sites use the same value in a key member `point`, their bridged writers have the point
//! `robot1/*`, and a recorder stores `robot1/pump1`. Code that serves live and recorded samples
//! alike resolves the first form, so it needs that form back.
//!
//! ```
//! use tidewire_idl::{Encoding, TypeSupport};
//! use tidewire_stream::RecordedPoints;
//! use tidewire_types::sensor::Temperature;
//!
//! let mut payload = Vec::new();
//! Temperature { point: "pump1".into(), celsius: 7.0 }.encode(Encoding::default(), &mut payload);
//! let points = RecordedPoints::new(Some(&Temperature::descriptor()));
//! assert_eq!(points.delivered("robot1/pump1", &payload).as_deref(), Some("robot1/*"));
//! assert_eq!(points.delivered("pump1", &payload), None);
//! ```

use tidewire_idl::{InstanceState, KeyReader, Sample, TypeDescriptor};

/// Restores the collection points of one recorded topic.
#[derive(Clone, Debug, Default)]
pub struct RecordedPoints {
    /// Reads the key out of a payload. It is `None` if the type is unknown or has no key.
    key: Option<KeyReader>,
}

impl RecordedPoints {
    /// `recorded` is the type as the recorder knew it. A recorder that knew no type has changed no
    /// point, so there is then nothing to restore.
    pub fn new(recorded: Option<&TypeDescriptor>) -> Self {
        Self { key: recorded.and_then(KeyReader::new) }
    }

    /// The point of the sample's writer, if the recorder has put a site before the key's value.
    pub fn delivered(&self, recorded: &str, payload: &[u8]) -> Option<String> {
        let key = self.key.as_ref()?;
        // Most points have no site, which saves reading the payload.
        let (site, _) = recorded.split_once('/')?;
        let Ok(Some(key_point)) = key.point(payload) else { return None };

        let has_site =
            recorded != key_point && recorded.ends_with(key_point.trim_start_matches('/'));
        has_site.then(|| format!("{site}/*"))
    }

    /// Applies [`Self::delivered`] to a sample with data.
    pub fn restore(&self, sample: &mut Sample) {
        if sample.info.state == InstanceState::Alive
            && let Some(point) = self.delivered(&sample.info.point, &sample.payload)
        {
            sample.info.point = point.into();
        }
    }
}
