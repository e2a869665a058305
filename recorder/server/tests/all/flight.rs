//! Arrow Flight SQL with ADBC, and InfluxDB 3's client, which also queries over Flight.

use crate::support::{TestServer, python, run};

const ADBC: &str = r#"
import sys, warnings
warnings.simplefilter("ignore")
import datetime
import adbc_driver_flightsql.dbapi as flight
from adbc_driver_manager import ProgrammingError

with flight.connect(sys.argv[1]) as connection, connection.cursor() as cursor:
    cursor.execute("SELECT host, sum(v) AS total, count(*) AS n FROM cpu GROUP BY host ORDER BY host")
    assert cursor.fetchall() == [("a", 2450.0, 50), ("b", 2500.0, 50)]
    cursor.execute("SELECT * FROM cpu WHERE v > 1e9")
    table = cursor.fetch_arrow_table()
    assert table.num_rows == 0 and table.schema.names == ["time", "host", "v"], table
    cursor.adbc_prepare("SELECT 6 * 7 AS answer")
    cursor.execute("SELECT 6 * 7 AS answer")
    assert cursor.fetchone() == (42,)
    for host, least, count in [("a", 90, 5), ("b", 96.5, 2), ("a' OR 'x' = 'x", 0, 0)]:
        cursor.execute("SELECT count(*) FROM cpu WHERE host = ? AND v >= ? AND time < ?", (host, least, datetime.datetime(2000, 1, 1)))
        assert cursor.fetchall() == [(count,)]
    types = cursor.adbc_prepare("SELECT v FROM cpu WHERE v > $2 AND host = $1").types
    assert list(map(str, types)) == ["string", "double"], types
    try:
        cursor.execute("SELECT ?, ?", (1,))
    except ProgrammingError as error:
        assert "2 parameters" in str(error), error
    else:
        raise AssertionError("a value is missing")
    try:
        cursor.execute("SELECT * FROM cup")
    except ProgrammingError as error:
        assert "cpu" in str(error), error
    else:
        raise AssertionError("there is no such table")
    objects = connection.adbc_get_objects(depth="all").read_all().to_pylist()
    table, = objects[0]["catalog_db_schemas"][0]["db_schema_tables"]
    assert table["table_name"] == "cpu", objects
    assert [column["column_name"] for column in table["table_columns"]] == ["time", "host", "v"], table
    assert connection.adbc_get_info()["vendor_name"] == "Tidewire"
print("done")
"#;

#[test]
fn adbc() {
    let db = TestServer::open();
    let lines: String =
        (0..100).map(|i| format!("cpu,host={} v={i} {i}\n", ["a", "b"][i % 2])).collect();
    assert_eq!(db.write(lines).status, 204);
    let server = format!("grpc://{}", db.server.address());
    assert_eq!(
        run(python("adbc_driver_flightsql").args(["-", &server]), ADBC.as_bytes()),
        "done\n"
    );
}

const INFLUXDB_3: &str = r#"
import sys
from influxdb_client_3 import InfluxDBClient3, Point

client = InfluxDBClient3(host=sys.argv[1], token="any", database="plant")
times = [1700000000000000000 + i for i in range(3)]
client.write([Point("pump").tag("site", "oslo").field("flow", i / 2).field("turns", i).time(times[i]) for i in range(3)])
table = client.query("SELECT flow, turns, site FROM pump ORDER BY time")
assert table.to_pylist() == [{"flow": i / 2, "turns": i, "site": "oslo"} for i in range(3)], table
table = client.query("SELECT turns FROM pump WHERE site = $site AND flow > $flow", query_parameters={"flow": 0.7, "site": "oslo"})
assert table.to_pylist() == [{"turns": 2}], table
table = client.query("SELECT mean(flow) FROM pump", language="influxql")
assert table.column("mean").to_pylist() == [0.5], table
print("done")
"#;

#[test]
fn influxdb_3() {
    let db = TestServer::open();
    let server = format!("http://{}", db.server.address());
    assert_eq!(
        run(python("influxdb_client_3").args(["-", &server]), INFLUXDB_3.as_bytes()),
        "done\n"
    );
}
