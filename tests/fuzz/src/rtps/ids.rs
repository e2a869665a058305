//! The numbers by which RTPS 2.5 names submessages, their flags, and the parameters of discovery.

pub mod submessage {
    pub const PAD: u8 = 0x01;
    pub const ACKNACK: u8 = 0x06;
    pub const HEARTBEAT: u8 = 0x07;
    pub const GAP: u8 = 0x08;
    pub const INFO_TS: u8 = 0x09;
    pub const INFO_DST: u8 = 0x0e;
    pub const NACK_FRAG: u8 = 0x12;
    pub const HEARTBEAT_FRAG: u8 = 0x13;
    pub const DATA: u8 = 0x15;
    pub const DATA_FRAG: u8 = 0x16;
}

/// Every submessage has the first flag. The others are those of DATA.
pub mod flag {
    pub const LITTLE_ENDIAN: u8 = 0x01;
    pub const HAS_QOS: u8 = 0x02;
    pub const HAS_DATA: u8 = 0x04;
    pub const HAS_KEY: u8 = 0x08;
}

pub mod pid {
    pub const SENTINEL: u16 = 0x01;
    pub const LEASE_DURATION: u16 = 0x02;
    pub const TOPIC_NAME: u16 = 0x05;
    pub const TYPE_NAME: u16 = 0x07;
    pub const PROTOCOL_VERSION: u16 = 0x15;
    pub const VENDOR_ID: u16 = 0x16;
    pub const RELIABILITY: u16 = 0x1a;
    pub const LIVELINESS: u16 = 0x1b;
    pub const DURABILITY: u16 = 0x1d;
    pub const OWNERSHIP: u16 = 0x1f;
    pub const PRESENTATION: u16 = 0x21;
    pub const DEADLINE: u16 = 0x23;
    pub const DESTINATION_ORDER: u16 = 0x25;
    pub const PARTITION: u16 = 0x29;
    pub const LIFESPAN: u16 = 0x2b;
    pub const DEFAULT_UNICAST_LOCATOR: u16 = 0x31;
    pub const METATRAFFIC_UNICAST_LOCATOR: u16 = 0x32;
    pub const HISTORY: u16 = 0x40;
    pub const RESOURCE_LIMITS: u16 = 0x41;
    pub const PARTICIPANT_GUID: u16 = 0x50;
    pub const BUILTIN_ENDPOINT_SET: u16 = 0x58;
    pub const ENDPOINT_GUID: u16 = 0x5a;
    pub const ENTITY_NAME: u16 = 0x62;
    pub const KEY_HASH: u16 = 0x70;
    pub const STATUS_INFO: u16 = 0x71;
    pub const DATA_REPRESENTATION: u16 = 0x73;

    /// Whether the parameter is an address.
    pub fn is_locator(id: u16) -> bool {
        matches!(id, 0x2f..=0x33 | 0x48)
    }
}
