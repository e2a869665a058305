//! Limits on the tables and topics that an import may touch.

use std::sync::Arc;

use tidewire_store::StoreError;

type Allows = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// What the user of an import may do, by the name of a table or topic. The default allows everything.
#[derive(Clone, Default)]
pub struct Access {
    write: Option<Allows>,
    read: Option<Allows>,
    is_no_admin: bool,
    is_cancelled: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
}

impl Access {
    /// An import fails at the first name that `write` rejects. It reports no stored value of a table that `read` rejects.
    pub fn new(
        write: impl Fn(&str) -> bool + Send + Sync + 'static,
        read: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self {
            write: Some(Arc::new(write)),
            read: Some(Arc::new(read)),
            is_no_admin: true,
            is_cancelled: None,
        }
    }

    /// Whether the import may create retention policies.
    #[must_use]
    pub fn admin(self, is_admin: bool) -> Self {
        Self { is_no_admin: !is_admin, ..self }
    }

    /// The import fails soon after `is_cancelled` returns true. What it has written stays.
    #[doc(hidden)]
    #[must_use]
    pub fn until(self, is_cancelled: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { is_cancelled: Some(Arc::new(is_cancelled)), ..self }
    }

    pub(crate) fn check_cancelled(&self) -> Result<(), StoreError> {
        match &self.is_cancelled {
            Some(is_cancelled) if is_cancelled() => Err(StoreError::Closed),
            _ => Ok(()),
        }
    }

    pub(crate) fn is_admin(&self) -> bool {
        !self.is_no_admin
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.write.is_some()
    }

    /// The error is a message for the user.
    pub(crate) fn check_write(&self, name: &str) -> Result<(), String> {
        match self.write.as_ref().is_none_or(|allows| allows(name)) {
            true => Ok(()),
            false => Err(format!("writing {name:?} is not allowed")),
        }
    }

    pub(crate) fn may_read(&self, name: &str) -> bool {
        self.read.as_ref().is_none_or(|allows| allows(name))
    }
}
