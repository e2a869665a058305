//! A small writer for XCDR2 in little endian, the one encoding of TypeObjects (DDS-XTypes 1.3,
//! 7.3.4.5). Nested parts are written by closures, so that their lengths can be filled in
//! afterwards.

/// An output buffer; alignment counts from its first byte.
#[derive(Default)]
pub(super) struct ObjectWriter(Vec<u8>);

impl ObjectWriter {
    /// Runs `write` on an empty buffer, and returns the bytes.
    pub fn bytes(write: impl FnOnce(&mut Self)) -> Vec<u8> {
        let mut out = Self::default();
        write(&mut out);
        out.0
    }

    fn align(&mut self, alignment: usize) {
        self.0.resize(self.0.len().next_multiple_of(alignment), 0);
    }

    pub fn u8(&mut self, value: u8) {
        self.0.push(value);
    }

    pub fn u16(&mut self, value: u16) {
        self.align(2);
        self.0.extend(value.to_le_bytes());
    }

    pub fn u32(&mut self, value: u32) {
        self.align(4);
        self.0.extend(value.to_le_bytes());
    }

    pub fn i32(&mut self, value: i32) {
        self.u32(value as u32);
    }

    pub fn raw(&mut self, bytes: &[u8]) {
        self.0.extend(bytes);
    }

    pub fn string(&mut self, text: &str) {
        self.u32(text.len() as u32 + 1);
        self.raw(text.as_bytes());
        self.u8(0);
    }

    /// Puts its length in bytes before what `write` writes, as an `@appendable` type and a sequence
    /// of anything but primitives require.
    pub fn delimited(&mut self, write: impl FnOnce(&mut Self)) {
        self.u32(0);
        let start = self.0.len();
        write(self);
        let length = (self.0.len() - start) as u32;
        self.0[start - 4..start].copy_from_slice(&length.to_le_bytes());
    }

    /// A sequence of structures.
    pub fn sequence<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        write: impl Fn(&mut Self, T),
    ) {
        self.delimited(|out| {
            out.u32(items.len() as u32);
            items.for_each(|item| write(out, item));
        });
    }

    /// A member of a `@mutable` structure whose length is in its header (length code 4).
    pub fn parameter(&mut self, id: u32, write: impl FnOnce(&mut Self)) {
        self.u32(4 << 28 | id);
        self.delimited(write);
    }
}
