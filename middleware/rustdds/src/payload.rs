//! Adapters that carry serialised payloads through RustDDS byte for byte.
//!
//! A *payload* is an encapsulation header of four bytes, which names the encoding, and a *body*.
//! RustDDS handles the two apart, so the adapters split the header off and put it back. They are
//! types without state, so two thread-locals bring them what they need:
//!
//! - To write, RustDDS asks for the encoding once per sample, right after the bytes and on the same
//!   thread (read in 0.15.1, and tested here). The encoding waits in [`OUTPUT_ENCODING`] between
//!   the two calls, so one writer can send them all.
//! - To read, RustDDS decodes on the thread that takes the samples. That thread first puts its
//!   reader's [`DecodeContext`] into [`DECODE_CONTEXT`].
//!
//! Of a fragmented sample RustDDS has only a *placeholder*, which decoding exchanges for the real
//! payload.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use rustdds::{Keyed, RepresentationIdentifier, no_key, with_key};
use tidewire_idl::KeyHash;
use tidewire_transport::buffer;
use tidewire_transport::dds::{HEADER, Sink};

use crate::fragments::{PLACEHOLDER, RegisteredReader};
use crate::key::RawKey;

/// RustDDS delivers only samples in the encodings that an adapter lists.
const STANDARD_ENCODINGS: [RepresentationIdentifier; 17] = [
    RepresentationIdentifier::CDR_BE,
    RepresentationIdentifier::CDR_LE,
    RepresentationIdentifier::PL_CDR_BE,
    RepresentationIdentifier::PL_CDR_LE,
    RepresentationIdentifier::XCDR2_BE,
    RepresentationIdentifier::XCDR2_LE,
    RepresentationIdentifier::D_CDR2_BE,
    RepresentationIdentifier::D_CDR2_LE,
    RepresentationIdentifier::PL_XCDR2_BE,
    RepresentationIdentifier::PL_XCDR2_LE,
    // RTPS 2.5 numbers the XCDR2 encapsulations otherwise than DDS-XTypes 1.3 does; both occur.
    RepresentationIdentifier::CDR2_BE,
    RepresentationIdentifier::CDR2_LE,
    RepresentationIdentifier::PL_CDR2_BE,
    RepresentationIdentifier::PL_CDR2_LE,
    RepresentationIdentifier::D_CDR_BE,
    RepresentationIdentifier::D_CDR_LE,
    RepresentationIdentifier::XML,
];

thread_local! {
    static OUTPUT_ENCODING: Cell<RepresentationIdentifier> =
        const { Cell::new(RepresentationIdentifier::CDR_LE) };
    static DECODE_CONTEXT: RefCell<Option<Arc<DecodeContext>>> = const { RefCell::new(None) };
}

/// What decoding needs to know of the reader.
pub(crate) struct DecodeContext {
    /// The sink computes the key hashes, since it knows the topic's type.
    pub sink: Arc<dyn Sink>,
    /// The reader's access to the payloads behind placeholders.
    pub reassembled: RegisteredReader,
}

impl DecodeContext {
    /// Runs `take`, which decodes samples of this reader.
    pub fn enter<R>(self: &Arc<Self>, take: impl FnOnce() -> R) -> R {
        DECODE_CONTEXT.set(Some(self.clone()));
        let _guard = ContextGuard;
        take()
    }
}

/// Clears the thread's context, also after a panic, so that it does not keep a reader's sink alive.
struct ContextGuard;

impl Drop for ContextGuard {
    fn drop(&mut self) {
        DECODE_CONTEXT.set(None);
    }
}

/// Whether this is the placeholder of a sample that was evicted before the reader took it.
pub(crate) fn is_evicted(payload: &[u8]) -> bool {
    payload == PLACEHOLDER
}

/// Returns the whole payload of a received body, and the hash that `key_of` computes from it.
fn decode(
    body: &[u8],
    encoding: RepresentationIdentifier,
    key_of: impl FnOnce(&dyn Sink, &[u8]) -> KeyHash,
) -> (Bytes, KeyHash) {
    DECODE_CONTEXT.with_borrow(|context| {
        let is_placeholder = PLACEHOLDER.starts_with(&encoding.to_bytes());
        let payload = if is_placeholder {
            match context.as_ref().and_then(|context| context.reassembled.take(body)) {
                Some(payload) => payload,
                // The sample was evicted. The bare header marks that for `is_evicted`.
                None => return (Bytes::from_static(&PLACEHOLDER), KeyHash::default()),
            }
        } else {
            restore_header(body, encoding)
        };

        let key = context.as_ref().map(|context| key_of(&*context.sink, &payload));
        (payload, key.unwrap_or_default())
    })
}

/// One data sample, header included.
#[derive(Clone, Debug)]
pub(crate) struct RawData {
    pub payload: Bytes,
    pub key: KeyHash,
}

impl Keyed for RawData {
    type K = RawKey;

    fn key(&self) -> RawKey {
        RawKey { hash: self.key, payload: Bytes::new() }
    }
}

/// Splits the header off and notes the identifier for [`RawAdapter::output_encoding`].
fn strip_header(payload: &Bytes) -> Bytes {
    let encoding =
        RepresentationIdentifier::from_bytes(payload).unwrap_or(RepresentationIdentifier::CDR_LE);
    OUTPUT_ENCODING.set(encoding);
    payload.slice(HEADER.min(payload.len())..)
}

/// Puts the header back. RustDDS drops the two option bytes on both ways, so they are zero here.
fn restore_header(body: &[u8], encoding: RepresentationIdentifier) -> Bytes {
    let mut payload = buffer::with_capacity(HEADER + body.len());
    payload.extend_from_slice(&encoding.to_bytes());
    payload.extend_from_slice(&[0, 0]);
    payload.extend_from_slice(body);
    buffer::freeze(payload)
}

/// The serialiser and deserialiser of all endpoints, with or without a key.
pub(crate) struct RawAdapter;

impl no_key::SerializerAdapter<RawData> for RawAdapter {
    type Error = Infallible;

    fn output_encoding() -> RepresentationIdentifier {
        OUTPUT_ENCODING.get()
    }

    fn to_bytes(value: &RawData) -> Result<Bytes, Infallible> {
        Ok(strip_header(&value.payload))
    }
}

impl with_key::SerializerAdapter<RawData> for RawAdapter {
    fn key_to_bytes(key: &RawKey) -> Result<Bytes, Infallible> {
        Ok(strip_header(&key.payload))
    }
}

impl no_key::DeserializerAdapter<RawData> for RawAdapter {
    type Error = Infallible;
    type Decoded = RawData;

    fn supported_encodings() -> &'static [RepresentationIdentifier] {
        static SUPPORTED: LazyLock<Vec<RepresentationIdentifier>> = LazyLock::new(|| {
            STANDARD_ENCODINGS
                .into_iter()
                .chain(RepresentationIdentifier::from_bytes(&PLACEHOLDER))
                .collect()
        });
        &SUPPORTED
    }

    fn transform_decoded(decoded: RawData) -> RawData {
        decoded
    }
}

impl with_key::DeserializerAdapter<RawData> for RawAdapter {
    type DecodedKey = RawKey;

    fn transform_decoded_key(decoded: RawKey) -> RawKey {
        decoded
    }
}

/// The part of [`RawAdapter`] that RustDDS calls for each received sample or dispose.
#[derive(Clone)]
pub(crate) struct RawDecoder;

impl<'de> no_key::Decode<'de, RawData> for RawDecoder {
    type Error = Infallible;

    fn decode_bytes(
        self,
        body: &'de [u8],
        encoding: RepresentationIdentifier,
    ) -> Result<RawData, Infallible> {
        let (payload, key) = decode(body, encoding, |sink, payload| sink.key_of(payload));
        Ok(RawData { payload, key })
    }
}

impl<'de> with_key::Decode<'de, RawData, RawKey> for RawDecoder {
    fn decode_key_bytes(
        self,
        body: &'de [u8],
        encoding: RepresentationIdentifier,
    ) -> Result<RawKey, Infallible> {
        let (payload, hash) = decode(body, encoding, |sink, payload| sink.key_of_disposed(payload));
        Ok(RawKey { hash, payload })
    }
}

impl no_key::DefaultDecoder<RawData> for RawAdapter {
    type Decoder = RawDecoder;
    const DECODER: RawDecoder = RawDecoder;
}

impl with_key::DefaultDecoder<RawData> for RawAdapter {
    type Decoder = RawDecoder;
    const DECODER: RawDecoder = RawDecoder;
}
