//! What can be wrong with an MDF file. The messages continue a sentence about the file.

/// This is the remedy for unsupported variants of the format.
const CONVERT_HINT: &str = ": save it as MDF 4.10 first, as asammdf's `convert` does";

#[derive(Debug, thiserror::Error)]
pub enum MdfError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("its records cannot be sorted in `TMPDIR`: {0}")]
    Sorting(std::io::Error),

    #[error("it is older than MDF 4{CONVERT_HINT}")]
    OldVersion,
    #[error("it is compressed with LZ4{CONVERT_HINT}")]
    Lz4,
    #[error("it is stored by column{CONVERT_HINT}")]
    ColumnOriented,

    #[error("it is truncated: it has {file_bytes} bytes, and a part of it begins at byte {offset}")]
    Truncated { file_bytes: u64, offset: u64 },
    #[error("no block begins at byte {offset}")]
    NoBlock { offset: u64 },
    #[error("two blocks lead to the one at byte {offset}")]
    LinkedTwice { offset: u64 },
    #[error("the block at byte {offset} is not a {} block", String::from_utf8_lossy(expected))]
    WrongKind { offset: u64, expected: [u8; 2] },
    #[error("the block at byte {offset} is too short")]
    ShortBlock { offset: u64 },
    #[error("its structures are recursive at byte {offset}")]
    RecursiveStructure { offset: u64 },
    #[error("the conversion at byte {offset} is invalid")]
    InvalidConversion { offset: u64 },
    #[error("the groups at byte {offset} cannot be distinguished")]
    IndistinctGroups { offset: u64 },

    #[error("it ends at byte {offset}, within a block")]
    EndsWithinBlock { offset: u64 },
    #[error("the block at byte {offset} is incomplete")]
    IncompleteBlock { offset: u64 },
    #[error("the block at byte {offset} has no data")]
    NotData { offset: u64 },
    #[error("the compressed bytes from byte {offset} on are damaged")]
    DamagedCompression { offset: u64 },
    #[error("its data end within a record")]
    EndsWithinRecord,
    #[error("a record names group {id}, which does not exist")]
    UnknownGroup { id: u64 },
    #[error("it has {present} of its {declared} records")]
    MissingRecords { present: u64, declared: u64 },
}
