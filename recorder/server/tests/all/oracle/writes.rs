//! Applies the steps that add rows: as JSON requests, as samples of a topic, or as imported files.
//!
//! Rows whose effect the model cannot predict are left out. The public functions return the
//! earliest time that they have changed, or [`NO_CHANGE`].

use serde_json::{Map, Value as Json, json};
use tidewire_files::rows;
use tidewire_idl::{Guid, Sample, SampleInfo};

use super::events::EVENTS;
use super::script::{FIELDS, Fields, Key, TABLES, TOPIC};
use super::world::{World, error_text};

pub const NO_CHANGE: i64 = i64::MAX;

fn earliest_time(rows: &[(Key, Fields)]) -> i64 {
    rows.iter().map(|(key, _)| key.time).min().unwrap_or(NO_CHANGE)
}

/// Returns the name and the value of each field that is set.
fn named_values(fields: Fields) -> impl Iterator<Item = (&'static str, f64)> {
    FIELDS.into_iter().zip(fields).filter_map(|(name, value)| Some((name, value?)))
}

fn json_point(&(Key { table, series, time }, values): &(Key, Fields)) -> Json {
    let mut fields = Map::new();
    for (name, value) in named_values(values) {
        let number = if value.fract() == 0.0 { json!(value as i64) } else { json!(value) };
        fields.insert(name.to_owned(), number);
    }
    let tags = json!({"host": series.to_string()});
    json!({"measurement": TABLES[table], "tags": tags, "fields": fields, "timestamp": time})
}

fn line_protocol(Key { table, series, time }: Key, fields: Fields) -> String {
    let name = TABLES[table].replace(' ', "\\ ").replace(',', "\\,");
    let fields: Vec<_> =
        named_values(fields).map(|(name, value)| format!("{name}={value}")).collect();
    format!("{name},host={series} {} {time}\n", fields.join(","))
}

impl World {
    pub fn write_rows(
        &mut self,
        node_index: usize,
        rows: Vec<(Key, Fields)>,
    ) -> Result<i64, String> {
        let mut taken = Vec::new();
        for (key, fields) in rows {
            if self.model.is_write_defined(&key, &fields) {
                self.model.write(key, fields);
                taken.push((key, fields));
            }
        }
        self.send_rows(node_index, &taken)?;
        Ok(earliest_time(&taken))
    }

    fn send_rows(&mut self, node_index: usize, rows: &[(Key, Fields)]) -> Result<(), String> {
        if rows.first().is_some_and(|(key, _)| key.table == TOPIC) {
            return rows
                .iter()
                .try_for_each(|(key, fields)| self.capture(node_index, *key, *fields));
        }

        // The rows go in one request if there are groups to divide it among.
        let rows_per_request = if self.started_groups > 1 { usize::MAX } else { 1 };
        for rows in rows.chunks(rows_per_request) {
            let points = Json::from_iter(rows.iter().map(json_point)).to_string();
            self.nodes[node_index].post("/ingest?precision=ns", "application/json", &points)?;
        }
        Ok(())
    }

    /// Records a row as a sample whose size is `x`.
    fn capture(
        &mut self,
        node_index: usize,
        Key { series, time, .. }: Key,
        [x, _]: Fields,
    ) -> Result<(), String> {
        self.sequence += 1;
        let info = SampleInfo {
            source_time: time,
            reception_time: time,
            writer: Guid([1; 16]),
            sequence: self.sequence,
            key: Default::default(),
            state: Default::default(),
            point: series.to_string().into(),
        };
        let sample = Sample { info, payload: vec![0; x.unwrap_or_default() as usize].into() };

        // Each group receives it from the bus.
        self.groups()
            .try_for_each(|group| group[node_index % group.len()].capture(&sample))
            .map_err(error_text)
    }

    /// Imports rows of a table into the only recorder.
    pub fn import_rows(&mut self, mut rows: Vec<(Key, Fields)>) -> Result<i64, String> {
        // The model checks each row against the rows before the file.
        rows.sort_by_key(|(key, _)| *key);
        rows.dedup_by_key(|(key, _)| *key);
        rows.retain(|(key, fields)| self.model.is_write_defined(key, fields));
        if rows.is_empty() {
            return Ok(NO_CHANGE);
        }

        let mut lines = String::new();
        for &(key, fields) in &rows {
            self.model.write(key, fields);
            lines += &line_protocol(key, fields);
        }
        let path = self.root.path().join("history.lp");
        std::fs::write(&path, lines).map_err(error_text)?;

        let options = rows::Options { replace: true, ..Default::default() };
        let store = &self.nodes[0].store;
        rows::import(&path, store, &options, None, &mut |_| {}).map_err(error_text)?;
        store.sync().map_err(error_text)?;
        Ok(earliest_time(&rows))
    }

    /// Adds the events that go with these rows to the event table, by an import or by a request.
    pub fn write_events(
        &mut self,
        node_index: usize,
        rows: &[(Key, Fields)],
        is_file: bool,
    ) -> Result<i64, String> {
        let keys = rows.iter().map(|(key, _)| *key).filter(|key| key.table != TOPIC);
        let Some(csv) = self.events.add(keys.clone(), self.model.horizon) else {
            return Ok(NO_CHANGE);
        };

        if is_file {
            self.import_events_twice(&csv)?;
        } else {
            let path = format!(
                "/ingest?measurement={EVENTS}&tags=host&time-format=ns&exact=p&events=true"
            );
            self.nodes[node_index].post(&path, "text/csv", &csv)?;
        }
        Ok(keys.map(|key| key.time).min().unwrap_or(NO_CHANGE))
    }

    /// The model gets the events once, so the second import must add nothing.
    fn import_events_twice(&self, csv: &str) -> Result<(), String> {
        let path = self.root.path().join(format!("{EVENTS}.csv"));
        std::fs::write(&path, csv).map_err(error_text)?;

        let mut settings = rows::Settings::default();
        settings.exact = vec!["p".into()];
        settings.options.tags = vec!["host".into()];
        settings.options.reading.time_format = "ns".into();
        let store = &self.nodes[0].store;
        let messages = &Default::default();
        let access = &Default::default();
        let space = &tidewire_files::TempSpace::new(self.root.path().into());
        let job = tidewire_files::Job { store, rows: &settings, messages, access, space };

        for _ in 0..2 {
            let report = tidewire_files::import_all(&path, &job, None, &mut |_, _| {});
            report
                .require_data(&path, |count, what| format!("{count} {what}"))
                .map_err(error_text)?;
        }
        store.sync().map_err(error_text)?;
        Ok(())
    }
}
