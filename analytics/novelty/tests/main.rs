//! The integration tests, as one binary.

mod arms;
mod lasting;
mod machines;
mod reference;
