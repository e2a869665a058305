//! The current state of incidents: the last sample of each, and the reviews that this server has stored.
//!
//! A review is a row of the table [`REVIEWS`], so it needs no detector. It counts until the samples of its incident change their verdict
//! or note. A sample that merely repeats the old ones is no newer review.

use std::collections::HashMap;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value as Json;
use tidewire_query::ReadScope;
use tidewire_store::store::now_ns;
use tidewire_store::{DATABASE, Kind, POLICY, Store, TableName, Value};

use crate::bus::{INCIDENTS, Review};
use crate::response::ApiError;
use crate::routes::Shared;
use crate::running_queries::quote_text;

/// The row table of reviews. Tokens need write access to this name.
pub const REVIEWS: &str = "incident_review";

/// A topic or table of that name without these columns holds something else.
const REQUIRED_COLUMNS: [&str; 5] = ["id", "ongoing", "start_ns", "end_ns", "verdict"];

/// Times are in µs since the Unix epoch.
#[derive(Clone, Debug, Serialize)]
pub struct Incident {
    pub id: String,
    pub point: String,
    kind: String,
    ongoing: bool,
    from: i64,
    to: i64,
    score: Option<f64>,
    fields: Vec<Field>,
    first: String,
    similar: String,
    similarity: f64,
    pub verdict: String,
    pub note: String,
    /// When its verdict was last set, as far as is known, in ns.
    #[serde(skip)]
    reviewed: i64,
}

#[derive(Clone, Debug, Serialize)]
struct Field {
    topic: String,
    name: String,
    share: f64,
    from: i64,
}

/// Which incidents to find. Times are in µs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Filter<'a> {
    pub from: Option<i64>,
    pub to: Option<i64>,
    pub id: Option<&'a str>,
    pub limit: usize,
}

/// Where the incidents and their reviews are.
struct Tables {
    is_topic: bool,
    has_notes: bool,
    /// The SQL name of the reviews, which is longer if a topic has theirs.
    reviews: Option<String>,
    /// The writers of incidents; `None` if this process is on no bus.
    writers: Option<Vec<String>>,
}

impl Tables {
    /// `None` if there are no incidents. It blocks.
    fn find(shared: &Shared) -> Result<Option<Self>, ApiError> {
        let own = ReadScope::only([INCIDENTS, REVIEWS].map(String::from));
        let (all, _) = shared.engine.schema(&own)?;
        let Some(incidents) = all.iter().find(|it| it.name == INCIDENTS) else { return Ok(None) };
        let columns = || incidents.tags.iter().chain(incidents.fields.iter().map(|it| &it.name));
        let has = |name: &str| columns().any(|it| it == name);
        let reviews = all.iter().find(|it| it.table == Some(reviews_table(&shared.store)));
        Ok(REQUIRED_COLUMNS.into_iter().all(has).then(|| Self {
            is_topic: incidents.table.is_none(),
            has_notes: has("note"),
            reviews: reviews.map(|it| tidewire_text::quote_identifier(&it.name)),
            writers: shared.embedding.bus.as_ref().map(|bus| bus.writers(INCIDENTS)),
        }))
    }

    /// SQL for the order of an incident's samples.
    fn order(&self, direction: &str) -> String {
        match self.is_topic {
            true => format!("time {direction}, _sequence_number {direction}"),
            false => format!("time {direction}"),
        }
    }

    /// SQL for whether an incident's last sample may be followed by others.
    fn can_continue(&self, store: &Store) -> String {
        match &self.writers {
            // Any client may write the next row.
            _ if !self.is_topic => "ongoing".to_owned(),
            // Other members of its cluster may record.
            None if store.is_replicated() => "ongoing".to_owned(),
            Some(all) if !all.is_empty() => format!("ongoing AND _writer IN ({})", list(all)),
            _ => "false".to_owned(),
        }
    }
}

fn list<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    texts.into_iter().map(|it| quote_text(it)).collect::<Vec<_>>().join(", ")
}

fn reviews_table(store: &Store) -> TableName {
    let catalog = store.catalog();
    let policy = catalog.databases.get(DATABASE).map_or(POLICY, |it| &it.default);
    TableName::of(DATABASE, policy, REVIEWS)
}

/// The incidents with the latest starts, and whether there are more. The caller has checked the access.
pub async fn find(
    shared: &Arc<Shared>,
    filter: Filter<'_>,
) -> Result<(Vec<Incident>, bool), ApiError> {
    let permit = shared.admit_query().await?;
    shared.publish_writes().await?;
    let here = shared.clone();
    let tables = permit.work(move || Tables::find(&here)).await??;
    let Some(tables) = tables else { return Ok((Vec::new(), false)) };
    let only = filter.id.map(|id| format!("WHERE id = {}", quote_text(id))).unwrap_or_default();
    let from = filter.from.map(|us| us.saturating_mul(1000).max(-i64::MAX));
    let to = filter.to.map(|us| us.saturating_mul(1000).saturating_add(999));
    let sql = format!(
        "SELECT * FROM (SELECT *, ({}) AS is_open, row_number() OVER (PARTITION BY id ORDER BY {}) AS newest \
         FROM {INCIDENTS} {only}) WHERE newest = 1 AND start_ns <= {} AND (is_open OR end_ns >= {}) \
         ORDER BY start_ns DESC, id LIMIT {}",
        tables.can_continue(&shared.store),
        tables.order("DESC"),
        to.unwrap_or(i64::MAX),
        from.unwrap_or(-i64::MAX),
        filter.limit + 1,
    );
    let rows = shared.objects(&sql, &ReadScope::all()).await?;
    let mut all: Vec<Incident> = rows.iter().take(filter.limit).map(Incident::of).collect();
    apply_reviews(shared, &tables, &mut all).await?;
    Ok((all, rows.len() > filter.limit))
}

/// The snapshots that were taken at an incident's site while it lasted.
pub async fn snapshots(shared: &Arc<Shared>, incident: &Incident) -> Result<Vec<Json>, ApiError> {
    let from = incident.from.saturating_mul(1000);
    let to = if incident.ongoing { i64::MAX } else { incident.to.saturating_mul(1000) };
    let here = shared.clone();
    let point = incident.point.clone();
    let find = move || match &here.embedding.snapshots {
        Some(find) => find(&point, from..=to.saturating_add(999)),
        None => Ok(Vec::new()),
    };
    Ok(shared.admit_query().await?.work(find).await??)
}

async fn apply_reviews(
    shared: &Shared,
    tables: &Tables,
    all: &mut [Incident],
) -> Result<(), ApiError> {
    if all.is_empty() {
        return Ok(());
    }
    let (scope, ids) = (ReadScope::all(), list(all.iter().map(|it| &it.id)));
    // A single incident may be about to get a review, which must be newer than those of its samples.
    if tables.reviews.is_some() || all.len() == 1 {
        let note = if tables.has_notes { "coalesce(note, '')" } else { "''" };
        let review = format!("concat(verdict, ' ', {note})");
        let sql = format!(
            "SELECT id, max(ns) AS ns FROM (SELECT id, CAST(time AS BIGINT) AS ns, {review} AS review, \
             lag({review}) OVER (PARTITION BY id ORDER BY {}) AS earlier FROM {INCIDENTS} WHERE id IN ({ids})) \
             WHERE review <> earlier GROUP BY id",
            tables.order("ASC"),
        );
        let changes = shared.objects(&sql, &scope).await?;
        let changes: HashMap<_, _> =
            changes.iter().map(|it| (text(&it["id"]), integer(&it["ns"]))).collect();
        all.iter_mut().for_each(|it| it.reviewed = changes.get(&it.id).copied().unwrap_or(0));
    }
    let Some(reviews) = &tables.reviews else { return Ok(()) };
    let sql = format!(
        "SELECT *, CAST(time AS BIGINT) AS ns FROM {reviews} WHERE id IN ({ids}) ORDER BY time"
    );
    let stored = shared.objects(&sql, &scope).await?;
    let latest: HashMap<_, _> = stored.iter().map(|it| (text(&it["id"]), it)).collect();
    for incident in all {
        let newer = latest.get(&incident.id).filter(|it| integer(&it["ns"]) > incident.reviewed);
        if let Some(review) = newer {
            (incident.verdict, incident.note) = (text(&review["verdict"]), text(&review["note"]));
            incident.reviewed = integer(&review["ns"]);
        }
    }
    Ok(())
}

impl Incident {
    fn of(row: &Json) -> Self {
        // A list is JSON text.
        let parsed = row["fields"].as_str().and_then(|it| serde_json::from_str::<Json>(it).ok());
        let fields = parsed.as_ref().unwrap_or(&row["fields"]).as_array().into_iter().flatten();
        let fields = fields.map(|it| Field {
            topic: text(&it["topic"]),
            name: text(&it["name"]),
            share: it["share"].as_f64().unwrap_or_default(),
            from: micros(&it["start_ns"]),
        });
        Self {
            id: text(&row["id"]),
            point: text(&row["point"]),
            kind: text(&row["kind"]),
            ongoing: row["is_open"] == true,
            from: micros(&row["start_ns"]),
            to: micros(&row["end_ns"]),
            score: row["score"].as_f64(),
            fields: fields.collect(),
            first: text(&row["first"]),
            similar: text(&row["similar"]),
            similarity: row["similarity"].as_f64().unwrap_or_default(),
            verdict: row["verdict"].as_str().unwrap_or("unreviewed").to_lowercase(),
            note: text(&row["note"]),
            reviewed: 0,
        }
    }

    /// Applies a review, and returns when that is on disk. An empty note keeps the incident's.
    pub fn review(&mut self, review: &Review, store: &Store) -> Result<(), ApiError> {
        review.verdict.name().clone_into(&mut self.verdict);
        if !review.note.is_empty() {
            self.note.clone_from(&review.note);
        }
        // The detector's clock may be ahead.
        self.reviewed = now_ns().max(self.reviewed.saturating_add(1));
        let mut batch = store.routed_batch();
        // Rules do not apply to reviews.
        batch.release();
        let rows = batch.rows(&reviews_table(store));
        for (name, text) in [("verdict", &self.verdict), ("note", &self.note)] {
            let column = rows.column(name, Kind::Text);
            rows.set(column, Value::Text(text));
        }
        let tags = [("id", &*self.id), ("point", &*self.point)];
        let series = rows.series(tags.into_iter().filter(|(_, value)| !value.is_empty()));
        rows.end(series, self.reviewed);
        Ok(store.wait(store.write(batch)?)?)
    }
}

fn text(value: &Json) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn integer(value: &Json) -> i64 {
    value.as_i64().or(value.as_f64().map(|it| it as i64)).unwrap_or_default()
}

fn micros(ns: &Json) -> i64 {
    integer(ns).div_euclid(1000)
}
