//! The integration tests, as one binary.

mod machines;
mod reference;
