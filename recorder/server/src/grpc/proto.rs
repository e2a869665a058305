//! The messages of `tidewire.proto`. They are not generated, so a change there must be repeated
//! here.

use bytes::Bytes;

/// Points to write.
#[derive(Clone, PartialEq, prost::Message)]
pub struct WriteRequest {
    /// An encoded message `Points`. It stays bytes, which `tidewire-points` reads without a copy.
    #[prost(bytes = "bytes", tag = "1")]
    pub points: Bytes,
    /// Line protocol with times in ns, in place of `points`.
    #[prost(string, tag = "2")]
    pub lines: String,
    #[prost(string, tag = "3")]
    pub database: String,
    /// The idempotency key, or empty.
    #[prost(string, tag = "4")]
    pub key: String,
    /// Makes the tables event tables, which keep every point.
    #[prost(bool, tag = "5")]
    pub events: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct WriteReply {
    #[prost(uint64, tag = "1")]
    pub stored: u64,
    #[prost(uint64, tag = "2")]
    pub refused: u64,
    /// Why some points were refused.
    #[prost(string, tag = "3")]
    pub error: String,
    /// The points that overwrite a value of an earlier one of the request.
    #[prost(uint64, tag = "4")]
    pub overwritten: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct QueryRequest {
    #[prost(string, tag = "1")]
    pub sql: String,
}

/// Asks for the new rows of `tables`, or for the result of `sql` whenever it changes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SubscribeRequest {
    #[prost(string, repeated, tag = "1")]
    pub tables: Vec<String>,
    #[prost(string, tag = "2")]
    pub sql: String,
    /// The minimum interval between two runs of `sql`; 0 selects the default.
    #[prost(uint32, tag = "3")]
    pub every_ms: u32,
}

/// One message of a subscription.
#[derive(Clone, PartialEq, prost::Message)]
pub struct News {
    #[prost(message, repeated, tag = "1")]
    pub tables: Vec<Table>,
    /// The rows that were left out since the subscriber was too slow.
    #[prost(uint64, tag = "2")]
    pub missed: u64,
    /// The groups of a sharded cluster whose rows do not arrive from now on.
    #[prost(string, repeated, tag = "3")]
    pub unavailable: Vec<String>,
}

/// Some rows, column by column.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Table {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(uint32, tag = "2")]
    pub rows: u32,
    #[prost(message, repeated, tag = "3")]
    pub columns: Vec<TableColumn>,
    /// The rows that were left out since they came too fast.
    #[prost(uint64, tag = "4")]
    pub missed: u64,
    /// The warnings about the result of a query that no earlier message has had.
    #[prost(string, repeated, tag = "5")]
    pub notes: Vec<String>,
}

/// The values of all rows, in the one list that suits their type.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TableColumn {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(sfixed64, repeated, tag = "2")]
    pub times: Vec<i64>,
    #[prost(double, repeated, tag = "3")]
    pub floats: Vec<f64>,
    #[prost(sint64, repeated, tag = "4")]
    pub integers: Vec<i64>,
    #[prost(uint64, repeated, tag = "5")]
    pub unsigned: Vec<u64>,
    #[prost(bool, repeated, tag = "6")]
    pub booleans: Vec<bool>,
    #[prost(string, repeated, tag = "7")]
    pub texts: Vec<String>,
    #[prost(bytes = "bytes", repeated, tag = "8")]
    pub bytes: Vec<Bytes>,
    /// The indices of the rows without a value. Their entries in the list mean nothing.
    #[prost(uint32, repeated, tag = "9")]
    pub nulls: Vec<u32>,
}
