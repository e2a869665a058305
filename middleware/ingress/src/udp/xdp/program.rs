//! The eBPF filter that runs for each packet of the interface. UDP over IPv4 for our addresses and
//! port is *redirected* to the AF_XDP socket of its queue. All else is *passed* to the kernel.
//!
//! The filter is assembled here, so that no compiler for eBPF is needed.

use std::net::Ipv4Addr;

use super::packet::{IPV4_WITHOUT_OPTIONS, PROTOCOL_UDP};

/// The most destination addresses that one filter compares.
pub const MAX_ADDRESSES: usize = 32;

/// One instruction as the kernel takes it (`struct bpf_insn`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct Instruction {
    pub code: u8,
    /// The low four bits name the destination register, and the high four the source.
    pub registers: u8,
    pub offset: i16,
    pub immediate: i32,
}

impl Instruction {
    fn bare(code: u8) -> Self {
        Self { code, registers: 0, offset: 0, immediate: 0 }
    }

    fn with_registers(code: u8, destination: u8, source: u8) -> Self {
        Self { registers: source << 4 | destination, ..Self::bare(code) }
    }

    fn with_immediate(code: u8, destination: u8, immediate: i32) -> Self {
        Self { registers: destination, immediate, ..Self::bare(code) }
    }
}

/// The opcodes. The second operand is the immediate, unless the name ends in `REGISTER`.
mod op {
    pub const LOAD_U8: u8 = 0x71;
    pub const LOAD_U16: u8 = 0x69;
    pub const LOAD_U32: u8 = 0x61;
    /// This takes the space of two instructions, each with half of the immediate.
    pub const MOVE_WIDE: u8 = 0x18;
    pub const MOVE: u8 = 0xb7;
    pub const MOVE_REGISTER: u8 = 0xbf;
    pub const ADD: u8 = 0x07;
    pub const AND: u8 = 0x57;
    pub const JUMP: u8 = 0x05;
    pub const JUMP_IF_ABOVE_REGISTER: u8 = 0x2d;
    pub const JUMP_IF_EQUAL_32: u8 = 0x16;
    pub const JUMP_IF_UNEQUAL_32: u8 = 0x56;
    pub const CALL: u8 = 0x85;
    pub const EXIT: u8 = 0x95;
}

/// The registers, by their use. A call takes its arguments in the registers from 1 on.
mod register {
    pub const RESULT: u8 = 0;
    pub const CONTEXT: u8 = 1;
    pub const PACKET: u8 = 2;
    pub const PACKET_END: u8 = 3;
    pub const SCRATCH: u8 = 4;

    pub const ARGUMENT_1: u8 = 1;
    pub const ARGUMENT_2: u8 = 2;
    pub const ARGUMENT_3: u8 = 3;
}

/// Offsets in `struct xdp_md`, the context that the kernel gives the filter.
mod context {
    pub const DATA: i16 = 0;
    pub const DATA_END: i16 = 4;
    pub const RX_QUEUE_INDEX: i16 = 16;
}

/// Offsets in a packet, from its Ethernet header on.
mod header {
    pub const ETHERTYPE: i16 = 12;
    pub const IP_VERSION: i16 = 14;
    pub const IP_FRAGMENT: i16 = 20;
    pub const IP_PROTOCOL: i16 = 23;
    pub const DESTINATION_ADDRESS: i16 = 30;
    pub const DESTINATION_PORT: i16 = 36;
    pub const END: i32 = 42;
}

const ETHERTYPE_IPV4: u16 = 0x0800;

/// The flag "more fragments" and the fragment offset. Both are zero in a whole datagram.
const FRAGMENT_BITS: u16 = 0x3fff;

/// The verdict that leaves a packet to the kernel.
const XDP_PASS: i32 = 2;

/// The number of the kernel's helper function `bpf_redirect_map`.
const REDIRECT_MAP: i32 = 51;

/// In place of a source register, this tells the kernel that the immediate is a map's descriptor.
const PSEUDO_MAP_FD: u8 = 1;

/// Assembles the filter for packets to `addresses` and `port`. `map` is the descriptor of the map
/// of sockets.
pub fn filter(addresses: &[Ipv4Addr], port: u16, map: i32) -> Vec<Instruction> {
    let mut assembler = FilterAssembler::default();
    assembler.require_whole_headers();
    assembler.require_udp_to(port);
    assembler.branch_on_destination(addresses);
    assembler.redirect(map);
    assembler.pass();
    assembler.code
}

/// Appends the parts of the filter. A packet that fails a requirement is passed.
#[derive(Default)]
struct FilterAssembler {
    code: Vec<Instruction>,
    /// The indices of the jumps to the two endings, whose places are not known yet.
    jumps_to_pass: Vec<usize>,
    jumps_to_redirect: Vec<usize>,
}

impl FilterAssembler {
    /// The kernel's verifier allows reading a packet only after such a check of its length.
    fn require_whole_headers(&mut self) {
        use register::{CONTEXT, PACKET, PACKET_END, SCRATCH};

        self.load(op::LOAD_U32, PACKET, CONTEXT, context::DATA);
        self.load(op::LOAD_U32, PACKET_END, CONTEXT, context::DATA_END);
        self.code.push(Instruction::with_registers(op::MOVE_REGISTER, SCRATCH, PACKET));
        self.code.push(Instruction::with_immediate(op::ADD, SCRATCH, header::END));
        self.jump_to_pass(Instruction::with_registers(
            op::JUMP_IF_ABOVE_REGISTER,
            SCRATCH,
            PACKET_END,
        ));
    }

    /// A load does not swap bytes, so the values to compare with are put into network order.
    fn require_udp_to(&mut self, port: u16) {
        self.load_field(op::LOAD_U16, header::ETHERTYPE);
        self.require_field(ETHERTYPE_IPV4.to_be().into());

        self.load_field(op::LOAD_U8, header::IP_VERSION);
        self.require_field(IPV4_WITHOUT_OPTIONS.into());

        self.load_field(op::LOAD_U16, header::IP_FRAGMENT);
        let mask = FRAGMENT_BITS.to_be().into();
        self.code.push(Instruction::with_immediate(op::AND, register::SCRATCH, mask));
        self.require_field(0);

        self.load_field(op::LOAD_U8, header::IP_PROTOCOL);
        self.require_field(PROTOCOL_UDP.into());

        self.load_field(op::LOAD_U16, header::DESTINATION_PORT);
        self.require_field(port.to_be().into());
    }

    fn branch_on_destination(&mut self, addresses: &[Ipv4Addr]) {
        self.load_field(op::LOAD_U32, header::DESTINATION_ADDRESS);
        for address in addresses.iter().take(MAX_ADDRESSES) {
            let bits = address.to_bits().to_be().cast_signed();
            self.jumps_to_redirect.push(self.code.len());
            self.code.push(Instruction::with_immediate(
                op::JUMP_IF_EQUAL_32,
                register::SCRATCH,
                bits,
            ));
        }
        self.jump_to_pass(Instruction::bare(op::JUMP));
    }

    /// Appends `return bpf_redirect_map(map, rx_queue_index, XDP_PASS)`. The last argument is the
    /// verdict for a queue that has no socket.
    fn redirect(&mut self, map: i32) {
        use register::{ARGUMENT_1, ARGUMENT_2, ARGUMENT_3, CONTEXT};

        point_jumps_at_end(&mut self.code, &self.jumps_to_redirect);

        // The first argument overwrites the context, so the second one is loaded before it.
        self.load(op::LOAD_U32, ARGUMENT_2, CONTEXT, context::RX_QUEUE_INDEX);
        let load_map = Instruction::with_registers(op::MOVE_WIDE, ARGUMENT_1, PSEUDO_MAP_FD);
        let upper_half = Instruction::bare(0);
        self.code.extend([Instruction { immediate: map, ..load_map }, upper_half]);
        self.code.push(Instruction::with_immediate(op::MOVE, ARGUMENT_3, XDP_PASS));

        self.code.push(Instruction { immediate: REDIRECT_MAP, ..Instruction::bare(op::CALL) });
        self.code.push(Instruction::bare(op::EXIT));
    }

    /// Appends `return XDP_PASS`.
    fn pass(&mut self) {
        point_jumps_at_end(&mut self.code, &self.jumps_to_pass);
        self.code.push(Instruction::with_immediate(op::MOVE, register::RESULT, XDP_PASS));
        self.code.push(Instruction::bare(op::EXIT));
    }

    /// Appends `destination = *(base + offset)`, with the width that `code` says.
    fn load(&mut self, code: u8, destination: u8, base: u8, offset: i16) {
        self.code
            .push(Instruction { offset, ..Instruction::with_registers(code, destination, base) });
    }

    /// Loads a field of the packet's headers into the scratch register.
    fn load_field(&mut self, code: u8, offset: i16) {
        self.load(code, register::SCRATCH, register::PACKET, offset);
    }

    /// Passes the packet unless the scratch register holds `value`.
    fn require_field(&mut self, value: i32) {
        self.jump_to_pass(Instruction::with_immediate(
            op::JUMP_IF_UNEQUAL_32,
            register::SCRATCH,
            value,
        ));
    }

    fn jump_to_pass(&mut self, jump: Instruction) {
        self.jumps_to_pass.push(self.code.len());
        self.code.push(jump);
    }
}

/// Makes the jumps at these indices lead to the instruction that is appended next.
fn point_jumps_at_end(code: &mut [Instruction], jumps: &[usize]) {
    let target = code.len();
    for &jump in jumps {
        // An offset counts from the instruction after the jump. It fits, since the filter has at
        // most 70 instructions.
        code[jump].offset = (target - jump - 1) as i16;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Interprets the filter, and returns whether it redirects the frame. The opcodes are spelled
    /// out, so that they check the constants above.
    fn takes(program: &[Instruction], frame: &[u8]) -> bool {
        let mut r = [0_u64; 11];
        let mut pc = 0;
        loop {
            let Instruction { code, registers, offset, immediate } = program[pc];
            let to = usize::from(registers & 15);
            let from = usize::from(registers >> 4);
            let jump = |yes: bool| if yes { offset as isize } else { 0 };
            let mut step = 1;
            match code {
                0x61 if from == 1 && offset == 0 => r[to] = 0,
                0x61 if from == 1 && offset == 4 => r[to] = frame.len() as u64,
                0x61 if from == 1 && offset == 16 => return true,
                0x61 | 0x69 | 0x71 => {
                    let index = r[from] as usize + offset as usize;
                    let size = match code {
                        0x61 => 4,
                        0x69 => 2,
                        _ => 1,
                    };
                    let mut bytes = [0; 8];
                    bytes[..size].copy_from_slice(&frame[index..index + size]);
                    r[to] = u64::from_le_bytes(bytes);
                }
                0xbf => r[to] = r[from],
                0x07 => r[to] = r[to].wrapping_add_signed(immediate.into()),
                0x57 => r[to] &= i64::from(immediate).cast_unsigned(),
                0x2d => step += jump(r[to] > r[from]),
                0x56 => step += jump(r[to] as u32 != immediate.cast_unsigned()),
                0x16 => step += jump(r[to] as u32 == immediate.cast_unsigned()),
                0x05 => step += jump(true),
                0xb7 => r[to] = immediate as u64,
                0x95 => return false,
                other => panic!("instruction {other:#x}"),
            }
            pc = pc.wrapping_add_signed(step);
        }
    }

    fn frame() -> Vec<u8> {
        let mut frame = vec![0; 60];
        frame[12..14].copy_from_slice(&[0x08, 0x00]);
        frame[14] = 0x45;
        frame[23] = 17;
        frame[30..34].copy_from_slice(&[10, 1, 2, 200]);
        frame[36..38].copy_from_slice(&7500_u16.to_be_bytes());
        frame
    }

    #[test]
    fn only_our_datagrams_are_taken() {
        let addresses = [Ipv4Addr::new(239, 1, 2, 3), Ipv4Addr::new(10, 1, 2, 200)];
        let program = filter(&addresses, 7500, 5);
        assert!(takes(&program, &frame()));
        let with = |index: usize, byte: u8| {
            let mut frame = frame();
            frame[index] = byte;
            takes(&program, &frame)
        };
        assert!(with(20, 0x40), "don't fragment is no fragment");
        for (index, byte, what) in [
            (12, 0x86, "not IPv4"),
            (14, 0x46, "options"),
            (20, 0x20, "more fragments"),
            (21, 1, "a later fragment"),
            (23, 6, "TCP"),
            (33, 3, "another address"),
            (37, 0, "another port"),
        ] {
            assert!(!with(index, byte), "{what}");
        }
        assert!(!takes(&program, &frame()[..41]), "too short");
        assert_eq!(filter(&addresses[..1], 7500, 5).len(), 27);
    }
}
