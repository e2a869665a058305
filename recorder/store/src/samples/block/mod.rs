//! Blocks: some thousand samples of one series, sealed together, columnar where the type is known.
//!
//! Samples collect in an open block ([`rows`]). [`encode`] seals it into a [`header`] and bytes in
//! the [`layout`] of a block, with the help of the [`plan`] of their type. [`decode`] restores
//! whole samples, and [`pick`] reads single fields as [`leaves`].

pub mod by_instance;
pub mod decode;
pub mod encode;
pub mod framed;
pub mod gather;
pub mod header;
pub mod lag;
mod large;
pub mod layout;
pub mod leaves;
pub mod pick;
pub mod plan;
pub mod rows;
