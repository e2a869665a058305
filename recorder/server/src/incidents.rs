//! Finds incidents, and stores their reviews, for `/api/v1/incidents`.
//!
//! An *incident* is a stretch of anomalies at one collection point (a machine, robot or gateway). A
//! detector publishes a new sample whenever it changes, so its last sample is its current state.
//!
//! A *review* is an operator's verdict and note. It is a row of the table [`REVIEWS`], so it needs
//! no detector. It counts until the samples of its incident change their verdict or note. A sample
//! that merely repeats the old ones is no newer review.

use std::collections::HashMap;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value as Json;
use tidewire_query::ReadScope;
use tidewire_store::store::now_ns;
use tidewire_store::{DATABASE, Kind, POLICY, Store, TableName, Value};

use crate::api_error::ApiError;
use crate::bus::{INCIDENTS, Review};
use crate::context::ServerContext;
use crate::query_execution::quote_text;

/// The row table of reviews. Tokens need write access to this name.
pub const REVIEWS: &str = "incident_review";

/// A topic or table of that name without these columns holds something else.
const REQUIRED_COLUMNS: [&str; 5] = ["id", "ongoing", "start_ns", "end_ns", "verdict"];

/// The current state of an incident. Times are in µs since the Unix epoch.
#[derive(Clone, Debug, Serialize)]
pub struct Incident {
    pub id: String,
    pub point: String,
    kind: String,
    ongoing: bool,
    from: i64,
    to: i64,
    /// The highest anomaly score. The threshold is 1.
    score: Option<f64>,
    fields: Vec<IncidentField>,
    /// The name of the field that moved first.
    first: String,
    /// The id of the most similar earlier incident, or empty.
    similar: String,
    similarity: f64,
    pub verdict: String,
    pub note: String,
    /// When the verdict was last set, or 0 if that is not known.
    #[serde(skip)]
    reviewed_ns: i64,
}

/// An anomalous field, with its share in the incident.
#[derive(Clone, Debug, Serialize)]
struct IncidentField {
    topic: String,
    name: String,
    share: f64,
    from: i64,
}

/// Which incidents to find. Times are in µs.
#[derive(Clone, Copy, Debug, Default)]
pub struct IncidentFilter<'a> {
    pub from: Option<i64>,
    pub to: Option<i64>,
    pub id: Option<&'a str>,
    pub limit: usize,
}

#[derive(Default)]
pub struct FoundIncidents {
    pub incidents: Vec<Incident>,
    /// The filter's limit has cut off further ones.
    pub has_more: bool,
}

/// Where the incidents and their reviews are.
struct IncidentTables {
    /// The incidents are samples of a topic, and not rows that a client has written to a table.
    is_topic: bool,
    has_notes: bool,
    /// The quoted SQL name of the reviews, if there are any. It differs from [`REVIEWS`] if a topic
    /// has that name.
    reviews: Option<String>,
    /// The GUIDs of the present writers of incidents, or `None` if this process is on no bus.
    writers: Option<Vec<String>>,
}

impl IncidentTables {
    /// `None` if there are no incidents. It blocks.
    fn find(context: &ServerContext) -> Result<Option<Self>, ApiError> {
        let scope = ReadScope::only([INCIDENTS, REVIEWS].map(String::from));
        let (schemas, _) = context.engine.schema(&scope)?;
        let Some(incidents) = schemas.iter().find(|schema| schema.name == INCIDENTS) else {
            return Ok(None);
        };
        let has_column = |name: &str| {
            incidents.tags.iter().any(|tag| tag == name)
                || incidents.fields.iter().any(|field| field.name == name)
        };
        if !REQUIRED_COLUMNS.into_iter().all(has_column) {
            return Ok(None);
        }

        let reviews =
            schemas.iter().find(|schema| schema.table == Some(reviews_table(&context.store)));
        Ok(Some(Self {
            is_topic: incidents.table.is_none(),
            has_notes: has_column("note"),
            reviews: reviews.map(|schema| tidewire_text::quote_identifier(&schema.name)),
            writers: context.embedding.bus.as_ref().map(|bus| bus.writers(INCIDENTS)),
        }))
    }

    /// SQL for the order of an incident's samples.
    fn order(&self, direction: &str) -> String {
        if self.is_topic {
            format!("time {direction}, _sequence_number {direction}")
        } else {
            format!("time {direction}")
        }
    }

    /// SQL for whether an incident's last sample may be followed by others.
    fn can_continue(&self, store: &Store) -> String {
        if !self.is_topic {
            // Any client may write the next row.
            return "ongoing".to_owned();
        }
        match &self.writers {
            // This process is on no bus, but other members of its cluster may record.
            None if store.is_replicated() => "ongoing".to_owned(),
            Some(writers) if !writers.is_empty() => {
                format!("ongoing AND _writer IN ({})", sql_list(writers))
            }
            _ => "false".to_owned(),
        }
    }

    /// SQL for the last sample of each incident that passes a filter. It selects one row beyond the
    /// limit, which shows that there are more.
    fn last_samples_sql(&self, store: &Store, filter: IncidentFilter<'_>) -> String {
        let is_open = self.can_continue(store);
        let newest_first = self.order("DESC");
        let where_id =
            filter.id.map(|id| format!("WHERE id = {}", quote_text(id))).unwrap_or_default();
        let from_ns = filter.from.map_or(-i64::MAX, |us| us.saturating_mul(1000).max(-i64::MAX));
        let to_ns = filter.to.map_or(i64::MAX, last_nanosecond);
        let limit = filter.limit + 1;
        format!(
            "SELECT * FROM (SELECT *, ({is_open}) AS is_open, \
             row_number() OVER (PARTITION BY id ORDER BY {newest_first}) AS newest \
             FROM {INCIDENTS} {where_id}) \
             WHERE newest = 1 AND start_ns <= {to_ns} AND (is_open OR end_ns >= {from_ns}) \
             ORDER BY start_ns DESC, id LIMIT {limit}"
        )
    }

    /// SQL for the time `ns` at which the samples of each incident last changed their verdict or
    /// note.
    fn last_changes_sql(&self, ids: &str) -> String {
        let note = if self.has_notes { "coalesce(note, '')" } else { "''" };
        let review = format!("concat(verdict, ' ', {note})");
        let oldest_first = self.order("ASC");
        format!(
            "SELECT id, max(ns) AS ns \
             FROM (SELECT id, CAST(time AS BIGINT) AS ns, {review} AS review, \
             lag({review}) OVER (PARTITION BY id ORDER BY {oldest_first}) AS earlier \
             FROM {INCIDENTS} WHERE id IN ({ids})) \
             WHERE review <> earlier GROUP BY id"
        )
    }
}

fn sql_list<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    texts.into_iter().map(|text| quote_text(text)).collect::<Vec<_>>().join(", ")
}

fn reviews_table(store: &Store) -> TableName {
    default_table(store, REVIEWS)
}

/// The table that SQL finds under this name.
pub fn default_table(store: &Store, name: &str) -> TableName {
    let catalog = store.catalog();
    let policy = catalog.databases.get(DATABASE).map_or(POLICY, |database| &database.default);
    TableName::of(DATABASE, policy, name)
}

/// Finds the incidents with the latest starts. The caller must have checked the client's access.
pub async fn find(
    context: &Arc<ServerContext>,
    filter: IncidentFilter<'_>,
) -> Result<FoundIncidents, ApiError> {
    let permit = context.admit_query().await?;
    context.publish_writes().await?;
    let job_context = context.clone();
    let tables = permit.run_blocking(move || IncidentTables::find(&job_context)).await??;
    let Some(tables) = tables else { return Ok(FoundIncidents::default()) };

    let sql = tables.last_samples_sql(&context.store, filter);
    let rows = context.query_objects(&sql, &ReadScope::all()).await?;
    let mut incidents: Vec<_> = rows.iter().take(filter.limit).map(Incident::from_row).collect();
    apply_reviews(context, &tables, &mut incidents).await?;
    Ok(FoundIncidents { incidents, has_more: rows.len() > filter.limit })
}

/// The snapshots that were taken at an incident's site while it lasted.
pub async fn snapshots(
    context: &Arc<ServerContext>,
    incident: &Incident,
) -> Result<Vec<Json>, ApiError> {
    let from = incident.from.saturating_mul(1000);
    let to = if incident.ongoing { i64::MAX } else { last_nanosecond(incident.to) };
    let job_context = context.clone();
    let point = incident.point.clone();
    let find = move || match &job_context.embedding.snapshots {
        Some(find) => find(&point, from..=to),
        None => Ok(Vec::new()),
    };
    Ok(context.admit_query().await?.run_blocking(find).await??)
}

/// Gives each incident its latest stored review, unless its samples have a newer one.
async fn apply_reviews(
    context: &ServerContext,
    tables: &IncidentTables,
    incidents: &mut [Incident],
) -> Result<(), ApiError> {
    if incidents.is_empty() {
        return Ok(());
    }
    let scope = ReadScope::all();
    let ids = sql_list(incidents.iter().map(|incident| &incident.id));

    // A single incident may be about to get a review, which must be newer than those of its
    // samples.
    if tables.reviews.is_some() || incidents.len() == 1 {
        let rows = context.query_objects(&tables.last_changes_sql(&ids), &scope).await?;
        let changes = last_row_by_id(&rows);
        for incident in incidents.iter_mut() {
            incident.reviewed_ns = changes.get(&incident.id).map_or(0, |row| integer(&row["ns"]));
        }
    }

    let Some(reviews) = &tables.reviews else { return Ok(()) };
    let sql = format!(
        "SELECT *, CAST(time AS BIGINT) AS ns FROM {reviews} WHERE id IN ({ids}) ORDER BY time"
    );
    let rows = context.query_objects(&sql, &scope).await?;
    let latest_reviews = last_row_by_id(&rows);
    for incident in incidents {
        let Some(review) = latest_reviews.get(&incident.id) else { continue };
        let reviewed_ns = integer(&review["ns"]);
        if reviewed_ns > incident.reviewed_ns {
            incident.verdict = text(&review["verdict"]);
            incident.note = text(&review["note"]);
            incident.reviewed_ns = reviewed_ns;
        }
    }
    Ok(())
}

fn last_row_by_id(rows: &[Json]) -> HashMap<String, &Json> {
    rows.iter().map(|row| (text(&row["id"]), row)).collect()
}

impl Incident {
    fn from_row(row: &Json) -> Self {
        Self {
            id: text(&row["id"]),
            point: text(&row["point"]),
            kind: text(&row["kind"]),
            ongoing: row["is_open"] == true,
            from: micros(&row["start_ns"]),
            to: micros(&row["end_ns"]),
            score: row["score"].as_f64(),
            fields: parse_fields(&row["fields"]),
            first: text(&row["first"]),
            similar: text(&row["similar"]),
            similarity: row["similarity"].as_f64().unwrap_or_default(),
            verdict: row["verdict"].as_str().unwrap_or("unreviewed").to_lowercase(),
            note: text(&row["note"]),
            reviewed_ns: 0,
        }
    }

    /// Applies a review, and returns when that is on disk. An empty note keeps the incident's.
    pub fn review(&mut self, review: &Review, store: &Store) -> Result<(), ApiError> {
        review.verdict.name().clone_into(&mut self.verdict);
        if !review.note.is_empty() {
            self.note.clone_from(&review.note);
        }
        // The detector's clock may be ahead, and the review must still be the newer one.
        self.reviewed_ns = now_ns().max(self.reviewed_ns.saturating_add(1));

        let mut batch = store.routed_batch();
        // This exempts the batch from the rules that other writes pass through.
        batch.release();
        let rows = batch.rows(&reviews_table(store));
        for (name, text) in [("verdict", &self.verdict), ("note", &self.note)] {
            let column = rows.column(name, Kind::Text);
            rows.set(column, Value::Text(text));
        }
        let tags = [("id", &*self.id), ("point", &*self.point)];
        let series = rows.series(tags.into_iter().filter(|(_, value)| !value.is_empty()));
        rows.end(series, self.reviewed_ns);
        Ok(store.wait(store.write(batch)?)?)
    }
}

/// Reads the column `fields`, which is an array or the JSON text of one.
fn parse_fields(column: &Json) -> Vec<IncidentField> {
    let parsed = column.as_str().and_then(|text| serde_json::from_str::<Json>(text).ok());
    let Some(items) = parsed.as_ref().unwrap_or(column).as_array() else { return Vec::new() };
    let fields = items.iter().map(|item| IncidentField {
        topic: text(&item["topic"]),
        name: text(&item["name"]),
        share: item["share"].as_f64().unwrap_or_default(),
        from: micros(&item["start_ns"]),
    });
    fields.collect()
}

fn text(value: &Json) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn integer(value: &Json) -> i64 {
    value.as_i64().or(value.as_f64().map(|float| float as i64)).unwrap_or_default()
}

fn micros(ns: &Json) -> i64 {
    integer(ns).div_euclid(1000)
}

/// The last nanosecond of a microsecond, for the inclusive end of a range.
fn last_nanosecond(us: i64) -> i64 {
    us.saturating_mul(1000).saturating_add(999)
}
