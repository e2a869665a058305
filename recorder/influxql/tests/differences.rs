//! Tests results that deliberately differ from InfluxDB 1.6, as the crate's documentation lists
//! them. Each case is a statement on three points in memory, and the rows of its first series as
//! JSON.

use crate::support::{Database, Server};

#[test]
fn results_are_what_one_expects() {
    let mut server = Server::with_small_chunks();
    server.write("autogen", "m,t=a v=-3i,w=2 10\nm,t=a v=8i,w=0 20\nm,t=b v=1i,w=6 50", "s");

    for (text, values) in [
        // Division by zero gives null, and integers become floats instead of wrapping or truncating.
        ("SELECT abs(v), v / w, v % 0 FROM m WHERE t = 'a'", "[[10,3,-1.5,null],[20,8,null,null]]"),
        ("SELECT max(x) FROM (SELECT v / 3 AS x FROM m WHERE v = 8)", "[[20,2.6666666666666665]]"),
        ("SELECT v * 9223372036854775807 FROM m WHERE v = 8", "[[20,7.378697629483821e+19]]"),
        // A descending order reverses the rows, but does not change their values.
        (
            "SELECT max(v) FROM m WHERE time >= 10s AND time < 50s GROUP BY time(10s) fill(previous) ORDER BY time DESC",
            "[[40,8],[30,8],[20,8],[10,-3]]",
        ),
        ("SELECT integral(w) FROM m ORDER BY time DESC", "[[0,100]]"),
        ("SELECT top(v, 2) FROM m ORDER BY time DESC", "[[50,1],[20,8]]"),
        // Offsets work without a limit, and the limit of a subquery applies to each series.
        ("SELECT v FROM m OFFSET 1", "[[20,8],[50,1]]"),
        ("SELECT sum(v) FROM m GROUP BY t SOFFSET 1", "[[0,1]]"),
        ("SELECT sum(v) FROM (SELECT v FROM m GROUP BY t LIMIT 1)", "[[0,-2]]"),
        // A first window with few rows does not end the result of `percentile()`.
        (
            "SELECT percentile(v, 50) FROM m WHERE time >= 10s AND time < 30s GROUP BY time(15s) fill(none)",
            "[[0,-3],[15,8]]",
        ),
        // Conditions may have functions, and listings a time.
        ("SELECT v FROM m WHERE abs(v) < 3", "[[50,1]]"),
        ("SHOW MEASUREMENTS WHERE time > 40s", "[[\"m\"]]"),
    ] {
        let (status, response) = server.query_with_epoch(text, "s");

        let actual = response["results"][0]["series"][0]["values"].to_string();
        assert_eq!((status, actual.as_str()), (200, values), "{text}\n{response}");
    }
}
