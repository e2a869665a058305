//! Batches samples of line protocol into rows of tables.

use std::borrow::Cow;
use std::collections::HashSet;
use std::time::{Duration, Instant};

use tidewire_bus::TopicInfo;
use tidewire_bus::origin::point_of_key;
use tidewire_bus::receipts::ARRIVAL_FIELD;
use tidewire_idl::{CdrError, InstanceState, Sample, TypeSupport};
use tidewire_store::{Batch, Kind, Store, StoreError, TableName, Value};
use tidewire_table::{MAX_TAGS, TIME};
use tidewire_types::line::{Field, Row, RowRef, ScalarRef, TagsError, read_tags};

const MAX_BATCH_DELAY: Duration = Duration::from_millis(50);

/// A batch is written at once when it reaches either size.
const MAX_BATCH_SAMPLES: usize = 8192;
const MAX_BATCH_BYTES: usize = 4 << 20;

/// Per table. Each column has a cell for each row, so a few lines with a thousand fields each would take much memory
/// among thousands of others.
const MAX_BATCH_CELLS: usize = 1 << 20;

/// The tag of a series' collection point.
const POINT_TAG: &str = "point";

/// Samples waiting to be written as one batch, each with the index of its topic.
#[derive(Default)]
pub(crate) struct RowBuffer {
    samples: Vec<(usize, Sample)>,
    bytes: usize,
    since: Option<Instant>,
}

impl RowBuffer {
    pub fn add(&mut self, topic: usize, sample: &Sample) {
        self.since.get_or_insert_with(Instant::now);
        self.bytes += sample.payload.len();
        self.samples.push((topic, sample.clone()));
    }

    /// The time until the batch is due; `None` if it is empty.
    pub fn time_left(&self) -> Option<Duration> {
        let full = self.samples.len() >= MAX_BATCH_SAMPLES || self.bytes >= MAX_BATCH_BYTES;
        let left = |since: Instant| MAX_BATCH_DELAY.saturating_sub(since.elapsed());
        self.since.map(|since| if full { Duration::ZERO } else { left(since) })
    }

    pub fn take(&mut self) -> Vec<(usize, Sample)> {
        std::mem::take(self).samples
    }
}

/// Why a sample cannot be converted to a row.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RowError {
    #[error("its payload is not a `tidewire::line::Row`: {0}")]
    Payload(#[from] CdrError),
    #[error("its tags cannot be read: {0}")]
    Tags(#[from] TagsError),
    #[error("{0}; its writer must give it another name")]
    Name(NameError),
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
    Twice,
    #[error("its table would have more than {MAX_TAGS} different tags")]
    Tags,
}

/// Writes rows that have not come over the bus, each with the index of its table, and returns once they are durable. The result
/// has the reason for each row that can never be stored.
///
/// # Errors
/// The store takes no rows now. It may have taken some of them.
#[doc(hidden)]
pub fn store_rows(
    store: &Store,
    tables: &[TableName],
    mut samples: &[(usize, Sample)],
) -> Result<Vec<String>, StoreError> {
    let mut problems = Vec::new();
    while !samples.is_empty() {
        let mut batch = store.batch();
        let taken = fill(&mut batch, store, samples, |table| &tables[table], &mut |at, error| {
            problems
                .push(format!("a row of `{}` is not stored: {error}", tables[samples[at].0].name));
        });
        let count = batch.len();
        match store.write(batch) {
            Err(error @ StoreError::TooLarge { .. }) => {
                problems.extend(vec![error.to_string(); count])
            }
            written => store.wait(written?)?,
        }
        samples = &samples[taken..];
    }
    Ok(problems)
}

/// Converts a prefix of the samples into an empty batch, and returns its length. `on_error` receives the index of each
/// that cannot be converted. `table` maps a topic to its table.
pub(crate) fn fill<'a>(
    batch: &mut Batch,
    store: &Store,
    samples: &[(usize, Sample)],
    table: impl Fn(usize) -> &'a TableName,
    on_error: &mut dyn FnMut(usize, RowError),
) -> usize {
    let mut last = None;
    // By the table's index in the batch: the arrival number that each row has brought.
    let mut rows: Vec<Vec<Option<i64>>> = Vec::new();
    let mut taken = samples.len();
    let mut columns = ColumnCache::default();
    for (at, (topic, sample)) in samples.iter().enumerate() {
        if last.is_none_or(|(last, _)| last != *topic) {
            last = Some((*topic, batch.place(table(*topic))));
            columns = ColumnCache::default();
        }
        let index = last.map_or(0, |(_, index)| index);
        rows.resize(rows.len().max(index + 1), Vec::new());
        // A dispose or unregister does not become a row.
        if sample.info.state != InstanceState::Alive {
            continue;
        }
        match put(batch, index, &mut columns, sample) {
            Ok(arrival) => rows[index].push(arrival),
            Err(error) => on_error(at, error),
        }
        if rows[index].len() * batch.at(index).columns().len() >= MAX_BATCH_CELLS {
            taken = at + 1;
            break;
        }
    }
    for (index, arrivals) in rows.into_iter().enumerate() {
        if arrivals.iter().any(Option::is_some) {
            let number = |own: Option<i64>| own.unwrap_or_else(|| store.reserve_arrivals(1));
            batch.at(index).set_arrivals(arrivals.into_iter().map(number).collect());
        }
    }
    taken
}

/// Returns the row's own arrival number, which makes its table an event table.
fn put(
    batch: &mut Batch,
    index: usize,
    columns: &mut ColumnCache,
    sample: &Sample,
) -> Result<Option<i64>, RowError> {
    let mut row = RowRef::decode(&sample.payload)?;
    let arrival = match row.fields.last() {
        Some((name, ScalarRef::Integer(number))) if name == ARRIVAL_FIELD => Some(*number),
        _ => None,
    };
    row.fields.pop_if(|_| arrival.is_some());
    let mut tags = read_tags(&row.tags)?;
    // A line may have a tag of this name that is not its collection point.
    if let Some(taken) = tags.iter().position(|(name, _)| name == POINT_TAG) {
        let mut free = format!("{POINT_TAG}_");
        while tags.iter().any(|(name, _)| *name == free) {
            free.push('_');
        }
        tags[taken].0 = free.into();
    }
    let point = point_of_key(&sample.info.point, &row.point);
    let tags: Vec<(&str, &str)> = std::iter::once((POINT_TAG, &*point))
        .chain(tags.iter().map(|(name, value)| (&**name, &**value)))
        .collect();
    if tags.iter().any(|(name, _)| *name == TIME) {
        return Err(RowError::Name(NameError::TimeTag));
    }
    columns.check(&row.fields).map_err(RowError::Name)?;
    let rows = batch.at(index);
    if !rows.table().takes(tags.iter().map(|(name, _)| *name)) {
        return Err(RowError::Name(NameError::Tags));
    }
    let series = rows.series(tags.iter().copied());
    for (at, (name, value)) in row.fields.iter().enumerate() {
        let value = match value {
            ScalarRef::Number(v) => Value::Float(*v),
            ScalarRef::Integer(v) => Value::Integer(*v),
            ScalarRef::UnsignedInteger(v) => Value::Unsigned(*v),
            ScalarRef::Flag(v) => Value::Boolean(*v),
            ScalarRef::Text(v) => Value::Text(v),
        };
        let column = columns.find(at, name, value.kind(), |name, kind| rows.column(name, kind));
        rows.set(column, value);
    }
    rows.end(series, sample.info.source_time);
    Ok(arrival)
}

/// The columns of the previous row. Most rows have the same fields in the same order.
#[derive(Default)]
struct ColumnCache(Vec<(String, Kind, usize)>);

impl ColumnCache {
    /// Validates a row's field names, unless the previous row had the same.
    fn check(&mut self, fields: &[(Cow<'_, str>, ScalarRef<'_>)]) -> Result<(), NameError> {
        let is_known = fields.len() <= self.0.len()
            && fields.iter().zip(&self.0).all(|((name, _), (known, ..))| name == known);
        if is_known {
            return Ok(());
        }
        let mut names = HashSet::new();
        for (name, _) in fields {
            match &**name {
                "" => return Err(NameError::Empty),
                TIME => return Err(NameError::TimeField),
                name if !names.insert(name) => return Err(NameError::Twice),
                _ => {}
            }
        }
        // The remaining entries of a longer row could duplicate a name of this one.
        self.0.truncate(fields.len());
        Ok(())
    }

    fn find(
        &mut self,
        at: usize,
        name: &str,
        kind: Kind,
        look: impl FnOnce(&str, Kind) -> usize,
    ) -> usize {
        match self.0.get(at) {
            Some((known, of, column)) if known == name && *of == kind => return *column,
            _ => {}
        }
        let found = (name.to_owned(), kind, look(name, kind));
        let column = found.2;
        match self.0.get_mut(at) {
            Some(known) => *known = found,
            None => self.0.push(found),
        }
        column
    }
}

/// Removes writers that publish the same rows again as single fields, for other readers.
pub(crate) fn remove_duplicate_writers(topic: &mut TopicInfo) {
    let of_rows = topic.writers.iter().filter(|writer| writer.type_name == Row::TYPE_NAME);
    let copied: HashSet<[u8; 12]> = of_rows.map(|writer| writer.guid.prefix()).collect();
    if copied.is_empty() {
        return;
    }
    let is_copy =
        |type_name: &str, prefix| type_name == Field::TYPE_NAME && copied.contains(&prefix);
    topic.writers.retain(|writer| !is_copy(&writer.type_name, writer.guid.prefix()));
    if let Some(first) = topic.writers.first() {
        topic.type_name.clone_from(&first.type_name);
        topic.keyed = first.guid.is_keyed();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::ControlFlow;
    use std::sync::Arc;

    use tidewire_idl::{Encoding, SampleInfo};
    use tidewire_store::Want;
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
        let (series, fields) =
            (view.series_in(&(i64::MIN..=i64::MAX)), (0..view.fields().len()).collect::<Vec<_>>());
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
        view.read(&Want::new(&series, &fields), &mut take).unwrap();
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
            fill(&mut batch, &store, &samples, |_| &name, &mut |_, error| panic!("{error}"));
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
        let (dir, name) = (tempfile::tempdir().unwrap(), TableName::new("cpu"));
        let store = Store::open(dir.path(), Default::default()).unwrap();
        let good = || sample(&row(&[], vec![("v", ScalarRef::Integer(1))]), 1);
        let mut cut = good();
        cut.1.payload = cut.1.payload.slice(..20);
        let tags = sample(&RowRef { tags: "host".into(), ..RowRef::default() }, 1);
        let mut gone = good();
        gone.1.info.state = InstanceState::Disposed;
        let (mut batch, mut errors) = (store.batch(), Vec::new());
        let samples = [cut, good(), tags, gone];
        let mut note = |_, error: RowError| errors.push(error.to_string());
        assert_eq!(fill(&mut batch, &store, &samples, |_| &name, &mut note), 4);
        assert_eq!(batch.len(), 1);
        assert!(errors[0].contains("not a `tidewire::line::Row`"), "{errors:?}");
        assert!(errors[1].contains("`host` is not a valid tag"), "{errors:?}");
    }

    #[test]
    fn invalid_names_are_reported() {
        let (dir, name) = (tempfile::tempdir().unwrap(), TableName::new("cpu"));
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
        let (mut batch, mut errors) = (store.batch(), Vec::new());
        let mut note = |at, error: RowError| errors.push((at, error.to_string()));
        assert_eq!(fill(&mut batch, &store, &samples, |_| &name, &mut note), 7);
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
        let (dir, name) = (tempfile::tempdir().unwrap(), TableName::new("cpu"));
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
            fill(&mut batch, &store, &samples, |_| &name, &mut |_, error| panic!("{error}"));
        assert!((1..400).contains(&taken), "{taken}");
        assert!(taken * taken * 100 < 2 * MAX_BATCH_CELLS);
    }
}
