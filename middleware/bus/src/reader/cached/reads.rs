//! The methods that typed and raw cached readers share.

/// Generates the read and take operations of DDS 1.4, 2.2.2.5.3 under an `impl` header. The type
/// needs a field `core: Arc<ReaderCore>`, and a method `decode` that turns a selected sample into
/// an `$item`. The caller imports the types that the methods name.
macro_rules! reads {
    ($item:ty; $($head:tt)*) => {
        $($head)* {
            /// Returns up to `max` samples in these states, marks them as read, and leaves them in
            /// the cache. They are grouped by instance in arrival order, or all in arrival order if
            /// PRESENTATION requests ordered access across instances.
            ///
            /// # Errors
            /// [`ReadError::Decode`] for a payload that does not match the type. It is dropped,
            /// nothing else changes, and the next call continues.
            pub fn read(&self, max: usize, states: States) -> Result<Vec<$item>, ReadError> {
                self.get(InstanceScope::All, states, None, max, CacheAccess::Read)
            }

            /// Like [`read`](Self::read), but removes the samples.
            ///
            /// # Errors
            /// It fails like [`read`](Self::read).
            pub fn take(&self, max: usize, states: States) -> Result<Vec<$item>, ReadError> {
                self.get(InstanceScope::All, states, None, max, CacheAccess::Take)
            }

            /// Like [`read`](Self::read), for one instance. A topic without a key has one instance,
            /// with handle zero.
            ///
            /// # Errors
            /// It fails like [`read`](Self::read); [`ReadError::Instance`] if the handle is
            /// unknown.
            pub fn read_instance(
                &self,
                handle: KeyHash,
                max: usize,
                states: States,
            ) -> Result<Vec<$item>, ReadError> {
                self.get(InstanceScope::One(handle), states, None, max, CacheAccess::Read)
            }

            /// Like [`read_instance`](Self::read_instance), but removes the samples.
            ///
            /// # Errors
            /// It fails like [`read_instance`](Self::read_instance).
            pub fn take_instance(
                &self,
                handle: KeyHash,
                max: usize,
                states: States,
            ) -> Result<Vec<$item>, ReadError> {
                self.get(InstanceScope::One(handle), states, None, max, CacheAccess::Take)
            }

            /// Like [`read`](Self::read), for the first instance after the handle `previous` that
            /// has such samples. `None` starts at the beginning. `previous` need not exist any
            /// more.
            ///
            /// # Errors
            /// It fails like [`read`](Self::read).
            pub fn read_next_instance(
                &self,
                previous: Option<KeyHash>,
                max: usize,
                states: States,
            ) -> Result<Vec<$item>, ReadError> {
                self.get(InstanceScope::After(previous), states, None, max, CacheAccess::Read)
            }

            /// Like [`read_next_instance`](Self::read_next_instance), but removes the samples.
            ///
            /// # Errors
            /// It fails like [`read`](Self::read).
            pub fn take_next_instance(
                &self,
                previous: Option<KeyHash>,
                max: usize,
                states: States,
            ) -> Result<Vec<$item>, ReadError> {
                self.get(InstanceScope::After(previous), states, None, max, CacheAccess::Take)
            }

            /// Reads the samples that satisfy `condition` (`read_w_condition`).
            ///
            /// # Errors
            /// It fails like [`read`](Self::read); [`ReadError::Condition`] if it is another
            /// reader's.
            pub fn read_with(
                &self,
                condition: &ReadCondition,
                max: usize,
            ) -> Result<Vec<$item>, ReadError> {
                self.get_with(condition, max, CacheAccess::Read)
            }

            /// Takes the samples that satisfy `condition` (`take_w_condition`).
            ///
            /// # Errors
            /// It fails like [`read_with`](Self::read_with).
            pub fn take_with(
                &self,
                condition: &ReadCondition,
                max: usize,
            ) -> Result<Vec<$item>, ReadError> {
                self.get_with(condition, max, CacheAccess::Take)
            }

            /// A condition that is true while there are samples in these states.
            pub fn read_condition(&self, states: States) -> ReadCondition {
                ReadCondition::new(&self.core, states, None)
            }

            fn get_with(
                &self,
                condition: &ReadCondition,
                max: usize,
                access: CacheAccess,
            ) -> Result<Vec<$item>, ReadError> {
                if !condition.belongs_to(&self.core) {
                    return Err(ReadError::Condition(self.core.spec.topic.clone()));
                }
                let filter = condition.filter();
                self.get(InstanceScope::All, condition.states(), filter.as_ref(), max, access)
            }

            fn get(
                &self,
                scope: InstanceScope,
                states: States,
                filter: Option<&Filter>,
                max: usize,
                access: CacheAccess,
            ) -> Result<Vec<$item>, ReadError> {
                let query = CacheQuery { scope, states, filter, max };
                self.core.get(&query, access, |selected| self.decode(selected))
            }
        }
    };
}
pub(super) use reads;
