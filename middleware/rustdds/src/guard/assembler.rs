//! An assembler for classic BPF, the language of the kernel's socket filters.
//!
//! The BPF machine has an *accumulator*, an *index* register and a few scratch *slots*, all of 32
//! bits. Loads and arithmetic leave their result in the accumulator, and branches test it. A
//! program reads one datagram, and ends with a *verdict* on it. Jumps go forward only, so there are
//! no loops.
//!
//! Each method of [`Assembler`] for an operation appends one instruction. Jumps name [`Label`]s,
//! which become distances at the end.

use libc::{
    BPF_ABS, BPF_ADD, BPF_ALU, BPF_AND, BPF_B, BPF_IMM, BPF_IND, BPF_JA, BPF_JEQ, BPF_JGE, BPF_JMP,
    BPF_JSET, BPF_K, BPF_LD, BPF_LDX, BPF_LEN, BPF_LSH, BPF_MAXINSNS, BPF_MEM, BPF_MISC, BPF_MOD,
    BPF_RET, BPF_RSH, BPF_ST, BPF_TAX, BPF_W, BPF_X,
};

/// The position of a label that is not bound yet.
const UNBOUND: usize = usize::MAX;

/// One instruction as the kernel takes it (`struct sock_filter`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Instruction {
    pub code: u16,
    /// How many instructions a branch skips if its condition holds.
    pub if_true: u8,
    pub if_false: u8,
    /// The constant operand.
    pub k: u32,
}

/// A place in the program, set by [`Assembler::bind`]; jumps run forward only.
#[derive(Clone, Copy)]
pub(super) struct Label(usize);

/// A word of the machine's scratch memory.
#[derive(Clone, Copy)]
pub(super) struct ScratchSlot(pub u32);

/// How much of the datagram a load takes, in network byte order.
#[derive(Clone, Copy)]
pub(super) enum LoadSize {
    Byte,
    Word,
}

/// The condition that a branch tests on the accumulator.
#[derive(Clone, Copy)]
pub(super) enum Condition {
    Equals(u32),
    EqualsIndex,
    AtLeast(u32),
    HasAnyBit(u32),
}

#[derive(Clone, Copy)]
pub(super) enum Verdict {
    Accept,
    Drop,
}

/// An instruction whose labels are not resolved yet.
enum AssemblyLine {
    Plain { code: u32, k: u32 },
    Goto(Label),
    Branch { condition: Condition, if_true: Label, if_false: Label },
}

/// A program under construction.
#[derive(Default)]
pub(super) struct Assembler {
    lines: Vec<AssemblyLine>,
    /// The line each label stands before.
    labels: Vec<usize>,
}

impl Assembler {
    /// Creates labels, each of which is then placed with [`bind`](Self::bind).
    pub fn labels<const N: usize>(&mut self) -> [Label; N] {
        std::array::from_fn(|_| {
            self.labels.push(UNBOUND);
            Label(self.labels.len() - 1)
        })
    }

    /// Makes `label` lead to the next instruction.
    pub fn bind(&mut self, label: Label) {
        self.labels[label.0] = self.lines.len();
    }

    fn emit(&mut self, code: u32, k: u32) {
        self.lines.push(AssemblyLine::Plain { code, k });
    }

    /// Loads from `offset` of the datagram; beyond its end the kernel drops it.
    pub fn load(&mut self, size: LoadSize, offset: u32) {
        self.emit(BPF_LD | size.code() | BPF_ABS, offset);
    }

    /// Loads from the index plus `offset`; beyond the datagram's end the kernel drops it.
    pub fn load_indexed(&mut self, size: LoadSize, offset: u32) {
        self.emit(BPF_LD | size.code() | BPF_IND, offset);
    }

    /// Loads the datagram's length.
    pub fn load_length(&mut self) {
        self.emit(BPF_LD | BPF_W | BPF_LEN, 0);
    }

    pub fn load_constant(&mut self, value: u32) {
        self.emit(BPF_LD | BPF_IMM, value);
    }

    pub fn load_slot(&mut self, slot: ScratchSlot) {
        self.emit(BPF_LD | BPF_MEM, slot.0);
    }

    pub fn store_slot(&mut self, slot: ScratchSlot) {
        self.emit(BPF_ST, slot.0);
    }

    pub fn set_index(&mut self, value: u32) {
        self.emit(BPF_LDX | BPF_IMM, value);
    }

    /// Moves the accumulator to the index.
    pub fn move_to_index(&mut self) {
        self.emit(BPF_MISC | BPF_TAX, 0);
    }

    pub fn add_index(&mut self) {
        self.emit(BPF_ALU | BPF_ADD | BPF_X, 0);
    }

    pub fn add(&mut self, value: u32) {
        self.emit(BPF_ALU | BPF_ADD | BPF_K, value);
    }

    pub fn mask(&mut self, bits: u32) {
        self.emit(BPF_ALU | BPF_AND | BPF_K, bits);
    }

    pub fn shift_left(&mut self, bits: u32) {
        self.emit(BPF_ALU | BPF_LSH | BPF_K, bits);
    }

    pub fn shift_right(&mut self, bits: u32) {
        self.emit(BPF_ALU | BPF_RSH | BPF_K, bits);
    }

    pub fn modulo(&mut self, divisor: u32) {
        self.emit(BPF_ALU | BPF_MOD | BPF_K, divisor);
    }

    pub fn goto(&mut self, label: Label) {
        self.lines.push(AssemblyLine::Goto(label));
    }

    /// Jumps by a condition. Both labels must lie within the next 255 instructions.
    pub fn branch(&mut self, condition: Condition, if_true: Label, if_false: Label) {
        self.lines.push(AssemblyLine::Branch { condition, if_true, if_false });
    }

    pub fn verdict(&mut self, verdict: Verdict) {
        let bytes_to_keep = match verdict {
            Verdict::Accept => u32::MAX,
            Verdict::Drop => 0,
        };
        self.emit(BPF_RET | BPF_K, bytes_to_keep);
    }

    /// The program; `None` if it is longer than the kernel allows.
    ///
    /// # Panics
    /// If a label is unset or a branch is too far. That is a bug in the program, whatever its
    /// input.
    pub fn assemble(&self) -> Option<Vec<Instruction>> {
        if self.lines.len() > BPF_MAXINSNS as usize {
            return None;
        }
        let lines = self.lines.iter().enumerate();
        Some(lines.map(|(position, line)| self.encode(position, line)).collect())
    }

    fn encode(&self, position: usize, line: &AssemblyLine) -> Instruction {
        match *line {
            AssemblyLine::Plain { code, k } => Instruction::new(code, k),
            AssemblyLine::Goto(label) => {
                Instruction::new(BPF_JMP | BPF_JA, self.distance(position, label) as u32)
            }
            AssemblyLine::Branch { condition, if_true, if_false } => Instruction {
                if_true: self.branch_distance(position, if_true),
                if_false: self.branch_distance(position, if_false),
                ..condition.instruction()
            },
        }
    }

    /// How many instructions a jump at `position` skips.
    fn distance(&self, position: usize, target: Label) -> usize {
        self.labels[target.0].checked_sub(position + 1).expect("jumps run forward")
    }

    fn branch_distance(&self, position: usize, target: Label) -> u8 {
        u8::try_from(self.distance(position, target)).expect("a branch reaches its label")
    }
}

impl Instruction {
    fn new(code: u32, k: u32) -> Self {
        Self { code: code as u16, if_true: 0, if_false: 0, k }
    }
}

impl LoadSize {
    fn code(self) -> u32 {
        match self {
            Self::Byte => BPF_B,
            Self::Word => BPF_W,
        }
    }
}

impl Condition {
    /// The branch on this condition, without its targets.
    fn instruction(self) -> Instruction {
        match self {
            Self::Equals(value) => Instruction::new(BPF_JMP | BPF_JEQ | BPF_K, value),
            Self::EqualsIndex => Instruction::new(BPF_JMP | BPF_JEQ | BPF_X, 0),
            Self::AtLeast(value) => Instruction::new(BPF_JMP | BPF_JGE | BPF_K, value),
            Self::HasAnyBit(bits) => Instruction::new(BPF_JMP | BPF_JSET | BPF_K, bits),
        }
    }
}
