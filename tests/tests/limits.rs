//! The limits of `docs/reference/limits.md`, and statements that are deep and long, against a
//! server whose memory is capped.
//!
//! The server must refuse or answer each request, and stay below 1 GiB. [`with_capped_server`]
//! checks that, and provides the table `m` with the tag `host` and the field `v`.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};
use tidewire_tests::{CommandOutput, Server, StopOnDrop, cli, env_number, memory_kib, text};

/// The server is killed when its resident memory exceeds this.
const MAX_RESIDENT_KIB: u64 = 1 << 20;

/// Runs `work` against a server with one row in `m`, which must survive it.
fn with_capped_server(work: impl FnOnce(&Server)) {
    with_capped_server_and_options(&[], work);
}

fn with_capped_server_and_options(options: &[&str], work: impl FnOnce(&Server)) {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve_with(dir.path(), options);
    server.write_lines("m,host=h9999 v=1 1");
    let pid = server.process.pid();
    let done = AtomicBool::new(false);
    let peak = || memory_kib(pid, "VmHWM");

    std::thread::scope(|scope| {
        let _stop_watchdog = StopOnDrop(&done);
        scope.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                if let Some(kib) = peak().filter(|kib| *kib > MAX_RESIDENT_KIB) {
                    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
                    panic!("the server took {kib} KiB");
                }
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        work(&server);
    });

    assert_eq!(server.sql("SELECT count(*) FROM m"), "1");
    assert!(peak().unwrap() <= MAX_RESIDENT_KIB);
}

/// Sends a query in one language, and returns the status and body of the response.
type Language = fn(&Server, &str) -> (u16, String);

fn sql(server: &Server, query: &str) -> (u16, String) {
    server.call("POST /api/v1/sql", &[], query)
}

fn influxql(server: &Server, query: &str) -> (u16, String) {
    let body = serde_json::json!({ "query": query }).to_string();
    server.call("POST /query", &["content-type: application/json"], body)
}

fn flux(server: &Server, query: &str) -> (u16, String) {
    server.call("POST /api/v2/query", &["content-type: application/vnd.flux"], query)
}

const FLUX_FROM: &str = r#"from(bucket: "tidewire") |> range(start: 0)"#;

/// Joins `item(0)` to `item(count - 1)`.
fn joined(count: usize, separator: &str, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(separator)
}

/// Wraps `core` in `open` and `close`, `depth` times.
fn nested(depth: usize, open: &str, core: &str, close: &str) -> String {
    format!("{}{core}{}", open.repeat(depth), close.repeat(depth))
}

#[test]
fn ten_thousand_ors_work_in_every_query_language() {
    let ors = joined(10_000, " OR ", |i| format!("host = 'h{i}'"));
    with_capped_server(|server| {
        let flux_ors = joined(10_000, " or ", |i| format!("r.host == \"h{i}\""));
        let pairs = joined(10_000, " OR ", |i| format!("(host = 'h{i}' AND v > 0)"));

        let responses = [
            sql(server, &format!("SELECT * FROM m WHERE {ors}")),
            sql(server, &format!("SELECT * FROM m WHERE {pairs}")),
            influxql(server, &format!("SELECT * FROM m WHERE {ors}")),
            flux(server, &format!("{FLUX_FROM} |> filter(fn: (r) => {flux_ors})")),
        ];

        for (i, (status, response)) in responses.iter().enumerate() {
            assert!(*status == 200 && response.contains("h9999"), "{i}: {status} {response:.300}");
        }
    });

    // The command line takes such a query, too.
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    server.write_lines("m,host=h999 v=1 1");
    let query =
        format!("SELECT * FROM m WHERE {}", joined(5_000, " OR ", |i| format!("host = 'h{i}'")));
    assert!(cli(&["query", "-d", text(dir.path()), &query]).succeeds().out.contains("h999"));
}

/// Queries that each exceed a limit. They read `m`, and `long` with its 5,000 rows.
fn excessive_queries() -> Vec<(Language, String)> {
    [
        sql_too_deep_to_parse(),
        queries_with_too_much_work(),
        sql_with_large_plans_or_values(),
        excessive_influxql(),
        excessive_flux(),
    ]
    .concat()
}

fn sql_too_deep_to_parse() -> Vec<(Language, String)> {
    let padding = " ".repeat(1 << 20);
    vec![
        // The text or an expression is too long or too deep.
        (sql, format!("SELECT{padding}1")),
        (sql, format!("SELECT {}", nested(5_000, "(", "1", ")"))),
        (sql, format!("SELECT v{} FROM m", " - v".repeat(5_000))),
        (sql, format!("SELECT 1{}", "::int".repeat(5_000))),
        // A syntax error lies deep inside.
        (sql, format!("SELECT {}", nested(40, "CAST(", "1 1", " AS INT)"))),
        (sql, format!("SELECT * FROM {}", nested(45, "((SELECT * FROM ", ",", "))"))),
        // Keywords nest without brackets.
        (sql, format!("{}SELECT 1", "EXPLAIN ".repeat(100_000))),
        (sql, format!("SELECT {}'1 day'", "INTERVAL ".repeat(100_000))),
        // A type nests.
        (sql, format!("SELECT CAST(NULL AS {})", nested(100_000, "ARRAY<", "INT", ">"))),
        (sql, format!("SELECT NULL::{}", nested(90_000, "STRUCT<a ", "INT", ">"))),
        (sql, format!("SELECT NULL::{}", nested(90_000, "Nullable(", "INT", ")"))),
        (sql, format!("SELECT arrow_cast(NULL, '{}')", nested(150_000, "List(", "Int8", ")"))),
    ]
}

fn queries_with_too_much_work() -> Vec<(Language, String)> {
    let cube = joined(30, ",", |i| format!("v + {i}"));
    let maxima = ",max(v)".repeat(20_000);
    let each_nanosecond = "WHERE time >= 0 AND time < 5000 GROUP BY time(1ns)";
    let patterns = joined(200, " or ", |i| format!("r.host =~ /a{i}/"));
    vec![
        // The work grows much faster than the statement.
        (sql, format!("SELECT count(*) FROM m GROUP BY CUBE({cube})")),
        (sql, "SELECT levenshtein(repeat('a', 200000), repeat('b', 200000))".into()),
        (influxql, format!("SELECT *{} FROM m", ",*".repeat(100_000))),
        (influxql, format!("SELECT v{} FROM long", ",v".repeat(20_000))),
        (influxql, format!("SELECT max(v){maxima} FROM long {each_nanosecond}")),
        (sql, format!("SELECT {} FROM m", nested(30, "coalesce(", "v", ", 1)"))),
        // There are too many windows.
        (sql, "SELECT hop(time, INTERVAL '1 second', INTERVAL '1 day') FROM m".into()),
        (
            sql,
            "SELECT time_bucket_gapfill(INTERVAL '1 second', time) AS t, max(v) FROM m \
               WHERE time >= '1970-01-01' AND time < '2020-01-01' GROUP BY 1"
                .into(),
        ),
        // Patterns, expressions, variables and windows exceed their limits in InfluxQL and Flux.
        (influxql, r"SELECT v FROM m WHERE host =~ /(\pL{100}){100}/".into()),
        (influxql, format!("SELECT {} FROM m", nested(40, "(", "v", &(" - v".repeat(100) + ")")))),
        (flux, format!("x = {}\n{FLUX_FROM}", nested(20, "\"${", "1", "}\""))),
        (flux, format!("{}\n{FLUX_FROM}", joined(2_000, "\n", |i| format!("a{i} = 1")))),
        (flux, format!("{FLUX_FROM} |> filter(fn: (r) => {patterns})")),
        (flux, format!("{FLUX_FROM} |> aggregateWindow(every: 1ms, fn: mean)")),
    ]
}

fn sql_with_large_plans_or_values() -> Vec<(Language, String)> {
    let doubling_tables = joined(40, ",", |i| {
        format!("t{} AS (SELECT * FROM t{i} UNION ALL SELECT * FROM t{i})", i + 1)
    });
    vec![
        // The plan is too large.
        (sql, format!("SELECT {} FROM m", joined(20_000, ",", |i| format!("avg(v + {i})")))),
        (sql, format!("SELECT [1]{}", "[1]".repeat(100))),
        (sql, joined(5_000, " UNION ", |_| "SELECT 1".into())),
        (sql, format!("SELECT 1 FROM {}", joined(5_000, ",", |i| format!("m t{i}")))),
        (sql, format!("WITH t0 AS (SELECT * FROM m), {doubling_tables} SELECT * FROM t40")),
        // A single value takes gigabytes.
        (sql, "SELECT length(repeat('x', 2000000000))".into()),
        (sql, "SELECT length(lpad(host, 2000000000, 'x')) FROM m".into()),
        (sql, "SELECT length(replace(repeat('x', 100000), 'x', repeat('y', 100000)))".into()),
        (sql, "SELECT cardinality(range(0, 2000000000))".into()),
        (sql, "SELECT cardinality(array_repeat(v, 2000000000)) FROM m".into()),
    ]
}

fn excessive_influxql() -> Vec<(Language, String)> {
    let padding = " ".repeat(1 << 20);
    let patterns = joined(2_000, " OR ", |i| format!("host =~ /\\pL{{20}}{i}/"));
    vec![
        // The text or an expression is too long or too deep.
        (influxql, format!("SELECT{padding}v FROM m")),
        (influxql, format!("SELECT {} FROM m", nested(100, "(", "v", ")"))),
        (influxql, format!("SELECT v{} FROM m", " - v".repeat(5_000))),
        (influxql, nested(100, "SELECT v FROM (", "SELECT v FROM m", ")")),
        // There are too many patterns or windows.
        (influxql, format!("SELECT v FROM m WHERE {patterns}")),
        (
            influxql,
            "SELECT mean(v) FROM m WHERE time >= 0 AND time < 1000000000000 GROUP BY time(1ns)"
                .into(),
        ),
    ]
}

fn excessive_flux() -> Vec<(Language, String)> {
    let padding = " ".repeat(1 << 20);
    let strings = joined(60, "\n", |i| format!("s{} = s{i} + s{i}", i + 1));
    let functions = joined(40, "\n", |i| format!("f{} = (x) => f{i}(x: x) + f{i}(x: x)", i + 1));
    let call = "map(fn: (r) => ({r with _value: f40(x: r._value)}))";
    vec![
        // The text, an expression or the pipeline is too long or too deep.
        (flux, format!("{FLUX_FROM}{padding}|> count()")),
        (flux, format!("x = {}", nested(5_000, "(", "1", ")"))),
        (flux, format!("{FLUX_FROM}{}", " |> limit(n: 1)".repeat(5_000))),
        // Each definition doubles the one before it.
        (flux, format!("s0 = \"x\"\n{strings}\n{FLUX_FROM} |> filter(fn: (r) => r.host == s60)")),
        (flux, format!("f0 = (x) => x + x\n{functions}\n{FLUX_FROM} |> {call}")),
    ]
}

#[test]
fn exceeding_each_query_limit_is_an_error() {
    let cases = excessive_queries();
    with_capped_server(|server| {
        server.write_lines(joined(5_000, "\n", |i| format!("long v=1 {i}")));

        for (send, query) in &cases {
            println!("{query:.80}");
            let (status, response) = send(server, query);
            let is_refused =
                (400..500).contains(&status) || status == 200 && response.contains("\"error\"");
            assert!(is_refused, "{query:.80}: {status} {response:.300}");
        }
    });
}

#[test]
fn exceeding_each_request_limit_is_an_error() {
    with_capped_server(|server| {
        let large = vec![b'a'; 80 << 20];
        for request in
            ["POST /write", "POST /ingest", "POST /api/v1/sql", "POST /api/v1/prom/write"]
        {
            let (status, response) =
                server.call(request, &["content-type: application/json"], &large);
            assert!(matches!(status, 400 | 413 | 415), "{request}: {status} {response:.300}");
        }
        assert_eq!(server.call("POST /write?stream=true", &[], &large[..33 << 20]).0, 413);

        check_write_limits(server);
        check_prometheus_limits(server, &large);

        assert_eq!(server.call("POST /api/v1/boards", &[], &large[..8 << 20]).0, 413);
        let patterns = joined(20_000, "&", |i| format!("table=t{i}"));
        let (status, _) = server.call(&format!("GET /api/v1/subscribe?{patterns}"), &[], "");
        assert!((400..500).contains(&status));
    });
}

fn check_write_limits(server: &Server) {
    let fields = joined(2_000, ",", |i| format!("f{i}=1"));
    let tags = joined(2_000, ",", |i| format!("t{i}=a"));
    assert_eq!(server.call("POST /write", &[], format!("wide {fields}")).0, 400);
    assert_eq!(server.call("POST /write", &[], format!("wide,{tags} v=1")).0, 400);

    let long_key = format!("idempotency-key: {}", "k".repeat(201));
    assert_eq!(server.call("POST /write", &[&long_key], "keyed v=1").0, 400);
    let sparse = joined(20_000, "\n", |i| format!("sparse f{}=1 {i}", i % 1000));
    assert_eq!(server.call("POST /write", &["idempotency-key: k"], sparse).0, 413);
}

/// The bodies are Snappy blocks, which begin with their uncompressed length as a varint. `large`
/// supplies filler bytes.
fn check_prometheus_limits(server: &Server, large: &[u8]) {
    let announces_4_gib = [255, 255, 255, 255, 15, 0];
    assert_eq!(server.call("POST /api/v1/prom/write", &[], announces_4_gib).0, 413);

    let head_of_2_mib_literal = [128, 128, 128, 1, 252, 255, 255, 31, 0];
    let literal = [&head_of_2_mib_literal, &large[..2 << 20]].concat();
    assert_eq!(server.call("POST /api/v1/prom/read", &[], literal).0, 413);

    // One query with 65 matchers `a="b"`, as a literal of Snappy.
    let matchers = [26, 6, 18, 1, b'a', 26, 1, b'b'].repeat(65);
    let read = [&[139, 4, 244, 10, 2, 10, 136, 4], &matchers[..]].concat();
    let (status, response) = server.call("POST /api/v1/prom/read", &[], read);
    assert!(status == 400 && response.contains("64"), "{status} {response}");
}

/// `long` has 20,000 numbers, and `big` one string of 200 KB.
fn write_long_and_big(server: &Server) {
    let long = joined(20_000, "\n", |i| format!("long,k=a v={i} {i}"));
    let big = format!("big,k=a s=\"{}\" 0", "x".repeat(200_000));
    server.write_lines(format!("{long}\n{big}"));
}

#[test]
fn joins_that_repeat_a_long_value_succeed() {
    with_capped_server(|server| {
        write_long_and_big(server);

        for join in [
            "big, long",
            "long, big",
            "big JOIN long ON big.k = long.k",
            "long LEFT JOIN big ON big.k = long.k",
            "big JOIN long ON big.time <= long.time",
            "long ASOF JOIN big MATCH_CONDITION (long.time >= big.time)",
        ] {
            let query =
                format!("SELECT count(*) FROM {join} WHERE v < 9000 AND ascii(s || v) > v - 9000");
            println!("{query}");
            assert_eq!(server.sql(&query), "9000");
        }

        let unnested = "SELECT s, unnest(range(0, 500)) AS n FROM big";
        assert_eq!(server.sql(&format!("SELECT sum(ascii(s) + n) FROM ({unnested})")), "184750");
    });
}

#[test]
fn other_repetitions_of_a_long_value_are_refused() {
    with_capped_server(|server| {
        write_long_and_big(server);
        let both =
            "(SELECT time, s FROM big UNION ALL SELECT time + INTERVAL '1 second', k FROM long)";

        for rows in [
            "SELECT s AS x, unnest(range(0, 100000)) FROM big".to_owned(),
            "SELECT (SELECT s FROM big) AS x, v FROM long".to_owned(),
            format!("SELECT max(s) OVER () AS x FROM {both}"),
            format!("SELECT first_value(s) OVER (ORDER BY time) AS x FROM {both}"),
            "SELECT array_agg(v) OVER () AS x FROM long".to_owned(),
            "SELECT array_agg(v) OVER (PARTITION BY k ORDER BY time) AS x FROM long".to_owned(),
        ] {
            let (status, response) = sql(server, &rows);
            assert!(status == 400 && response.contains("MiB"), "{rows}: {status} {response:.300}");
        }

        // A small frame repeats little, and works.
        let recent = "array_agg(v) OVER (ORDER BY time ROWS 2 PRECEDING)";
        assert_eq!(
            server
                .sql(&format!("SELECT max(cardinality(x)) FROM (SELECT {recent} AS x FROM long)")),
            "3"
        );
    });
}

#[test]
fn a_query_that_cannot_spill_is_refused_at_the_memory_limit() {
    with_capped_server(|server| {
        let wide = "SELECT value, repeat('x', 1000) || value AS s FROM generate_series(1, 5000000)";
        let query = format!("SELECT max(a.s > b.s) FROM ({wide}) a JOIN ({wide}) b USING (value)");

        let (status, response) = sql(server, &query);
        assert!(status == 400 && response.contains("512 MiB"), "{status} {response:.300}");
    });
}

#[test]
fn exceeding_each_script_limit_fails_the_row() {
    let dir = tempfile::tempdir().unwrap();
    let scripts = [
        // These exceed the operations, the call depth, and the sizes of a string and of an array.
        "loop { v += 1; }",
        "fn f(n) { f(n + 1) + 1 } f(1);",
        "let t = \"\"; t.pad(2_000_000_000, \"x\");",
        "let a = []; a.pad(2_000_000_000, 1);",
    ];
    let rules = joined(4, "\n", |i| format!("- {{table: t{i}, script: '{}'}}", scripts[i]));
    let file = dir.path().join("rules.yaml");
    std::fs::write(&file, format!("rules:\n{rules}\n")).unwrap();

    with_capped_server_and_options(&["--rules", text(&file)], |server| {
        server.write_lines(joined(4, "\n", |i| format!("t{i} v=1i")));
        assert_eq!(server.sql("SELECT count(*) FROM quarantine"), "4");
    });
}

/// Sends the start of a request.
fn begin_request(server: &Server, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(&server.http).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    stream
}

fn raise_open_file_limit() {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files }).unwrap();
}

/// Returns what the server still sends. Fails if it neither sends nor closes for `seconds`.
fn read_until_closed(mut stream: TcpStream, seconds: u64) -> String {
    let mut rest = Vec::new();
    stream.set_read_timeout(Some(Duration::from_secs(seconds))).unwrap();
    stream.read_to_end(&mut rest).expect("the server closes it");
    String::from_utf8_lossy(&rest).into_owned()
}

/// Reads the start of a response, such as `HTTP/1.1 200`, and returns the status code.
fn status_of(stream: &mut TcpStream) -> String {
    let mut head = [0; 12];
    stream.read_exact(&mut head).unwrap();
    String::from_utf8_lossy(&head[9..]).into_owned()
}

#[test]
fn subscribers_that_read_nothing_and_stalled_uploads_are_bounded() {
    const MAX_SUBSCRIBERS: usize = 512;
    raise_open_file_limit();
    with_capped_server(|server| {
        let mut upload = begin_request(
            server,
            "POST /write HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\nm",
        );

        let subscribe = "GET /api/v1/subscribe?tables=busy HTTP/1.1\r\nhost: localhost\r\n\
            connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
            sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
        let mut subscribers: Vec<TcpStream> =
            (0..MAX_SUBSCRIBERS).map(|_| begin_request(server, subscribe)).collect();
        assert!(subscribers.iter_mut().all(|stream| status_of(stream) == "101"));
        assert_eq!(status_of(&mut begin_request(server, subscribe)), "503");

        for round in 0..10 {
            let rows = joined(30_000, "\n", |i| format!("busy v={i} {}", round * 30_000 + i));
            server.write_lines(rows);
        }

        // A masked frame that announces 1 GiB closes the connection.
        subscribers[0].write_all(&[0x82, 0xff, 0, 0, 0, 0, 0x40, 0, 0, 0, 0, 0, 0, 0]).unwrap();
        let _ = std::io::copy(&mut subscribers[0], &mut std::io::sink());

        assert_eq!(status_of(&mut upload), "503");
    });
}

#[test]
fn the_statements_of_a_request_share_one_limit_on_their_results() {
    with_capped_server(|server| {
        server.write_lines(joined(5_000, "\n", |i| format!("long v=1 {i}")));
        let select = format!("SELECT v{} FROM long;", ",v".repeat(1_000));

        let (_, response) = influxql(server, &select.repeat(50));
        assert!(response.contains("would take more than"), "{}", &response[response.len() - 300..]);
    });
}

#[test]
fn idle_connections_do_not_shut_out_health() {
    raise_open_file_limit();
    with_capped_server(|server| {
        let upload = b"POST /write HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\nm";
        // Some stall within the head of their request, and the others within the body.
        let idle = |i: usize| {
            let mut stream = TcpStream::connect(&server.http).unwrap();
            let _ = stream.write_all(if i < 50 { b"GET /he" } else { upload });
            stream
        };
        let _idle: Vec<TcpStream> = (0..1150).map(idle).collect();

        tidewire_tests::until("/health responds", || {
            Server::client(&server.http)
                .get("/health", &[("", "")])
                .is_ok_and(|(status, _)| status == 200)
        });
    });
}

/// Takes five minutes, all of them idle.
#[test]
fn silent_connections_are_closed() {
    let dir = tempfile::tempdir().unwrap();
    let [cert, key, recording] = ["cert", "key", "recording"].map(|name| dir.path().join(name));
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost".split(' '));
    CommandOutput::of(openssl.arg("-keyout").arg(&key).arg("-out").arg(&cert)).succeeds();
    let options = ["--http", "127.0.0.1:0", "--tls-cert", text(&cert), "--tls-key", text(&key)];
    let tls = Server::serve_with(&recording, &options);

    with_capped_server(|server| {
        let silent = begin_request(server, "");
        let served = begin_request(server, "GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n");

        // The first byte of a TLS handshake.
        read_until_closed(begin_request(&tls, "\x16"), 120);
        assert_eq!(read_until_closed(silent, 450), "");
        assert!(read_until_closed(served, 120).starts_with("HTTP/1.1 200"));
    });
}

/// Prefixes and suffixes that are wrapped around an expression many times.
type Wrappers = &'static [(&'static str, &'static str)];

const SQL_WRAPPERS: Wrappers = &[
    ("(", ")"),
    ("NOT ", ""),
    ("- ", ""),
    ("", " + v"),
    ("", " OR v > 1"),
    ("", " AND v < 1"),
    ("", " || 'a'"),
    ("", " IS NULL"),
    ("", "::text"),
    ("", "[1]"),
    ("", ".a"),
    ("abs(", ")"),
    ("[", "]"),
    ("CAST(", " AS DOUBLE)"),
    ("(SELECT ", ")"),
    ("CASE WHEN true THEN ", " END"),
    ("", " BETWEEN 0 AND 1"),
    ("", " IN (1, 2)"),
    ("coalesce(", ", 1)"),
    ("repeat(", ", 9)"),
    ("", " AT TIME ZONE 'UTC'"),
    ("struct(", ")"),
    ("INTERVAL ", ""),
];

const INFLUXQL_WRAPPERS: Wrappers = &[
    ("(", ")"),
    ("- ", ""),
    ("", " + v"),
    ("", " * 2"),
    ("", " OR v > 1"),
    ("", " AND v < 1"),
    ("abs(", ")"),
    ("pow(", ", 2)"),
    ("", " =~ /a/"),
    ("derivative(", ")"),
    ("", ", v"),
    ("", " FROM m; SELECT v"),
];

const FLUX_WRAPPERS: Wrappers = &[
    ("(", ")"),
    ("not ", ""),
    ("- ", ""),
    ("", " + r._value"),
    ("", " or r._value > 1"),
    ("", " and true"),
    ("float(v: ", ")"),
    ("[", "]"),
    ("{a: ", "}"),
    ("", ".a"),
    ("", "[0]"),
    ("if true then ", " else 1"),
    ("((x) => ", ")(x: 1)"),
    ("\"${", "}\""),
    ("", " |> f()"),
    ("exists ", ""),
];

/// Wraps `core` in one to three kinds of wrappers, each up to 2^14 times.
fn random_expression(random: &mut StdRng, wrappers: Wrappers, core: &str) -> String {
    let mut text = core.to_owned();
    for _ in 0..random.random_range(1..4) {
        let (open, close) = wrappers[random.random_range(0..wrappers.len())];
        let depth = 2f64.powf(random.random_range(0.0..14.0)) as usize;
        text = nested(depth, open, &text, close);
    }
    text
}

/// A statement of SQL or InfluxQL with a random expression as its condition or its column.
fn random_select(random: &mut StdRng, wrappers: Wrappers) -> String {
    let text = random_expression(random, wrappers, "v");
    if random.random_bool(0.5) {
        format!("SELECT v FROM m WHERE {text}")
    } else {
        format!("SELECT {text} FROM m")
    }
}

fn random_flux(random: &mut StdRng) -> String {
    let text = random_expression(random, FLUX_WRAPPERS, "r._value");
    if random.random_bool(0.5) {
        format!("{FLUX_FROM} |> filter(fn: (r) => {text})")
    } else {
        format!("{FLUX_FROM} |> map(fn: (r) => ({{r with _value: {text}}}))")
    }
}

/// `TIDEWIRE_FUZZ_STATEMENTS` makes it last longer, and `TIDEWIRE_FUZZ_SEED` makes other
/// statements.
#[test]
fn deep_and_long_statements_leave_the_server_up() {
    let mut random = StdRng::seed_from_u64(env_number("TIDEWIRE_FUZZ_SEED").unwrap_or(1));
    let rounds = env_number("TIDEWIRE_FUZZ_STATEMENTS").unwrap_or(300) / 3;

    with_capped_server(|server| {
        for round in 0..rounds {
            let queries: [(Language, String); 3] = [
                (sql, random_select(&mut random, SQL_WRAPPERS)),
                (influxql, random_select(&mut random, INFLUXQL_WRAPPERS)),
                (flux, random_flux(&mut random)),
            ];
            for (send, query) in queries {
                println!(
                    "round {round}, {} bytes: {query:.90} … {}",
                    query.len(),
                    &query[query.len().saturating_sub(60)..]
                );
                let (status, response) = send(server, &query);
                assert!(status < 500, "{status} {response:.300}");
            }
        }
    });
}

/// A gateway that reports by exception sends such rows. They are less than 1 MiB, and have 180
/// million cells.
#[test]
fn rows_with_one_of_thousands_of_fields_take_memory_by_their_values() {
    with_capped_server(|server| {
        server.write_lines(joined(60_000, "\n", |row| format!("d f{}={row} {row}", row % 3000)));
        let totals = "SELECT count(*), count(f7), max(f2999) FROM d";
        assert_eq!(server.sql(totals), "60000,20,59999");

        // A deletion flushes the rows and rewrites their file.
        let (status, body) = influxql(server, "DELETE FROM d WHERE time >= 7 AND time < 10");
        assert!(status == 200 && !body.contains("error"), "{body}");
        assert_eq!(server.sql(totals), "59997,19,59999");
        let first_row = server.sql("SELECT * FROM d LIMIT 1");
        assert_eq!(first_row.split(',').filter(|cell| !cell.is_empty()).count(), 2);
    });
}
