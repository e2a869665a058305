//! The parts of `sparkplug_b.proto` that become rows (Sparkplug 3.0, 6.4). The decoder skips the
//! fields that are not declared here.

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Payload {
    /// The time of the metrics that have none of their own, in ms since the Unix epoch.
    #[prost(uint64, optional, tag = "1")]
    pub timestamp: Option<u64>,
    #[prost(message, repeated, tag = "2")]
    pub metrics: Vec<Metric>,
    /// The number of the message among those of its edge node, which wraps at 256.
    #[prost(uint64, optional, tag = "3")]
    pub seq: Option<u64>,
    /// This tells what `body` holds, such as a compressed payload.
    #[prost(bytes = "vec", tag = "4")]
    pub uuid: Vec<u8>,
    #[prost(bytes = "vec", tag = "5")]
    pub body: Vec<u8>,
}

impl Payload {
    /// Returns the value of the first metric with this name.
    pub fn value_of(&self, name: &str) -> Option<&Value> {
        let metric = self.metrics.iter().find(|metric| metric.name.as_deref() == Some(name))?;
        metric.value.as_ref()
    }
}

/// A named value.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Metric {
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    /// A number that a birth assigns, and that later messages may send in place of the name.
    #[prost(uint64, optional, tag = "2")]
    pub alias: Option<u64>,
    #[prost(uint64, optional, tag = "3")]
    pub timestamp: Option<u64>,
    #[prost(uint32, tag = "4")]
    pub datatype: u32,
    /// Whether the value is not meant to be stored.
    #[prost(bool, tag = "6")]
    pub is_transient: bool,
    #[prost(bool, tag = "7")]
    pub is_null: bool,
    #[prost(message, optional, boxed, tag = "9")]
    pub properties: Option<Box<PropertySet>>,
    #[prost(oneof = "Value", tags = "10, 11, 12, 13, 14, 15, 16, 17, 18, 19")]
    pub value: Option<Value>,
}

/// The properties of a metric. A key and its value have the same index.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PropertySet {
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub keys: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "2")]
    pub values: Vec<PropertyValue>,
}

/// Only the types that a quality comes in are read.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PropertyValue {
    #[prost(uint32, optional, tag = "3")]
    pub int: Option<u32>,
    #[prost(uint64, optional, tag = "4")]
    pub long: Option<u64>,
    #[prost(bool, optional, tag = "7")]
    pub boolean: Option<bool>,
    #[prost(bytes = "vec", optional, tag = "8")]
    pub string: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Value {
    #[prost(uint32, tag = "10")]
    Int(u32),
    #[prost(uint64, tag = "11")]
    Long(u64),
    #[prost(float, tag = "12")]
    Float(f32),
    #[prost(double, tag = "13")]
    Double(f64),
    #[prost(bool, tag = "14")]
    Boolean(bool),
    #[prost(string, tag = "15")]
    String(String),
    /// Files and arrays are sent as bytes, too.
    #[prost(bytes = "vec", tag = "16")]
    Bytes(Vec<u8>),
    /// The contents are not read, here and for an extension.
    #[prost(message, tag = "17")]
    DataSet(()),
    #[prost(message, tag = "18")]
    Template(Template),
    #[prost(message, tag = "19")]
    Extension(()),
}

/// A group of metrics: either the definition of a type, or an instance with values.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Template {
    #[prost(message, repeated, tag = "2")]
    pub metrics: Vec<Metric>,
    #[prost(bool, tag = "5")]
    pub is_definition: bool,
}

/// The values of [`Metric::datatype`] that decide how an integer is read, and those of commands.
pub(super) mod datatype {
    pub const UNKNOWN: u32 = 0;
    pub const INT8: u32 = 1;
    pub const INT16: u32 = 2;
    pub const INT32: u32 = 3;
    pub const UINT64: u32 = 8;
    pub const BOOLEAN: u32 = 11;
}
