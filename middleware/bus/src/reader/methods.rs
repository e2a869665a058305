//! The public methods that all kinds of readers share, apart from their statuses.

/// Generates the methods under an `impl` header, as in `reader_methods!(impl RawReader)`. The type
/// needs a field `core: Arc<ReaderCore>`, and the caller imports the types in the signatures.
macro_rules! reader_methods {
    ($($head:tt)*) => {
        $($head)* {
            /// The reader's GUID.
            pub fn guid(&self) -> Guid {
                self.core.guid()
            }

            /// Topic name.
            pub fn topic(&self) -> &str {
                &self.core.spec.topic
            }

            /// The policies it was created with.
            pub fn qos(&self) -> &Qos {
                &self.core.spec.qos
            }

            /// Changes taken so far.
            pub fn received(&self) -> u64 {
                self.core.received()
            }

            /// Samples that were written while matched but never arrived: sequence gaps and queue
            /// overflows.
            pub fn lost(&self) -> u64 {
                self.core.lost()
            }

            /// The content filter, with its current parameters.
            pub fn filter(&self) -> Option<Filter> {
                self.core.filter()
            }

            /// Sets the content filter's parameters for samples not taken yet (DDS 1.4,
            /// 2.2.2.3.3.2). DDS samples are filtered on arrival, so those already queued have
            /// passed the old parameters.
            ///
            /// # Errors
            /// [`BusError::Filter`] if the parameters do not fit the expression, in which case the
            /// old ones stay; [`BusError::NoFilter`] if the reader has no filter.
            pub fn set_expression_parameters(
                &self,
                parameters: &[&str],
            ) -> Result<(), BusError> {
                self.core.set_expression_parameters(parameters)
            }

            /// Samples that the content filter dropped. They count as neither received nor lost.
            pub fn filtered(&self) -> u64 {
                self.core.filtered()
            }

            /// Samples dropped because their writer announced another type on this topic.
            pub fn foreign(&self) -> u64 {
                self.core.foreign()
            }

            /// Waits until the durability services have sent this reader the history of a TRANSIENT
            /// or PERSISTENT topic, or the request is abandoned (DDS 1.4, 2.2.2.5.3.33). Later
            /// takes return the history first. Returns false on timeout, which also happens if
            /// there is no service. With lower durability it returns true at once, because
            /// TRANSIENT_LOCAL writers do not mark the end of their history.
            ///
            /// # Errors
            /// It fails for the same reasons as `take`.
            pub fn wait_for_historical_data(
                &self,
                timeout: Duration,
            ) -> Result<bool, crate::ReadError> {
                self.core.wait_for_historical_data(timeout)
            }

            /// The number of matched writers, local and remote.
            pub fn matched_writers(&self) -> usize {
                self.core.matched_writers()
            }

            /// Waits until at least `count` writers are matched.
            ///
            /// # Errors
            /// [`BusError::NobodyThere`] after `timeout`.
            pub fn wait_for_writers(
                &self,
                count: usize,
                timeout: Duration,
            ) -> Result<(), BusError> {
                self.core.wait_for_writers(count, timeout)
            }
        }
    };
}

pub(super) use reader_methods;
