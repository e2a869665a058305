//! Incidents and their reviews without a bus. `tests/tests/dashboard.rs` has them with a detector.

use serde_json::{Value, json};

use crate::support::{HttpResponse, TestServer};

/// A row of an incident between two times in µs.
pub fn line(id: &str, (from, to): (i64, i64), verdict: &str, time: i64) -> String {
    let fields = r#"[{\"topic\":\"heat\",\"name\":\"t\",\"share\":1,\"start_ns\":2000}]"#;
    format!(
        "incident,point=oven,id={id} ongoing=false,kind=\"event\",start_ns={from}000i,end_ns={to}000i,score=2.5,\
         fields=\"{fields}\",first=\"t\",verdict=\"{verdict}\",note=\"\" {time}\n"
    )
}

fn review(db: &TestServer, body: &Value) -> HttpResponse {
    db.post("/api/v1/incidents/review", body.to_string())
}

#[test]
fn the_last_state_of_each_incident_in_a_range_is_listed() {
    let db = TestServer::open();
    let none = json!({"incidents": [], "more": false});
    assert_eq!(db.get("/api/v1/incidents").json(), none);
    db.write("incident other=1 1");
    assert_eq!(db.get("/api/v1/incidents").json(), none);
    db.influxql("DROP MEASUREMENT incident");

    let rows = [("a", (2, 3), 1), ("a", (2, 9), 2), ("o'b", (20, 30), 3), ("c", (40, 50), 4)];
    let lines = rows.map(|(id, times, time)| line(id, times, "UNREVIEWED", time));
    assert_eq!(db.write(lines.concat()).status, 204);
    let expected = json!({
        "id": "a", "point": "oven", "kind": "event", "ongoing": false, "from": 2, "to": 9, "score": 2.5,
        "fields": [{"topic": "heat", "name": "t", "share": 1.0, "from": 2}],
        "first": "t", "similar": "", "similarity": 0.0, "verdict": "unreviewed", "note": "",
    });
    assert_eq!(db.get("/api/v1/incidents?id=a").json()["incidents"], json!([expected]));
    for (query, ids, more) in [
        ("", json!(["c", "o'b", "a"]), false),
        ("limit=2", json!(["c", "o'b"]), true),
        ("from=9&to=20", json!(["o'b", "a"]), false),
        ("from=10&to=19", json!([]), false),
        ("from=-9223372036854775808&to=9223372036854775807&id=o'b", json!(["o'b"]), false),
        ("id=x'+OR+''='", json!([]), false),
        ("id=x%5C", json!([]), false),
    ] {
        let found = db.get(&format!("/api/v1/incidents?{query}")).json();
        let all = found["incidents"].as_array().unwrap_or_else(|| panic!("{query}: {found}"));
        let all: Value = all.iter().map(|it| it["id"].clone()).collect();
        assert_eq!((all, &found["more"]), (ids, &json!(more)), "{query}");
    }
    for (query, words) in
        [("from=x", "microseconds"), ("from=2&to=1", "before"), ("limit=0", "1 to")]
    {
        db.get(&format!("/api/v1/incidents?{query}")).assert_error(400, words);
    }
    assert_eq!(
        db.get("/api/v1/graph").json(),
        json!({"live": false, "nodes": [], "topics": [], "edges": [], "mismatches": []})
    );
}

#[test]
fn the_newer_review_wins() {
    let db = TestServer::open();
    let ack = json!({"id": "a", "verdict": "acknowledged", "note": "<b>“door”\n"});
    review(&db, &ack).assert_error(404, "no incident");
    db.write([line("a", (2, 3), "UNREVIEWED", 1), line("b", (1, 3), "UNREVIEWED", 1)].concat());
    for (wrong, status, words) in [
        (json!({"id": "x", "verdict": "normal"}), 404, "no incident"),
        (json!({"id": "a", "verdict": "unreviewed"}), 400, "`acknowledged` or `normal`"),
        (json!({"verdict": "normal"}), 400, "`id`"),
        (json!({"id": "a", "verdict": "normal", "note": "x".repeat(4097)}), 400, "4096"),
    ] {
        review(&db, &wrong).assert_error(status, words);
    }
    let state = || {
        let all = db.get("/api/v1/incidents").json()["incidents"].take();
        assert_eq!(all[1]["verdict"], "unreviewed", "{all}");
        json!([all[0]["verdict"], all[0]["note"]])
    };
    let response = review(&db, &ack).json();
    assert_eq!((&response["confirmed"], &response["incident"]["to"]), (&json!(false), &json!(3)));
    assert_eq!(state(), json!(["acknowledged", ack["note"]]));

    // A detector that has missed the review, and whose clock is ahead.
    let future = 4_000_000_000_000_000_000;
    db.write(line("a", (2, 4), "UNREVIEWED", future));
    review(&db, &json!({"id": "a", "verdict": "normal"}));
    assert_eq!(state(), json!(["normal", ack["note"]]));
    db.write(line("a", (2, 4), "ACKNOWLEDGED", future + 1));
    assert_eq!(state(), json!(["acknowledged", ""]));
    review(&db, &json!({"id": "a", "verdict": "normal", "note": "last"}));
    assert_eq!(state(), json!(["normal", "last"]));
}
