//! RTPS datagrams sent to a real participant.

mod known;
mod message;
mod subject;

use std::sync::OnceLock;

use crate::input::Input;
use crate::random::Dice;
use subject::Subject;

/// After valid and malformed messages from fake participants, the participant still receives from real ones.
pub fn run(data: &[u8]) {
    static SUBJECT: OnceLock<Subject> = OnceLock::new();
    let subject = SUBJECT.get_or_init(Subject::new);
    let mut input = Input::new(data);
    for _ in 0..1 + input.below(4) {
        let datagram = message::datagram(&mut input, &subject.target());
        if !known::known(&datagram) {
            subject.inject(&datagram);
        }
        if !input.more() {
            break;
        }
    }
    subject.still_receives();
}

pub fn seeds() -> Vec<Vec<u8>> {
    crate::cdr::seeds()
}
