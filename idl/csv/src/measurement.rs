//! Tells measurements from the numbers that only come with them.

/// Names of time stamps and sequence numbers, in lower case and without separators.
const BOOKKEEPING: [&str; 20] = [
    "time",
    "timens",
    "timeus",
    "timems",
    "ts",
    "epoch",
    "unixtime",
    "stamp",
    "timestampns",
    "timestampus",
    "timestampms",
    "timestampsample",
    "seq",
    "seqno",
    "seqnum",
    "bdseq",
    "sequence",
    "sequenceid",
    "sequencenumber",
    "fcnt",
];

/// Whether a field is a time stamp or a sequence number, by its name. A detector would find every
/// later one new.
///
/// ```
/// use tidewire_csv::is_bookkeeping;
///
/// assert!(["header.stamp.nanosec", "seq", "SourceTimestamp", "meta.sequence_number"].into_iter().all(is_bookkeeping));
/// assert!(!["cycle_time", "stamping_force", "delay.sec"].into_iter().any(is_bookkeeping));
/// ```
pub fn is_bookkeeping(field: &str) -> bool {
    let field = field.to_ascii_lowercase();

    // ROS splits a time into seconds and nanoseconds. The member that holds both decides.
    let parent = [".sec", ".nanosec", ".nsec"].iter().find_map(|part| field.strip_suffix(part));
    let path = parent.unwrap_or(&field);
    let member = path.rsplit('.').next().unwrap_or_default();

    let name = member.replace(['_', '-', ' '], "");
    name.ends_with("timestamp") || BOOKKEEPING.contains(&name.as_str())
}
