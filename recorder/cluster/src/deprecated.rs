//! Names of earlier releases.

impl crate::Cluster {
    #[doc(hidden)]
    #[deprecated(note = "use `is_declared_dead`")]
    pub fn is_mourned(&self) -> bool {
        self.is_declared_dead()
    }
}
