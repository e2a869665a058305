//! Fuzzes RustDDS with datagrams of RTPS, the wire protocol of DDS. They go to a real participant,
//! which lives as long as the process.

mod ids;
mod known;
mod message;
mod subject;

use std::sync::OnceLock;

use crate::input::Input;
use crate::random::Dice;
use subject::Subject;

/// After valid and malformed messages from fake participants, the participant still receives from
/// real ones.
pub fn run(data: &[u8]) {
    static SUBJECT: OnceLock<Subject> = OnceLock::new();
    let subject = SUBJECT.get_or_init(Subject::new);
    let mut input = Input::new(data);
    for _ in 0..1 + input.below(4) {
        let datagram = message::datagram(&mut input, &subject.addressee());
        if !known::triggers_known_fault(&datagram) {
            subject.inject(&datagram);
        }
        if !input.more() {
            break;
        }
    }
    subject.still_receives();
}
