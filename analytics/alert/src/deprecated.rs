//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `RuleResult`")]
pub type Found = crate::RuleResult;

impl crate::Rules {
    #[doc(hidden)]
    #[deprecated(note = "use `needs_recording`")]
    pub fn ask_a_recording(&self) -> bool {
        self.needs_recording()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `needs_bus`")]
    pub fn read_the_bus(&self) -> bool {
        self.needs_bus()
    }
}
