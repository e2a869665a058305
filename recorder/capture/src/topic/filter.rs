//! The content filter of a recorded topic, and where it is applied.
//!
//! A filter expression is compiled for one type. Usually the topic's readers apply it. But a type
//! that a ROS 2 node describes may come after the first samples, or change. Then the readers take
//! everything, and the recorder filters.

use tidewire_bus::{Filter, RawTopic, TopicInfo};
use tidewire_idl::TypeHandle;

use crate::error::CaptureError;
use crate::ros::Descriptions;

pub(super) enum ContentFilter {
    Unset,
    InReaders {
        expression: String,
    },
    InRecorder {
        expression: String,
        /// This is `None` while the expression does not compile for the current type. Samples are
        /// rejected then.
        compiled: Option<Filter>,
    },
}

impl ContentFilter {
    /// Chooses where `expression` is applied. Fails if it does not compile, unless a ROS 2 node may
    /// still describe a type that fits.
    pub fn new(
        expression: Option<&str>,
        info: &TopicInfo,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        is_type_pending: bool,
    ) -> Result<Self, CaptureError> {
        let Some(expression) = expression.map(str::to_owned) else { return Ok(Self::Unset) };
        let compiled = match compile(&expression, topic, ty) {
            Ok(filter) => Some(filter),
            Err(_) if is_type_pending => None,
            Err(error) => return Err(error),
        };

        let is_described_by_node = Descriptions::hash_of(info).is_some();
        if is_described_by_node {
            Ok(Self::InRecorder { expression, compiled })
        } else {
            Ok(Self::InReaders { expression })
        }
    }

    pub fn is_set(&self) -> bool {
        !matches!(self, Self::Unset)
    }

    pub fn is_in_recorder(&self) -> bool {
        matches!(self, Self::InRecorder { .. })
    }

    /// Compiles the recorder's filter for the topic's new type. [`Self::check`] reports a failure.
    pub fn recompile(&mut self, topic: &RawTopic, ty: Option<&TypeHandle>) {
        if let Self::InRecorder { expression, compiled } = self {
            *compiled = compile(expression, topic, ty).ok();
        }
    }

    /// Fails with the reason if the recorder's filter has not compiled.
    pub fn check(&self, topic: &RawTopic, ty: Option<&TypeHandle>) -> Result<(), CaptureError> {
        if let Self::InRecorder { expression, compiled: None } = self {
            compile(expression, topic, ty)?;
        }
        Ok(())
    }
}

fn compile(
    expression: &str,
    topic: &RawTopic,
    ty: Option<&TypeHandle>,
) -> Result<Filter, CaptureError> {
    let name = topic.name.clone();
    let Some(ty) = ty else {
        return Err(CaptureError::FilterType { topic: name, type_name: topic.type_name.clone() });
    };
    Filter::new(ty, expression, &[]).map_err(|source| CaptureError::Filter { topic: name, source })
}
