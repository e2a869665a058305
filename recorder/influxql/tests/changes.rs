//! Tests statements that change a database. The crate does not execute them: it describes them, and
//! `affected` finds the series and times to delete. `Server` is a database in memory.

use crate::support::{Database, Server};
use tidewire_influxql::statement::{NewPolicy, Statement};
use tidewire_influxql::{Affected, Options, affected, parse};

const DAY: i64 = 24 * 3_600_000_000_000;

fn parse_one(text: &str) -> Statement {
    parse(text).unwrap().remove(0)
}

#[test]
fn databases_and_policies_are_described() {
    let policy = |name: &str, days: i64| NewPolicy {
        name: name.into(),
        duration: Some(days * DAY),
        shard_duration: None,
        default: false,
    };

    for (text, statement) in [
        (
            "CREATE DATABASE telegraf",
            Statement::CreateDatabase { name: "telegraf".into(), policy: None },
        ),
        (
            "CREATE DATABASE \"a b\" WITH DURATION 30d REPLICATION 1 NAME month",
            Statement::CreateDatabase { name: "a b".into(), policy: Some(policy("month", 30)) },
        ),
        (
            "CREATE RETENTION POLICY own ON d DURATION INF REPLICATION 1 DEFAULT",
            Statement::CreatePolicy {
                database: "d".into(),
                policy: NewPolicy { default: true, ..policy("own", 0) },
            },
        ),
        ("DROP DATABASE d", Statement::DropDatabase("d".into())),
        ("DROP MEASUREMENT m", Statement::DropMeasurement("m".into())),
        (
            "DROP RETENTION POLICY own ON d",
            Statement::DropPolicy { database: "d".into(), name: "own".into() },
        ),
    ] {
        assert_eq!(parse_one(text), statement, "{text}");
        assert!(statement.is_change());
    }

    // A statement knows which database it names.
    assert_eq!(parse_one("SHOW FIELD KEYS ON d").database(), Some("d"));
    assert_eq!(parse_one("SELECT v FROM (SELECT v FROM d..m)").database(), Some("d"));
    assert_eq!(parse_one("SELECT v FROM own.m").database(), None);
}

#[test]
fn deleting_finds_series_and_times() {
    let mut server = Server::with_small_chunks();
    server.write("autogen", "x,a=1 v=1 10\nx,a=2 v=2 20\nx v=3 30\ny,a=1 v=4 10", "n");
    server.store.policies.push("own".into());
    server.write("own", "x,a=1 v=1 10", "n");
    let view = server.snapshot();
    let affected_by = |text: &str| affected(&parse_one(text), &view, &Options::default());
    let in_x = |policy: &str, series: &[usize], times| Affected {
        policy: policy.into(),
        measurement: "x".into(),
        series: series.to_vec(),
        times,
    };
    let always = i64::MIN..=i64::MAX;

    // Series are numbered by their tags: in `autogen`, 0 has no tag, 1 is `a=1` and 2 is `a=2`.
    assert_eq!(
        affected_by("DELETE FROM x WHERE a != '2' AND time < 15").unwrap(),
        [in_x("autogen", &[1], i64::MIN..=14), in_x("own", &[0], i64::MIN..=14)]
    );
    assert_eq!(
        affected_by("DROP SERIES WHERE a = ''").unwrap(),
        [in_x("autogen", &[0], always.clone())]
    );
    assert_eq!(
        affected_by("DROP MEASUREMENT x").unwrap(),
        [in_x("autogen", &[0, 1, 2], always.clone()), in_x("own", &[0], always)]
    );

    // A deletion cannot select by fields, a drop not by time, and a listing affects nothing.
    for invalid in ["DELETE FROM x WHERE v = 3", "DROP SERIES FROM x WHERE time > 5", "SHOW SERIES"]
    {
        assert!(affected_by(invalid).is_err(), "{invalid}");
    }

    // A misspelled tag would otherwise match every series.
    let error = affected_by("DELETE FROM x WHERE aa != '2'").unwrap_err().to_string();
    assert!(error.starts_with("there is no tag `aa`, so nothing is deleted"), "{error}");
}

#[test]
fn an_error_lists_no_tags_for_a_table_without_any() {
    let mut server = Server::with_small_chunks();
    server.write("autogen", "m v=1 1", "s");

    let deletion = parse_one("DELETE FROM m WHERE host != 'a'");
    let error = affected(&deletion, &server.snapshot(), &Options::default()).unwrap_err();

    assert_eq!(
        error.to_string(),
        "there is no tag `host`, so nothing is deleted; there are none at all"
    );
}

#[test]
fn a_formula_of_tags_selects_no_series() {
    let mut server = Server::with_small_chunks();
    server.write("autogen", "m,a=x,b=y v=1 1\nm,a=y,b=x v=2 2", "s");

    for text in [
        "SHOW SERIES WHERE a > b",
        "SHOW MEASUREMENTS WHERE a + 1 = 2",
        "DROP SERIES FROM m WHERE a > b OR a = 'y'",
    ] {
        let (_, response) = server.query_with_epoch(text, "s");
        let error = response["results"][0]["error"].to_string();
        assert!(error.contains("comparisons of tags with strings"), "{text}: {response}");
    }
}

#[test]
fn unsigned_numbers_are_numbers() {
    let mut server = Server::with_small_chunks();
    server.write("autogen", "m a=18446744073709551615u,b=1i 1\nm a=2u,b=3i 2\nm a=7u,b=-9i 3", "n");

    for (text, values) in [
        ("SELECT max(a), min(a), last(a), count(a) FROM m", "[[0,18446744073709551615,2,7,3]]"),
        ("SELECT a FROM m WHERE a > 5 AND a < 100", "[[3,7]]"),
        ("SELECT a + b, a::float, b::unsigned FROM m WHERE time = 2", "[[2,5,2,3]]"),
        ("SELECT median(a), spread(a) FROM m WHERE time > 1", "[[2,4.5,5]]"),
        ("SELECT difference(a), cumulative_sum(a) FROM m WHERE time > 1", "[[2,null,2],[3,5,9]]"),
    ] {
        let (_, response) = server.query_with_epoch(text, "ns");
        assert_eq!(response["results"][0]["series"][0]["values"].to_string(), values, "{text}");
    }
}
