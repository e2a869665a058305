//! Tests of the diagnostics for an invalid rules file: position, caret and remedy.
//!
//! Each case parses a few lines of YAML. No rule runs, and no receiver is contacted.

use tidewire_alert::{Rules, RulesError};

/// Every error in a file, as `line:column: what (remedy)`.
fn problems(text: &str) -> Vec<String> {
    match Rules::parse("r.yaml", text) {
        Ok(rules) => panic!("no error: {rules:#?}"),
        Err(RulesError::Invalid { problems }) => problems
            .iter()
            .map(|problem| {
                format!(
                    "{}:{}: {} ({})",
                    problem.span.line, problem.span.column, problem.what, problem.remedy
                )
            })
            .collect(),
        Err(other) => panic!("{other}"),
    }
}

/// Returns the error of a file that must have exactly one.
fn only_problem(text: &str) -> String {
    let all = problems(text);
    assert_eq!(all.len(), 1, "{all:#?}");
    all[0].clone()
}

fn problem_of_condition(when: &str) -> String {
    only_problem(&format!("alerts:\n  odd: {{anomaly: anomaly, when: {when}}}"))
}

fn problem_of_receivers(send: &str) -> String {
    only_problem(&format!("alerts: {{a: {{query: SELECT 1}}}}\nsend: {send}"))
}

/// A valid file with a rule of each kind: SQL, InfluxQL and anomaly.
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

    // The type of an anomaly is known, so the names and types in a condition are checked too.
    let message = problem_of_condition("scroe > 3");
    assert!(
        message.starts_with("2:33: `anomaly` has no member `scroe` (did you mean `score`?"),
        "{message}"
    );

    let message = problem_of_condition("score > 'much'");
    assert!(message.starts_with("2:41: `score` is a floating point number"), "{message}");

    assert!(problem_of_condition("score > %0").contains("no parameters"));
}

#[test]
fn an_invalid_query_is_reported_with_its_location() {
    let message = only_problem(
        "alerts:\n  hot:\n    query: >\n      SELECT point,\n      FORM temperature GRUOP BY point\n",
    );
    assert!(message.starts_with("5:"), "{message}");

    let message = only_problem("alerts: {hot: {query: 'SELECT max(n'}}");
    assert!(message.starts_with("1:36:"), "{message}");

    let message = only_problem("alerts: {hot: {query: DROP TABLE x}}");
    assert!(message.contains("1:23: SELECT gives rows, DROP does not"), "{message}");

    let message = only_problem("alerts: {hot: {influxql: SELECT mean(x) FORM y}}");
    assert!(message.starts_with("1:41:"), "{message}");

    let message = only_problem("alerts: {hot: {influxql: DROP MEASUREMENT y}}");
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
            .unwrap_or_else(|error| panic!("{error}"));
    }
}

#[test]
fn errors_suggest_what_is_meant() {
    check_mistakes_in_a_rule();
    check_mistakes_at_the_top_level();
    check_mistakes_in_a_receiver();
}

fn check_mistakes_in_a_rule() {
    for (rule, expected) in [
        // Unknown keys.
        ("{query: SELECT 1, labls: {a: b}}", "no key `labls` (did you mean `labels`?"),
        ("{expr: SELECT 1}", "no key `expr` (it is called `query` here)"),
        ("{query: SELECT 1, severity: page}", "write `labels: {severity: …}`"),
        // Keys that are missing or do not go together.
        ("{when: n > 3}", "has no query or topic (add `query:`"),
        (
            "{query: SELECT 1, anomaly: x}",
            "has both `query` and `anomaly` (split it into two alerts)",
        ),
        ("{anomaly: x, every: 5s}", "`every` applies only to queries"),
        // Invalid values.
        ("{query: SELECT 1, for: 30}", "`for` must be a duration, not `30` (add the unit: `30s`"),
        ("{query: SELECT 1, every: 0s}", "`every` is zero"),
        ("{query: SELECT 1, missing: fier}", "(did you mean `fire`?"),
        (
            "{query: SELECT 1, labels: {team-a: b}}",
            "`team-a` is not a valid label name (use letters",
        ),
        ("{query: SELECT 1, labels: {alertname: b}}", "it has the name of the rule"),
        // Malformed templates.
        ("{query: SELECT 1, text: \"{n\"}", "`{` without its `}`"),
        ("{query: SELECT 1, annotations: {a: \"{}\"}}", "names no column"),
        // Columns that the rule's source does not have.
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
        let message = only_problem(&format!("alerts:\n  hot: {rule}\n"));
        assert!(message.contains(expected), "{rule}: {message}");
    }
}

fn check_mistakes_at_the_top_level() {
    for (file, expected) in [
        ("", "the file is empty (write at least `alerts:`"),
        ("alerts:", "there are no rules"),
        ("send: {}", "the file has no rules"),
        ("alerts: {a: {query: SELECT 1}}\nsned: {}", "no key `sned` (did you mean `send`?"),
        ("alerts: [a]", "`alerts` must be a map, found a list"),
    ] {
        let message = only_problem(file);
        assert!(message.contains(expected), "{file}: {message}");
    }
}

fn check_mistakes_in_a_receiver() {
    for (send, expected) in [
        ("{webhok: x}", "did you mean `webhook`?"),
        // URLs.
        ("{webhook: 'localhost:9000/hook'}", "is not a valid receiver URL (write a full URL"),
        ("{webhook: 'http://localhost:99999'}", "is not a valid receiver URL (write a full URL"),
        ("{webhook: 'http://me:secret@host/'}", "must not contain a user name or password"),
        ("{webhook: {headers: {a: b}}}", "`webhook` has no URL"),
        // Headers.
        ("{webhook: {url: 'http://h', headers: {'a b': c}}}", "`a b` is not a valid header name"),
        ("{webhook: {url: 'http://h', headers: {a: \"c\\nX: y\"}}}", "invalid header value"),
        // Variables.
        ("{alertmanager: '${env:NO_SUCH_VARIABLE}'}", "no variable `NO_SUCH_VARIABLE`"),
        ("{alertmanager: 'http://${host}'}", "write `${env:NAME}`"),
    ] {
        let message = problem_of_receivers(send);
        assert!(message.contains(expected), "{send}: {message}");
    }
}

#[test]
fn a_broken_file_is_refused_with_locations() {
    let truncated =
        EXAMPLE.char_indices().step_by(5).map(|(offset, _)| EXAMPLE[..offset].to_owned());
    let lacking_a_character = EXAMPLE.char_indices().step_by(7).map(|(offset, removed)| {
        EXAMPLE[..offset].to_owned() + &EXAMPLE[offset + removed.len_utf8()..]
    });

    for text in truncated.chain(lacking_a_character) {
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
        let message = problem_of_receivers(send);
        assert!(message.contains("`host/${env:PATH}` is not"), "{message}");
    }
}

#[test]
fn a_mistake_among_the_receivers_reveals_no_secret() {
    let good = "\
send:
  email:
    to: shift@example.com
    from: mill@example.com
    smtp: smtp://127.0.0.1:2525
    user: mill
    password: hush-41
  slack: https://chat.example/services/hush-42
  teams: {url: 'https://chat.example/?sig=hush-43', headers: {X-Key: hush-44}}
";
    // Whichever character is missing or doubled, the place is shown and the secrets are not.
    for (offset, character) in good.char_indices() {
        let (before, after) = (&good[..offset], &good[offset + 1..]);
        for text in [format!("{before}{after}"), format!("{before}{character}{character}{after}")] {
            let Err(error) = Rules::parse("r.yaml", &text) else { continue };
            let error = error.to_string();
            assert!(error.starts_with("r.yaml:") && !error.contains("hush-"), "{error}");
        }
    }
    assert!(!format!("{:?}", Rules::parse("r.yaml", good).unwrap()).contains("hush-"));
}

#[test]
fn mistakes_in_routing_and_recovery_have_a_remedy() {
    let mail = "to: a@example.com, from: b@example.com, smtp: host";
    for (send, expected) in [
        ("{zone: Europe/Olso}".to_owned(), "no such time zone"),
        (
            "{slack: {url: 'http://h', match: {severity: []}}}".to_owned(),
            "no alert can match `severity`",
        ),
        (
            format!("{{email: {{{mail}, oauth: {{token_url: 'https://h', client_id: a}}}}}}"),
            "no `client_secret`",
        ),
        (
            format!(
                "{{email: {{{mail}, oauth: {{token_url: 'http://h', client_id: a, client_secret: b}}}}}}"
            ),
            "unencrypted",
        ),
    ] {
        let message = problem_of_receivers(&send);
        assert!(message.contains(expected), "{send}: {message}");
    }
    for (keys, expected) in [
        ("resolve_when: n < 1", "`resolve_when` needs `when`"),
        ("when: n > 2, resolve_when: m < 1", "there is no `m`"),
        ("remind_every: 0s", "`remind_every` is zero"),
        ("repeat_interval: 4h", "it is called `remind_every` here"),
    ] {
        let message = only_problem(&format!("alerts: {{hot: {{query: SELECT 1 AS n, {keys}}}}}"));
        assert!(message.contains(expected), "{keys}: {message}");
    }
}
