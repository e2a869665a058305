//! The Protobuf field numbers of Prometheus's remote protocols, with a module for each message.
//! Fields that Tidewire ignores are not listed.

pub mod write_request {
    pub const SERIES: u32 = 1;
}

pub mod time_series {
    pub const LABEL: u32 = 1;
    pub const SAMPLE: u32 = 2;
    pub const HISTOGRAM: u32 = 4;
}

pub mod label {
    pub const NAME: u32 = 1;
    pub const VALUE: u32 = 2;
}

pub mod sample {
    pub const VALUE: u32 = 1;
    pub const TIME_MS: u32 = 2;
}

pub mod request_v2 {
    pub const SYMBOL: u32 = 4;
    pub const SERIES: u32 = 5;
}

pub mod time_series_v2 {
    pub const LABEL_REFERENCES: u32 = 1;
    pub const SAMPLE: u32 = 2;
    pub const HISTOGRAM: u32 = 3;
}

pub mod read_request {
    pub const QUERY: u32 = 1;
}

pub mod query {
    pub const START_MS: u32 = 1;
    pub const END_MS: u32 = 2;
    pub const MATCHER: u32 = 3;
}

pub mod matcher {
    pub const COMPARISON: u32 = 1;
    pub const NAME: u32 = 2;
    pub const VALUE: u32 = 3;
}

pub mod read_response {
    pub const RESULT: u32 = 1;
}

pub mod query_result {
    pub const SERIES: u32 = 1;
}
