//! Blocks: some thousand samples of one series, sealed together, columnar where the type is known.

pub mod by_instance;
pub mod decode;
pub mod encode;
pub mod framed;
pub mod gather;
pub mod header;
pub mod lag;
mod large;
pub mod pick;
pub mod plan;
pub mod rows;
