//! The launch file that plays a CSV file.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::{Map, Value};
use tidewire_idl::TypeRegistry;
use tidewire_sim::csv::columns::member_name;
use tidewire_sim::csv::{Options, Preview};

use crate::base::output;
use crate::kinds::csv::CsvFormat;
use crate::kinds::params::Declared;

/// Topics that the other nodes write.
const TAKEN_TOPICS: [&str; 4] = ["anomaly", "incident", "incident_explanation", "incident_review"];

const MAX_TOPIC_BYTES: usize = 40;

/// The file's name without `.csv` and a suffix of compression.
pub fn stem(file: &Path) -> String {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    stem.strip_suffix(".csv").unwrap_or(&stem).to_owned()
}

/// The CSV options that the user has set.
pub fn given(format: &CsvFormat) -> anyhow::Result<Map<String, Value>> {
    let mut given: Map<String, Value> = serde_json::from_value(format.to_params()?)?;
    given.retain(|_, value| value != "");
    Ok(given)
}

/// Reads `csv` as its node will, with the `given` options, so that a file that cannot be played fails here.
pub fn launch_file(csv: &Path, given: Map<String, Value>, target: &Path) -> anyhow::Result<String> {
    let options: Options = serde_json::from_value(given.clone().into())?;
    let options = Options { file: csv.to_owned(), ..options };
    let preview = Preview::new(&options, &TypeRegistry::new(), 0)?;
    for guess in &preview.guesses {
        output::note(&format!("warning: {}: {guess}", csv.display()));
    }
    let path = path_from(target, csv)?;
    let path = path.to_str().with_context(|| {
        format!("{} cannot be named in a launch file: rename it in UTF-8", csv.display())
    })?;
    let (file, topic, rate) = (quoted(path), topic(&stem(csv)), rate(&preview));
    let mut text = format!(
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
    );
    let has_numbers = preview.members.iter().any(|member| member.kind == "double");
    if has_numbers {
        write!(
            text,
            "  # Learns what is normal as it runs; it needs no training.
  detector:
    kind: detect
    needs: recorder
    params: {{topics: \"{topic}\"}}

"
        )?;
    } else {
        output::note("note: the file has no column of numbers, so there is no detector");
    }
    let needs = if has_numbers { "[recorder, detector]" } else { "recorder" };
    write!(
        text,
        "  # Publishes each row with the time that it has in the file.
  player:
    kind: csv
    needs: {needs}
    params:
      file: {file}
      topic: \"{topic}\"
      rate: \"${{rate}}\"
"
    )?;
    for (key, value) in &given {
        let word = |value: &Value| quoted(value.as_str().unwrap_or_default());
        let value = match value {
            Value::Array(list) => {
                format!("[{}]", list.iter().map(word).collect::<Vec<_>>().join(", "))
            }
            one => word(one),
        };
        writeln!(text, "      {key}: {value}")?;
    }
    Ok(text)
}

/// The path of `csv` for a launch file at `target`: relative if it lies below that file's folder.
fn path_from(target: &Path, csv: &Path) -> std::io::Result<PathBuf> {
    let (target, csv) = (std::path::absolute(target)?, std::path::absolute(csv)?);
    let below = target.parent().and_then(|folder| csv.strip_prefix(folder).ok());
    Ok(below.unwrap_or(&csv).to_owned())
}

/// A name that needs no quotes in SQL or a shell.
fn topic(stem: &str) -> String {
    let mut name = member_name(stem);
    name.truncate(MAX_TOPIC_BYTES);
    if name == "c_" || TAKEN_TOPICS.contains(&name.as_str()) {
        Options::default().topic
    } else {
        name
    }
}

/// A rate at which the file takes 5 to 30 s, or longer if it has very many rows.
fn rate(preview: &Preview) -> f64 {
    let rows = preview.samples as f64;
    let seconds = (rows / 100.0).clamp(5.0, 30.0).max(rows / 20_000.0);
    let span = preview.span.1.saturating_sub(preview.span.0) as f64 / 1e9;
    // Two significant digits.
    format!("{:.1e}", span / seconds).parse().ok().filter(|rate| *rate > 0.0).unwrap_or(1.0)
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
        let of = |file: &str| topic(&stem(Path::new(file)));
        assert_eq!(of("logs/Boiler 2.csv.gz"), "boiler_2");
        assert_eq!([of("水位.csv"), of("anomaly.csv")], ["rows", "rows"]);
    }
}
