//! Lines on the bus: a [`Row`] is one line of line protocol, a [`Field`] one field of it.
//!
//! [`RowRef`] is a row that borrows its strings, for high rates; [`read_tags`] and [`write_tags`]
//! parse and format the string that holds a row's tags.
//!
//! ```
//! use std::borrow::Cow;
//! use tidewire_types::idl::{Encoding, TypeSupport};
//! use tidewire_types::line::{self, Row, RowRef, ScalarRef};
//!
//! let row = RowRef {
//!     point: "plant".into(),
//!     tags: line::write_tags([("host", "a"), ("room", "2 b")])?.into(),
//!     fields: vec![("idle".into(), ScalarRef::Number(97.5))],
//! };
//! let mut payload = Vec::new();
//! row.encode(Encoding::default(), &mut payload);
//!
//! assert_eq!(RowRef::decode(&payload)?, row);
//! assert_eq!(Row::decode(&payload)?.tags, r"host=a,room=2\ b");
//! assert_eq!(line::read_tags(&row.tags)?[1], (Cow::from("room"), Cow::from("2 b")));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod row;
mod tags;

pub use crate::generated::tidewire::line::*;
pub use row::{RowRef, ScalarRef};
pub use tags::{TagsError, read_tags, write_tags};
