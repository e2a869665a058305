//! Why a call into Cyclone DDS failed. Callers put the text into a `DdsError`, which also says what
//! was tried.

use std::ffi::{CStr, CString};
use std::fmt;

use cyclors::dds_return_t;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CycloneError {
    /// Cyclone DDS returned this negative code.
    Code(dds_return_t),
    /// This text cannot be passed as a C string.
    InteriorNul(String),
}

impl fmt::Display for CycloneError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => {
                // SAFETY: the function knows every number and returns a static string.
                let text = unsafe { CStr::from_ptr(cyclors::dds_strretcode(*code)) };
                write!(f, "{} (Cyclone DDS error {code})", text.to_string_lossy())
            }
            Self::InteriorNul(text) => write!(f, "`{}` has a NUL in it", text.escape_debug()),
        }
    }
}

impl std::error::Error for CycloneError {}

/// Turns a negative return code into an error. Any other is a result, such as an entity's handle.
pub(crate) fn check(code: dds_return_t) -> Result<dds_return_t, CycloneError> {
    if code < 0 { Err(CycloneError::Code(code)) } else { Ok(code) }
}

pub(crate) fn c_string(text: &str) -> Result<CString, CycloneError> {
    CString::new(text).map_err(|_| CycloneError::InteriorNul(text.to_owned()))
}
