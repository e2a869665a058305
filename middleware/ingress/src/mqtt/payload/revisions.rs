//! Places a row among the earlier ones of its *slot* (its series and time), and finds the values
//! that it merely repeats.
//!
//! An ordinary table holds one value for each slot and field, so a row with other values gets a
//! *shift* of some nanoseconds. A row's *labels* are the texts and ids that tell where it comes
//! from. If an earlier message had the same labels, the row *revises* that one, and only adds what
//! has changed, since sums would count the rest twice. These messages all have the same time:
//!
//! | message           | shift | stored            |
//! |-------------------|-------|-------------------|
//! | `id=p kwh=5 db=1` | 0     | `id=p kwh=5 db=1` |
//! | `id=p kwh=5 db=2` | 1     | `id=p db=2`       |
//! | `id=q kwh=5 db=2` | 2     | `id=q kwh=5 db=2` |
//! | `id=p kwh=5 db=2` | 1     | `id=p db=2`       |

use std::collections::HashSet;

use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};

use super::collisions::Collisions;
use super::hashing::{RecentHashes, hash, hash_fields};
use super::turns::Turn;
use super::{Field, Fields};

/// What a row tells of where it comes from.
#[derive(Default)]
pub(super) struct RowOrigin {
    /// The hash of the labels that are known to name a device or signal, such as `id`.
    pub identity: u64,
    /// The hash of all labels that may do so.
    pub labels: u64,
    /// The indices of those labels among the fields, in ascending order.
    pub label_indices: Vec<usize>,
}

/// The fields of a JSON object itself, without the elements of its lists. They stay in one row.
#[derive(Default)]
pub(super) struct OwnRow<'a> {
    pub fields: Fields<'a>,
    /// The fields that an ordinary table has in another row. Only an event table, which keeps every
    /// row whole, gets them.
    pub repeated: Fields<'a>,
    pub origin: RowOrigin,
    pub turn: Turn,
}

/// One value of a row together with its quality: the adjacent fields `x`, `x_bad` and `x_quality`.
struct RowCell {
    /// The key of its column among the slot's rows with the same identity. It detects changes.
    identity_key: u64,
    /// The key of its column among the slot's rows with all the same labels. It detects repeats.
    labels_key: u64,
    value_hash: u64,
    field_count: usize,
    is_label: bool,
}

impl RowCell {
    /// Returns the key of this cell in one placed row.
    fn key_in_row(&self, row_key: u64, shift: u32) -> u64 {
        hash((row_key, shift, self.labels_key))
    }
}

#[derive(Clone, Copy, Default)]
struct StoredCell {
    value_hash: u64,
    shift: u32,
}

/// What the rows of recent messages have put into their slots.
#[derive(Default)]
pub(super) struct Revisions {
    /// The shift of each row, by the hash of its slot and contents.
    shifts: RecentHashes<u32>,
    /// The latest value of each column, under both keys of a [`RowCell`].
    latest: RecentHashes<StoredCell>,
    /// The cells that a row has left out, as it must again when it is resent.
    left_out: RecentHashes<()>,
    /// The slots and labels of the present message. Its rows are separate readings, and do not
    /// revise each other.
    in_message: HashSet<(u64, u64)>,
}

impl Revisions {
    pub fn begin_message(&mut self) {
        self.in_message = HashSet::new();
    }

    /// Returns the shift of a row, and moves the fields that it repeats to `row.repeated`.
    pub fn place(&mut self, slot: u64, row: &mut OwnRow<'_>, collisions: &mut Collisions) -> u32 {
        let cells = cells_of(slot, row);
        let row_key = hash((slot, hash_fields(&row.fields), row.turn.returns));
        let is_first_in_message = self.in_message.insert((slot, row.origin.labels));
        let collides = collisions.collides(slot, &row.fields);
        let is_change = cells.iter().any(|cell| self.differs_from_latest(cell));
        let must_overtake = is_change && row.turn.is_latest;

        let shift = if let Some(shift) = self.shifts.get(row_key)
            && !must_overtake
        {
            // The row is resent, and merges with itself.
            shift
        } else if !is_change && let Some(shift) = self.last_shift_of_all(&cells) {
            // The table has all its values, and the row merges with the last of them.
            let may_leave_out = true;
            self.store(row_key, shift, &cells, may_leave_out);
            shift
        } else {
            let shift = if is_change || collides { collisions.next_shift(slot) } else { 0 };
            self.store(row_key, shift, &cells, is_first_in_message);
            shift
        };

        row.repeated = self.take_left_out(&mut row.fields, &cells, row_key, shift);
        shift
    }

    fn differs_from_latest(&mut self, cell: &RowCell) -> bool {
        self.latest
            .get(cell.identity_key)
            .is_some_and(|latest| latest.value_hash != cell.value_hash)
    }

    /// Returns the shift at which the table has this value, if it is the latest for its labels.
    fn shift_of(&mut self, cell: &RowCell) -> Option<u32> {
        let stored = self.latest.get(cell.labels_key)?;
        (stored.value_hash == cell.value_hash).then_some(stored.shift)
    }

    /// Returns the highest shift among these values, if the table has them all.
    fn last_shift_of_all(&mut self, cells: &[RowCell]) -> Option<u32> {
        let mut last = 0;
        for cell in cells {
            last = last.max(self.shift_of(cell)?);
        }
        Some(last)
    }

    /// Remembers a row at its shift, and decides which of its cells are left out.
    fn store(&mut self, row_key: u64, shift: u32, cells: &[RowCell], may_leave_out: bool) {
        self.shifts.insert(row_key, shift);
        for cell in cells {
            let stored = StoredCell { value_hash: cell.value_hash, shift };
            let is_in_other_row = self.shift_of(cell).is_some_and(|other| other != shift);

            // Labels always stay, since they tell whose the other values are.
            if may_leave_out && is_in_other_row && !cell.is_label {
                self.left_out.insert(cell.key_in_row(row_key, shift), ());
                // The entry for the labels must go on pointing to the row that has the value.
                if cell.identity_key != cell.labels_key {
                    self.latest.insert(cell.identity_key, stored);
                }
            } else {
                self.latest.insert(cell.labels_key, stored);
                self.latest.insert(cell.identity_key, stored);
            }
        }
    }

    /// Removes and returns the fields of the cells that this row leaves out.
    fn take_left_out<'a>(
        &mut self,
        fields: &mut Fields<'a>,
        cells: &[RowCell],
        row_key: u64,
        shift: u32,
    ) -> Fields<'a> {
        // The cells cover the fields in order, so this gives one answer for each field.
        let mut answers = cells.iter().flat_map(|cell| {
            let is_left_out = self.left_out.contains(cell.key_in_row(row_key, shift));
            std::iter::repeat_n(is_left_out, cell.field_count)
        });
        fields.extract_if(.., |_| answers.next() == Some(true)).collect()
    }
}

fn cells_of(slot: u64, row: &OwnRow<'_>) -> Vec<RowCell> {
    let mut cells = Vec::new();
    let mut field_index = 0;
    for fields in row.fields.chunk_by(|field, next| base_name(field) == base_name(next)) {
        let column = hash((slot, base_name(&fields[0])));
        cells.push(RowCell {
            identity_key: column ^ row.origin.identity,
            labels_key: column ^ row.origin.labels,
            value_hash: hash_fields(fields),
            field_count: fields.len(),
            is_label: row.origin.label_indices.binary_search(&field_index).is_ok(),
        });
        field_index += fields.len();
    }
    cells
}

/// Returns `x` for the fields `x`, `x_bad` and `x_quality`.
fn base_name<'f>((name, _): &'f Field<'_>) -> &'f str {
    name.strip_suffix(QUALITY_SUFFIX).or(name.strip_suffix(BAD_SUFFIX)).unwrap_or(name)
}
