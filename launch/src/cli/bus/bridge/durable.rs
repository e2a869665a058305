//! The options of a bridge that keeps a log, and those of TLS.

use std::path::PathBuf;

use serde_json::{Map, Value, json};

/// A node takes the same as its parameters.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Durable bridges")]
pub struct Durable {
    /// Keep what crosses in a log on disk, and make up for outages [default: ~/.local/state/tidewire/bridge/SITE]
    #[arg(long, value_name = "DIR")]
    durable: Option<Option<PathBuf>>,
    /// Keep samples for these sites before they were first reached
    #[arg(long, num_args = 1.., value_name = "SITE", requires = "durable")]
    sites: Vec<String>,
    /// Let the oldest samples go when the log takes more on disk, e.g. 100GB [default: when the disk is nearly full]
    #[arg(long, value_name = "SIZE", requires = "durable")]
    max_size: Option<String>,
    /// Send no more to each site in a second, e.g. 2Mbit or 250kB
    #[arg(long, value_name = "RATE", requires = "durable")]
    bandwidth: Option<String>,
    /// Thin this site's topics to so many samples a second of each instance: 'camera*=2'; may be given again
    #[arg(long, value_name = "TOPIC=HZ", value_parser = pair::<f64>, requires = "durable")]
    rate: Vec<(String, f64)>,
    /// Topics with a higher number go first, others have 0: 'alarm*=10'; may be given again
    #[arg(long, value_name = "TOPIC=N", value_parser = pair::<i32>, requires = "durable")]
    priority: Vec<(String, i32)>,
    /// Topics that cross compressed
    #[arg(long, num_args = 1.., value_name = "TOPIC", requires = "durable")]
    compress: Vec<String>,
    /// This site's topics whose live samples wait for the older ones
    #[arg(long, num_args = 1.., value_name = "TOPIC", requires = "durable")]
    in_order: Vec<String>,
    /// Topics that are not made up for after an outage
    #[arg(long, num_args = 1.., value_name = "TOPIC", requires = "durable")]
    live_only: Vec<String>,
    /// Do not pass on what comes from one site to the others
    #[arg(long, requires = "durable")]
    no_relay: bool,
    /// Record all that crosses, both ways, each sample once whatever is killed
    #[arg(long, value_name = "DIR", requires = "durable")]
    record: Option<PathBuf>,
    /// Let go of what is older in that recording: 30d, or cpu*=7d; may be given again
    #[arg(long, value_name = "[TOPIC=]AGE", requires = "record")]
    keep: Vec<String>,
    /// Take what was written while the bridge did not run from the recording of this site's recorder
    #[arg(long, value_name = "DIR", requires = "durable")]
    fill_from: Option<PathBuf>,
    /// Certificate of the authority that all sites trust, for tls/ endpoints
    #[arg(long, value_name = "FILE", requires_all = ["tls_cert", "tls_key"], help_heading = "TLS")]
    tls_ca: Option<PathBuf>,
    /// This site's certificate
    #[arg(long, value_name = "FILE", requires = "tls_ca", help_heading = "TLS")]
    tls_cert: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "tls_ca", help_heading = "TLS")]
    tls_key: Option<PathBuf>,
}

impl Durable {
    /// Those that are given.
    pub fn params(&self) -> impl Iterator<Item = (String, Value)> {
        /// Of a pattern that is given twice the first counts, as of all that fit.
        fn map<T: Copy + Into<Value>>(pairs: &[(String, T)]) -> Map<String, Value> {
            pairs.iter().fold(Map::new(), |mut all, (topic, value)| {
                all.entry(topic).or_insert((*value).into());
                all
            })
        }
        let text = |path: &Option<PathBuf>| json!(path.as_ref().map(|path| path.to_string_lossy()));
        let all = [
            (
                "durable",
                json!(self.durable.as_ref().map(|dir| if dir.is_some() {
                    text(dir)
                } else {
                    json!(true)
                })),
            ),
            ("sites", json!(self.sites)),
            ("max_size", json!(self.max_size)),
            ("bandwidth", json!(self.bandwidth)),
            ("rate", json!(map(&self.rate))),
            ("priority", json!(map(&self.priority))),
            ("compress", json!(self.compress)),
            ("in_order", json!(self.in_order)),
            ("live_only", json!(self.live_only)),
            ("relay", json!(self.no_relay.then_some(false))),
            ("record", text(&self.record)),
            ("keep", json!(self.keep)),
            ("fill_from", text(&self.fill_from)),
            ("tls_ca", text(&self.tls_ca)),
            ("tls_cert", text(&self.tls_cert)),
            ("tls_key", text(&self.tls_key)),
        ];
        let given = all
            .into_iter()
            .filter(|(_, value)| ![json!(null), json!([]), json!({})].contains(value));
        given.map(|(name, value)| (name.to_owned(), value))
    }
}

fn pair<T: std::str::FromStr>(text: &str) -> Result<(String, T), String> {
    // Names may have any character, numbers have no `=`.
    let pair = text.rsplit_once('=').filter(|(topic, number)| {
        !topic.is_empty() && number.contains(|c: char| c.is_ascii_digit())
    });
    let pair =
        pair.and_then(|(topic, number)| Some((topic.to_owned(), number.trim().parse().ok()?)));
    pair.ok_or_else(|| {
        "write a topic or a pattern, `=` and a number, such as 'camera*=2'".to_owned()
    })
}
