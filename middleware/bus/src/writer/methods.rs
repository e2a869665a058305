//! The public methods that typed and raw writers share, apart from their statuses.

/// Generates the methods under an `impl` header, as in `writer_methods!(impl RawWriter)`. The type
/// needs a field `core: Arc<WriterCore>`, and the caller imports the types in the signatures.
macro_rules! writer_methods {
    ($($head:tt)*) => {
        $($head)* {
            /// The writer's GUID.
            pub fn guid(&self) -> Guid {
                self.core.guid
            }

            /// Topic name.
            pub fn topic(&self) -> &str {
                &self.core.spec.topic
            }

            /// The policies it was created with.
            pub fn qos(&self) -> &Qos {
                &self.core.spec.qos
            }

            /// Asserts MANUAL liveliness without writing (DDS 1.4, 2.2.3.11). Every write also
            /// asserts it.
            ///
            /// # Errors
            /// [`WriteError::Dds`] if the assertion could not be sent to remote readers.
            pub fn assert_liveliness(&self) -> Result<(), WriteError> {
                self.core.assert_liveliness()
            }

            /// The number of matched readers, local and remote.
            pub fn matched_readers(&self) -> usize {
                self.core.matched_readers()
            }

            /// Waits until at least `count` readers are matched.
            ///
            /// # Errors
            /// [`BusError::NobodyThere`] after `timeout`.
            pub fn wait_for_readers(
                &self,
                count: usize,
                timeout: Duration,
            ) -> Result<(), BusError> {
                self.core.wait_for_readers(count, timeout)
            }

            /// Whether all expected readers are matched: those already discovered, and programs
            /// that follow new topics
            /// ([`Participant::follow_topics`](crate::Participant::follow_topics)), such as a
            /// recorder. Wait for this before the first sample, because a VOLATILE reader gets
            /// nothing from before its match.
            ///
            /// A new participant needs half a second for DDS discovery, and up to 1.5 s if a peer
            /// announces no reader. After that this is true at once if the topic has no follower,
            /// and within about 50 ms otherwise. After 5 s it is true regardless, and a warning
            /// names the missing followers.
            pub fn is_followed(&self) -> bool {
                crate::followers::is_followed(&self.core)
            }

            /// Waits until [`is_followed`](Self::is_followed); false after `timeout`.
            pub fn wait_for_followers(&self, timeout: Duration) -> bool {
                self.core.wait_for_followers(timeout)
            }

            /// Changes written so far, disposes included.
            pub fn written(&self) -> u64 {
                self.core.written()
            }

            /// Changes written while no reader was matched. Always 0 above VOLATILE durability,
            /// which keeps them for late joiners.
            pub fn unread(&self) -> u64 {
                self.core.unread()
            }

            /// Changes sent as DDS data. It stays 0 while every reader is on this host and
            /// durability is VOLATILE.
            pub fn dds_data_written(&self) -> u64 {
                self.core.dds_data_written()
            }

            /// Waits until every matched remote RELIABLE reader has acknowledged everything
            /// written. Returns false on timeout.
            pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
                self.core.wait_for_acknowledgments(timeout)
            }

            /// Waits until the RELIABLE readers are done with everything written: local ones have
            /// taken it and polled again, and remote ones have acknowledged it. Returns false on
            /// timeout. Other writes on this writer block meanwhile.
            pub fn wait_until_taken(&self, timeout: Duration) -> bool {
                self.core.wait_until_taken(timeout)
            }
        }
    };
}

pub(super) use writer_methods;
