//! How a sample file names its series, so that a lost catalog can be restored.

/// The ids and names of a series, which is the samples of one topic from one collection point, as
/// the catalog had them when the file was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    /// The id of the series.
    pub id: u32,
    /// The id of the topic.
    pub topic: u32,
    /// The name of the topic.
    pub name: String,
    pub point: String,
}
