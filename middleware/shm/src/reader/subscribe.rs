//! Creates a reader's subscriber, and sizes its queue.

use iceoryx2::port::subscriber::SubscriberCreateError;
use iceoryx2::prelude::PortFactory;
use tidewire_qos::History;
use tidewire_transport::EndpointSpec;

use crate::backing::check_space;
use crate::domain::Shared;
use crate::error::ShmError;
use crate::presence::Channel;
use crate::service::{self, Factory, MAX_BUFFER, Subscriber};

/// The minimum queue length. A queue between processes needs slack even if the history is shorter.
/// The caller trims to the KEEP_LAST depth per instance.
const MIN_BUFFER: usize = 64;

/// Subscribes on the narrowest channel that has a free slot.
pub(super) fn subscribe(
    shared: &Shared,
    spec: &EndpointSpec,
    reliable: bool,
    buffer: usize,
) -> Result<(Channel, Factory, Subscriber), ShmError> {
    let mut channel = Channel::of(reliable);
    loop {
        let factory = service::open(&shared.node, spec, channel)?;
        check_space(&spec.topic, factory.dynamic_config().number_of_publishers())?;
        let error = match factory.subscriber_builder().buffer_size(buffer).create() {
            Ok(subscriber) => return Ok((channel, factory, subscriber)),
            Err(error) => error,
        };
        channel = match (error, channel.wider()) {
            (SubscriberCreateError::ExceedsMaxSupportedSubscribers, Some(wider)) => wider,
            (SubscriberCreateError::ExceedsMaxSupportedSubscribers, None) => {
                return Err(ShmError::Limit {
                    what: "the readers",
                    of: spec.topic.clone(),
                    limit: Channel::all_widths(),
                    instead: "topics",
                });
            }
            (error, _) => {
                return Err(ShmError::Backend {
                    action: format!("making a reader of `{}`", spec.topic),
                    detail: format!("{error:?}"),
                });
            }
        };
    }
}

/// Reliability and queue length for a reader's QoS. RELIABLE readers get the maximum unless their
/// resource limits are lower, because a full queue blocks writers.
pub(super) fn queue(spec: &EndpointSpec) -> (bool, usize) {
    let qos = &spec.qos;
    let limit = qos.resource_limits.max_samples.map_or(MAX_BUFFER, |n| n as usize);
    if qos.reliability.is_reliable() {
        return (true, limit.clamp(MIN_BUFFER / 4, MAX_BUFFER));
    }
    let instances = if spec.keyed { 16 } else { 1 };
    let wanted = match qos.history {
        History::KeepLast(depth) => (depth as usize).saturating_mul(instances).min(limit),
        History::KeepAll => limit,
    };
    (false, wanted.clamp(MIN_BUFFER, MAX_BUFFER))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_qos::Qos;

    #[test]
    fn queues_follow_the_readers_policies() {
        let mut spec = EndpointSpec::new("t", "T", false);
        spec.qos = Qos::sensor_data();
        assert_eq!(queue(&spec), (false, 64));
        spec.qos.history = History::KeepLast(300);
        assert_eq!(queue(&spec), (false, 300));
        spec.qos.resource_limits.max_samples = Some(100);
        assert_eq!(queue(&spec), (false, 100));
        spec.qos = Qos::reliable();
        spec.qos.resource_limits.max_samples = None;
        assert_eq!(queue(&spec), (true, MAX_BUFFER));
        spec.qos.resource_limits.max_samples = Some(1);
        assert_eq!(queue(&spec), (true, 16));
    }
}
