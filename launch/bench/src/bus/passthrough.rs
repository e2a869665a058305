//! The adapters with which RustDDS carries bytes as they are. No serialiser would be as fast, so
//! this is its best case.

use std::convert::Infallible;

use bytes::Bytes;
use rustdds::{Keyed, RepresentationIdentifier, no_key, with_key};

/// A sample. On a topic with a key, that is its first four bytes.
pub struct Block(pub Bytes);

impl Keyed for Block {
    type K = u32;

    fn key(&self) -> u32 {
        self.0.first_chunk().map_or(0, |key| u32::from_le_bytes(*key))
    }
}

pub struct Passthrough;

impl no_key::SerializerAdapter<Block> for Passthrough {
    type Error = Infallible;

    fn output_encoding() -> RepresentationIdentifier {
        RepresentationIdentifier::CDR_LE
    }

    fn to_bytes(value: &Block) -> Result<Bytes, Infallible> {
        Ok(value.0.clone())
    }
}

impl with_key::SerializerAdapter<Block> for Passthrough {
    fn key_to_bytes(key: &u32) -> Result<Bytes, Infallible> {
        Ok(Bytes::copy_from_slice(&key.to_le_bytes()))
    }
}

impl no_key::DeserializerAdapter<Block> for Passthrough {
    type Error = Infallible;
    type Decoded = Block;

    fn supported_encodings() -> &'static [RepresentationIdentifier] {
        &[RepresentationIdentifier::CDR_LE]
    }

    fn transform_decoded(decoded: Block) -> Block {
        decoded
    }
}

impl with_key::DeserializerAdapter<Block> for Passthrough {
    type DecodedKey = u32;

    fn transform_decoded_key(decoded: u32) -> u32 {
        decoded
    }
}

#[derive(Clone)]
pub struct CopyingDecoder;

impl<'de> no_key::Decode<'de, Block> for CopyingDecoder {
    type Error = Infallible;

    fn decode_bytes(
        self,
        input: &'de [u8],
        _encoding: RepresentationIdentifier,
    ) -> Result<Block, Infallible> {
        Ok(Block(Bytes::copy_from_slice(input)))
    }
}

impl<'de> with_key::Decode<'de, Block, u32> for CopyingDecoder {
    fn decode_key_bytes(
        self,
        input: &'de [u8],
        _encoding: RepresentationIdentifier,
    ) -> Result<u32, Infallible> {
        Ok(Block(Bytes::copy_from_slice(input)).key())
    }
}

impl no_key::DefaultDecoder<Block> for Passthrough {
    type Decoder = CopyingDecoder;
    const DECODER: CopyingDecoder = CopyingDecoder;
}

impl with_key::DefaultDecoder<Block> for Passthrough {
    type Decoder = CopyingDecoder;
    const DECODER: CopyingDecoder = CopyingDecoder;
}
