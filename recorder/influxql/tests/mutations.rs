//! No text makes the parser panic, and no statement the rest.

use crate::mutate::Rng;
use crate::support::{Database, Server};
use tidewire_influxql::{Options, parse, run};

const SEEDS: [&str; 11] = [
    "SELECT max(v), mean(w) + 1 FROM m WHERE time > -9223372036854775807 AND time < 99 GROUP BY time(3ns, 1ns), a \
     fill(linear) ORDER BY time DESC LIMIT 5 OFFSET 2",
    "SELECT moving_average(difference(sum(v)), 3), cumulative_sum(count(w)) FROM m WHERE time >= 0 AND time < 20 \
     GROUP BY time(4ns), b fill(previous) tz('Europe/Berlin')",
    "SELECT percentile(x, 50), n FROM (SELECT v % 7 AS x, w AS n, b FROM m WHERE v != 3 OR b = 'y1') WHERE n > 2 \
     GROUP BY b, /a/ SLIMIT 1 SOFFSET 1",
    "SELECT integral(load, 1m), stddev(lifts), mode(load) FROM crane, /ro/ WHERE lifts & 1 = 0 GROUP BY *",
    "SELECT mean(\"load\") FROM \"autogen\".\"crane\" WHERE (\"quay\"::tag = 'east' OR quay =~ /^w.*/) AND \
     time >= 1717200600000ms GROUP BY time(5m, -1m), \"unit\"::tag fill(null) ORDER BY time ASC limit 3 \
     slimit 2 tz('Europe/Berlin')",
    "SELECT top(m, id, 2) AS best, -v + 2 * (w - 1.5e3) / 7 % 3 FROM (SELECT max(speed) AS m FROM db..robot \
     GROUP BY id), /^x.y$/ WHERE a != 'it\\'s' -- the end",
    "SHOW TAG VALUES ON db FROM \"m\" WITH KEY IN (a, \"b\") WHERE time > now() - 12h LIMIT 5 OFFSET 1",
    "SHOW MEASUREMENTS WITH MEASUREMENT =~ /(?i)cp/; SHOW FIELD KEYS; SHOW SERIES FROM a, b",
    "DELETE FROM x WHERE time < '2024-01-01' /* all */; DROP SERIES WHERE a = ''",
    "CREATE DATABASE d WITH DURATION 30d REPLICATION 1 NAME own; CREATE RETENTION POLICY p ON d DURATION INF",
    "SELECT derivative(mean(*), 10s), count(distinct(v)) FROM m GROUP BY *, /a|b/ fill(previous)",
];

const WORDS: [&str; 36] = [
    "SELECT ",
    " FROM ",
    " WHERE ",
    " GROUP BY ",
    " AND ",
    " OR ",
    "(",
    ")",
    "((((((((",
    "'",
    "\"",
    "/",
    "\\",
    "=~",
    "!~",
    "::",
    "::tag",
    ".",
    "..",
    "*",
    "-",
    "--",
    "/*",
    "*/",
    "$x",
    "5m",
    "1e",
    "9999999999999999999",
    "99999999999w",
    "µ",
    "é",
    "\u{0}",
    "\n",
    " fill(",
    "time(",
    ";",
];

/// Something to read for the statements above.
fn data() -> Server {
    let mut server = Server::new(5, true);
    let mut lines = String::new();
    for i in 0..40 {
        let time = 1_717_200_600 + i * 25;
        lines +=
            &format!("crane,quay=east,unit=c{} load={i}.5,lifts={i}i {time}000000000\n", i % 3);
        lines += &format!("robot,id=r{} speed={i},on=t,text=\"a{i}\" {time}000000001\n", i % 4);
        lines += &format!("m,a=x,b=y{} v={i}i,w={i} {}\n", i % 2, i - 20);
    }
    server.write("autogen", &lines, "n");
    server
}

#[test]
fn mutated_statements_are_read_or_refused() {
    let (mut accepted, mut refused) = (0, 0);
    let data = data().store.view(5, true);
    let options = Options { most_rows: 5000, ..Options::default() };
    for (s, seed) in SEEDS.iter().enumerate() {
        assert!(parse(seed).is_ok(), "{seed}: {}", parse(seed).unwrap_err());
        for round in 0..1500 {
            let mut rng = Rng((s * 100_000 + round) as u64);
            let text = rng.mutate(seed, 5, &WORDS);
            match parse(&text) {
                Ok(statements) => {
                    accepted += 1;
                    for statement in statements {
                        let _ = run(&statement, &data, &options);
                    }
                }
                Err(error) => {
                    refused += 1;
                    let line = text.split('\n').nth(error.line - 1).unwrap_or_default();
                    assert!(error.column <= line.chars().count() + 1, "{text:?}\n{error}");
                }
            }
        }
    }
    assert!(accepted > 500 && refused > 2000, "{accepted} {refused}");
}

#[test]
fn deep_and_long_statements_are_refused_or_executed() {
    let deep = |open: &str, close: &str| {
        format!("SELECT {}v{} FROM m", open.repeat(100_000), close.repeat(100_000))
    };
    for text in [deep("(", ")"), deep("abs(", ")"), deep("-", ""), deep("v + ", "")] {
        assert!(parse(&text).is_err());
    }
    let subqueries = format!("SELECT v FROM {}m", "(SELECT v FROM ".repeat(10_000));
    assert!(parse(&subqueries).is_err());
    let many = "host = 'a' OR ".repeat(20_000);
    let statements = parse(&format!("SELECT v FROM m WHERE {many} host = 'b'")).unwrap();
    let data = data().store.view(5, true);
    assert!(run(&statements[0], &data, &Options::default()).is_ok());
}
