//! Generates the socket filter: a BPF program that walks the submessages of an RTPS message (RTPS
//! 2.5, 9.4) as RustDDS does, and drops the datagram if one of them is dangerous.
//!
//! Classic BPF has no loops, so the code for one submessage is repeated a fixed number of times,
//! the *depth*. Throughout, the index register has the offset of the current submessage. Loads are
//! big-endian, and one beyond the end of the datagram drops it.
//!
//! The functions here run when the filter is built. Their comments say what the emitted code does.

use std::collections::BTreeSet;

use tidewire_transport::Prefix;

use super::assembler::{Assembler, Condition, Instruction, Label, LoadSize, ScratchSlot, Verdict};
use crate::submessage::{DATA_FRAG, HEARTBEAT, INFO_SRC, INFO_TS, NACK_FRAG, PAD};

/// A socket filter on UDP sees the datagram with its header.
pub(super) const UDP_HEADER: u32 = 8;
const PROTOCOL_OFFSET: u32 = UDP_HEADER;
const RTPS: u32 = u32::from_be_bytes(*b"RTPS");
/// The sender's GUID prefix follows the protocol (4 bytes), its version (2) and the vendor (2).
const SENDER_OFFSET: u32 = UDP_HEADER + 8;
const FIRST_SUBMESSAGE_OFFSET: u32 = SENDER_OFFSET + size_of::<Prefix>() as u32;

// A submessage begins with kind (1 byte), flags (1) and length of what follows (2), one big-endian
// word to this machine.
const SUBMESSAGE_HEADER: u32 = 4;
const KIND_SHIFT: u32 = 24;
/// Flag 0: numbers of this submessage are little-endian.
const LITTLE_ENDIAN: u32 = 1 << 16;
const LENGTH_MASK: u32 = 0xffff;

/// `sampleSize` of a DATA_FRAG: after its header extraFlags (2), octetsToInlineQos (2), readerId
/// (4), writerId (4), writerSN (8), fragmentStartingNum (4), fragmentsInSubmessage (2),
/// fragmentSize (2).
const SAMPLE_SIZE_OFFSET: u32 = SUBMESSAGE_HEADER + 28;
/// Samples whose size has this or more in its most significant byte are refused: 256 MiB.
const OVERSIZED_HIGH_BYTE: u32 = 0x10;

/// First of the fragments a NACK_FRAG asks for: after its header readerId (4), writerId (4),
/// writerSN (8).
const FIRST_REQUESTED_OFFSET: u32 = SUBMESSAGE_HEADER + 16;
/// Fragment numbers from this one on are rejected, as is 0. RustDDS keeps a bit for each earlier
/// fragment, and no sample that it sends has that many.
const FRAGMENT_NUMBER_LIMIT: u32 = 1 << 24;

/// `lastSN` of a HEARTBEAT: after its header readerId (4), writerId (4), firstSN (8). RustDDS
/// counts up to it, and at the maximum (0x7fffffff, 0xffffffff) loops for ever or panics.
const LAST_SEQUENCE_OFFSET: u32 = SUBMESSAGE_HEADER + 16;

/// A branch reaches no more than 255 instructions. So the instructions that accept and drop are
/// repeated after this many submessages.
const SUBMESSAGES_PER_GROUP: usize = 4;
/// For the same reason, a long jump follows the comparisons with this many senders.
const SENDERS_PER_GROUP: usize = 40;

/// Whether fragments may come: 1 if the message's sender is known, else 0.
const KNOWN_SLOT: ScratchSlot = ScratchSlot(0);
/// The first word of the submessage at the index.
const HEADER_SLOT: ScratchSlot = ScratchSlot(1);
/// The sender's GUID prefix.
const SENDER_SLOTS: [ScratchSlot; 3] = [ScratchSlot(2), ScratchSlot(3), ScratchSlot(4)];
/// The first fragment that a NACK_FRAG requests, as it stands in the message.
const REQUESTED_SLOT: ScratchSlot = ScratchSlot(5);

/// The labels of the nearest instructions that end the program.
#[derive(Clone, Copy)]
struct Exits {
    accept: Label,
    drop: Label,
}

impl Exits {
    fn new(asm: &mut Assembler) -> Self {
        let [accept, drop] = asm.labels();
        Self { accept, drop }
    }
}

/// Builds a filter that checks `depth` submessages. It accepts fragments only from `senders`
/// (`None`: from all), and drops samples of 256 MiB or more, impossible NACK_FRAGs and HEARTBEATs
/// with the maximum sequence number. Returns `None` if it is too long for the kernel.
///
/// Later submessages are accepted from `senders`: RustDDS packs over a thousand small samples into
/// a datagram, and classic BPF has no loops.
pub(super) fn build_filter(
    senders: Option<&BTreeSet<Prefix>>,
    depth: usize,
) -> Option<Vec<Instruction>> {
    let mut asm = Assembler::default();
    require_rtps(&mut asm);
    match senders {
        Some(senders) => recognise_sender(&mut asm, senders),
        None => set_sender_known(&mut asm, true),
    }

    asm.set_index(FIRST_SUBMESSAGE_OFFSET);
    let mut exits = Exits::new(&mut asm);
    for remaining in (0..depth).rev() {
        let [has_length] = asm.labels();
        check_submessage(&mut asm, senders.is_some(), exits);
        load_body_length(&mut asm, exits.accept, has_length);

        if remaining % SUBMESSAGES_PER_GROUP == 0 {
            // The group's exits stand here, and the walk jumps over them.
            asm.goto(has_length);
            asm.bind(exits.accept);
            asm.verdict(Verdict::Accept);
            asm.bind(exits.drop);
            asm.verdict(Verdict::Drop);
            exits = Exits::new(&mut asm);
        }

        asm.bind(has_length);
        skip_submessage(&mut asm);
    }

    judge_unchecked_rest(&mut asm, exits);
    asm.assemble()
}

fn require_rtps(asm: &mut Assembler) {
    let [is_rtps, not_rtps] = asm.labels();
    asm.load(LoadSize::Word, PROTOCOL_OFFSET);
    asm.branch(Condition::Equals(RTPS), is_rtps, not_rtps);
    asm.bind(not_rtps);
    asm.verdict(Verdict::Drop);
    asm.bind(is_rtps);
}

fn set_sender_known(asm: &mut Assembler, is_known: bool) {
    asm.load_constant(is_known.into());
    asm.store_slot(KNOWN_SLOT);
}

/// Sets [`KNOWN_SLOT`] by comparing the message's sender with each of `senders`.
fn recognise_sender(asm: &mut Assembler, senders: &BTreeSet<Prefix>) {
    let [known, end] = asm.labels();
    for (slot, offset) in SENDER_SLOTS.into_iter().zip((SENDER_OFFSET..).step_by(size_of::<u32>()))
    {
        asm.load(LoadSize::Word, offset);
        asm.store_slot(slot);
    }

    let senders: Vec<_> = senders.iter().collect();
    for group in senders.chunks(SENDERS_PER_GROUP) {
        let [found, next_group] = asm.labels();
        for prefix in group {
            jump_if_sender_is(asm, prefix, found);
        }
        asm.goto(next_group);
        asm.bind(found);
        asm.goto(known);
        asm.bind(next_group);
    }

    set_sender_known(asm, false);
    asm.goto(end);

    asm.bind(known);
    set_sender_known(asm, true);
    asm.bind(end);
}

/// Compares the sender with `prefix` word by word, and falls through if they differ.
fn jump_if_sender_is(asm: &mut Assembler, prefix: &Prefix, found: Label) {
    let [differs] = asm.labels();
    let (words, _) = prefix.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let [next_word] = asm.labels();
        let if_equal = if index + 1 == words.len() { found } else { next_word };
        asm.load_slot(SENDER_SLOTS[index]);
        asm.branch(Condition::Equals(u32::from_be_bytes(*word)), if_equal, differs);
        asm.bind(next_word);
    }
    asm.bind(differs);
}

/// Jumps to `target` if the condition holds, and else goes on with the next instruction.
fn jump_if(asm: &mut Assembler, condition: Condition, target: Label) {
    let [otherwise] = asm.labels();
    asm.branch(condition, target, otherwise);
    asm.bind(otherwise);
}

fn jump_if_at_end(asm: &mut Assembler, target: Label) {
    asm.load_length();
    jump_if(asm, Condition::EqualsIndex, target);
}

/// Checks the current submessage by its kind, and falls through if it is harmless. Sets
/// [`HEADER_SLOT`].
fn check_submessage(asm: &mut Assembler, checks_senders: bool, exits: Exits) {
    let [data_frag, nack_frag, heartbeat, info_src, harmless] = asm.labels();
    jump_if_at_end(asm, exits.accept);

    asm.load_indexed(LoadSize::Word, 0);
    asm.store_slot(HEADER_SLOT);
    asm.shift_right(KIND_SHIFT);
    jump_if(asm, Condition::Equals(DATA_FRAG.into()), data_frag);
    jump_if(asm, Condition::Equals(NACK_FRAG.into()), nack_frag);
    jump_if(asm, Condition::Equals(HEARTBEAT.into()), heartbeat);
    if checks_senders {
        asm.branch(Condition::Equals(INFO_SRC.into()), info_src, harmless);
    } else {
        asm.goto(harmless);
    }

    asm.bind(data_frag);
    check_data_frag(asm, exits.drop, harmless);

    asm.bind(nack_frag);
    check_nack_frag(asm, exits.drop, harmless);

    asm.bind(heartbeat);
    check_heartbeat(asm, exits.drop, harmless);

    asm.bind(info_src);
    if checks_senders {
        // INFO_SRC names another sender for what follows, which an attacker could forge.
        set_sender_known(asm, false);
    }
    asm.bind(harmless);
}

/// Drops a fragment of an unknown sender, or of an oversized sample.
fn check_data_frag(asm: &mut Assembler, drop: Label, harmless: Label) {
    let [little_endian, big_endian, compare] = asm.labels();
    asm.load_slot(KNOWN_SLOT);
    jump_if(asm, Condition::Equals(0), drop);

    // Only the most significant byte of the size is loaded, so no bytes need swapping.
    asm.load_slot(HEADER_SLOT);
    asm.branch(Condition::HasAnyBit(LITTLE_ENDIAN), little_endian, big_endian);
    asm.bind(big_endian);
    asm.load_indexed(LoadSize::Byte, SAMPLE_SIZE_OFFSET);
    asm.goto(compare);
    asm.bind(little_endian);
    asm.load_indexed(LoadSize::Byte, SAMPLE_SIZE_OFFSET + 3);
    asm.bind(compare);
    asm.branch(Condition::AtLeast(OVERSIZED_HIGH_BYTE), drop, harmless);
}

/// Drops a request for fragment 0, on which RustDDS panics, or for an impossibly late fragment.
fn check_nack_frag(asm: &mut Assembler, drop: Label, harmless: Label) {
    let [little_endian, big_endian] = asm.labels();
    // The number is kept in a slot, since the kernel makes ten instructions of each such load.
    asm.load_indexed(LoadSize::Word, FIRST_REQUESTED_OFFSET);
    jump_if(asm, Condition::Equals(0), drop);
    asm.store_slot(REQUESTED_SLOT);

    asm.load_slot(HEADER_SLOT);
    asm.branch(Condition::HasAnyBit(LITTLE_ENDIAN), little_endian, big_endian);
    asm.bind(big_endian);
    asm.load_slot(REQUESTED_SLOT);
    asm.branch(Condition::AtLeast(FRAGMENT_NUMBER_LIMIT), drop, harmless);
    asm.bind(little_endian);
    asm.load_slot(REQUESTED_SLOT);
    // The number was loaded with its bytes swapped, so the mask is swapped, too.
    let too_high_bits = !(FRAGMENT_NUMBER_LIMIT - 1);
    asm.branch(Condition::HasAnyBit(too_high_bits.swap_bytes()), drop, harmless);
}

/// Drops a HEARTBEAT whose last sequence number has all bits set in its low half, and any in its
/// high half.
///
/// That test finds the maximum in either byte order. Its price is that it also drops an honest
/// HEARTBEAT once in every 2^32 samples.
fn check_heartbeat(asm: &mut Assembler, drop: Label, harmless: Label) {
    let [check_high_half] = asm.labels();
    asm.load_indexed(LoadSize::Word, LAST_SEQUENCE_OFFSET + 4);
    asm.branch(Condition::Equals(u32::MAX), check_high_half, harmless);
    asm.bind(check_high_half);
    asm.load_indexed(LoadSize::Word, LAST_SEQUENCE_OFFSET);
    asm.branch(Condition::Equals(0), harmless, drop);
}

/// Loads the length of the submessage's body, and jumps to `has_length` or falls through. If the
/// submessage extends to the end of the message, it jumps to `is_last` instead.
fn load_body_length(asm: &mut Assembler, is_last: Label, has_length: Label) {
    let [zero, nonzero, little_endian, big_endian, empty] = asm.labels();
    asm.load_slot(HEADER_SLOT);
    asm.branch(Condition::HasAnyBit(LENGTH_MASK), nonzero, zero);

    asm.bind(nonzero);
    asm.branch(Condition::HasAnyBit(LITTLE_ENDIAN), little_endian, big_endian);
    asm.bind(big_endian);
    asm.mask(LENGTH_MASK);
    asm.goto(has_length);

    asm.bind(little_endian);
    // This swaps the two bytes: 2^16 is 1 modulo 2^16 - 1, so what is shifted out comes in below.
    // (0xffff becomes 0, but no datagram is that long.)
    asm.mask(LENGTH_MASK);
    asm.shift_left(8);
    asm.modulo(LENGTH_MASK);
    asm.goto(has_length);

    // Length 0 means "up to the end of the message", except for submessages that may be empty.
    asm.bind(zero);
    asm.shift_right(KIND_SHIFT);
    jump_if(asm, Condition::Equals(PAD.into()), empty);
    asm.branch(Condition::Equals(INFO_TS.into()), empty, is_last);
    asm.bind(empty);
    asm.load_constant(0);
}

/// Moves the index to the next submessage. The accumulator has the length of this one's body.
fn skip_submessage(asm: &mut Assembler) {
    asm.add_index();
    asm.add(SUBMESSAGE_HEADER);
    asm.move_to_index();
}

/// Ends the program at its depth. Only a known sender may have further submessages.
fn judge_unchecked_rest(asm: &mut Assembler, exits: Exits) {
    jump_if_at_end(asm, exits.accept);
    asm.load_slot(KNOWN_SLOT);
    asm.branch(Condition::Equals(0), exits.drop, exits.accept);

    asm.bind(exits.drop);
    asm.verdict(Verdict::Drop);
    asm.bind(exits.accept);
    asm.verdict(Verdict::Accept);
}
