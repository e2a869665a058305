//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `PointError`")]
pub type Mistake = crate::PointError;

impl crate::Reader<'_> {
    #[doc(hidden)]
    #[deprecated(note = "use `take_errors`")]
    pub fn take_mistakes(&mut self) -> Vec<crate::PointError> {
        self.take_errors()
    }
}
