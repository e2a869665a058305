//! The codec numbers. A stream's first byte is one of them, and says how its body is encoded.
//!
//! They are part of the file formats, so none may change. The store uses 12 for the index of a
//! block. All numbers in a body are little-endian.

/// A single number, byte or string that all rows have.
pub const CONST: u8 = 0;
/// Numbers as a standalone file of the pco compressor.
pub const PCO: u8 = 1;
/// Bytes, or booleans as in [`BITS`], compressed with zstd.
pub const ZSTD: u8 = 2;
/// Uncompressed numbers or bytes. Strings are `stream of lengths | stream of bytes`.
pub const PLAIN: u8 = 3;
/// Strings, as `count u32 | (length u32 | bytes) for each entry | stream of one-byte indices`.
pub const DICTIONARY: u8 = 4;
/// Integers, as `base i64 | unit u64 | width u8 | offsets of width bytes`. Each value is
/// `base + unit * offset`.
pub const PACKED: u8 = 5;
/// Floats without a fraction, laid out like [`PACKED`].
pub const WHOLE: u8 = 6;
/// Evenly spaced integers, such as the times of a regular series, as `first i64 | step i64`.
pub const STEPS: u8 = 7;
/// Bytes, as `size u32 | one LZ4 block`.
pub const LZ4: u8 = 8;
/// Booleans with one bit each, the first one lowest.
pub const BITS: u8 = 9;
/// Floats, as `digits u8 | stream of integers`. Each value is `integer / 10^digits`.
pub const DECIMAL: u8 = 10;
/// Strings, as `size u32 | stream of starts | stream of lengths | stream of zstd
/// frames`. The frames decompress to `size` bytes, of which each string is a range.
pub const EXCERPT: u8 = 11;
