//! Validates a frame's payload and computes its key hash.

use tidewire_idl::{InstanceState, KeyHash};

use super::Topic;
use crate::frame::Frame;
use crate::intake::Origin;
use crate::{Reason, Reject};

impl Topic {
    /// Returns the key hash. A client's payload is validated if its type is known.
    pub fn key(&self, frame: &Frame<'_>, origin: Origin) -> Result<Option<KeyHash>, Reject> {
        if origin == Origin::Ingress && frame.key.is_some() {
            return Ok(frame.key);
        }
        let alive = frame.change == InstanceState::Alive;
        let refuse = |reason, text: String| Err(Reject::new(reason, text));
        let (topic, type_name) = (&self.raw.name, &self.raw.type_name);
        if !alive && !self.raw.keyed {
            return refuse(Reason::Key, format!("topic `{topic}` has no key: nothing to dispose"));
        }
        let Some(known) = &self.known else {
            if frame.keyed != self.raw.keyed {
                let has = if self.raw.keyed { "has" } else { "has not" };
                let text =
                    format!("topic `{topic}` {has} a key here, the KEYED flag says otherwise");
                return refuse(Reason::Key, text);
            }
            if frame.keyed && frame.key.is_none() {
                let text = format!(
                    "`{type_name}` is not known here, so frames of it need the KEY_HASH of their \
                     instance; or give the folder of its IDL with --types"
                );
                return refuse(Reason::Key, text);
            }
            if !frame.keyed && frame.key.is_some() {
                let text = format!(
                    "a KEY_HASH for topic `{topic}`, which has no key; leave it out, or set KEYED too"
                );
                return refuse(Reason::Key, text);
            }
            return Ok(frame.key);
        };
        if frame.keyed && known.keys.is_none() {
            return refuse(
                Reason::Key,
                format!("`{type_name}` has no key, the KEYED flag says it has"),
            );
        }
        let wrong = |error: tidewire_idl::CdrError| {
            let what = if alive { "sample" } else { "key" };
            Reject::new(Reason::Payload, format!("no {what} of `{type_name}`: {error}"))
        };
        if origin == Origin::Ingress {
            // This codec encoded it, so it is valid.
        } else if alive {
            known.codec.decode(frame.payload).map_err(wrong)?;
        } else {
            known.codec.decode_key(frame.payload).map_err(wrong)?;
        }
        let Some(keys) = &known.keys else { return Ok(None) };
        let hash =
            if alive { keys.key_hash(frame.payload) } else { keys.key_hash_of_key(frame.payload) };
        hash.map(Some).map_err(wrong)
    }
}
