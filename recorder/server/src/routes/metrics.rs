//! `/metrics`: the Prometheus exporter.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use axum::response::Response;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tidewire_store::replication::ClusterCondition;

use super::Shared;
use crate::auth::{Authorized, Caller, Read};
use crate::metrics::Metric;
use crate::response::{ApiError, Body, typed};

/// Topics beyond this number appear only in the totals.
const MAX_TOPICS: usize = 1000;

const TOPIC_LABEL: &str = "topic";

type Labels = Vec<(String, String)>;

/// Reports metrics of the recording and the server.
#[utoipa::path(
    get, path = "/metrics", tag = "server", operation_id = "metrics",
    responses(
        (status = 200, description = "Metrics in OpenMetrics format.", body = String, content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8"),
        (status = "4XX", description = "`error` describes the problem.", content_type = "application/json"),
    )
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let here = shared.clone();
    let text = tokio::task::spawn_blocking(move || write(&here, &caller));
    let text = text.await.map_err(|error| ApiError::new(500, error.to_string()))??;
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    Ok(typed(Body::Whole(Some(text.into())), kind))
}

fn write(shared: &Shared, caller: &Caller) -> Result<String, ApiError> {
    let mut registry = Registry::with_prefix("tidewire");
    let counts = &shared.counts;
    registry.register("http_requests", "Requests served", counts.requests.clone());
    registry.register("http_request_seconds", "Request duration", counts.seconds.clone());
    registry.register("points_stored", "Points stored over HTTP and gRPC", counts.stored.clone());
    registry.register(
        "points_refused",
        "Points rejected over HTTP and gRPC",
        counts.refused.clone(),
    );
    registry.register(
        "points_overwritten",
        "Points that overwrote a value of their own request",
        counts.overwriting.clone(),
    );
    registry.register(
        "writes_suspect_precision",
        "Writes with timestamps that look like another precision",
        counts.suspect_precision.clone(),
    );

    shared.store.activity().register(&mut registry);

    let mut figures = server_metrics(shared);
    let cluster = shared.store.replicator().and_then(|replicator| replicator.condition());
    figures.extend(cluster.iter().flat_map(cluster_metrics));
    figures.extend(shared.embedding.alerting.iter().flat_map(|alerting| alerting.metrics()));
    figures.extend(shared.options.figures.get());
    // A caller with a restricted scope learns nothing about other tables.
    let seen = |(name, value): &(String, String)| name == TOPIC_LABEL && caller.may_read(value);
    figures.retain(|it| caller.reads_all() || it.labels.is_empty() || it.labels.iter().any(seen));
    let mut names: BTreeMap<&str, Vec<Metric>> = BTreeMap::new();
    for metric in figures {
        names.entry(metric.name).or_default().push(metric);
    }
    for (name, figures) in names {
        let help = figures[0].help;
        match name.strip_suffix("_total") {
            Some(name) => {
                let family = Family::<Labels, Counter<f64, AtomicU64>>::default();
                for metric in figures {
                    family.get_or_create(&metric.labels).inc_by(metric.value);
                }
                registry.register(name, help, family);
            }
            None => {
                let family = Family::<Labels, Gauge<f64, AtomicU64>>::default();
                for metric in figures {
                    family.get_or_create(&metric.labels).set(metric.value);
                }
                registry.register(name, help, family);
            }
        }
    }
    let mut text = String::new();
    encode(&mut text, &registry).map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(text)
}

/// Metrics of the store and of this process.
fn server_metrics(shared: &Shared) -> Vec<Metric> {
    let stats = shared.store.stats();
    let cache = shared.store.cache_lookups();
    let one = |name, help, value: f64| Metric { name, help, labels: Vec::new(), value };
    let mut figures = vec![
        one(
            "uptime_seconds",
            "Time since the server started",
            shared.counts.since.elapsed().as_secs_f64(),
        ),
        one("rows", "Rows in tables, excluding topic samples", stats.rows as f64),
        one("tables", "Number of tables", shared.store.catalog().tables.len() as f64),
        one("samples_total", "Samples recorded since the server started", stats.samples as f64),
        one(
            "sample_bytes_total",
            "Payload bytes recorded since the server started",
            stats.bytes_in as f64,
        ),
        one("lag", "Samples and batches that are not on disk yet", stats.lag as f64),
        one(
            "waiting_bytes",
            "Bytes of samples buffered in memory until they fill a block",
            stats.unsealed_bytes as f64,
        ),
        one(
            "deferred_bytes",
            "Bytes of samples that are stored uncompressed and wait for compaction",
            shared.store.deferred_compression().waiting_bytes as f64,
        ),
        one(
            "compressed_later_bytes_total",
            "Bytes of such samples that compaction has compressed",
            shared.store.deferred_compression().done_bytes as f64,
        ),
        one(
            "damaged_files",
            "Files in which the scrub has found damage",
            shared.store.damage().len() as f64,
        ),
        one("queries_running", "Queries that are running", shared.running.running_count() as f64),
        one(
            "slow_queries_total",
            "Queries that were logged as slow",
            shared.running.slow_count() as f64,
        ),
        one("cache_hits_total", "Columns that were read from the cache", cache.hits as f64),
        one("cache_misses_total", "Columns that had to be decoded", cache.misses as f64),
        one("data_files", "Files of rows and samples", shared.store.data_file_count() as f64),
        one("disk_bytes", "Size of the recording", stats.bytes_on_disk as f64),
        one(
            "refusing",
            "1 while it accepts no writes",
            f64::from(u8::from(stats.refusal.is_some())),
        ),
        one(
            "subscribers",
            "Clients subscribed to topics and tables",
            shared.hub.subscribers() as f64,
        ),
    ];
    if let Ok(disk) = rustix::fs::statvfs(shared.store.dir()) {
        let free = disk.f_bavail as f64 * disk.f_frsize as f64;
        figures.push(one("disk_free_bytes", "Free disk space", free));
    }
    if let Some(kilobytes) = resident_kilobytes() {
        figures.push(one("memory_bytes", "Resident memory of this process", kilobytes * 1024.0));
    }
    for topic in stats.topics.iter().take(MAX_TOPICS) {
        let labels = vec![(TOPIC_LABEL.to_owned(), topic.name.clone())];
        let of = |name, help, value: u64| Metric {
            name,
            help,
            labels: labels.clone(),
            value: value as f64,
        };
        figures.push(of(
            "topic_samples_total",
            "Samples recorded per topic since the server started",
            topic.samples,
        ));
        figures.push(of(
            "topic_bytes_total",
            "Payload bytes recorded per topic since the server started",
            topic.bytes_in,
        ));
    }
    figures
}

fn cluster_metrics(cluster: &ClusterCondition) -> Vec<Metric> {
    let one = |name, help, value: f64| Metric { name, help, labels: Vec::new(), value };
    let mut figures = vec![
        one("cluster_has_leader", "1 while it knows its group's leader", cluster.has_leader.into()),
        one("cluster_is_leader", "1 while it leads its group", cluster.is_leader.into()),
        one("cluster_voters", "Recorders that count for its group's quorum", cluster.voters as f64),
        one("cluster_reachable_voters", "Voters that respond", cluster.reachable_voters as f64),
        one("cluster_entries_behind", "Log entries not applied yet", cluster.entries_behind as f64),
    ];
    for (group, is_up) in &cluster.other_groups {
        let labels = vec![("group".to_owned(), group.clone())];
        let help = "1 while a majority of another group responds";
        figures.push(Metric { labels, ..one("cluster_group_up", help, (*is_up).into()) });
    }
    figures
}

fn resident_kilobytes() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.split_whitespace().next()?.parse().ok()
}
