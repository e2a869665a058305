//! Moving from a real InfluxDB 1: its copy and its export answer queries as it does.
//!
//! `tests/interop/influxdb/requests.txt` fills the server. Debian has no `influx_inspect`, so
//! `export.txt` is what that of InfluxDB 1.6.7 wrote after the same requests, of which the last was
//! still in the WAL.

use std::fmt::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;
use tidewire_tests::{
    Child, CommandOutput, Peer, Server, SlowLink, cli, free_address, query, root, scratch, text,
    tidewire, until,
};

const ODD_DATABASE: &str = "line \"2\": a.b";
const PASSWORD: &str = "p@ss/w+rd";

/// Each database and query: what Grafana asks, and all values.
const QUERIES: [(&str, &str); 17] = [
    // The schema.
    ("plant", "SHOW MEASUREMENTS"),
    ("plant", "SHOW TAG KEYS FROM pump"),
    ("plant", "SHOW TAG VALUES FROM pump WITH KEY = site"),
    ("plant", "SHOW FIELD KEYS FROM pump"),
    ("plant", "SHOW FIELD KEYS FROM same"),
    ("plant", "SHOW SERIES FROM pump"),
    // The values, also under odd names and with a changed type.
    ("plant", "SELECT * FROM pump GROUP BY *"),
    ("plant", "SELECT * FROM hourly.pump"),
    ("plant", "SELECT * FROM log"),
    ("plant", "SELECT * FROM /^odd/"),
    ("plant", "SELECT a::field, b FROM same GROUP BY *"),
    ("plant", "SELECT level FROM changed"),
    // Aggregates.
    ("plant", "SELECT sum(starts), count(state), last(\"on\") FROM pump"),
    (
        "plant",
        "SELECT mean(\"flow\") FROM \"autogen\".\"pump\" WHERE (\"site\" =~ /^oslo$/) AND time >= 1777615200000ms \
         and time <= 1777615380000ms GROUP BY time(1m), \"id\" fill(null)",
    ),
    // A database whose name needs quoting.
    (ODD_DATABASE, "SELECT * FROM pump"),
    (ODD_DATABASE, "SELECT * FROM \"raw data\".pump"),
    (ODD_DATABASE, "SHOW MEASUREMENTS"),
];

struct InfluxDb {
    /// It is addressed as a Tidewire server is.
    server: Server,
    /// The parameters that authenticate a request, or nothing.
    login: String,
    dir: TempDir,
}

impl InfluxDb {
    /// `settings` are environment variables without `INFLUXDB_`.
    fn start(settings: &[(&str, &str)]) -> Option<Self> {
        let program = Peer::program("influxd")?;
        let dir = scratch();
        let http = free_address();
        let home = text(dir.path());
        let backup = free_address();
        // Debian has renamed the first setting.
        let config = format!(
            "reporting-enabled = false\nreporting-disabled = true\nbind-address = '{backup}'\n\
             [meta]\ndir = '{home}/meta'\n\
             [data]\ndir = '{home}/data'\nwal-dir = '{home}/wal'\n\
             [monitor]\nstore-enabled = false\n\
             [http]\nbind-address = '{http}'\nmax-row-limit = 100\n\
             [logging]\nlevel = 'error'\nsuppress-logo = true\n"
        );
        std::fs::write(dir.path().join("config"), config).unwrap();

        let mut command = Command::new(program);
        command.args(["-config", &format!("{home}/config")]).stderr(Stdio::null());
        command.env("INFLUXDB_HTTP_LOG_ENABLED", "false");
        command.envs(settings.iter().map(|(name, value)| (format!("INFLUXDB_{name}"), value)));
        let server = Server { process: Child::spawn(&mut command), http };
        until("InfluxDB listens", || std::net::TcpStream::connect(&server.http).is_ok());
        Some(Self { server, login: String::new(), dir })
    }

    /// Starts a server with the data of `requests.txt`. Returns `None` if InfluxDB is not
    /// installed.
    fn filled() -> Option<Self> {
        let influx = Self::start(&[])?;
        let requests = include_str!("../interop/influxdb/requests.txt");
        for request in requests.split("POST ").skip(1) {
            let (path, body) = request.split_once('\n').unwrap();
            match body.strip_prefix("q=") {
                Some(statements) => influx.run("", statements),
                None => influx.write(path, body),
            }
        }
        Some(influx)
    }

    fn write(&self, path: &str, lines: &str) {
        let (status, body) = self.server.call(&format!("POST {path}{}", self.login), &[], lines);
        assert_eq!(status, 204, "{body}");
    }

    fn run(&self, database: &str, statements: &str) {
        let results = influxql(&self.server, &self.login, database, statements);
        assert!(!results.to_string().contains("error"), "{results}");
    }

    fn url(&self, path: &str) -> String {
        format!("influxdb://{}{path}", self.server.http)
    }
}

fn influxql(server: &Server, login: &str, database: &str, statement: &str) -> Value {
    let encoded = |text: &str| text.bytes().map(|byte| format!("%{byte:02x}")).collect::<String>();
    let request =
        format!("POST /query?epoch=ns&db={}&q={}{login}", encoded(database), encoded(statement));
    serde_json::from_str::<Value>(&server.call(&request, &[], "").1).unwrap()
}

#[track_caller]
fn assert_same_answers(influx: &InfluxDb, ours: &Server) {
    for (database, statement) in QUERIES {
        let expected = influxql(&influx.server, "", database, statement);
        assert!(expected["results"][0]["series"].is_array(), "{statement}: {expected}");
        assert_eq!(influxql(ours, "", database, statement), expected, "{statement}");
    }

    let databases = influxql(ours, "", "", "SHOW DATABASES");
    assert_eq!(
        databases["results"][0]["series"][0]["values"],
        json!([[ODD_DATABASE], ["plant"], ["tidewire"]])
    );
}

/// The retention policies of a database, each as its name, its duration and whether it is the
/// default.
fn policies(server: &Server, database: &str) -> Value {
    let answer = influxql(server, "", database, "SHOW RETENTION POLICIES");
    let rows = answer["results"][0]["series"][0]["values"].as_array().unwrap();
    rows.iter().map(|row| json!([row[0], row[1], row[4]])).collect()
}

fn import(url: &str, dir: &Path, options: &[&str]) -> CommandOutput {
    cli(&[&["import", url, "-d", text(dir)], options].concat())
}

/// The earliest and the latest time are copied, and a sum that overflows does not fail the copy.
fn check_copy_of_extremes(influx: &InfluxDb) {
    influx.run("", "CREATE DATABASE huge");
    influx.write(
        "/write?db=huge",
        "m v=1.7e308 -9223372036854775806\nm v=1.7e308 1\nm v=1.7e308 2\nm v=1 9223372036854775806",
    );

    let huge = import(&influx.url("/huge"), &influx.dir.path().join("huge"), &["--json"])
        .succeeds()
        .json();

    assert_eq!(huge[0]["tables"][0]["fields"][0]["tidewire"], json!({"count": 4, "sum": null}));
    influx.run("", "DROP DATABASE huge");
}

/// Where shards disagree on the type of a field, writers go on with that of the newest shard.
fn check_copy_of_mixed_types(influx: &InfluxDb) {
    influx.run("", "CREATE DATABASE mixed");
    let mixed = influx.dir.path().join("mixed");
    import(&influx.url("/mixed"), &mixed, &[]).fails_with(1, &["no measurement"]);

    influx.write("/write?db=mixed", "m v=1.5 0\nm v=2i 1000000000000000000");
    import(&influx.url("/mixed"), &mixed, &[]).succeeds();
    assert_eq!(Server::serve(&mixed).call("POST /write?db=mixed", &[], "m v=3i").0, 204);
    influx.run("", "DROP DATABASE mixed");
}

#[test]
fn a_copy_answers_as_influxdb_does_and_shows_differences() {
    let Some(influx) = InfluxDb::filled() else { return };
    influx.run("", "CREATE DATABASE _internal");
    check_copy_of_extremes(&influx);
    check_copy_of_mixed_types(&influx);

    let dir = influx.dir.path().join("run");
    let first = import(&influx.url(""), &dir, &[]).succeeds();
    assert!(
        first.out.contains("9007199254740988") && first.out.contains("all equal"),
        "{}",
        first.out
    );
    first.stderr_contains(&["level_string"]);

    let ours = Server::serve(&dir);
    assert_same_answers(&influx, &ours);
    assert_eq!(ours.sql("SELECT level_string FROM plant.changed WHERE level IS NULL"), "high");
    for database in ["plant", ODD_DATABASE] {
        assert_eq!(policies(&ours, database), policies(&influx.server, database));
    }
    ours.stop();
    assert_eq!(import(&influx.url(""), &dir, &["--json"]).succeeds().json()[0]["rows"], 0);

    // A further copy brings a late point and a corrected one.
    influx.write(
        "/write?db=plant",
        "pump,site=late flow=1 1000000000000000000\npump,site=oslo,id=1 flow=9 0",
    );
    assert_eq!(
        import(&influx.url("/plant/autogen"), &dir, &["--json"]).succeeds().json()[0]["rows"],
        2
    );

    // A deletion is not copied, but reported as a difference.
    influx.run("plant", "DELETE FROM pump WHERE site = 'late'");
    let report = import(&influx.url("/plant"), &dir, &["--json"]).fails(1).json();
    let tables = report[0]["tables"].as_array().unwrap();
    let flow = &tables.iter().find(|table| table["table"] == "plant.pump").unwrap()["fields"][0];
    assert_eq!(flow["equal"], false);
    assert_eq!(flow["influxdb"]["count"], 6);
    assert_eq!(flow["tidewire"]["count"], 7);

    import(&influx.url("/plant/none"), &dir, &[]).fails_with(1, &["`autogen`, `hourly`"]);
    import(&influx.url("/none"), &dir, &[]).fails_with(1, &["database not found"]);
}

#[test]
fn an_export_answers_as_influxdb_does_however_it_comes_in() {
    let Some(influx) = InfluxDb::filled() else { return };
    let dir = influx.dir.path();
    let export = root().join("tests/interop/influxdb/export.txt");
    let packed = dir.join("export");
    let gzip = Command::new("gzip").arg("-c").arg(&export).output().unwrap();
    std::fs::write(&packed, gzip.stdout).unwrap();

    // The export comes in through `tidewire import`.
    import(text(&packed), &dir.join("imported"), &[])
        .succeeds()
        .stderr_contains(&["default retention policy of `plant`"]);
    let ours = Server::serve(&dir.join("imported"));
    assert_same_answers(&influx, &ours);
    assert_eq!(policies(&ours, "plant"), json!([["autogen", "0s", true], ["hourly", "0s", false]]));
    assert_eq!(policies(&ours, ODD_DATABASE), policies(&influx.server, ODD_DATABASE));

    // It is uploaded to a server.
    let ours = Server::serve(&dir.join("uploaded"));
    let (status, body) =
        ours.call("POST /api/v1/import?name=export", &[], std::fs::read(&packed).unwrap());
    assert_eq!(status, 200, "{body}");
    assert_same_answers(&influx, &ours);

    // It is sent by `tidewire write`. The server refuses the lines that change the type of a field.
    let ours = Server::serve(&dir.join("written"));
    let write = |options: &[&str]| {
        cli(&[&["write", text(&packed), "--server", &format!("http://{}", ours.http)], options]
            .concat())
    };
    write(&[]).fails_with(1, &["2 lines refused"]);
    for (database, statement) in
        QUERIES.iter().filter(|(_, statement)| !statement.contains("changed"))
    {
        assert_eq!(
            influxql(&ours, "", database, statement),
            influxql(&influx.server, "", database, statement)
        );
    }
    write(&["--db", "one"]).fails_with(1, &["would merge"]);
    write(&["--buffer", text(&dir.join("buffer"))]).fails_with(1, &["without --buffer"]);

    // `/write` stops where an export turns to a second database.
    let two_databases = "# CONTEXT-DATABASE:a\nm v=1 1\n# CONTEXT-DATABASE:b\nm v=2 1\n";
    let (status, body) = ours.call("POST /write", &[], two_databases);
    assert!(status == 400 && body.contains("/api/v1/import"), "{body}");
    assert_eq!(ours.sql("SELECT v FROM m"), "1");
}

#[test]
fn a_copy_survives_a_lost_connection_and_a_kill() {
    let Some(influx) = InfluxDb::start(&[]) else { return };
    influx.run("", "CREATE DATABASE plant");
    let mut lines = String::new();
    for row in 0..30_000_i64 {
        let table = row % 3;
        let time = 1_777_615_200 + row * 20;
        writeln!(lines, "t{table},id={} v={row}.5,n={row}i {time}", row % 7).unwrap();
    }
    influx.write("/write?db=plant&precision=s", &lines);
    let port = influx.server.http.rsplit(':').next().unwrap().parse().unwrap();
    let link = SlowLink::to(port, 400_000);
    let dir = influx.dir.path().join("run");
    let url = format!("influxdb://127.0.0.1:{}", link.port());

    let mut child = Child::spawn(&mut tidewire(&["import", &url, "-d", text(&dir)]));
    until("it is inside the first table", || link.carried() > 100_000);
    link.cut(true);
    link.cut(false);
    until("it has continued", || link.carried() > 650_000);
    child.signal(libc::SIGKILL);
    until("it has ended", || child.ended());

    // The next copy does not repeat the first table.
    let report = import(&influx.url(""), &dir, &["--json"]).succeeds().json();
    let rows = report[0]["rows"].as_u64().unwrap();
    assert!((1..=20_000).contains(&rows), "{report}");
    let totals = "SELECT count(*) AS rows, sum(n) AS n FROM (SELECT n FROM plant.t0 UNION ALL \
               SELECT n FROM plant.t1 UNION ALL SELECT n FROM plant.t2)";
    assert_eq!(query(&dir, totals), json!([{"rows": 30_000, "n": 449_985_000}]));
}

#[test]
fn a_reader_with_a_password_copies_rows_that_outlived_their_policy() {
    let Some(mut influx) = InfluxDb::start(&[("HTTP_AUTH_ENABLED", "true")]) else { return };
    influx.run("", "CREATE USER boss WITH PASSWORD 'boss' WITH ALL PRIVILEGES");
    influx.login = "&u=boss&p=boss".to_owned();
    let create_user = format!("CREATE USER me WITH PASSWORD '{PASSWORD}'");
    influx.run("", &format!("CREATE DATABASE plant; {create_user}; GRANT READ ON plant TO me"));
    influx.write("/write?db=plant", "pump flow=1 1000000000000000000");
    influx.run("", "ALTER RETENTION POLICY autogen ON plant DURATION 30d");
    let dir = influx.dir.path().join("run");
    let http = &influx.server.http;

    let wrong = import(&format!("influxdb://me:not{PASSWORD}@{http}"), &dir, &[])
        .fails_with(1, &["401", "INFLUX_PASSWORD"]);
    assert!(!dir.exists());

    let right = import(&format!("influxdb://me:{PASSWORD}@{http}/plant"), &dir, &["--db", "old"]);
    let right = right.succeeds().stderr_contains(&["unlimited here", "ON \"old\" DURATION 30d"]);
    let mut command = tidewire(&["import", &influx.url("/plant"), "-d", text(&dir), "--json"]);
    let json =
        CommandOutput::of(command.env("INFLUX_USERNAME", "me").env("INFLUX_PASSWORD", PASSWORD))
            .succeeds();

    assert!(
        [wrong, right, json]
            .iter()
            .all(|output| !format!("{}{}", output.out, output.err).contains(PASSWORD))
    );
    assert_eq!(query(&dir, "SELECT flow FROM old.pump"), json!([{"flow": 1.0}]));
}

fn make_self_signed_certificate(certificate: &Path, key: &Path) {
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=localhost".split(' '));
    openssl.args(["-addext", "subjectAltName=IP:127.0.0.1"]);
    openssl.args(["-addext", "basicConstraints=critical,CA:FALSE"]);
    CommandOutput::of(openssl.args(["-keyout", text(key), "-out", text(certificate)])).succeeds();
}

#[test]
fn a_copy_checks_the_certificate() {
    let keys = scratch();
    let key = keys.path().join("key.pem");
    let certificate = keys.path().join("certificate.pem");
    make_self_signed_certificate(&certificate, &key);
    let settings = [
        ("HTTP_HTTPS_ENABLED", "true"),
        ("HTTP_HTTPS_CERTIFICATE", text(&certificate)),
        ("HTTP_HTTPS_PRIVATE_KEY", text(&key)),
    ];
    let Some(influx) = InfluxDb::start(&settings) else { return };
    let url = format!("influxdbs://{}", influx.server.http);
    let dir = keys.path().join("run");
    for (path, body) in [("query", "q=CREATE DATABASE plant"), ("write?db=plant", "pump flow=1 1")]
    {
        let mut curl = Command::new("curl");
        curl.args(["-fsS", "--noproxy", "*", "--cacert", text(&certificate)]);
        curl.args(["--data-binary", body]);
        CommandOutput::of(curl.arg(format!("https://{}/{path}", influx.server.http))).succeeds();
    }

    import(&url, &dir, &[]).fails_with(1, &["--ca-file"]);
    import(&influx.url(""), &dir, &[]).fails_with(1, &["influxdbs://"]);
    let report = import(&url, &dir, &["--ca-file", text(&certificate), "--json"]).succeeds().json();
    assert_eq!(report[0]["rows"], 1);
}

#[test]
fn annotated_csv_gives_what_the_client_of_influxdb_reads() {
    let dir = scratch();
    let file = root().join("tests/interop/influxdb/annotated.csv");

    import(text(&file), dir.path(), &["--db", "plant"]).succeeds();

    let ours = Server::serve(dir.path());
    let tables = Peer::run_python("influxdb/annotated.py", &[text(&file)]);
    assert_eq!(tables.len(), 5);
    for table in tables {
        let statement = format!("SELECT {} FROM {} GROUP BY *", table["field"], table["name"]);
        let answer = influxql(&ours, "", "plant", &statement);
        let series = answer["results"][0]["series"].as_array().unwrap();
        let matching = series.iter().find(|series| series["tags"] == table["tags"]);
        assert_eq!(
            matching.map(|series| &series["values"]),
            Some(&table["values"]),
            "{statement}: {answer}"
        );
    }
}
