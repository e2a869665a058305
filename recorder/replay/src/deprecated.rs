//! Former names of public items.

impl crate::Damage {
    #[doc(hidden)]
    #[deprecated(note = "use `report`")]
    pub fn tell(&mut self, error: &tidewire_store::StoreError) {
        self.report(error);
    }
}
