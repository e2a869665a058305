//! Reads the parts of a request: its `parameters`, its `headers` and its `body`.

mod body;
mod chunks;
mod headers;
mod parameters;
mod remainder;

pub use body::{RequestBody, parse_json};
pub use headers::{accepts_gzip, content_type, must_be_new};
pub use parameters::Parameters;
