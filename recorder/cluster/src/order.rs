//! What all recorders of a cluster carry out, in the same order.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use tidewire_store::agree::{Change, Key, Span, Told};
use tidewire_store::deletion::Deletion;

use crate::pieces::Pieces;
use crate::volumes::Step;

/// Something to carry out: rows, or a change.
#[derive(Clone, Debug)]
pub struct Order {
    pub head: Head,
    /// A batch, samples, or nothing.
    pub rows: Bytes,
}

/// What is said of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Head {
    /// A recorder, from when it started until it ends.
    pub sender: u64,
    /// Counts what it sends. An order that comes twice has the same number.
    pub number: u64,
    /// The sender waits for nothing before this number.
    pub settled: u64,
    /// The sender's clock.
    pub time: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Key>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<Deletion>,
    /// The change repeats a deletion, for earlier releases, which ignore both fields.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeats: bool,
    /// The rows are rollups, computed when the sender had applied the log up to this entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub basis: Option<u64>,
    /// The bytes behind it are samples of topics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub samples: bool,
    /// Which samples the rows were.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<Span>,
    /// Who keeps old rows and samples.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<Step>,
}

/// What became of an order.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Done {
    /// Where in the log it is.
    pub index: u64,
    pub told: Told,
    /// Samples that others had brought before.
    #[serde(default)]
    pub known: u64,
}

const BAD: &str = "an order that this release does not understand";

impl Order {
    /// As bytes that need nothing else.
    pub fn encode(&self) -> Bytes {
        let head = serde_json::to_vec(&self.head).expect("plain data with string keys");
        let mut out = BytesMut::with_capacity(4 + head.len() + self.rows.len());
        out.put_u32_le(head.len() as u32);
        out.put_slice(&head);
        out.put_slice(&self.rows);
        out.freeze()
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self, String> {
        let head = take(&mut bytes).ok_or(BAD)?;
        let head = serde_json::from_slice(&head).map_err(|error| format!("{BAD}: {error}"))?;
        Ok(Self { head, rows: bytes })
    }
}

/// The next bytes, behind their length.
pub fn take(bytes: &mut Bytes) -> Option<Bytes> {
    if bytes.len() < 4 {
        return None;
    }
    let len = bytes.get_u32_le() as usize;
    (len <= bytes.len()).then(|| bytes.split_to(len))
}

/// Orders that go through the log together: each has its length in front.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Bundle {
    /// They stand beside what is said of an entry.
    #[serde(skip)]
    orders: Vec<Bytes>,
}

impl Bundle {
    pub fn of(orders: Vec<Bytes>) -> Self {
        Self { orders }
    }

    pub fn read(mut bytes: Bytes) -> Result<Self, String> {
        let mut orders = Vec::new();
        while !bytes.is_empty() {
            orders.push(take(&mut bytes).ok_or(BAD)?);
        }
        Ok(Self { orders })
    }

    pub fn put(&self, out: &mut Pieces) {
        for order in &self.orders {
            out.copy(&(order.len() as u32).to_le_bytes());
            out.put(order.clone());
        }
    }

    pub fn orders(&self) -> Result<Vec<Order>, String> {
        self.orders.iter().cloned().map(Order::decode).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_come_back_and_what_is_new_in_them_is_left_out() {
        let key = Key { text: "a".into(), body: Some(7) };
        let head = Head { sender: 1, number: 2, key: Some(key.clone()), ..Head::default() };
        let order = Order { head, rows: Bytes::from_static(b"rows") };
        let newer = br#"{"sender":3,"number":4,"settled":1,"time":5,"colour":"red"}"#;
        let mut other = BytesMut::new();
        other.put_u32_le(newer.len() as u32);
        other.put_slice(newer);
        let mut out = Pieces::default();
        Bundle::of(vec![order.encode(), other.freeze()]).put(&mut out);
        let mut bytes = Vec::new();
        out.write(&mut bytes).unwrap();
        let back = Bundle::read(bytes.into()).unwrap().orders().unwrap();
        assert_eq!((back[0].head.key.as_ref(), &back[0].rows[..]), (Some(&key), &b"rows"[..]));
        assert_eq!((back[1].head.sender, back[1].rows.len()), (3, 0));
    }
}
