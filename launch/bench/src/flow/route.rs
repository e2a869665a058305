//! The ways that a sample can take.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Samples go from the writer to the reader, without Tidewire: the baseline.
    Direct,
    /// Samples go from the writer into a recording.
    Record,
    /// Samples go from that recording to the reader.
    Replay,
    /// Samples go from the writer through two bridges to a reader in another domain.
    Bridge(BridgeLog),
}

/// Where the bridges keep their log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BridgeLog {
    Memory,
    Disk,
}

impl Route {
    pub const ALL: [Self; 5] = [
        Self::Direct,
        Self::Record,
        Self::Replay,
        Self::Bridge(BridgeLog::Memory),
        Self::Bridge(BridgeLog::Disk),
    ];

    /// The routes that begin at a running writer.
    pub const LIVE: [Self; 4] = [
        Self::Direct,
        Self::Record,
        Self::Bridge(BridgeLog::Memory),
        Self::Bridge(BridgeLog::Disk),
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Record => "record",
            Self::Replay => "replay",
            Self::Bridge(BridgeLog::Memory) => "bridge in memory",
            Self::Bridge(BridgeLog::Disk) => "bridge on disk",
        }
    }
}
