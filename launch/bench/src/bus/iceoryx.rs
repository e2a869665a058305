//! iceoryx2 without Tidewire, as a contender of the bus benchmark on shared memory.

use iceoryx2::port::publisher::Publisher;
use iceoryx2::port::subscriber::Subscriber;
use iceoryx2::port::update_connections::UpdateConnections;
use iceoryx2::prelude::*;

use crate::BenchError;
use crate::contender::{Contender, Endpoint, Role};
use crate::process::fail;

/// Raw iceoryx2: `[u8; N]` by publish-subscribe, blocking when the reader's queue is full. The
/// number distinguishes runs.
pub struct Raw<const N: usize>(pub u32);

struct IceoryxEndpoint<const N: usize> {
    publisher: Publisher<ipc::Service, [u8; N], ()>,
    subscriber: Subscriber<ipc::Service, [u8; N], ()>,
    _node: Node<ipc::Service>,
}

/// A node that leaves signals to the process.
pub fn node() -> Result<Node<ipc::Service>, BenchError> {
    let builder = NodeBuilder::new().signal_handling_mode(SignalHandlingMode::Disabled);
    builder.create().map_err(fail)
}

impl<const N: usize> Contender for Raw<N> {
    fn endpoint(&self, role: Role) -> Result<Box<dyn Endpoint + '_>, BenchError> {
        self.owned_endpoint(role)
    }
}

impl<const N: usize> Raw<N> {
    /// Creates an endpoint that does not borrow from it.
    pub fn owned_endpoint(&self, role: Role) -> Result<Box<dyn Endpoint>, BenchError> {
        let node = node()?;
        let service = |topic: &str| {
            let name = format!("tidewire-bench/{}/{N}/{topic}", self.0);
            node.service_builder(&name.as_str().try_into().map_err(fail)?)
                .publish_subscribe::<[u8; N]>()
                .enable_safe_overflow(false)
                .subscriber_max_buffer_size(super::QUEUE_SAMPLES.into())
                .open_or_create()
                .map_err(fail)
        };
        let (outgoing, incoming) = role.topics();
        let publisher = service(outgoing)?
            .publisher_builder()
            .backpressure_strategy(BackpressureStrategy::RetryUntilDelivered)
            .create()
            .map_err(fail)?;
        let subscriber = service(incoming)?
            .subscriber_builder()
            .buffer_size(super::QUEUE_SAMPLES.into())
            .create()
            .map_err(fail)?;
        Ok(Box::new(IceoryxEndpoint { publisher, subscriber, _node: node }))
    }
}

impl<const N: usize> Endpoint for IceoryxEndpoint<N> {
    fn send(&mut self, fill: u8) -> Result<(), BenchError> {
        let mut sample = self.publisher.loan_uninit().map_err(fail)?;
        // SAFETY: writing bytes through the raw pointer of an uninitialised byte array initialises
        // it, and every byte of it is written before `assume_init`.
        let sample = unsafe {
            sample.payload_mut().as_mut_ptr().cast::<u8>().write_bytes(fill, N);
            sample.assume_init()
        };
        sample.send().map_err(fail)?;
        Ok(())
    }

    fn poll(&mut self) -> Result<Option<u64>, BenchError> {
        let sample = self.subscriber.receive().map_err(fail)?;
        Ok(sample.map(|sample| super::sum(sample.payload())))
    }

    fn connected(&mut self) -> bool {
        // A publisher discovers new subscribers only on request.
        self.publisher.update_connections().is_ok()
    }
}
