//! OMG IDL 4.2 and ROS 2's `.msg`, `.srv` and `.action` in; Rust types, run-time descriptions and
//! CDR out.
//!
//! This crate defines what a sample's bytes mean: the parser, the codecs for types known at build
//! time ([`codegen`]) or only at run time ([`cdr`], [`Value`]), and the form that all samples share
//! ([`Sample`]). Start with [`TypeRegistry`] (text to types), then [`cdr::decode`]; the traits of
//! generated types are in [`typed`].
//!
//! ```
//! use tidewire_idl::{decode, encode, Encoding, TypeRegistry, Value};
//!
//! let mut types = TypeRegistry::new();
//! types.add_str(
//!     "plant.idl",
//!     "module plant { enum State { IDLE, RUNNING }; \
//!      struct Pump { @key string<63> name; State state; @unit(\"m/s^2\") float vibration[3]; }; };",
//! )?;
//! let pump = types.get("plant::Pump").expect("just defined");
//! let json = serde_json::json!({ "name": "P1", "state": "RUNNING", "vibration": [0.1, 0.0, 9.8] });
//! let payload = encode(&pump, &Value::from_json(&pump, &json)?, Encoding::default())?;
//! assert_eq!(decode(&pump, &payload)?.to_json(), json);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Extensibility
//!
//! Types without an annotation are `@final`. DDS-XTypes says appendable, but Cyclone DDS (whose
//! `idlc` warns about it), ROS 2 and most deployed IDL say final, and a wrong guess makes every
//! sample unreadable. Annotate types that shall grow with `@appendable` or `@mutable`.
//!
//! # Not supported
//!
//! `any`, `long double`, `map` and `bitset` (a clear error each); recursive types; mutable unions
//! as keys. Interfaces, exceptions and components are skipped.

pub mod cdr;
pub mod codegen;
pub mod descriptor;
mod error;
mod extent;
mod fixed;
mod parse;
mod print;
pub mod registry;
pub mod sample;
pub mod typed;
pub mod value;
pub mod xtypes;

pub use cdr::{CdrError, CdrErrorKind, Codec, Encoding, Endian, Representation, decode, encode};
pub use cdr::{Column, ColumnSink, ColumnType, Columns, KeyReader};
pub use descriptor::*;
pub use error::{Diagnostic, Diagnostics, IdlError};
pub use fixed::FixedType;
pub use registry::{Loaded, TypeRegistry};
pub use sample::*;
pub use tidewire_text::Decimal;
pub use tidewire_text::suggest::nearest;
pub use typed::{CdrType, Fixed, PlainCdr, TypeSupport};
pub use value::Value;

/// Generated code uses this path, so that its crate needs no such dependency.
#[doc(hidden)]
pub use serde;
/// Generated code uses this path, so that its crate needs no such dependency.
#[doc(hidden)]
pub use serde_json;
