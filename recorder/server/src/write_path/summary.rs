//! What has become of the points of a write request, and how that is told to the client and counted
//! in the metrics.
//!
//! A request can succeed in part. It then gets an error status, although its valid points are
//! stored.

use axum::response::Response;
use serde_json::json;
use tidewire_points::{Refusal, Report};
use tidewire_store::{Batch, DATABASE, TableName};

use super::overwriting::{OVERWRITTEN_HEADER, Overwriting};
use super::precision::PrecisionCheck;
use crate::api_error::ApiError;
use crate::metrics::HttpMetrics;
use crate::response;

/// Maximum number of tables named in a response.
const MAX_NAMED_TABLES: usize = 100;

/// Points that the caller may not write, and the first of their tables.
#[derive(Debug, Default)]
pub(super) struct ForbiddenPoints {
    points: u64,
    tables: Vec<TableName>,
}

impl ForbiddenPoints {
    /// Removes from a batch what the caller may not write.
    pub fn remove_from(&mut self, batch: &mut Batch) {
        for (table, points) in batch.take_refused() {
            self.points += points as u64;
            if self.tables.len() < MAX_NAMED_TABLES && !self.tables.contains(&table) {
                self.tables.push(table);
            }
        }
    }
}

#[derive(Debug, Default)]
pub struct WriteSummary {
    /// The parser's counts and errors. It counts forbidden points as `taken`.
    pub report: Report,
    pub(super) forbidden: ForbiddenPoints,
    pub overwriting: Overwriting,
    pub(super) precision: PrecisionCheck,
    /// The warning about the first rows for a time that is left only in rollups.
    pub(super) late_rows: Option<String>,
    /// How ambiguous CSV was read.
    pub notes: Vec<String>,
    /// An atomic request has failed, so its valid points were not stored either.
    pub(super) is_discarded: bool,
}

impl WriteSummary {
    pub fn stored(&self) -> u64 {
        self.report.taken - self.valid_but_not_stored()
    }

    pub fn refused(&self) -> u64 {
        self.report.refused + self.valid_but_not_stored()
    }

    fn valid_but_not_stored(&self) -> u64 {
        if self.is_discarded { self.report.taken } else { self.forbidden.points }
    }

    /// Updates the metrics. It also logs the warnings, since clients of InfluxDB read no header. A
    /// count must double for the next line, so that the log is not flooded.
    pub(super) fn record(&self, metrics: &HttpMetrics) {
        metrics.points_stored.inc_by(self.stored());
        metrics.points_refused.inc_by(self.refused());

        let before = metrics.points_overwritten.inc_by(self.overwriting.points);
        if let Some(warning) = self.overwriting.warning()
            && before.checked_ilog2() != (before + self.overwriting.points).checked_ilog2()
        {
            tracing::warn!("{warning}");
        }
        if let Some(warning) = self.precision.warning() {
            let requests = metrics.writes_suspect_precision.inc() + 1;
            if requests.is_power_of_two() {
                tracing::warn!("{warning}");
            }
        }
    }

    /// Status 204, or an error in the wording that clients match on.
    pub fn respond(&self) -> Result<Response, ApiError> {
        self.respond_with(403)
    }

    /// Responds with 422 for forbidden points. Senders such as Telegraf's `outputs.influxdb_v2`
    /// drop a batch after 422. After 403 they repeat it for ever, ahead of all newer points.
    pub fn respond_to_influxdb_2(&self) -> Result<Response, ApiError> {
        self.respond_with(422)
    }

    /// Warnings go into the body of an error, or into the headers of a success, which has no body.
    fn respond_with(&self, forbidden_status: u16) -> Result<Response, ApiError> {
        let overwritten = self.overwriting.points;
        let mut warnings = Vec::from_iter(self.precision.warning());
        warnings.extend(self.late_rows.clone());

        if let Some(mut error) =
            self.forbidden_error(forbidden_status).or_else(|| self.invalid_error())
        {
            if !warnings.is_empty() {
                error = error.with("warning", warnings.join("; "));
            }
            if overwritten > 0 {
                error = error.with("overwritten", overwritten);
            }
            return Err(error);
        }

        let mut response = response::no_content();
        response::add_notes(&mut response, &warnings);
        if overwritten > 0 {
            response.headers_mut().insert(OVERWRITTEN_HEADER, overwritten.into());
        }
        Ok(response)
    }

    fn forbidden_error(&self, status: u16) -> Option<ApiError> {
        let ForbiddenPoints { points, tables } = &self.forbidden;
        let first = tables.first()?;
        // The table is named as a token's pattern would spell it.
        let title = if first.database == DATABASE {
            first.name.clone()
        } else {
            format!("{}.{}", first.database, first.name)
        };
        let rest = if self.is_discarded { "nothing is" } else { "the others are" };
        let text = format!(
            "this token may not write {title:?}: {points} points were refused, {rest} stored"
        );
        let names: Vec<&str> = tables.iter().map(|table| &*table.name).collect();
        Some(self.error_with_counts(status, text).with("measurements", names))
    }

    fn invalid_error(&self) -> Option<ApiError> {
        let report = &self.report;
        if report.refused == 0 {
            return None;
        }

        // InfluxDB speaks of a partial write unless it could parse no line at all.
        let is_line_protocol = !report.refusals.is_empty();
        let is_all_unparsable = report.taken == 0
            && report.refusals.iter().all(|refusal| matches!(refusal, Refusal::Unparsable { .. }));
        let text = if self.is_discarded {
            format!("nothing is stored: {report}")
        } else if is_line_protocol && !is_all_unparsable {
            format!("partial write: {report} dropped={}", report.refused)
        } else {
            report.to_string()
        };
        Some(self.error_with_counts(400, text))
    }

    fn error_with_counts(&self, status: u16, text: String) -> ApiError {
        ApiError::new(status, text)
            .with("stored", self.stored())
            .with("refused", self.refused())
            .with("mistakes", json!(self.report.mistakes))
    }
}
