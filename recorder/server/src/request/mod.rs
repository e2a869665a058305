//! Request bodies and parameters.

mod body;
mod parameters;

pub use body::RequestBody;
pub use parameters::Parameters;
