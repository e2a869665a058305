//! Converts samples of line protocol into a batch of rows for the store.
//!
//! A sample's tags and its collection point select the row's *series*, its fields fill the columns,
//! and its source time is the row's time. A sample that cannot be converted is left out, and does
//! not affect the others.
//!
//! Rows of one series and time merge, except in an *event table*. There each row has an *arrival
//! number*, which keeps it apart from the others. A writer may send that number as the last field,
//! so that a row that it sends twice is stored once.

use std::borrow::Cow;
use std::collections::HashSet;

use tidewire_bus::origin::point_of_key;
use tidewire_bus::receipts::ARRIVAL_FIELD;
use tidewire_idl::{CdrError, InstanceState, Sample};
use tidewire_store::{Batch, Kind, Store, TableName, Value};
use tidewire_table::{MAX_TAGS, SeriesRefusal, TIME};
use tidewire_types::line::{RowRef, ScalarRef, TagsError, read_tags};

use super::quoted::QuotedNumbers;

/// A batch ends when one of its tables has this many cells. Each column has a cell for each row, so
/// a few lines with a thousand fields each would take much memory among thousands of others.
const MAX_BATCH_CELLS: usize = 1 << 20;

/// The tag of a series' collection point.
const POINT_TAG: &str = "point";

/// The index of a topic, and a sample that is to become a row of that topic's table.
pub(crate) type RowSample = (usize, Sample);

/// Why a sample cannot be converted to a row.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RowError {
    #[error("its payload is not a `tidewire::line::Row`: {0}")]
    Payload(#[from] CdrError),
    #[error("its tags cannot be read: {0}")]
    Tags(#[from] TagsError),
    #[error("{0}; its writer must give it another name")]
    Name(NameError),
    #[error("{}", SeriesRefusal::TooManySeries)]
    TooManySeries,
}

/// Why a tag or field name is invalid.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum NameError {
    #[error("a tag is called `{TIME}`, as the time of each row is")]
    TimeTag,
    #[error("a field is called `{TIME}`, as the time of each row is")]
    TimeField,
    #[error("a field has no name")]
    Empty,
    #[error("two fields have the same name")]
    Duplicate,
    #[error("its table would have more than {MAX_TAGS} different tags")]
    TooManyTags,
}

/// Fills an empty batch with the first samples, and returns how many it has consumed.
///
/// `table_of` maps the index of a topic to its table. `on_error` receives the position of each
/// sample that cannot be converted.
pub(crate) fn fill_batch<'a>(
    batch: &mut Batch,
    store: &Store,
    samples: &[RowSample],
    table_of: impl Fn(usize) -> &'a TableName,
    on_error: &mut dyn FnMut(usize, RowError),
) -> usize {
    // For each table of the batch and each of its rows, this has the arrival number that the writer
    // sent.
    let mut arrivals: Vec<Vec<Option<i64>>> = Vec::new();
    let mut current_topic = None;
    let mut table_index = 0;
    let mut columns = ColumnCache::default();
    let mut quoted_numbers = None;
    let mut taken = samples.len();

    for (position, (topic, sample)) in samples.iter().enumerate() {
        if current_topic != Some(*topic) {
            current_topic = Some(*topic);
            table_index = batch.place(table_of(*topic));
            columns = ColumnCache::default();
            quoted_numbers = None;
            if arrivals.len() <= table_index {
                arrivals.resize(table_index + 1, Vec::new());
            }
        }

        // A dispose or unregister does not become a row.
        if sample.info.state != InstanceState::Alive {
            continue;
        }
        let quoted =
            quoted_numbers.get_or_insert_with(|| QuotedNumbers::new(store, table_of(*topic)));
        match add_row(batch, table_index, &mut columns, quoted, sample) {
            Ok(arrival) => arrivals[table_index].push(arrival),
            Err(error) => on_error(position, error),
        }

        let cells = arrivals[table_index].len() * batch.at(table_index).columns().len();
        if cells >= MAX_BATCH_CELLS {
            taken = position + 1;
            break;
        }
    }

    set_arrivals(batch, store, arrivals);
    taken
}

/// Numbers all rows of the tables in which any row has brought an arrival number. That makes them
/// event tables.
fn set_arrivals(batch: &mut Batch, store: &Store, arrivals_by_table: Vec<Vec<Option<i64>>>) {
    for (table_index, arrivals) in arrivals_by_table.into_iter().enumerate() {
        if arrivals.iter().any(Option::is_some) {
            let numbers = arrivals
                .into_iter()
                .map(|arrival| arrival.unwrap_or_else(|| store.reserve_arrivals(1)))
                .collect();
            batch.at(table_index).set_arrivals(numbers);
        }
    }
}

/// Adds a sample to a table of the batch. Returns the arrival number that it has brought, if any.
fn add_row(
    batch: &mut Batch,
    table_index: usize,
    columns: &mut ColumnCache,
    quoted_numbers: &mut QuotedNumbers<'_>,
    sample: &Sample,
) -> Result<Option<i64>, RowError> {
    let mut row = RowRef::decode(&sample.payload)?;
    let arrival = take_arrival(&mut row);

    let mut line_tags = read_tags(&row.tags)?;
    rename_point_tag(&mut line_tags);
    let point = point_of_key(&sample.info.point, &row.point);
    let tags: Vec<(&str, &str)> = std::iter::once((POINT_TAG, &*point))
        .chain(line_tags.iter().map(|(name, value)| (&**name, &**value)))
        .collect();

    // All checks precede the first change, so that an invalid row leaves nothing in the batch.
    if tags.iter().any(|(name, _)| *name == TIME) {
        return Err(RowError::Name(NameError::TimeTag));
    }
    let rows = batch.at(table_index);
    if !columns.begins_with(&row.fields) {
        columns.check_names(&row.fields).map_err(RowError::Name)?;
        let names = row.fields.iter().map(|(name, _)| &**name);
        rows.table().admit_fields(names).map_err(|_| RowError::TooManySeries)?;
    }
    rows.table().admit(tags.iter().copied()).map_err(|refusal| match refusal {
        SeriesRefusal::TooManyTags => RowError::Name(NameError::TooManyTags),
        SeriesRefusal::TooManySeries => RowError::TooManySeries,
    })?;

    let series = rows.series(tags.iter().copied());
    for (position, (name, scalar)) in row.fields.iter().enumerate() {
        let value = match scalar {
            ScalarRef::Number(number) => Value::Float(*number),
            ScalarRef::Integer(number) => Value::Integer(*number),
            ScalarRef::UnsignedInteger(number) => Value::Unsigned(*number),
            ScalarRef::Flag(flag) => Value::Boolean(*flag),
            ScalarRef::Text(text) => quoted_numbers.value(name, text),
        };
        let column =
            columns.find(position, name, value.kind(), |name, kind| rows.column(name, kind));
        rows.set(column, value);
    }
    rows.end(series, sample.info.source_time);
    Ok(arrival)
}

/// Removes the row's last field if that is its arrival number.
#[inline]
fn take_arrival(row: &mut RowRef<'_>) -> Option<i64> {
    let arrival = match row.fields.last() {
        Some((name, ScalarRef::Integer(number))) if name == ARRIVAL_FIELD => *number,
        _ => return None,
    };
    row.fields.pop();
    Some(arrival)
}

/// A line may have a tag `point` that is not its collection point. That tag gets as many
/// underscores as it takes to find a free name.
#[inline]
fn rename_point_tag(tags: &mut [(Cow<'_, str>, Cow<'_, str>)]) {
    let Some(position) = tags.iter().position(|(name, _)| name == POINT_TAG) else { return };
    let mut free_name = format!("{POINT_TAG}_");
    while tags.iter().any(|(name, _)| *name == free_name) {
        free_name.push('_');
    }

    let (name, _) = &mut tags[position];
    *name = free_name.into();
}

/// The columns of the previous row, by the positions of its fields. Most rows have the same fields
/// in the same order. The cached names are always valid and distinct.
#[derive(Default)]
struct ColumnCache {
    fields: Vec<CachedField>,
}

struct CachedField {
    name: String,
    kind: Kind,
    column: usize,
}

impl ColumnCache {
    fn begins_with(&self, fields: &[(Cow<'_, str>, ScalarRef<'_>)]) -> bool {
        fields.len() <= self.fields.len()
            && fields.iter().zip(&self.fields).all(|((name, _), cached)| *name == cached.name)
    }

    /// Validates the field names of a row that the cache does not begin with.
    fn check_names(&mut self, fields: &[(Cow<'_, str>, ScalarRef<'_>)]) -> Result<(), NameError> {
        let mut names = HashSet::new();
        for (name, _) in fields {
            if name.is_empty() {
                return Err(NameError::Empty);
            }
            if name == TIME {
                return Err(NameError::TimeField);
            }
            if !names.insert(&**name) {
                return Err(NameError::Duplicate);
            }
        }

        // The remaining entries of a longer row could duplicate a name of this one.
        self.fields.truncate(fields.len());
        Ok(())
    }

    /// The column of a row's field, from the cache or else from `look_up`. The fields of a row must
    /// come in order.
    fn find(
        &mut self,
        position: usize,
        name: &str,
        kind: Kind,
        look_up: impl FnOnce(&str, Kind) -> usize,
    ) -> usize {
        if let Some(cached) = self.fields.get(position)
            && cached.name == name
            && cached.kind == kind
        {
            return cached.column;
        }

        let column = look_up(name, kind);
        let field = CachedField { name: name.to_owned(), kind, column };
        match self.fields.get_mut(position) {
            Some(cached) => *cached = field,
            None => self.fields.push(field),
        }
        column
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::ControlFlow;
    use std::sync::Arc;

    use tidewire_idl::{Encoding, SampleInfo};
    use tidewire_store::ReadRequest;
    use tidewire_types::line::write_tags;

    fn sample(row: &RowRef<'_>, time: i64) -> (usize, Sample) {
        let mut payload = Vec::new();
        row.encode(Encoding::XCDR1, &mut payload);
        let info = SampleInfo {
            source_time: time,
            reception_time: time,
            writer: Default::default(),
            sequence: 1,
            key: Default::default(),
            state: Default::default(),
            point: Arc::from(""),
        };
        (0, Sample { info, payload: payload.into() })
    }

    fn row<'a>(tags: &[(&str, &str)], fields: Vec<(&'a str, ScalarRef<'a>)>) -> RowRef<'a> {
        let tags = write_tags(tags.iter().copied()).unwrap().into();
        let fields = fields.into_iter().map(|(name, value)| (name.into(), value)).collect();
        RowRef { point: "gw".into(), tags, fields }
    }

    /// What a table holds: tags, time and fields of each row.
    fn found(store: &Store, name: &TableName) -> Vec<String> {
        let view = store.tables().view(name, &(i64::MIN..=i64::MAX)).unwrap().unwrap();
        let all = view.all_series();
        let series = view.series_in(&(i64::MIN..=i64::MAX));
        let fields: Vec<usize> = (0..view.fields().len()).collect();
        let mut found = Vec::new();
        let mut take = |series: u32, piece: &tidewire_store::Piece<'_>| {
            let mut tags: Vec<_> = (all.tags().enumerate())
                .map(|(at, name)| format!("{name}={}", all.value(series, at)))
                .filter(|tag| !tag.ends_with('='))
                .collect();
            tags.sort();
            for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                let cells = piece.cells.iter().zip(view.fields());
                let cells = cells.filter_map(|(cells, field)| {
                    Some(format!("{}={:?}", field.name, (*cells)?.get(row)?))
                });
                found.push(format!("{tags:?} {time} {}", cells.collect::<Vec<_>>().join(" ")));
            }
            ControlFlow::Continue(())
        };
        view.read(&ReadRequest::new(&series, &fields), &mut take).unwrap();
        found
    }

    #[test]
    fn rows_of_one_series_and_time_become_one() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), Default::default()).unwrap();
        let name = TableName::new("cpu");
        let host = [("host", "a"), ("point", "x")];
        let samples = [
            sample(&row(&host, vec![("idle", ScalarRef::Number(1.5))]), 7),
            sample(&row(&host, vec![("up", ScalarRef::Flag(true))]), 7),
            sample(&row(&[], vec![("up", ScalarRef::Text("yes".into()))]), 7),
        ];
        let mut batch = store.batch();
        let taken =
            fill_batch(&mut batch, &store, &samples, |_| &name, &mut |_, error| panic!("{error}"));
        assert_eq!((taken, batch.len()), (3, 3));
        store.write(batch).unwrap();
        assert_eq!(
            found(&store, &name),
            [
                r#"["host=a", "point=gw", "point_=x"] 7 idle=Float(1.5) up=Boolean(true)"#,
                r#"["point=gw"] 7 up_string=Text("yes")"#,
            ]
        );
    }

    #[test]
    fn an_invalid_row_does_not_affect_the_others() {
        let dir = tempfile::tempdir().unwrap();
        let name = TableName::new("cpu");
        let store = Store::open(dir.path(), Default::default()).unwrap();
        let good = || sample(&row(&[], vec![("v", ScalarRef::Integer(1))]), 1);
        let mut cut = good();
        cut.1.payload = cut.1.payload.slice(..20);
        let tags = sample(&RowRef { tags: "host".into(), ..RowRef::default() }, 1);
        let mut gone = good();
        gone.1.info.state = InstanceState::Disposed;
        let mut batch = store.batch();
        let mut errors = Vec::new();
        let samples = [cut, good(), tags, gone];
        let mut note = |_, error: RowError| errors.push(error.to_string());
        assert_eq!(fill_batch(&mut batch, &store, &samples, |_| &name, &mut note), 4);
        assert_eq!(batch.len(), 1);
        assert!(errors[0].contains("not a `tidewire::line::Row`"), "{errors:?}");
        assert!(errors[1].contains("`host` is not a valid tag"), "{errors:?}");
    }

    #[test]
    fn invalid_names_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let name = TableName::new("cpu");
        let store = Store::open(dir.path(), Default::default()).unwrap();
        let one = |name: &'static str| (name, ScalarRef::Integer(1));
        let samples = [
            sample(&row(&[], vec![one("a"), one("b")]), 1),
            sample(&row(&[("time", "noon")], vec![one("a")]), 2),
            sample(&row(&[], vec![one("a"), one("time")]), 3),
            sample(&row(&[], vec![one("")]), 4),
            sample(&row(&[], vec![one("b")]), 5),
            sample(&row(&[], vec![one("b"), one("b")]), 6),
            sample(&row(&[], vec![one("a")]), 7),
        ];
        let mut batch = store.batch();
        let mut errors = Vec::new();
        let mut note = |at, error: RowError| errors.push((at, error.to_string()));
        assert_eq!(fill_batch(&mut batch, &store, &samples, |_| &name, &mut note), 7);
        store.write(batch).unwrap();
        let rows = ["1 a=Integer(1) b=Integer(1)", "5 b=Integer(1)", "7 a=Integer(1)"];
        assert_eq!(found(&store, &name), rows.map(|row| format!(r#"["point=gw"] {row}"#)));
        let expected = [
            (1, "a tag is called `time`"),
            (2, "a field is called `time`"),
            (3, "no name"),
            (5, "same name"),
        ];
        assert_eq!(errors.len(), expected.len(), "{errors:?}");
        for ((at, error), (index, word)) in errors.iter().zip(expected) {
            assert!(*at == index && error.contains(word), "{at}: {error}");
        }
    }

    #[test]
    fn lines_with_ever_new_fields_take_little_memory() {
        let dir = tempfile::tempdir().unwrap();
        let name = TableName::new("cpu");
        let store = Store::open(dir.path(), Default::default()).unwrap();
        let names: Vec<String> = (0..400 * 100).map(|i| format!("f{i}")).collect();
        let fields = |names: &[String]| -> Vec<(String, ScalarRef<'static>)> {
            names.iter().map(|name| (name.clone(), ScalarRef::Integer(1))).collect()
        };
        let samples: Vec<_> = (names.chunks(100))
            .map(|names| {
                let fields = fields(names);
                let fields = fields.iter().map(|(name, value)| (&**name, value.clone())).collect();
                sample(&row(&[], fields), 1)
            })
            .collect();
        let mut batch = store.batch();
        let taken =
            fill_batch(&mut batch, &store, &samples, |_| &name, &mut |_, error| panic!("{error}"));
        assert!((1..400).contains(&taken), "{taken}");
        assert!(taken * taken * 100 < 2 * MAX_BATCH_CELLS);
    }
}
