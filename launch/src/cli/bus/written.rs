//! What a program that writes says at its end.

use crate::base::output;

/// How many samples were written to a topic, and how many of them nobody read.
pub fn line(topic: &str, written: u64, unread: u64, domain: u16) -> String {
    let (topic, count) = (output::plain(topic), output::count(written));
    let samples = if written == 1 { "sample" } else { "samples" };
    format!("{topic}: {count} {samples} written{}", unread_suffix(&topic, written, unread, domain))
}

/// What to say behind the number of samples written, of those that nobody read; nothing if there are none.
pub fn unread_suffix(topic: &str, written: u64, unread: u64, domain: u16) -> String {
    let which = match unread {
        0 => return String::new(),
        1 if written == 1 => "it".to_owned(),
        _ if unread == written => "them".to_owned(),
        _ => format!("{} of them", output::count(unread)),
    };
    let then = if unread == written { "" } else { " at that time" };
    format!(", nobody read {which}: no reader for `{topic}` on domain {domain}{then}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_read_is_said() {
        assert_eq!(line("log", 2, 0, 7), "log: 2 samples written");
        assert_eq!(
            line("log", 2, 2, 7),
            "log: 2 samples written, nobody read them: no reader for `log` on domain 7"
        );
        assert_eq!(
            line("log", 1, 1, 0),
            "log: 1 sample written, nobody read it: no reader for `log` on domain 0"
        );
        assert!(
            line("log", 9, 3, 0)
                .ends_with("nobody read 3 of them: no reader for `log` on domain 0 at that time")
        );
    }
}
