//! Places a row among the earlier ones of its series and time, and finds the values that it merely repeats.

use std::collections::HashSet;

use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};

use super::collisions::{Collisions, RecentHashes, hash, hash_fields};
use super::turns::Turn;
use super::{Field, Fields};

/// What a row tells of where it comes from.
#[derive(Default)]
pub(super) struct Origin {
    /// The hash of the labels that are known to name a device or signal.
    pub identity: u64,
    /// The hash of all labels that may do so.
    pub labels: u64,
    /// The indices of those labels among the fields, in ascending order.
    pub label_indices: Vec<usize>,
}

/// The fields of an object that stay in one row.
#[derive(Default)]
pub(super) struct OwnRow<'a> {
    pub fields: Fields<'a>,
    /// An event needs these too, but an ordinary table has them in another row.
    pub repeated: Fields<'a>,
    pub origin: Origin,
    pub turn: Turn,
}

/// A value together with its quality.
struct Cell {
    /// The key of its column, among the rows with its identity.
    of_identity: u64,
    /// The key of its column, among the rows with all its labels.
    of_labels: u64,
    value: u64,
    field_count: usize,
    is_label: bool,
}

#[derive(Clone, Copy, Default)]
struct Stored {
    value: u64,
    shift: u32,
}

#[derive(Default)]
pub(super) struct Revisions {
    /// The shift of each row.
    shifts: RecentHashes<u32>,
    latest: RecentHashes<Stored>,
    /// The cells that a row has left out, as it must again when it is resent.
    left_out: RecentHashes<()>,
    /// The slots and labels of the present message. Its rows are separate readings, and do not revise each other.
    in_message: HashSet<(u64, u64)>,
}

impl Revisions {
    pub fn begin_message(&mut self) {
        self.in_message = HashSet::new();
    }

    /// Returns the shift of a row, and sets its repeated fields aside.
    pub fn place(&mut self, slot: u64, row: &mut OwnRow<'_>, collisions: &mut Collisions) -> u32 {
        let cells = cells(slot, row);
        let key = hash((slot, hash_fields(&row.fields), row.turn.returns));
        let may_revise = self.in_message.insert((slot, row.origin.labels));
        let is_taken = collisions.is_taken(slot, &row.fields);
        let is_change = cells.iter().any(|cell| {
            self.latest.get(cell.of_identity).is_some_and(|latest| latest.value != cell.value)
        });
        let shift = match self.shifts.get(key) {
            Some(shift) if !(is_change && row.turn.is_latest) => shift,
            _ => {
                let unchanged = if is_change { None } else { self.shift_of_all(&cells) };
                let shift = match unchanged {
                    Some(shift) => shift,
                    None if is_change || is_taken => collisions.next_rank(slot),
                    None => 0,
                };
                self.store(key, shift, &cells, may_revise || unchanged.is_some());
                shift
            }
        };
        let mut are_left_out = cells.iter().flat_map(|cell| {
            let is_left_out = self.left_out.get(hash((key, shift, cell.of_labels))).is_some();
            std::iter::repeat_n(is_left_out, cell.field_count)
        });
        row.repeated = row.fields.extract_if(.., |_| are_left_out.next() == Some(true)).collect();
        shift
    }

    /// Where the table has this value as the latest for its labels.
    fn shift_of(&mut self, cell: &Cell) -> Option<u32> {
        let stored = self.latest.get(cell.of_labels)?;
        (stored.value == cell.value).then_some(stored.shift)
    }

    /// The last row with one of these values, if the table has them all.
    fn shift_of_all(&mut self, cells: &[Cell]) -> Option<u32> {
        cells.iter().try_fold(0, |last, cell| Some(self.shift_of(cell)?.max(last)))
    }

    fn store(&mut self, key: u64, shift: u32, cells: &[Cell], may_revise: bool) {
        self.shifts.insert(key, shift);
        for cell in cells {
            let is_elsewhere = self.shift_of(cell).is_some_and(|stored| stored != shift);
            if may_revise && is_elsewhere && !cell.is_label {
                self.left_out.insert(hash((key, shift, cell.of_labels)), ());
                if cell.of_identity == cell.of_labels {
                    continue;
                }
            } else {
                self.latest.insert(cell.of_labels, Stored { value: cell.value, shift });
            }
            self.latest.insert(cell.of_identity, Stored { value: cell.value, shift });
        }
    }
}

fn cells(slot: u64, row: &OwnRow<'_>) -> Vec<Cell> {
    let mut cells = Vec::new();
    let mut index = 0;
    for fields in row.fields.chunk_by(|one, next| signal_of(one) == signal_of(next)) {
        let column = hash((slot, signal_of(&fields[0])));
        cells.push(Cell {
            of_identity: column ^ row.origin.identity,
            of_labels: column ^ row.origin.labels,
            value: hash_fields(fields),
            field_count: fields.len(),
            is_label: row.origin.label_indices.binary_search(&index).is_ok(),
        });
        index += fields.len();
    }
    cells
}

fn signal_of<'f>((name, _): &'f Field<'_>) -> &'f str {
    name.strip_suffix(QUALITY_SUFFIX).or(name.strip_suffix(BAD_SUFFIX)).unwrap_or(name)
}
