//! The final report of a command that writes samples.

use crate::base::{Report, output};

/// How many samples were written to a topic, and how many of them had no reader.
pub fn line(topic: &str, written: u64, unread: u64, domain: u16) -> String {
    let (topic, samples) = (output::plain(topic), output::number(written, "sample"));
    format!("{topic}: {samples} written{}", unread_suffix(&topic, written, unread, domain))
}

/// The part of [`line`] about unread samples; empty if there are none.
pub fn unread_suffix(topic: &str, written: u64, unread: u64, domain: u16) -> String {
    if unread == 0 {
        return String::new();
    }
    let count = output::count(unread);
    let then = if unread == written { "" } else { " at that time" };
    format!(", {count} unread: no reader for `{topic}` on domain {domain}{then}")
}

/// The samples written to each topic, for a progress line.
pub fn by_topic(report: &Report) -> String {
    let topics =
        report.topics.iter().map(|(name, t)| format!("{name} {}", output::count(t.written)));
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
