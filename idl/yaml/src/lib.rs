//! Hand-written YAML files: every value with its span, every error with a remedy.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! Launch files and alert rules are read with it, but it knows none of their keys. Start at
//! [`Source`] and [`read()`], which give a tree of [`Node`]s; [`Problems`] takes the tree apart and
//! collects diagnostics.
//!
//! ```
//! use tidewire_yaml::{Content, Problems, Source, read};
//!
//! let source = Source::new("door.yaml", "colour: red\nhieght: 2\n");
//! let root = read(&source, Content::Settings("write `colour:`")).expect("it is YAML");
//! let mut problems = Problems::default();
//! let door = problems.fields(&root, "a door", &["colour", "height"]).expect("it is a map");
//! assert_eq!(problems.scalar(door.get("colour").unwrap(), "a colour").unwrap().text, "red");
//! assert_eq!(problems.into_vec()[0].to_string(), "\
//! door.yaml:2:1: a door has no key `hieght`
//!   |
//! 2 | hieght: 2
//!   | ^^^^^^
//!   = did you mean `height`? known: colour, height");
//! ```

mod fields;
mod problem;
mod read;
mod scalar;
mod secrets;
mod source;
mod span;
mod syntax_error;
mod tree;
mod typography;
mod verbatim;

pub use fields::{Fields, Problems};
pub use problem::Problem;
pub use read::{Content, read};
pub use scalar::{is_null, typed};
pub use source::{Source, Unreadable};
pub use span::Span;
pub use tidewire_text::duration::parse_duration;
pub use tidewire_text::size::parse_size;
pub use tidewire_text::suggest;
pub use tree::{Key, Node, Scalar, Value};
