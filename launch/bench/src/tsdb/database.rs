//! The compared databases: how each is started, settled and queried.

use std::path::Path;
use std::process::Command;

use super::query::Query;
use super::result::QueryResult;
use super::{Programs, influxql, metricsql};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Database {
    Tidewire,
    VictoriaMetrics,
    InfluxDb,
}

/// The path and parameters of a request.
pub type Request = (&'static str, Vec<(&'static str, String)>);

/// The database, as the two that speak InfluxQL call it.
const NAME: &str = "bench";

impl Database {
    /// Tidewire first: the others are measured against it.
    pub const ALL: [Self; 3] = [Self::Tidewire, Self::VictoriaMetrics, Self::InfluxDb];

    pub fn name(self) -> &'static str {
        match self {
            Self::Tidewire => "Tidewire",
            Self::VictoriaMetrics => "VictoriaMetrics",
            Self::InfluxDb => "InfluxDB",
        }
    }

    /// Why it cannot take part and what to do, if so.
    pub fn missing(self) -> Option<String> {
        let (program, package) = match self {
            Self::Tidewire => return None,
            Self::VictoriaMetrics => ("victoria-metrics", "victoria-metrics"),
            Self::InfluxDb => ("influxd", "influxdb"),
        };
        let path = std::env::var_os("PATH").unwrap_or_default();
        let is_installed =
            std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
        let name = self.name();
        (!is_installed).then(|| {
            format!(
                "{name} is left out: there is no `{program}`; `apt-get install {package}` brings it"
            )
        })
    }

    /// Returns the command that starts it with its defaults, in a folder, on loopback.
    pub fn command(self, programs: &Programs<'_>, dir: &Path, port: u16) -> Command {
        let address = format!("127.0.0.1:{port}");
        let folder = dir.display().to_string();
        match self {
            Self::Tidewire => {
                let tidewire = programs.tidewire.display().to_string();
                command_of(
                    programs,
                    [&tidewire, "serve", "-d", &folder, "--http", &address, "--json"],
                )
            }
            Self::VictoriaMetrics => victoria_metrics(programs, &folder, &address),
            Self::InfluxDb => influxd(programs, &folder, &address),
        }
    }

    /// The path that responds once it is up.
    pub fn health_path(self) -> &'static str {
        if self == Self::VictoriaMetrics { "/health" } else { "/ping" }
    }

    /// The request that must precede the first write.
    pub fn preparation(self) -> Option<Request> {
        let statement = format!("CREATE DATABASE {NAME}");
        (self != Self::VictoriaMetrics).then(|| ("/query", vec![("q", statement)]))
    }

    /// Parameters of a write.
    pub fn writes_to(self) -> &'static [(&'static str, &'static str)] {
        if self == Self::VictoriaMetrics { &[] } else { &[("db", NAME)] }
    }

    pub fn request(self, query: &Query) -> Request {
        if self == Self::VictoriaMetrics {
            return metricsql::request(query);
        }
        let epoch = ("epoch", "ms".to_owned());
        ("/query", vec![("db", NAME.to_owned()), epoch, ("q", influxql::statement(query))])
    }

    /// Parses a query result; `None` if it is invalid.
    pub fn result(self, query: &Query, body: &[u8]) -> Option<QueryResult> {
        match self {
            Self::VictoriaMetrics => metricsql::result(query, body),
            _ => influxql::result(query, body),
        }
    }
}

fn command_of<const N: usize>(programs: &Programs<'_>, words: [&str; N]) -> Command {
    (programs.run)(&words.map(str::to_owned))
}

fn victoria_metrics(programs: &Programs<'_>, folder: &str, address: &str) -> Command {
    let words = [
        "victoria-metrics",
        &format!("-httpListenAddr={address}"),
        &format!("-storageDataPath={folder}"),
        // The rows are of 2016.
        "-retentionPeriod=100y",
        "-search.maxQueryDuration=300s",
    ];
    command_of(programs, words)
}

fn influxd(programs: &Programs<'_>, folder: &str, address: &str) -> Command {
    let mut command = command_of(programs, ["influxd", "run", "-config", "/dev/null"]);
    for (name, value) in [
        ("REPORTING_DISABLED", "true"),
        ("BIND_ADDRESS", "127.0.0.1:0"),
        ("HTTP_BIND_ADDRESS", address),
        ("META_DIR", &format!("{folder}/meta")),
        ("DATA_DIR", &format!("{folder}/data")),
        ("DATA_WAL_DIR", &format!("{folder}/wal")),
        // Logs and self-monitoring cost time.
        ("DATA_QUERY_LOG_ENABLED", "false"),
        ("HTTP_LOG_ENABLED", "false"),
        ("MONITOR_STORE_ENABLED", "false"),
        ("HTTP_MAX_BODY_SIZE", "0"),
        // Otherwise it settles after hours.
        ("DATA_CACHE_SNAPSHOT_WRITE_COLD_DURATION", "5s"),
        ("DATA_COMPACT_FULL_WRITE_COLD_DURATION", "10s"),
    ] {
        command.env(format!("INFLUXDB_{name}"), value);
    }
    command
}
