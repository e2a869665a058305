//! The field numbers of `points.proto`, with a module for each message.

pub mod points {
    pub const POINT: u32 = 1;
    pub const SERIES: u32 = 2;
}

pub mod point {
    pub const MEASUREMENT: u32 = 1;
    pub const TAG: u32 = 2;
    pub const FIELD: u32 = 3;
    pub const TIME: u32 = 4;
}

/// A map is encoded as a repeated message with these two fields.
pub mod map_entry {
    pub const NAME: u32 = 1;
    pub const VALUE: u32 = 2;
}

pub mod value {
    pub const DOUBLE: u32 = 1;
    pub const INT: u32 = 2;
    pub const UINT: u32 = 3;
    pub const STRING: u32 = 4;
    pub const BOOL: u32 = 5;
}

pub mod series {
    pub const MEASUREMENT: u32 = 1;
    pub const TAG: u32 = 2;
    pub const TIMES: u32 = 3;
    pub const COLUMN: u32 = 4;
}

pub mod column {
    pub const NAME: u32 = 1;
    pub const DOUBLES: u32 = 2;
    pub const INTS: u32 = 3;
    pub const UINTS: u32 = 4;
    pub const STRINGS: u32 = 5;
    pub const BOOLS: u32 = 6;
    pub const ROWS: u32 = 7;
}
