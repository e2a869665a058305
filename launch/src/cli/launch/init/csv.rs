//! Generates the launch file of `tidewire init FILE.csv`. It has a recorder, a detector if the file
//! has numbers, and a player that publishes the rows.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::{Map, Value};
use tidewire_edge::base::output;
use tidewire_edge::kinds::params::Declared;
use tidewire_idl::TypeRegistry;
use tidewire_sim::csv::columns::member_name;
use tidewire_sim::csv::{Options, Preview};

use crate::kinds::csv::CsvFormat;

/// Topics that the other nodes write.
const TAKEN_TOPICS: [&str; 4] = ["anomaly", "incident", "incident_explanation", "incident_review"];

const MAX_TOPIC_BYTES: usize = 40;

/// A file plays at this pace, as far as its playing time then stays within the two limits below.
const PREFERRED_ROWS_PER_SECOND: f64 = 100.0;
const MIN_PLAY_SECONDS: f64 = 5.0;
const MAX_PLAY_SECONDS: f64 = 30.0;

/// A file with very many rows takes longer, so that it does not exceed this pace.
const MAX_ROWS_PER_SECOND: f64 = 20_000.0;

/// The file's name without `.csv` and a suffix of compression.
pub fn stem(file: &Path) -> String {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    stem.strip_suffix(".csv").unwrap_or(&stem).to_owned()
}

/// The CSV options that the user has set.
pub fn given_options(format: &CsvFormat) -> anyhow::Result<Map<String, Value>> {
    let mut given_options: Map<String, Value> = serde_json::from_value(format.to_params()?)?;
    given_options.retain(|_, value| value != "");
    Ok(given_options)
}

/// The text of a launch file that will be saved as `target` and plays `csv`.
///
/// This reads `csv` as the player will, with `given_options`, so that a file that cannot be
/// played fails here.
pub fn launch_file(
    csv: &Path,
    given_options: Map<String, Value>,
    target: &Path,
) -> anyhow::Result<String> {
    let options: Options = serde_json::from_value(given_options.clone().into())?;
    let options = Options { file: csv.to_owned(), ..options };
    let preview = Preview::new(&options, &TypeRegistry::new(), 0)?;
    for guess in &preview.guesses {
        output::note(&format!("warning: {}: {guess}", csv.display()));
    }
    let path = path_from(target, csv)?;
    let path = path.to_str().with_context(|| {
        format!("{} cannot be named in a launch file: rename it in UTF-8", csv.display())
    })?;
    let topic = topic(&stem(csv));

    let mut text = header_and_recorder(rate(&preview));
    let has_numbers = preview.members.iter().any(|member| member.kind == "double");
    if has_numbers {
        text += &detector_node(&topic);
    } else {
        output::note("note: the file has no column of numbers, so there is no detector");
    }
    let needs = if has_numbers { "[recorder, detector]" } else { "recorder" };
    text += &player_node(&quoted(path), &topic, needs);
    for (key, value) in &given_options {
        writeln!(text, "      {key}: {}", yaml_value(value))?;
    }
    Ok(text)
}

fn header_and_recorder(rate: f64) -> String {
    format!(
        r#"# Plays a CSV file, records it, and watches it for anomalies.
# Set an argument on the command line: rate:=1 port:=8080
version: 1

args:
  rate: {{default: "{rate}", help: "times faster than recorded; inf: no pauses"}}
  domain: {{default: 11, help: "DDS domain"}}
  port: {{default: 0, help: "port of the dashboard; 0: a free one"}}

sites:
  data: {{domain: "${{domain}}", interfaces: lo}}
site: data

nodes:
  # Records every topic, and serves the dashboard to this machine only.
  recorder:
    kind: record
    params: {{http: "127.0.0.1:${{port}}"}}

"#
    )
}

fn detector_node(topic: &str) -> String {
    format!(
        "  # Learns what is normal as it runs; it needs no training.
  detector:
    kind: detect
    needs: recorder
    params: {{topics: \"{topic}\"}}

"
    )
}

/// The text ends within `params`, so that the caller can append the CSV options.
fn player_node(file: &str, topic: &str, needs: &str) -> String {
    format!(
        "  # Publishes each row with the time that it has in the file.
  player:
    kind: csv
    needs: {needs}
    params:
      file: {file}
      topic: \"{topic}\"
      rate: \"${{rate}}\"
"
    )
}

/// The value of a CSV option, which is a string or a list of strings, in YAML.
fn yaml_value(value: &Value) -> String {
    let scalar = |value: &Value| quoted(value.as_str().unwrap_or_default());
    match value {
        Value::Array(list) => {
            format!("[{}]", list.iter().map(scalar).collect::<Vec<_>>().join(", "))
        }
        single => scalar(single),
    }
}

/// The path of `csv` for a launch file at `target`: relative if it lies below that file's folder.
fn path_from(target: &Path, csv: &Path) -> std::io::Result<PathBuf> {
    let target = std::path::absolute(target)?;
    let csv = std::path::absolute(csv)?;
    let relative = target.parent().and_then(|folder| csv.strip_prefix(folder).ok());
    Ok(relative.unwrap_or(&csv).to_owned())
}

/// The topic for a file: a name that needs no quotes in SQL or a shell.
fn topic(stem: &str) -> String {
    let mut name = member_name(stem);
    name.truncate(MAX_TOPIC_BYTES);
    // `member_name` returns only its prefix `c_` for a name without Latin letters or digits.
    if name == "c_" || TAKEN_TOPICS.contains(&name.as_str()) {
        Options::default().topic
    } else {
        name
    }
}

/// How many times faster than it was recorded the file should play.
fn rate(preview: &Preview) -> f64 {
    let rows = preview.samples as f64;
    let play_seconds = (rows / PREFERRED_ROWS_PER_SECOND)
        .clamp(MIN_PLAY_SECONDS, MAX_PLAY_SECONDS)
        .max(rows / MAX_ROWS_PER_SECOND);
    let (first_ns, last_ns) = preview.span;
    let recorded_seconds = last_ns.saturating_sub(first_ns) as f64 / 1e9;

    // Printing and parsing rounds the rate to two significant digits.
    match format!("{:.1e}", recorded_seconds / play_seconds).parse() {
        Ok(rate) if rate > 0.0 => rate,
        _ => 1.0,
    }
}

/// A scalar that a launch file reads back as `text`, without substitution.
fn quoted(text: &str) -> String {
    let escape = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        ' '..='~' => c.to_string(),
        c if c.is_alphanumeric() => c.to_string(),
        c => format!("\\U{:08x}", u32::from(c)),
    };
    format!("\"{}\"", text.replace("${", "$${").chars().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_is_named_after_the_file_unless_that_name_is_unusable() {
        let topic_of = |file: &str| topic(&stem(Path::new(file)));
        assert_eq!(topic_of("logs/Boiler 2.csv.gz"), "boiler_2");
        assert_eq!([topic_of("水位.csv"), topic_of("anomaly.csv")], ["rows", "rows"]);
    }
}
