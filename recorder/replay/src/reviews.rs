//! The reviews of incidents, which a server stores beside the recorded data.

/// Tells whether a table holds reviews. A review has the time at which a person wrote it, perhaps
/// months after the data, so it does not count towards the time range of a recording.
pub fn is_review_table(database: &str, table: &str) -> bool {
    database == tidewire_table::DATABASE && table == "incident_review"
}
