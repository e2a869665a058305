//! Fuzzes files of alert rules and receivers. No rule is evaluated, and nothing is sent.

use tidewire_alert::{Rules, RulesError};

use crate::memory::bounded;

/// A file has rules, or errors with positions.
pub fn run(data: &[u8]) {
    // The result must not depend on the environment.
    let text = String::from_utf8_lossy(data).replace("env:", "env:TIDEWIRE_FUZZ_UNSET_");
    bounded(data.len(), || match Rules::parse("fuzz.yaml", &text) {
        Ok(_) => {}
        Err(RulesError::Invalid { problems }) => {
            assert!(!problems.is_empty());
            for problem in problems {
                assert!(!problem.to_string().is_empty());
                assert!(problem.span.line > 0 && problem.span.column > 0, "{problem}");
            }
        }
        Err(error) => panic!("{error}"),
    });
}

pub const WORDS: &[&str] = &[
    "query: ",
    "influxql: ",
    "anomaly: ",
    "when: ",
    "resolve_when: ",
    "for: ",
    "every: ",
    "by: ",
    "missing: fire",
    "match: ",
    "${env:A:-",
    "${",
    "{{",
    "{a:.99}",
    "1e9h",
    "smtps://",
    "@",
    "&a ",
    "*a",
    "<<: ",
    "x-a: ",
    "°",
];

pub fn seeds() -> Vec<Vec<u8>> {
    let with_receivers = r#"
alerts:
  hot:
    query: SELECT point, last(celsius) AS celsius FROM temperature GROUP BY point
    when: celsius > 90
    resolve_when: celsius < 85
    for: 30s
    remind_every: 4h
    by: [point]
    labels: {team: pumps}
    text: "{point} is at {celsius:.1} °C"
  low: {influxql: SELECT min(level) FROM tank, missing: ignore}
send:
  zone: Europe/Oslo
  webhook: {url: "${env:HOOK:-http://127.0.0.1:9/}", headers: {Authorization: x}, match: {team: [a]}}
  email:
    to: [ops@example.com]
    from: Tidewire <tidewire@example.com>
    smtp: smtp://mail.example.com:587
    oauth: {token_url: "https://example.com/token", client_id: a, client_secret: b}
"#;
    let seeds = [
        with_receivers,
        include_str!("../../../launch/src/cli/launch/init/fleet-alerts.yaml"),
        include_str!("../../../launch/src/cli/launch/init/plant-alerts.yaml"),
    ];
    for seed in seeds {
        Rules::parse("seed.yaml", seed).expect("a seed is valid");
    }
    seeds.map(|seed| seed.as_bytes().to_vec()).into()
}
