//! Tests `/api/v1/import` with uploads of CSV, Parquet, line protocol, MCAP, workbooks and
//! archives.

use std::process::Command;
use std::sync::Arc;

use serde_json::json;
use tidewire_rules::{RuleEngine, Rules};
use tidewire_store::StoreReader;

use crate::schema::record_arm;
use crate::support::{HttpResponse, TestServer, curl, run};

pub const CSV: &str = "time,level\n2026-05-01T12:00:00Z,1.5\n2026-05-01T12:00:10Z,77.25\n";

/// An MCAP file with two messages of `rt/arm`.
pub fn mcap() -> Vec<u8> {
    let source = TestServer::open();
    record_arm(&source.store);
    let reader = StoreReader::open(source.dir.path()).unwrap();
    let file = source.dir.path().join("a.mcap");
    tidewire_files::export(&reader, &file, &Default::default(), &mut |_| {}).unwrap();
    std::fs::read(file).unwrap()
}

/// Uploads a file. Further parameters may follow its name, after `&`.
fn import(db: &TestServer, name: &str, content: &[u8]) -> HttpResponse {
    db.post(&format!("/api/v1/import?name={name}"), content)
}

/// Reads one of the archives that seed the fuzzer.
fn archive(name: &str) -> Vec<u8> {
    let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fuzz/archives");
    std::fs::read(format!("{seeds}/{name}")).unwrap()
}

fn query_as_parquet(db: &TestServer, sql: &str) -> Vec<u8> {
    let parquet = db.dir.path().join("answer");
    let url = db.url("/api/v1/sql?format=parquet");
    run(Command::new("curl").args(["-sf", "-d", sql, &url, "-o"]).arg(&parquet), b"");
    std::fs::read(parquet).unwrap()
}

#[test]
fn files_of_rows_and_of_messages_are_imported_once() {
    let db = TestServer::open();
    assert_eq!(db.post("/api/v1/import?name=S%C3%BCd+1.csv", CSV).status, 200);
    let parquet = query_as_parquet(&db, "SELECT * FROM \"Süd 1\"");

    for (name, content, table) in [
        ("tank.csv", CSV.into(), "tank"),
        ("copy.parquet", parquet, "copy"),
        ("x.lp", b"pump v=1 1777636800\npump v=2 1777636801\n".to_vec(), "pump"),
        ("x.mcap", mcap(), "rt/arm"),
    ] {
        // The second upload adds no rows, and says so.
        for notes in [json!([]), json!(["2 rows already imported"])] {
            let response = import(&db, name, &content);

            let expected = json!({"tables": [{"name": table, "rows": 2}], "notes": notes});
            assert_eq!(response.json(), expected);
            let count = db.post("/api/v1/sql", format!("SELECT count(*) AS n FROM \"{table}\""));
            assert_eq!(count.json()[0]["n"], 2, "{name}");
        }
    }
}

#[test]
fn rules_apply_and_errors_name_the_file_as_it_was_sent() {
    let db = TestServer::open();
    let rules = Rules::parse("r", "rules: [{field: level, range: {max: 9}}]", ".".as_ref());
    db.store.set_write_hook(Arc::new(RuleEngine::new(&rules.unwrap())));

    // One row has no valid time, and the rule holds back the levels above 9.
    let response =
        import(&db, "tank.csv", format!("{CSV}never,1\n2026-05-01T12:00:30Z,99\n").as_bytes());
    assert!(response.body.contains("1 row rejected"), "{response:?}");
    assert_eq!(db.values("SELECT level FROM tank"), "[[1777636800000000000,1.5]]");

    let conflict = import(&db, "tank.csv", CSV.replace("1.5", "2.5").as_bytes());
    conflict.assert_error(400, "was 1.5");
    assert!(conflict.error().starts_with("tank.csv: "), "{conflict:?}");

    // The content cannot be read.
    import(&db, "a.bin", b"\0\x01\x02").assert_error(400, "a.bin: this is neither");
    import(&db, "a.parquet", b"PAR1 broken").assert_error(400, "a.parquet");
    import(&db, "a.csv", b"").assert_error(400, "empty");

    // The name is no plain file name, or the declared size is a byte too large.
    for name in ["", "..%2Fa.csv", "%2Fa.csv", ".."] {
        import(&db, name, CSV.as_bytes()).assert_error(400, "name");
    }
    let url = db.url("/api/v1/import?name=a.csv");
    curl(&["-H", "Content-Length: 1073741825", "-d", "x", &url], b"").assert_error(413, "1 GiB");
}

#[test]
fn archives_and_options_are_taken_and_nothing_is_an_error() {
    let db = TestServer::open();

    let days = import(&db, "days.zip&table=tank", &archive("days.zip")).json();
    assert_eq!(days["tables"], json!([{"name": "tank", "rows": 4}]), "{days}");
    assert!(days["notes"].to_string().contains("skipped days.zip/README.md"), "{days}");

    let sheet =
        import(&db, "plant.xlsx&sheet=South&exact=flow&events=true", &archive("plant.xlsx"));
    assert_eq!(sheet.json()["tables"], json!([{"name": "plant_South", "rows": 3}]), "{sheet:?}");
    let sum = db.post("/api/v1/sql", r#"SELECT CAST(sum(flow) AS TEXT) AS sum FROM "plant_South""#);
    assert_eq!(sum.json(), json!([{"sum": "3.3"}]));

    import(&db, "local.csv&zone=%2B02:00&tags=site", b"time,site,v\n2026-05-01 12:00,7,1\n");
    let local = db.post("/api/v1/sql", "SELECT time, site FROM local").json();
    assert_eq!(local, json!([{"time": "2026-05-01T10:00:00.000000000Z", "site": "7"}]));

    // These options are wrong.
    import(&db, "a.csv&tag=site", CSV.as_bytes()).assert_error(400, "did you mean tags?");
    import(&db, "a.csv&events=yes", CSV.as_bytes()).assert_error(400, "true or false");
    import(&db, "a.csv&sheet=South", CSV.as_bytes()).assert_error(400, "workbooks");

    // These files have nothing that can be imported.
    import(&db, "a.csv", b"time,level\n").assert_error(400, "no rows");
    import(&db, "a.lp", b"m v=1\n").assert_error(400, "it has no time");
    let empty_zip = [&b"PK\x05\x06"[..], &[0; 18]].concat();
    import(&db, "a.zip", &empty_zip).assert_error(400, "no data");
    import(&db, "a.zip", &archive("declared.zip")).assert_error(413, "expands");
}
