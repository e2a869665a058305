//! The sample counts that commands which write to the bus show while they run, and at their end.
//!
//! A sample is *unread* if no reader matched its writer when it was written.

use crate::base::{Report, output};

/// Prints a line for each topic of a node's final report.
pub fn print_totals(report: &Report, domain: u16) {
    for (topic, counts) in &report.topics {
        output::say(&line(topic, counts.written, counts.unread, domain));
    }
}

/// How many samples were written to a topic, and how many of them had no reader.
fn line(topic: &str, written: u64, unread: u64, domain: u16) -> String {
    let topic = output::plain(topic);
    let samples = output::number(written, "sample");
    format!("{topic}: {samples} written{}", unread_suffix(&topic, written, unread, domain))
}

/// The part of [`line`] about unread samples; empty if there are none.
pub fn unread_suffix(topic: &str, written: u64, unread: u64, domain: u16) -> String {
    if unread == 0 {
        return String::new();
    }
    let count = output::count(unread);
    let qualifier = if unread == written { "" } else { " at that time" };
    format!(", {count} unread: no reader for `{topic}` on domain {domain}{qualifier}")
}

/// The samples written to each topic, for a progress line.
pub fn by_topic(report: &Report) -> String {
    let topics = report
        .topics
        .iter()
        .map(|(name, counts)| format!("{name} {}", output::count(counts.written)));
    topics.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_samples_are_reported() {
        assert_eq!(line("log", 2, 0, 7), "log: 2 samples written");
        assert_eq!(
            line("log", 2, 2, 7),
            "log: 2 samples written, 2 unread: no reader for `log` on domain 7"
        );
        assert_eq!(
            line("log", 1, 1, 0),
            "log: 1 sample written, 1 unread: no reader for `log` on domain 0"
        );
        assert!(
            line("log", 9, 3, 0)
                .ends_with("3 unread: no reader for `log` on domain 0 at that time")
        );
    }
}
