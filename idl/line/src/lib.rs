//! InfluxDB line protocol: splitting into lines ([`lines`], [`Search`]), and parsing ([`parse`]).
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! ```
//! use tidewire_line::{FieldValue, lines, parse};
//!
//! let text = b"weather,city=New\\ York temp=21.5,wet=false,n=3i 1700000000000000000\nweather temp=21,5\n";
//! let mut lines = lines(text).map(|line| std::str::from_utf8(line).expect("it is ASCII"));
//!
//! let line = parse(lines.next().expect("two lines"))?.expect("not a comment");
//! assert_eq!(line.measurement, "weather");
//! assert_eq!(line.tags, [("city".into(), "New York".into())]);
//! assert_eq!(line.fields[2], ("n".into(), FieldValue::Integer(3)));
//!
//! let error = parse(lines.next().expect("two lines")).unwrap_err();
//! assert!(error.to_string().starts_with("column 18:"), "{error}");
//! # Ok::<(), tidewire_line::LineError>(())
//! ```
//!
//! The syntax is that of InfluxDB 2 (reference/syntax/line-protocol): `\,` `\=` `\ ` in names and
//! tags, `\"` and `\\` in strings, any other backslash stands for itself. Strings may hold line
//! feeds, as InfluxDB's own clients write them.

mod error;
mod escape;
pub mod export;
pub mod non_numbers;
mod parse;
pub mod quality;
mod search;
mod write;

use std::borrow::Cow;

pub use error::{LineError, shown};
pub use parse::parse;
pub use search::{Found, Search, lines};

/// The first line of a file whose timestamps are nanoseconds, whatever their size: those near 1970
/// would be ambiguous.
pub const NANOSECONDS: &str = "# times count nanoseconds";

/// How many tags and fields a line may have together.
pub const MAX_COLUMNS: usize = 1024;

/// A parsed line. `Display` writes it again, without its line feed.
#[derive(Clone, Debug, PartialEq)]
pub struct Line<'a> {
    /// The name before the first comma or space.
    pub measurement: Cow<'a, str>,
    /// Names and values, in the order of the line; no name comes twice.
    pub tags: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// There is at least one field. They are in the order of the line, and no name comes twice.
    pub fields: Vec<(Cow<'a, str>, FieldValue<'a>)>,
    /// The line does not say in which unit this counts; the precision of its source does.
    pub timestamp: Option<i64>,
}

/// The value of a field. Its spelling determines its type.
#[derive(Clone, Debug, PartialEq)]
pub enum FieldValue<'a> {
    /// `1`, `1.5`, `-2e3`
    Float(f64),
    /// `1i`
    Integer(i64),
    /// `1u`
    Unsigned(u64),
    /// `t`, `false`, ...
    Boolean(bool),
    /// `"text"`
    String(Cow<'a, str>),
}
