//! `/metrics`: the Prometheus exporter.
//!
//! Each scrape fills a new registry: with the running counters of the server and the store, and
//! with [`Metric`] values that are read at that moment.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use axum::response::Response;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tidewire_log::disk::DeviceWrites;
use tidewire_store::StoreStats;
use tidewire_store::backup_times::BackupTimes;
use tidewire_store::replication::ClusterCondition;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Read};
use crate::context::ServerContext;
use crate::metrics::{HttpMetrics, Metric};
use crate::response::{self, ResponseBody};
use crate::trouble::{Account, Monitored};

/// Topics beyond this number appear only in the totals.
const MAX_TOPICS: usize = 1000;

const SECONDS_PER_DAY: f64 = 86_400.0;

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
    Authorized { context, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let task = tokio::task::spawn_blocking(move || render(&context, &caller));
    let text = task.await.map_err(ApiError::internal)??;
    let media_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    Ok(response::with_content_type(ResponseBody::whole(text), media_type))
}

fn render(context: &ServerContext, caller: &Caller) -> Result<String, ApiError> {
    let mut registry = Registry::with_prefix("tidewire");
    register_http_metrics(&mut registry, &context.metrics);
    context.store.activity().register(&mut registry);

    let mut families: BTreeMap<&str, Vec<Metric>> = BTreeMap::new();
    for metric in current_metrics(context) {
        if is_visible_to(caller, &metric) {
            families.entry(metric.name).or_default().push(metric);
        }
    }
    for family in families.values() {
        register_family(&mut registry, family);
    }

    let mut text = String::new();
    encode(&mut text, &registry).map_err(ApiError::internal)?;
    Ok(text)
}

fn register_http_metrics(registry: &mut Registry, http: &HttpMetrics) {
    registry.register("http_requests", "Requests served", http.requests.clone());
    registry.register("http_request_seconds", "Request duration", http.request_seconds.clone());
    registry.register(
        "points_stored",
        "Points stored over HTTP and gRPC",
        http.points_stored.clone(),
    );
    registry.register(
        "points_refused",
        "Points rejected over HTTP and gRPC",
        http.points_refused.clone(),
    );
    registry.register(
        "points_overwritten",
        "Points that overwrote a value of their own request",
        http.points_overwritten.clone(),
    );
    registry.register(
        "writes_suspect_precision",
        "Writes with timestamps that look like another precision",
        http.writes_suspect_precision.clone(),
    );
}

/// Registers the metrics that share a name, and differ only in their labels.
fn register_family(registry: &mut Registry, metrics: &[Metric]) {
    let Metric { name, help, .. } = metrics[0];
    // The encoder appends `_total` to the name of a counter again.
    if let Some(name) = name.strip_suffix("_total") {
        let family = Family::<Labels, Counter<f64, AtomicU64>>::default();
        for metric in metrics {
            family.get_or_create(&metric.labels).inc_by(metric.value);
        }
        registry.register(name, help, family);
    } else {
        let family = Family::<Labels, Gauge<f64, AtomicU64>>::default();
        for metric in metrics {
            family.get_or_create(&metric.labels).set(metric.value);
        }
        registry.register(name, help, family);
    }
}

/// A caller with a restricted scope sees totals and its own topics, and learns nothing about other
/// tables.
fn is_visible_to(caller: &Caller, metric: &Metric) -> bool {
    caller.reads_all()
        || metric.labels.is_empty()
        || metric.labels.iter().any(|(label, value)| label == TOPIC_LABEL && caller.may_read(value))
}

fn current_metrics(context: &ServerContext) -> Vec<Metric> {
    let stats = context.store.stats();
    let mut metrics = server_metrics(context, &stats);
    metrics.extend(host_metrics(context));
    metrics.extend(topic_metrics(&stats));
    if let Some(cluster) = context.cluster().and_then(|cluster| cluster.membership.condition()) {
        metrics.extend(cluster_metrics(&cluster));
    }
    metrics.extend(context.embedding.monitored().flat_map(Monitored::metrics));
    metrics.extend(Account::of(context).metrics());
    if let Some(age) = BackupTimes::read(context.store.dir()).age() {
        metrics.push(unlabelled(
            "backup_age_seconds",
            "Time since the last backup",
            age.as_secs_f64(),
        ));
    }
    metrics.extend(crate::fleet::metrics(context));
    metrics.extend(context.options.figures.get());
    metrics
}

fn unlabelled(name: &'static str, help: &'static str, value: f64) -> Metric {
    Metric { name, help, labels: Vec::new(), value }
}

fn server_metrics(context: &ServerContext, stats: &StoreStats) -> Vec<Metric> {
    let cache = context.store.cache_lookups();
    vec![
        unlabelled(
            "uptime_seconds",
            "Time since the server started",
            context.metrics.started.elapsed().as_secs_f64(),
        ),
        unlabelled("rows", "Rows in tables, excluding topic samples", stats.rows as f64),
        unlabelled("tables", "Number of tables", context.store.catalog().tables.len() as f64),
        unlabelled(
            "samples_total",
            "Samples recorded since the server started",
            stats.samples as f64,
        ),
        unlabelled(
            "sample_bytes_total",
            "Payload bytes recorded since the server started",
            stats.bytes_in as f64,
        ),
        unlabelled("lag", "Samples and batches that are not on disk yet", stats.lag as f64),
        unlabelled(
            "waiting_bytes",
            "Bytes of samples buffered in memory until they fill a block",
            stats.unsealed_bytes as f64,
        ),
        unlabelled(
            "deferred_bytes",
            "Bytes of samples that are stored uncompressed and wait for compaction",
            context.store.deferred_compression().waiting_bytes as f64,
        ),
        unlabelled(
            "compressed_later_bytes_total",
            "Bytes of such samples that compaction has compressed",
            context.store.deferred_compression().done_bytes as f64,
        ),
        unlabelled(
            "damaged_files",
            "Files in which the scrub has found damage",
            context.store.damage().len() as f64,
        ),
        unlabelled(
            "queries_running",
            "Queries that are running",
            context.query_registry.running_count() as f64,
        ),
        unlabelled(
            "slow_queries_total",
            "Queries that were logged as slow",
            context.query_registry.slow_count() as f64,
        ),
        unlabelled("cache_hits_total", "Columns that were read from the cache", cache.hits as f64),
        unlabelled("cache_misses_total", "Columns that had to be decoded", cache.misses as f64),
        unlabelled(
            "data_files",
            "Files of rows and samples",
            context.store.data_file_count() as f64,
        ),
        unlabelled("disk_bytes", "Size of the recording", stats.bytes_on_disk as f64),
        unlabelled(
            "refusing",
            "1 while it accepts no writes",
            f64::from(u8::from(stats.refusal.is_some())),
        ),
        unlabelled(
            "subscribers",
            "Clients subscribed to topics and tables",
            context.live_hub.subscribers() as f64,
        ),
    ]
}

/// It counts whole pages, but not what the file system adds.
fn bytes_written_by_process() -> Option<f64> {
    let counters = std::fs::read_to_string("/proc/self/io").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("write_bytes:"))?.trim().parse().ok()
}

/// What the operating system reports. A value that cannot be read is left out.
fn host_metrics(context: &ServerContext) -> Vec<Metric> {
    let mut metrics = Vec::new();
    if let Ok(disk) = rustix::fs::statvfs(context.store.dir()) {
        let free = disk.f_bavail as f64 * disk.f_frsize as f64;
        metrics.push(unlabelled("disk_free_bytes", "Free disk space", free));
    }
    if let Some(writes) = DeviceWrites::of(context.store.dir()) {
        metrics.push(unlabelled(
            "disk_written_bytes_total",
            "Written to the recording's device by all programs since boot",
            writes.bytes as f64,
        ));
        metrics.push(unlabelled(
            "disk_written_bytes_per_day",
            "Written to the recording's device by all programs, mean since boot",
            writes.bytes_per_day() as f64,
        ));
    }
    if let Some(bytes) = bytes_written_by_process() {
        let days = context.metrics.started.elapsed().as_secs_f64() / SECONDS_PER_DAY;
        metrics.push(unlabelled(
            "written_bytes_per_day",
            "Written to files by this process, mean since it started",
            bytes / days,
        ));
    }
    if let Some(kilobytes) = resident_kilobytes() {
        metrics.push(unlabelled(
            "memory_bytes",
            "Resident memory of this process",
            kilobytes * 1024.0,
        ));
    }
    metrics
}

fn topic_metrics(stats: &StoreStats) -> Vec<Metric> {
    let mut metrics = Vec::new();
    for topic in stats.topics.iter().take(MAX_TOPICS) {
        let labels = vec![(TOPIC_LABEL.to_owned(), topic.name.clone())];
        let of_topic = |name, help, value: u64| Metric {
            name,
            help,
            labels: labels.clone(),
            value: value as f64,
        };
        metrics.push(of_topic(
            "topic_samples_total",
            "Samples recorded per topic since the server started",
            topic.samples,
        ));
        metrics.push(of_topic(
            "topic_bytes_total",
            "Payload bytes recorded per topic since the server started",
            topic.bytes_in,
        ));
    }
    metrics
}

fn cluster_metrics(cluster: &ClusterCondition) -> Vec<Metric> {
    let mut metrics = vec![
        unlabelled(
            "cluster_has_leader",
            "1 while it knows its group's leader",
            cluster.has_leader.into(),
        ),
        unlabelled("cluster_is_leader", "1 while it leads its group", cluster.is_leader.into()),
        unlabelled(
            "cluster_voters",
            "Recorders that count for its group's quorum",
            cluster.voters as f64,
        ),
        unlabelled(
            "cluster_reachable_voters",
            "Voters that respond",
            cluster.reachable_voters as f64,
        ),
        unlabelled(
            "cluster_entries_behind",
            "Log entries not applied yet",
            cluster.entries_behind as f64,
        ),
    ];
    for (group, is_up) in &cluster.other_groups {
        let labels = vec![("group".to_owned(), group.clone())];
        let help = "1 while a majority of another group responds";
        metrics.push(Metric { labels, ..unlabelled("cluster_group_up", help, (*is_up).into()) });
    }
    metrics
}

fn resident_kilobytes() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.split_whitespace().next()?.parse().ok()
}
