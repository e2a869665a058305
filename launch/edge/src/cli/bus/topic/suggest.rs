//! Messages for a topic that was not found: the topics that exist instead, and the nearest name.

use tidewire_bus::{Participant, TopicInfo};
use tidewire_text::suggest::{distance, nearest};

/// A message lists at most this many topics, the most similar ones.
const MAX_LISTED_TOPICS: usize = 12;

/// The message for a topic without a writer, with suggestions.
pub fn no_writer(participant: &Participant, name: &str) -> String {
    format!(
        "no writer for topic `{name}` in domain {}; {}",
        participant.domain(),
        written_topics(&participant.topics(), name)
    )
}

/// The topics that have writers, and the closest name.
pub fn written_topics(topics: &[TopicInfo], name: &str) -> String {
    let written = topics.iter().filter(|topic| !topic.writers.is_empty());
    suggest(written.map(|topic| topic.name.as_str()).collect(), name, "written")
}

/// The topics that other participants read, and the closest name.
pub fn read_topics(participant: &Participant, name: &str) -> String {
    let topics = participant.topics();
    let read = topics.iter().filter(|topic| topic.readers.iter().any(|reader| !reader.own));
    suggest(read.map(|topic| topic.name.as_str()).collect(), name, "read")
}

fn suggest(mut names: Vec<&str>, name: &str, verb: &str) -> String {
    if names.is_empty() {
        return format!("no topic is {verb} there at all: is `--domain` right?");
    }
    names.sort_by_key(|other| distance(name, other));
    let nearest = nearest(name, names.iter().copied());
    let nearest = nearest.map(|near| format!("did you mean `{near}`? ")).unwrap_or_default();
    names.truncate(MAX_LISTED_TOPICS);
    names.sort_unstable();
    format!("{nearest}{verb} are: {}", names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_are_counted() {
        assert_eq!(distance("vibration", "vibraton"), 1);
        assert_eq!(distance("", "abc"), 3);
        assert_eq!(distance("same", "same"), 0);
    }
}
