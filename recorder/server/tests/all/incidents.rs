//! Tests how incidents are listed and reviewed. The tests write the rows of the table `incident`
//! themselves, without a bus. `tests/tests/dashboard.rs` has incidents of a real detector.

use std::ops::Range;

use serde_json::{Value, json};

use crate::support::{HttpResponse, TestServer};

/// One state of an incident, as a detector reports it.
pub struct IncidentRow {
    id: &'static str,
    span_us: Range<i64>,
    verdict: &'static str,
}

impl IncidentRow {
    pub fn unreviewed(id: &'static str, span_us: Range<i64>) -> Self {
        Self { id, span_us, verdict: "UNREVIEWED" }
    }

    /// Returns the row in line protocol, as reported at `time`.
    pub fn line_at(&self, time: i64) -> String {
        let Self { id, span_us: Range { start, end }, verdict } = self;
        let fields = r#"[{\"topic\":\"heat\",\"name\":\"t\",\"share\":1,\"start_ns\":2000}]"#;
        format!(
            "incident,point=oven,id={id} ongoing=false,kind=\"event\",\
             start_ns={start}000i,end_ns={end}000i,score=2.5,\
             fields=\"{fields}\",first=\"t\",verdict=\"{verdict}\",note=\"\" {time}\n"
        )
    }
}

fn review(db: &TestServer, body: &Value) -> HttpResponse {
    db.post("/api/v1/incidents/review", body.to_string())
}

#[test]
fn the_last_state_of_each_incident_in_a_range_is_listed() {
    let db = TestServer::open();
    let none = json!({"incidents": [], "more": false});
    assert_eq!(db.get("/api/v1/incidents").json(), none);

    // A user's table that happens to have this name has no incidents.
    db.write("incident other=1 1");
    assert_eq!(db.get("/api/v1/incidents").json(), none);
    db.influxql("DROP MEASUREMENT incident");

    let lines = [
        IncidentRow::unreviewed("a", 2..3).line_at(1),
        IncidentRow::unreviewed("a", 2..9).line_at(2),
        IncidentRow::unreviewed("o'b", 20..30).line_at(3),
        IncidentRow::unreviewed("c", 40..50).line_at(4),
    ];
    assert_eq!(db.write(lines.concat()).status, 204);

    let expected = json!({
        "id": "a", "point": "oven", "kind": "event", "ongoing": false,
        "from": 2, "to": 9, "score": 2.5,
        "fields": [{"topic": "heat", "name": "t", "share": 1.0, "from": 2}],
        "first": "t", "similar": "", "similarity": 0.0, "verdict": "unreviewed", "note": "",
    });
    assert_eq!(db.get("/api/v1/incidents?id=a").json()["incidents"], json!([expected]));
    assert_parameters_select_incidents(&db);

    // Without a bus, there is no graph of nodes.
    assert_eq!(
        db.get("/api/v1/graph").json(),
        json!({"live": false, "nodes": [], "topics": [], "edges": [], "mismatches": []})
    );
}

fn assert_parameters_select_incidents(db: &TestServer) {
    for (query, ids, more) in [
        // The newest come first, and `more` tells whether the limit has cut the list.
        ("", json!(["c", "o'b", "a"]), false),
        ("limit=2", json!(["c", "o'b"]), true),
        // Both ends of a range count.
        ("from=9&to=20", json!(["o'b", "a"]), false),
        ("from=10&to=19", json!([]), false),
        ("from=-9223372036854775808&to=9223372036854775807&id=o'b", json!(["o'b"]), false),
        // Quotes and backslashes in an ID are plain text.
        ("id=x'+OR+''='", json!([]), false),
        ("id=x%5C", json!([]), false),
    ] {
        let found = db.get(&format!("/api/v1/incidents?{query}")).json();
        let incidents = found["incidents"].as_array().unwrap_or_else(|| panic!("{query}: {found}"));
        let incidents: Value = incidents.iter().map(|incident| incident["id"].clone()).collect();
        assert_eq!((incidents, &found["more"]), (ids, &json!(more)), "{query}");
    }

    for (query, message) in
        [("from=x", "microseconds"), ("from=2&to=1", "before"), ("limit=0", "1 to")]
    {
        db.get(&format!("/api/v1/incidents?{query}")).assert_error(400, message);
    }
}

/// Returns the review of incident `a`, and checks that `b` still has none.
fn verdict_and_note_of_a(db: &TestServer) -> Value {
    let incidents = db.get("/api/v1/incidents").json()["incidents"].take();
    assert_eq!(incidents[1]["verdict"], "unreviewed", "{incidents}");
    json!([incidents[0]["verdict"], incidents[0]["note"]])
}

#[test]
fn the_newer_review_wins() {
    let db = TestServer::open();
    let ack = json!({"id": "a", "verdict": "acknowledged", "note": "<b>“door”\n"});
    review(&db, &ack).assert_error(404, "no incident");

    db.write(
        [
            IncidentRow::unreviewed("a", 2..3).line_at(1),
            IncidentRow::unreviewed("b", 1..3).line_at(1),
        ]
        .concat(),
    );
    for (body, status, message) in [
        (json!({"id": "x", "verdict": "normal"}), 404, "no incident"),
        (json!({"id": "a", "verdict": "unreviewed"}), 400, "`acknowledged` or `normal`"),
        (json!({"verdict": "normal"}), 400, "`id`"),
        (json!({"id": "a", "verdict": "normal", "note": "x".repeat(4097)}), 400, "4096"),
    ] {
        review(&db, &body).assert_error(status, message);
    }

    let response = review(&db, &ack).json();
    assert_eq!((&response["confirmed"], &response["incident"]["to"]), (&json!(false), &json!(3)));
    assert_eq!(verdict_and_note_of_a(&db), json!(["acknowledged", ack["note"]]));

    // A detector that has missed the review, and whose clock is ahead.
    let future = 4_000_000_000_000_000_000;
    db.write(IncidentRow::unreviewed("a", 2..4).line_at(future));
    review(&db, &json!({"id": "a", "verdict": "normal"}));
    assert_eq!(verdict_and_note_of_a(&db), json!(["normal", ack["note"]]));

    // A later verdict of the detector wins, until the next review.
    db.write(IncidentRow { id: "a", span_us: 2..4, verdict: "ACKNOWLEDGED" }.line_at(future + 1));
    assert_eq!(verdict_and_note_of_a(&db), json!(["acknowledged", ""]));
    review(&db, &json!({"id": "a", "verdict": "normal", "note": "last"}));
    assert_eq!(verdict_and_note_of_a(&db), json!(["normal", "last"]));
}
