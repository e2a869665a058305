//! The layout of a type's CDR payloads, as a list of steps. The same list splits a payload into
//! columns and joins it again.

/// One field of a payload, with the number of the column that holds its values.
#[derive(Clone, Debug)]
pub(super) enum FieldOp {
    /// A number of the column's width, after the padding that aligns it.
    Number { column: usize },
    /// A length, then that many bytes.
    Text { column: usize },
    /// A fixed number of bytes.
    Octets { len: usize, column: usize },
    /// A length, then the body that many times.
    Sequence { length_column: usize, body: Vec<FieldOp> },
    /// The body a fixed number of times.
    Array { length: usize, body: Vec<FieldOp> },
}
