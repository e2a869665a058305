//! The values of one nullable column in memory.
//!
//! [`Values`] is a vector of one [`Kind`]. [`Cells`] adds the flags that tell values from NULLs. A
//! NULL keeps a placeholder in the vector, so the index of a value is always its row.

use std::ops::Range;

/// The data type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum Kind {
    Float = 0,
    Integer = 1,
    Unsigned = 2,
    Boolean = 3,
    /// UTF-8 strings.
    Text = 4,
}

impl Kind {
    /// Decodes the number that files use for a kind.
    pub fn from_u8(number: u8) -> Option<Self> {
        [Self::Float, Self::Integer, Self::Unsigned, Self::Boolean, Self::Text]
            .into_iter()
            .find(|kind| *kind as u8 == number)
    }

    /// The name that InfluxDB uses: `float`, `integer`, `unsigned`, `boolean`, `string`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Float => "float",
            Self::Integer => "integer",
            Self::Unsigned => "unsigned",
            Self::Boolean => "boolean",
            Self::Text => "string",
        }
    }

    pub fn is_number(self) -> bool {
        matches!(self, Self::Float | Self::Integer | Self::Unsigned)
    }
}

/// A single value, which is never NULL.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'a> {
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    Boolean(bool),
    Text(&'a str),
}

impl Value<'_> {
    pub fn kind(&self) -> Kind {
        match self {
            Self::Float(_) => Kind::Float,
            Self::Integer(_) => Kind::Integer,
            Self::Unsigned(_) => Kind::Unsigned,
            Self::Boolean(_) => Kind::Boolean,
            Self::Text(_) => Kind::Text,
        }
    }
}

/// A list of strings that share one buffer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Texts {
    /// The end offset of each string.
    pub(crate) ends: Vec<u32>,
    pub(crate) text: String,
}

impl Texts {
    /// Makes strings of decoded bytes. Returns `None` unless each of them is valid UTF-8.
    pub(crate) fn from_utf8(ends: Vec<u32>, bytes: Vec<u8>) -> Option<Self> {
        let text = String::from_utf8(bytes).ok()?;
        if ends.iter().any(|end| !text.is_char_boundary(*end as usize)) {
            return None;
        }
        Some(Self { ends, text })
    }

    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub fn get(&self, row: usize) -> &str {
        &self.text[self.start(row)..self.ends[row] as usize]
    }

    /// The strings of some rows as one, and where each ends in it.
    #[doc(hidden)]
    pub fn joined(&self, rows: Range<usize>) -> (&str, impl Iterator<Item = usize>) {
        let start = self.start(rows.start);
        let text = &self.text[start..self.start(rows.end)];
        (text, self.ends[rows].iter().map(move |end| *end as usize - start))
    }

    /// The offset at which the string of a row begins.
    fn start(&self, row: usize) -> usize {
        if row == 0 { 0 } else { self.ends[row - 1] as usize }
    }

    pub(crate) fn push(&mut self, text: &str) {
        self.text.push_str(text);
        self.ends.push(self.text.len() as u32);
    }

    fn extend(&mut self, other: &Self, rows: Range<usize>) {
        let source_start = other.start(rows.start);
        let source_end =
            if rows.is_empty() { source_start } else { other.ends[rows.end - 1] as usize };
        let target_start = self.text.len();
        self.text.push_str(&other.text[source_start..source_end]);

        let source_ends = other.ends[rows].iter();
        self.ends
            .extend(source_ends.map(|end| (*end as usize - source_start + target_start) as u32));
    }

    fn truncate(&mut self, rows: usize) {
        if rows < self.ends.len() {
            self.text.truncate(self.start(rows));
            self.ends.truncate(rows);
        }
    }
}

/// Values of one kind.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "each is named after its kind")]
pub enum Values {
    Float(Vec<f64>),
    Integer(Vec<i64>),
    Unsigned(Vec<u64>),
    Boolean(Vec<bool>),
    Text(Texts),
}

/// A column's values and their validity.
#[derive(Clone, Debug, PartialEq)]
pub struct Cells {
    /// One for each row. The value of a NULL row is unspecified.
    pub values: Values,
    /// Which rows have a value; `None` if all have.
    pub valid: Option<Vec<bool>>,
}

/// Runs the same code for the vector of each kind, and other code for strings.
macro_rules! match_values {
    ($values:expr, $vector:ident => $on_vector:expr, $texts:ident => $on_texts:expr) => {
        match $values {
            Values::Float($vector) => $on_vector,
            Values::Integer($vector) => $on_vector,
            Values::Unsigned($vector) => $on_vector,
            Values::Boolean($vector) => $on_vector,
            Values::Text($texts) => $on_texts,
        }
    };
}

impl Values {
    pub fn new(kind: Kind) -> Self {
        match kind {
            Kind::Float => Self::Float(Vec::new()),
            Kind::Integer => Self::Integer(Vec::new()),
            Kind::Unsigned => Self::Unsigned(Vec::new()),
            Kind::Boolean => Self::Boolean(Vec::new()),
            Kind::Text => Self::Text(Texts::default()),
        }
    }

    pub fn kind(&self) -> Kind {
        match self {
            Self::Float(_) => Kind::Float,
            Self::Integer(_) => Kind::Integer,
            Self::Unsigned(_) => Kind::Unsigned,
            Self::Boolean(_) => Kind::Boolean,
            Self::Text(_) => Kind::Text,
        }
    }

    pub fn len(&self) -> usize {
        match_values!(self, values => values.len(), texts => texts.len())
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn get(&self, row: usize) -> Value<'_> {
        match self {
            Self::Float(values) => Value::Float(values[row]),
            Self::Integer(values) => Value::Integer(values[row]),
            Self::Unsigned(values) => Value::Unsigned(values[row]),
            Self::Boolean(values) => Value::Boolean(values[row]),
            Self::Text(texts) => Value::Text(texts.get(row)),
        }
    }

    /// The size of the values in memory.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Text(texts) => texts.text.len() + size_of::<u32>() * texts.len(),
            Self::Boolean(values) => values.len(),
            numbers => size_of::<u64>() * numbers.len(),
        }
    }

    /// Compares bit for bit. Unlike with `==`, a NaN equals itself, and 0.0 differs from -0.0.
    pub(crate) fn is_identical(&self, other: &Self) -> bool {
        let (Self::Float(ours), Self::Float(theirs)) = (self, other) else { return self == other };
        let differences = ours.iter().zip(theirs).map(|(a, b)| a.to_bits() ^ b.to_bits());
        ours.len() == theirs.len() && differences.fold(0, |differing, bits| differing | bits) == 0
    }

    /// Truncates the values, or pads them with placeholders.
    fn resize(&mut self, rows: usize) {
        match_values!(self, values => values.resize(rows, Default::default()), texts => {
            texts.truncate(rows);
            texts.ends.resize(rows, texts.text.len() as u32);
        });
    }

    fn reserve(&mut self, rows: usize) {
        match_values!(
            self,
            values => values.reserve_exact(rows),
            texts => texts.ends.reserve_exact(rows)
        );
    }

    fn extend(&mut self, other: &Self, rows: Range<usize>) {
        match (self, other) {
            (Self::Float(to), Self::Float(from)) => to.extend_from_slice(&from[rows]),
            (Self::Integer(to), Self::Integer(from)) => to.extend_from_slice(&from[rows]),
            (Self::Unsigned(to), Self::Unsigned(from)) => to.extend_from_slice(&from[rows]),
            (Self::Boolean(to), Self::Boolean(from)) => to.extend_from_slice(&from[rows]),
            (Self::Text(to), Self::Text(from)) => to.extend(from, rows),
            _ => unreachable!("a column has one kind"),
        }
    }
}

impl Cells {
    pub fn new(kind: Kind) -> Self {
        Self { values: Values::new(kind), valid: None }
    }

    pub(crate) fn with_capacity(kind: Kind, rows: usize) -> Self {
        let mut cells = Self::new(kind);
        cells.values.reserve(rows);
        cells
    }

    pub(crate) fn reserve(&mut self, rows: usize) {
        self.values.reserve(rows);
    }

    /// The row count, including NULLs.
    pub fn len(&self) -> usize {
        self.values.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn kind(&self) -> Kind {
        self.values.kind()
    }

    /// Whether a row has a value, and is not NULL.
    pub fn has(&self, row: usize) -> bool {
        self.valid.as_ref().is_none_or(|valid| valid[row])
    }

    pub fn get(&self, row: usize) -> Option<Value<'_>> {
        self.has(row).then(|| self.values.get(row))
    }

    pub fn bytes(&self) -> usize {
        self.values.bytes() + self.valid.as_ref().map_or(0, Vec::len)
    }

    /// How many of some rows are not NULL.
    pub(crate) fn value_count(&self, rows: Range<usize>) -> usize {
        match &self.valid {
            Some(valid) => count_set(&valid[rows]),
            None => rows.len(),
        }
    }

    /// Appends NULLs until there are `rows` rows.
    pub fn fill_to(&mut self, rows: usize) {
        let len = self.len();
        if len < rows {
            self.valid.get_or_insert_with(|| vec![true; len]).resize(rows, false);
            self.values.resize(rows);
        }
    }

    pub(crate) fn truncate(&mut self, rows: usize) {
        if rows < self.len() {
            self.values.resize(rows);
            if let Some(valid) = &mut self.valid {
                valid.truncate(rows);
            }
        }
    }

    /// The fast path of [`Self::put`]: appends a float or integer to a column without NULLs.
    /// Returns `false` in any other case.
    #[inline(always)]
    pub(crate) fn try_append(&mut self, row: usize, value: Value<'_>) -> bool {
        if self.valid.is_some() {
            return false;
        }
        match (&mut self.values, value) {
            (Values::Float(values), Value::Float(value)) if values.len() == row => {
                values.push(value);
            }
            (Values::Integer(values), Value::Integer(value)) if values.len() == row => {
                values.push(value);
            }
            _ => return false,
        }
        true
    }

    /// Truncates or pads the column to `row` rows, and appends a value.
    #[inline(never)]
    pub fn put(&mut self, row: usize, value: Value<'_>) {
        self.truncate(row);
        self.fill_to(row);
        self.push(value);
    }

    /// Appends a value, which must be of the column's kind.
    pub fn push(&mut self, value: Value<'_>) {
        match (&mut self.values, value) {
            (Values::Float(values), Value::Float(value)) => values.push(value),
            (Values::Integer(values), Value::Integer(value)) => values.push(value),
            (Values::Unsigned(values), Value::Unsigned(value)) => values.push(value),
            (Values::Boolean(values), Value::Boolean(value)) => values.push(value),
            (Values::Text(texts), Value::Text(value)) => texts.push(value),
            _ => unreachable!("a column has one kind"),
        }
        if let Some(valid) = &mut self.valid {
            valid.push(true);
        }
    }

    /// Appends rows of another column of the same kind.
    pub(crate) fn extend(&mut self, other: &Self, rows: Range<usize>) {
        match (&mut self.valid, &other.valid) {
            (None, None) => {}
            (Some(valid), None) => valid.resize(valid.len() + rows.len(), true),
            (valid, Some(theirs)) => {
                let theirs = &theirs[rows.clone()];
                // A column has no flags until its first NULL.
                if valid.is_some() || theirs.contains(&false) {
                    let len = self.values.len();
                    valid.get_or_insert_with(|| vec![true; len]).extend_from_slice(theirs);
                }
            }
        }
        self.values.extend(&other.values, rows);
    }

    /// The rows at these indices, in this order.
    pub fn gather(&self, order: &[u32]) -> Self {
        let rows = || order.iter().map(|row| *row as usize);
        let valid = self.valid.as_ref().map(|valid| rows().map(|row| valid[row]).collect());
        let values = match &self.values {
            Values::Float(values) => Values::Float(rows().map(|row| values[row]).collect()),
            Values::Integer(values) => Values::Integer(rows().map(|row| values[row]).collect()),
            Values::Unsigned(values) => Values::Unsigned(rows().map(|row| values[row]).collect()),
            Values::Boolean(values) => Values::Boolean(rows().map(|row| values[row]).collect()),
            Values::Text(texts) => {
                let mut gathered = Texts::default();
                for row in rows() {
                    gathered.push(texts.get(row));
                }
                Values::Text(gathered)
            }
        };
        Self { values, valid }
    }

    /// The values at these indices, none of which is NULL, and a NULL for each `None`.
    pub(crate) fn pick(&self, indices: &[Option<u32>]) -> Self {
        let has_nulls = indices.contains(&None);
        let valid = has_nulls.then(|| indices.iter().map(Option::is_some).collect());
        let values = match &self.values {
            Values::Float(values) => Values::Float(pick_or_default(values, indices)),
            Values::Integer(values) => Values::Integer(pick_or_default(values, indices)),
            Values::Unsigned(values) => Values::Unsigned(pick_or_default(values, indices)),
            Values::Boolean(values) => Values::Boolean(pick_or_default(values, indices)),
            Values::Text(texts) => {
                let mut picked = Texts::default();
                for index in indices {
                    picked.push(index.map_or("", |index| texts.get(index as usize)));
                }
                Values::Text(picked)
            }
        };
        Self { values, valid }
    }
}

/// Counts the flags that are `true`.
pub(crate) fn count_set(flags: &[bool]) -> usize {
    // Sums that fit into a byte let the compiler add many flags with one instruction.
    let count_chunk = |chunk: &[bool]| chunk.iter().map(|flag| u8::from(*flag)).sum::<u8>();
    flags.chunks(128).map(|chunk| usize::from(count_chunk(chunk))).sum()
}

fn pick_or_default<T: Copy + Default>(values: &[T], indices: &[Option<u32>]) -> Vec<T> {
    indices.iter().map(|index| index.map_or(T::default(), |index| values[index as usize])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nulls_survive_every_operation() {
        let mut a = Cells::new(Kind::Text);
        a.push(Value::Text("x"));
        a.fill_to(3);
        a.push(Value::Text("yz"));
        let read = |cells: &Cells| -> Vec<Option<String>> {
            let text = |value| match value {
                Value::Text(text) => String::from(text),
                other => panic!("{other:?}"),
            };
            (0..cells.len()).map(|row| cells.get(row).map(text)).collect()
        };
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(read(&a), [some("x"), None, None, some("yz")]);
        let mut b = a.gather(&[3, 1, 0]);
        assert_eq!(read(&b), [some("yz"), None, some("x")]);
        b.extend(&a, 2..4);
        assert_eq!(read(&b), [some("yz"), None, some("x"), None, some("yz")]);
        b.truncate(1);
        b.extend(&a, 3..4);
        assert_eq!(read(&b), [some("yz"), some("yz")]);
        let mut whole = Cells::new(Kind::Integer);
        whole.push(Value::Integer(1));
        whole.extend(&whole.clone(), 0..1);
        assert_eq!(whole.valid, None);
    }
}
