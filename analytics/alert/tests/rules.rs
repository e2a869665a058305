//! Diagnostics for an invalid rules file: position, caret and remedy.

use tidewire_alert::{Rules, RulesError};

/// Every error in a file, as `line:column: what (remedy)`.
fn problems(text: &str) -> Vec<String> {
    match Rules::parse("r.yaml", text) {
        Ok(rules) => panic!("no error: {rules:#?}"),
        Err(RulesError::Invalid { problems }) => problems
            .iter()
            .map(|p| format!("{}:{}: {} ({})", p.span.line, p.span.column, p.what, p.remedy))
            .collect(),
        Err(other) => panic!("{other}"),
    }
}

fn one(text: &str) -> String {
    let all = problems(text);
    assert_eq!(all.len(), 1, "{all:#?}");
    all[0].clone()
}

const EXAMPLE: &str = r#"
x-plant: &plant {severity: page, team: plant}
alerts:
  pump-hot:
    query: SELECT point, max(celsius) AS celsius FROM temperature WHERE time > now() - interval '1 minute' GROUP BY point
    when: celsius > 90
    for: 30s
    keep_firing_for: 1m
    every: 5s
    labels: {<<: *plant}
    text: "{point} is at {celsius:.1} °C"
    annotations: {runbook: "https://wiki.example/{point}"}
  pump-silent:
    influxql: SELECT last(celsius) FROM temperature WHERE time > now() - 1m GROUP BY point
    missing: fire
    by: point
  anything-odd:
    anomaly: anomaly
    when: score > 3 AND topic LIKE 'plant/%'
    text: "“{point}”: {model} says {score}"
send:
  webhook:
    - http://127.0.0.1:9000/hook
    - {url: "http://127.0.0.1:9000/${env:NO_SUCH_VARIABLE:-other}", headers: {Authorization: Bearer 123}}
  alertmanager: [http://127.0.0.1:9093, "https://am.example:9093/alerts"]
"#;

#[test]
fn every_key_has_its_location() {
    let rules = Rules::parse("r.yaml", EXAMPLE).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(rules.names().collect::<Vec<_>>(), ["pump-hot", "pump-silent", "anything-odd"]);
}

#[test]
fn an_invalid_condition_is_reported_with_its_location() {
    let text = "alerts:\n  hot:\n    query: SELECT 1 AS n\n    when: n > 2 ANT n < 5\n";
    let error = Rules::parse("r.yaml", text).unwrap_err().to_string();
    assert_eq!(
        error,
        "\
r.yaml:4:17: expected `AND`, `OR` or the end, found `ANT`
  |
4 |     when: n > 2 ANT n < 5
  |                 ^^^
  = write a condition such as `celsius > 90 AND point LIKE 'pump%'`"
    );
    let odd = |when| one(&format!("alerts:\n  odd: {{anomaly: anomaly, when: {when}}}"));
    let message = odd("scroe > 3");
    assert!(
        message.starts_with("2:33: `anomaly` has no member `scroe` (did you mean `score`?"),
        "{message}"
    );
    let message = odd("score > 'much'");
    assert!(message.starts_with("2:41: `score` is a floating point number"), "{message}");
    assert!(odd("score > %0").contains("no parameters"));
}

#[test]
fn an_invalid_query_is_reported_with_its_location() {
    let message = one(
        "alerts:\n  hot:\n    query: >\n      SELECT point,\n      FORM temperature GRUOP BY point\n",
    );
    assert!(message.starts_with("5:"), "{message}");
    let message = one("alerts: {hot: {query: 'SELECT max(n'}}");
    assert!(message.starts_with("1:36:"), "{message}");
    let message = one("alerts: {hot: {query: DROP TABLE x}}");
    assert!(message.contains("1:23: SELECT gives rows, DROP does not"), "{message}");
    let message = one("alerts: {hot: {influxql: SELECT mean(x) FORM y}}");
    assert!(message.starts_with("1:41:"), "{message}");
    let message = one("alerts: {hot: {influxql: DROP MEASUREMENT y}}");
    assert!(message.contains("DROP does not"), "{message}");
}

#[test]
fn names_that_only_a_recording_knows_are_taken() {
    for rule in [
        "{query: SELECT * FROM t, when: w > 9, by: x, text: \"{y}\"}",
        "{query: 'SELECT t.host, \"V\" FROM t', when: V > 9 AND host = 'a', text: \"{V} {severity}\", labels: {severity: page}}",
        "{influxql: SELECT mean(x) FROM y, when: mean > 9, text: \"{mean}\"}",
    ] {
        Rules::parse("r.yaml", &format!("alerts:\n  hot: {rule}\n"))
            .unwrap_or_else(|e| panic!("{e}"));
    }
}

#[test]
fn errors_suggest_what_is_meant() {
    for (rule, words) in [
        ("{query: SELECT 1, labls: {a: b}}", "no key `labls` (did you mean `labels`?"),
        ("{expr: SELECT 1}", "no key `expr` (it is called `query` here)"),
        ("{query: SELECT 1, severity: page}", "write `labels: {severity: …}`"),
        ("{when: n > 3}", "has no query or topic (add `query:`"),
        (
            "{query: SELECT 1, anomaly: x}",
            "has both `query` and `anomaly` (split it into two alerts)",
        ),
        ("{anomaly: x, every: 5s}", "`every` applies only to queries"),
        ("{query: SELECT 1, for: 30}", "`for` must be a duration, not `30` (add the unit: `30s`"),
        ("{query: SELECT 1, every: 0s}", "`every` is zero"),
        ("{query: SELECT 1, missing: fier}", "(did you mean `fire`?"),
        (
            "{query: SELECT 1, labels: {team-a: b}}",
            "`team-a` is not a valid label name (use letters",
        ),
        ("{query: SELECT 1, labels: {alertname: b}}", "it has the name of the rule"),
        ("{query: SELECT 1, text: \"{n\"}", "`{` without its `}`"),
        ("{query: SELECT 1, annotations: {a: \"{}\"}}", "names no column"),
        (
            "{query: 'SELECT host, max(v) AS v FROM t', when: w > 9}",
            "there is no `w` (there is host, v)",
        ),
        ("{query: 'SELECT max(v) FROM t', when: v > 9}", "there is no `v` (there is max(v))"),
        ("{query: 'SELECT host, v FROM t', by: [hots]}", "no column `hots` (did you mean `host`?"),
        ("{query: 'SELECT host, v FROM t', text: \"{hosst}\"}", "no column `hosst` (did you mean"),
        (
            "{anomaly: anomaly, text: \"{pont} {score:.1}\"}",
            "no column `pont` (did you mean `point`?",
        ),
    ] {
        let message = one(&format!("alerts:\n  hot: {rule}\n"));
        assert!(message.contains(words), "{rule}: {message}");
    }
    for (file, words) in [
        ("", "the file is empty (write at least `alerts:`"),
        ("alerts:", "there are no rules"),
        ("send: {}", "the file has no rules"),
        ("alerts: {a: {query: SELECT 1}}\nsned: {}", "no key `sned` (did you mean `send`?"),
        ("alerts: [a]", "`alerts` must be a map, found a list"),
    ] {
        let message = one(file);
        assert!(message.contains(words), "{file}: {message}");
    }
    for (send, words) in [
        ("{webhok: x}", "did you mean `webhook`?"),
        ("{webhook: 'localhost:9000/hook'}", "is not a valid receiver URL (write a full URL"),
        ("{webhook: 'http://localhost:99999'}", "is not a valid receiver URL (write a full URL"),
        ("{webhook: 'http://me:secret@host/'}", "must not contain a user name or password"),
        ("{webhook: {headers: {a: b}}}", "`webhook` has no URL"),
        ("{webhook: {url: 'http://h', headers: {'a b': c}}}", "`a b` is not a valid header name"),
        ("{webhook: {url: 'http://h', headers: {a: \"c\\nX: y\"}}}", "invalid header value"),
        ("{alertmanager: '${env:NO_SUCH_VARIABLE}'}", "no variable `NO_SUCH_VARIABLE`"),
        ("{alertmanager: 'http://${host}'}", "write `${env:NAME}`"),
    ] {
        let message = one(&format!("alerts: {{a: {{query: SELECT 1}}}}\nsend: {send}"));
        assert!(message.contains(words), "{send}: {message}");
    }
}

#[test]
fn a_broken_file_is_refused_with_locations() {
    let cut = EXAMPLE.char_indices().step_by(5).map(|(at, _)| EXAMPLE[..at].to_owned());
    let torn = EXAMPLE
        .char_indices()
        .step_by(7)
        .map(|(at, c)| EXAMPLE[..at].to_owned() + &EXAMPLE[at + c.len_utf8()..]);
    for text in cut.chain(torn) {
        if let Err(error) = Rules::parse("r.yaml", &text) {
            assert!(error.to_string().starts_with("r.yaml:"), "{error}\n{text}");
        }
    }
}

#[test]
fn an_invalid_receiver_does_not_reveal_the_environment() {
    for send in [
        "{slack: 'host/${env:PATH}'}",
        "{email: {smtp: 'host/${env:PATH}', from: a@example.com, to: b@example.com}}",
    ] {
        let message = one(&format!("alerts: {{a: {{query: SELECT 1}}}}\nsend: {send}"));
        assert!(message.contains("`host/${env:PATH}` is not"), "{message}");
    }
}
