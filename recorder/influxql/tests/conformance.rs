//! Tests that results match those of InfluxDB 1.6. `check` replays a file of recorded requests on a
//! database in memory and compares the responses; `support/cases.rs` describes these files.

use crate::support::cases::check;
use crate::support::{Database, Server};

#[test]
fn results_match_influxdb() {
    check("cases.jsonl", &[], Server::with_small_chunks);
    check("more.jsonl", &[], Server::with_small_chunks);
}

#[test]
fn results_are_the_same_with_summaries_and_large_chunks() {
    let new_server = || Server::with_summaries(10_000);
    check("cases.jsonl", &[], new_server);
    check("more.jsonl", &[], new_server);
}

#[test]
fn top_and_bottom_partition_rows_by_tags_alone() {
    let mut server = Server::with_small_chunks();
    let lines = "m,a=x,b=y v=9,w=1 1\nm,a=x,b=y v=8,w=2 2\nm,a=y,b=x v=7,w=3 3\n\
                 m,a=z,b=z v=6,w=1 4\nm,a=z v=5,w=4 5";
    server.write("autogen", lines, "s");

    for (text, values) in [
        ("SELECT top(v, w, 3) FROM m", "[[1,9,1]]"),
        ("SELECT top(v, a, w, 4) FROM m", r#"[[1,9,"x",1],[3,7,"y",3],[4,6,"z",1]]"#),
        ("SELECT top(v, a, 2) FROM (SELECT v, a FROM m)", r#"[[1,9,"x"],[3,7,"y"]]"#),
        ("SELECT bottom(v, a, 3) FROM (SELECT * FROM m)", r#"[[2,8,"x"],[3,7,"y"],[5,5,"z"]]"#),
    ] {
        let (_, response) = server.query_with_epoch(text, "s");
        assert_eq!(response["results"][0]["series"][0]["values"].to_string(), values, "{text}");
    }
}
