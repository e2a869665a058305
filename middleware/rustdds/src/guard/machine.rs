//! An interpreter for classic BPF, so that tests can run the socket filter without a kernel. It
//! knows only the instructions that [`Assembler`](super::assembler::Assembler) writes.

use libc::*;

use super::assembler::Instruction;
use super::program::UDP_HEADER;

// The fields of an opcode. Jumps and arithmetic have an operation; loads have a mode and a size.
const CLASS_MASK: u32 = 0x07;
const OPERATION_MASK: u32 = 0xf0;
const MODE_MASK: u32 = 0xe0;
const SIZE_MASK: u32 = 0x18;

/// Whether `program` lets a UDP datagram with this payload pass.
pub(super) fn accepts(program: &[Instruction], payload: &[u8]) -> bool {
    // The filter skips the UDP header, so any bytes will do.
    let packet = [&[0xee; UDP_HEADER as usize], payload].concat();
    BpfMachine { packet, ..BpfMachine::default() }.run(program)
}

#[derive(Default)]
struct BpfMachine {
    packet: Vec<u8>,
    accumulator: u32,
    index: u32,
    /// A slot is `None` until it is written. The kernel refuses a program that reads it before.
    slots: [Option<u32>; BPF_MEMWORDS as usize],
}

impl BpfMachine {
    fn run(&mut self, program: &[Instruction]) -> bool {
        let mut position = 0;
        loop {
            let Instruction { code, if_true, if_false, k } = program[position];
            position += 1;

            let code = u32::from(code);
            let operation = code & OPERATION_MASK;
            let operand = if code & BPF_X != 0 { self.index } else { k };
            match code & CLASS_MASK {
                BPF_RET => {
                    assert!(k == 0 || k as usize >= self.packet.len(), "keeps {k} bytes");
                    return k != 0;
                }
                BPF_JMP if operation == BPF_JA => position += k as usize,
                BPF_JMP => {
                    let skipped = if self.holds(operation, operand) { if_true } else { if_false };
                    position += usize::from(skipped);
                }
                BPF_ALU => self.accumulator = self.compute(operation, operand),
                BPF_MISC if operation == BPF_TAX => self.index = self.accumulator,
                BPF_ST => self.slots[k as usize] = Some(self.accumulator),
                class @ (BPF_LD | BPF_LDX) => {
                    // A load beyond the end drops the datagram.
                    let Some(value) = self.load(code, k) else { return false };
                    if class == BPF_LDX {
                        self.index = value;
                    } else {
                        self.accumulator = value;
                    }
                }
                _ => panic!("no such instruction: {code:#x}"),
            }
        }
    }

    fn holds(&self, condition: u32, operand: u32) -> bool {
        match condition {
            BPF_JEQ => self.accumulator == operand,
            BPF_JGE => self.accumulator >= operand,
            BPF_JSET => self.accumulator & operand != 0,
            _ => panic!("no such condition: {condition:#x}"),
        }
    }

    fn compute(&self, operation: u32, operand: u32) -> u32 {
        match operation {
            BPF_ADD => self.accumulator.wrapping_add(operand),
            BPF_AND => self.accumulator & operand,
            BPF_LSH => self.accumulator << operand,
            BPF_RSH => self.accumulator >> operand,
            BPF_MOD => self.accumulator % operand,
            _ => panic!("no such operation: {operation:#x}"),
        }
    }

    fn load(&self, code: u32, k: u32) -> Option<u32> {
        let size = if code & SIZE_MASK == BPF_B { 1 } else { 4 };
        match code & MODE_MASK {
            BPF_IMM => Some(k),
            BPF_LEN => Some(self.packet.len() as u32),
            BPF_MEM => Some(self.slots[k as usize].expect("a slot is stored before it is loaded")),
            BPF_IND => self.read_big_endian(self.index + k, size),
            _ => self.read_big_endian(k, size),
        }
    }

    fn read_big_endian(&self, offset: u32, size: usize) -> Option<u32> {
        let bytes = self.packet.get(offset as usize..)?.get(..size)?;
        Some(bytes.iter().fold(0, |value, byte| (value << 8) | u32::from(*byte)))
    }
}
