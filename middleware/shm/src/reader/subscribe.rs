//! Creates a reader's iceoryx2 subscriber, and sizes its queue.
//!
//! For each reliability, a topic has several services, or *channels*, with room for more and more
//! subscribers. Sending on a narrow one is cheaper, so readers fill that first.

use iceoryx2::port::subscriber::SubscriberCreateError;
use iceoryx2::prelude::PortFactory;
use tidewire_qos::History;
use tidewire_transport::EndpointSpec;

use crate::backing::check_space;
use crate::domain::DomainContext;
use crate::error::ShmError;
use crate::presence::Channel;
use crate::service::{self, MAX_QUEUE_LEN, ServiceFactory, Subscriber};

/// The minimum queue length. A queue between processes needs slack even if the history is shorter.
/// The caller trims to the KEEP_LAST depth per instance.
const MIN_QUEUE_LEN: usize = 64;
/// A full RELIABLE queue blocks the writer instead of losing samples, and may be shorter.
const MIN_RELIABLE_QUEUE_LEN: usize = MIN_QUEUE_LEN / 4;
/// A KEEP_LAST depth holds per instance. The queue of a keyed topic is sized for this many.
const ASSUMED_INSTANCES: usize = 16;

/// A new subscriber, with the channel and the service on which it found room.
pub(super) struct Subscription {
    pub(super) channel: Channel,
    pub(super) factory: ServiceFactory,
    pub(super) subscriber: Subscriber,
}

/// Subscribes on the narrowest channel that has a free slot.
pub(super) fn subscribe(
    context: &DomainContext,
    spec: &EndpointSpec,
    reliable: bool,
    queue_len: usize,
) -> Result<Subscription, ShmError> {
    let mut channel = Channel::narrowest(reliable);
    loop {
        let factory = service::open(&context.node, spec, channel)?;
        check_space(&spec.topic, factory.dynamic_config().number_of_publishers())?;
        let error = match factory.subscriber_builder().buffer_size(queue_len).create() {
            Ok(subscriber) => return Ok(Subscription { channel, factory, subscriber }),
            Err(error) => error,
        };

        if error != SubscriberCreateError::ExceedsMaxSupportedSubscribers {
            return Err(ShmError::Backend {
                action: format!("making a reader of `{}`", spec.topic),
                detail: format!("{error:?}"),
            });
        }
        channel = channel.wider().ok_or_else(|| ShmError::Limit {
            what: "the readers",
            of: spec.topic.clone(),
            limit: Channel::max_readers(),
            instead: "topics",
        })?;
    }
}

/// Returns whether a reader is RELIABLE, and the length of its queue. RELIABLE readers get the
/// maximum unless their resource limits are lower, because a full queue blocks writers.
pub(super) fn queue_policy(spec: &EndpointSpec) -> (bool, usize) {
    let qos = &spec.qos;
    let limit = qos.resource_limits.max_samples.map_or(MAX_QUEUE_LEN, |samples| samples as usize);
    if qos.reliability.is_reliable() {
        return (true, limit.clamp(MIN_RELIABLE_QUEUE_LEN, MAX_QUEUE_LEN));
    }

    let instances = if spec.keyed { ASSUMED_INSTANCES } else { 1 };
    let wanted = match qos.history {
        History::KeepLast(depth) => (depth as usize).saturating_mul(instances).min(limit),
        History::KeepAll => limit,
    };
    (false, wanted.clamp(MIN_QUEUE_LEN, MAX_QUEUE_LEN))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_qos::Qos;

    #[test]
    fn queues_follow_the_readers_policies() {
        let mut spec = EndpointSpec::new("t", "T", false);
        spec.qos = Qos::sensor_data();
        assert_eq!(queue_policy(&spec), (false, 64));
        spec.qos.history = History::KeepLast(300);
        assert_eq!(queue_policy(&spec), (false, 300));
        spec.qos.resource_limits.max_samples = Some(100);
        assert_eq!(queue_policy(&spec), (false, 100));
        spec.qos = Qos::reliable();
        spec.qos.resource_limits.max_samples = None;
        assert_eq!(queue_policy(&spec), (true, MAX_QUEUE_LEN));
        spec.qos.resource_limits.max_samples = Some(1);
        assert_eq!(queue_policy(&spec), (true, 16));
    }
}
