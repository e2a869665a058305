//! `tidewire import influxdb://…`: copies a running InfluxDB 1 into a recording.
//!
//! `tidewire_files` plans and makes the copy, one window of time after another, and compares counts
//! and sums on both sides. This file checks the options, and gives it an HTTP client that retries.

mod report;
mod url;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use tidewire_client::{Client, ClientError, ClientOptions};
use tidewire_edge::base::{AlreadyReported, Progress, Remedy, Usage, output, shards};
use tidewire_files::rows::influx::copy::{CopyError, Plan, Position, Selection, Source};
use tidewire_store::{Store, StoreOptions};
use tidewire_text::duration::Backoff;
use tidewire_tiers::TIERS;
use url::InfluxUrl;

use super::{import, interrupt};

/// InfluxDB sends nothing while it counts a window.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(300);
const MAX_RETRIES: u32 = 8;
const RETRY_DELAY: Backoff =
    Backoff { initial: Duration::from_millis(250), max: Duration::from_secs(8) };

const RESUME_HINT: &str = "the data so far is recorded: the same command resumes from there";

#[derive(Debug, clap::Args)]
#[group(id = "influxdb")]
#[command(next_help_heading = "InfluxDB")]
pub struct Args {
    /// Database that the points go to [default: the one that they name, or tidewire]
    #[arg(long, value_name = "NAME")]
    pub db: Option<String>,
    /// CA certificates (PEM) for `influxdbs://`, which uses TLS [default: the system's and the public ones]
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
}

/// Whether an argument is an address rather than a file. Other schemes get an error that hides
/// their password.
pub fn is_url(file: &Path) -> bool {
    let scheme = file.to_str().and_then(|text| text.split_once("://")).map(|(scheme, _)| scheme);
    scheme.is_some_and(|scheme| !scheme.contains('/')) && !file.exists()
}

pub fn run(args: &import::Args, json: bool) -> anyhow::Result<()> {
    let url = check_args(args)?;
    let dir = &args.dir;
    let server = url.server.clone();
    shards::refuse_share(dir, "export with `influx_inspect`, and send that with `tidewire write`")?;
    let source = InfluxServer::new(&url, args, json)?;
    let rename = args.influxdb.db.clone();
    let selection =
        Selection { database: url.database, policy: url.policy, rename, replace: args.replace };
    let plan = plan(&source, &selection)?;

    let store = Store::open_tiered(dir, StoreOptions::default(), TIERS);
    let store = store.with_context(|| format!("cannot import into {}", dir.display()))?;
    interrupt::on_interrupt(RESUME_HINT)?;
    let mut progress = Progress::new(json);
    let mut show = |position: Position<'_>| progress.show(|| progress_line(position));
    let copied = plan.copy((&source, &server), &store, &mut show);
    progress.clear();
    // The store is closed after a failed copy too, but the copy's error comes first.
    let closed = store.close();
    let copied = copied.with_context(|| format!("cannot copy {server}")).remedy(RESUME_HINT)?;
    closed?;

    anyhow::ensure!(
        !copied.tables.is_empty(),
        "{server} has no measurement to copy: check the database, and this user's access"
    );
    if json {
        output::json(&report::json(&copied, &server))?;
    } else {
        report::print(&copied, &server);
        output::note(&format!("next: tidewire serve -d {}", dir.display()));
    }
    if copied.is_equal() { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn progress_line(position: Position<'_>) -> String {
    let (number, tables) = position.number;
    let rows = output::number(position.rows, "row");
    let time = output::time(position.time);
    format!("{rows} copied; table {number} of {tables}, {}, at {time}", position.table)
}

/// Parses the address, and refuses the options that do not go with it.
fn check_args(args: &import::Args) -> Result<InfluxUrl, Usage> {
    let [address] = &args.files[..] else {
        return Err(Usage("give an address alone, without files or other addresses".to_owned()));
    };
    let url = InfluxUrl::parse(&address.to_string_lossy())?;
    let for_files = [
        ("--table", args.table.is_some()),
        ("--tag", !args.file_options.tag.is_empty()),
        ("--events", args.events),
        ("--exact", !args.file_options.exact.is_empty()),
        ("--rules", args.rules.is_some()),
        ("--rejected", args.rejected.is_some()),
    ];
    if let Some((option, _)) = for_files.iter().find(|(_, is_given)| *is_given) {
        return Err(Usage(format!("`{option}` is for files: InfluxDB is copied as it is")));
    }
    if args.influxdb.db.is_some() && url.database.is_none() {
        return Err(Usage(
            "`--db` renames one database: name that as in influxdb://HOST:8086/DATABASE".to_owned(),
        ));
    }
    Ok(url)
}

/// Asks the server what it has, with a remedy for the usual first errors.
fn plan(source: &InfluxServer, selection: &Selection) -> anyhow::Result<Plan> {
    let plan = Plan::of(source, selection);
    let server = source.client.server();
    let status = plan.as_ref().err().and_then(http_status_in_text);
    let plan = plan.with_context(|| format!("cannot copy {server}"));
    match status {
        Some(401 | 403) => plan.remedy(
            "set INFLUX_USERNAME and INFLUX_PASSWORD to those of a user who may read the databases",
        ),
        Some(400) if server.starts_with("http:") => {
            plan.remedy("if the server uses TLS, write influxdbs://")
        }
        _ => plan,
    }
}

/// The status with which the server has refused a request. The released [`ClientError::Refused`]
/// holds only a text, such as `HTTP 401: authorization failed`.
fn http_status_in_text(error: &CopyError) -> Option<u16> {
    let CopyError::Refused(text) = error else { return None };
    let status = text.strip_prefix("HTTP ")?.split(':').next()?;
    status.parse().ok()
}

struct InfluxServer {
    client: Client,
    is_quiet: bool,
}

impl InfluxServer {
    fn new(url: &InfluxUrl, args: &import::Args, is_quiet: bool) -> anyhow::Result<Self> {
        let mut client = Client::new(ClientOptions {
            server: url.server.clone(),
            ca_file: args.influxdb.ca_file.clone(),
            timeout: SILENCE_TIMEOUT,
            ..ClientOptions::default()
        })?;

        // These are the variables of InfluxDB's own shell.
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let user = url.user.clone().or_else(|| variable("INFLUX_USERNAME"));
        let password = url.password.clone().or_else(|| variable("INFLUX_PASSWORD"));
        if user.is_some() || password.is_some() {
            client = client.with_password(&user.unwrap_or_default(), &password.unwrap_or_default());
        }
        Ok(Self { client, is_quiet })
    }
}

impl Source for InfluxServer {
    fn query(
        &self,
        database: &str,
        statement: &str,
        chunk_rows: usize,
    ) -> Result<Box<dyn Read + '_>, CopyError> {
        // `max-row-limit` does not cut a chunked answer.
        let rows = chunk_rows.to_string();
        let parameters =
            [("db", database), ("epoch", "ns"), ("chunked", "true"), ("chunk_size", &rows)];
        match self.client.influxql(statement, &parameters) {
            Ok(result) => Ok(Box::new(result)),
            Err(ClientError::Away { why, .. }) => {
                // The client's advice names its own scheme, which this command does not take.
                Err(CopyError::Unreachable(why.replace("write http://", "write influxdb://")))
            }
            Err(error) => Err(CopyError::Refused(error.to_string())),
        }
    }

    fn retry(&self, failures: u32, why: &str) -> bool {
        if failures > MAX_RETRIES {
            return false;
        }
        if failures == 1 && !self.is_quiet {
            output::note(&format!("{}: {why}; retrying", self.client.server()));
        }
        std::thread::sleep(RETRY_DELAY.delay(failures - 1));
        true
    }
}
