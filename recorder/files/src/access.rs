//! The permissions of the user who runs an import, and the means to cancel it.
//!
//! The importers ask before they write a table or topic, create a retention policy, or quote a
//! stored value in a message.

use std::sync::Arc;

use tidewire_store::StoreError;

/// Returns whether the table or topic of this name is allowed.
type NameFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// What the user of an import may do, by the name of a table or topic. The default allows
/// everything.
#[derive(Clone, Default)]
pub struct Access {
    write: Option<NameFilter>,
    read: Option<NameFilter>,
    /// This is negated so that the default is an admin.
    lacks_admin_rights: bool,
    is_cancelled: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
}

#[derive(Debug, thiserror::Error)]
#[error("writing {name:?} is not allowed")]
pub(crate) struct WriteDenied {
    name: String,
}

impl Access {
    /// Describes a user who is not an admin. An import fails at the first name that `write`
    /// rejects. It reports no stored value of a table that `read` rejects.
    pub fn new(
        write: impl Fn(&str) -> bool + Send + Sync + 'static,
        read: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self {
            write: Some(Arc::new(write)),
            read: Some(Arc::new(read)),
            lacks_admin_rights: true,
            is_cancelled: None,
        }
    }

    /// Sets whether the import may create retention policies.
    #[must_use]
    pub fn admin(self, is_admin: bool) -> Self {
        Self { lacks_admin_rights: !is_admin, ..self }
    }

    /// The import fails soon after `is_cancelled` returns true. What it has written stays.
    #[doc(hidden)]
    #[must_use]
    pub fn until(self, is_cancelled: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { is_cancelled: Some(Arc::new(is_cancelled)), ..self }
    }

    /// Reports cancellation as an error of the store, since only such an error also stops the
    /// remaining files of a bag or an archive.
    pub(crate) fn check_cancelled(&self) -> Result<(), StoreError> {
        match &self.is_cancelled {
            Some(is_cancelled) if is_cancelled() => Err(StoreError::Closed),
            _ => Ok(()),
        }
    }

    pub(crate) fn is_admin(&self) -> bool {
        !self.lacks_admin_rights
    }

    pub(crate) fn limits_writes(&self) -> bool {
        self.write.is_some()
    }

    pub(crate) fn check_write(&self, name: &str) -> Result<(), WriteDenied> {
        let is_allowed = self.write.as_ref().is_none_or(|allows| allows(name));
        if is_allowed { Ok(()) } else { Err(WriteDenied { name: name.to_owned() }) }
    }

    pub(crate) fn may_read(&self, name: &str) -> bool {
        self.read.as_ref().is_none_or(|allows| allows(name))
    }
}
