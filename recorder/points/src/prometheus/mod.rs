//! Prometheus remote write 1.0 and 2.0, and remote read.
//!
//! Samples are written through a [`Reader`](crate::Reader) for
//! [`Format::Prometheus`](crate::Format::Prometheus). Read requests are decoded and their responses
//! encoded here:
//!
//! ```
//! use tidewire_points::prometheus::{Comparison, ReadResponse, read_request};
//!
//! // up{job!="a"} in the first second of 1970
//! let request = b"\x0a\x1f\x10\xe8\x07\x1a\x0e\x12\x08__name__\x1a\x02up\x1a\x0a\x08\x01\x12\x03job\x1a\x01a";
//! let mut response = ReadResponse::default();
//! for query in read_request(request)? {
//!     assert_eq!((query.start, query.end), (0, 1000));
//!     assert_eq!(query.matchers[0].value, "up");
//!     assert_eq!(query.matchers[1].how, Comparison::NotEqual);
//!     response.add([("__name__", "up"), ("job", "b")], [(500, 1.0)]);
//!     response.end();
//! }
//! assert!(response.into_bytes().len() > 40);
//! # Ok::<(), tidewire_points::prometheus::ReadError>(())
//! ```

mod non_finite;
mod read;
pub(crate) mod schema;
mod v2;
pub(crate) mod write;

pub use non_finite::{NON_FINITE, non_finite_value};
pub use read::{Comparison, Matcher, Query, ReadError, ReadResponse, read_request};
pub use v2::{V2Error, v2_to_v1};
