//! Arrow Flight SQL with ADBC, SQLAlchemy and the requests of Grafana, and InfluxDB 3's client, which also queries over Flight.

use crate::support::{TestServer, curl, python, run};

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

/// Tables whose names tools must quote or may confuse, a decimal field, and a second database.
fn plant() -> TestServer {
    let db = TestServer::open();
    let lines = "plant/pump,site=a accel.x=1,on=true 1777622400000000000\n\
                 plant/pump,site=b accel.x=2,on=false 1777622460000000000\n\
                 plant_pump other=1 1\n\
                 back\\slash v=1 1";
    assert_eq!(db.write(lines).status, 204);
    assert_eq!(db.post("/api/v2/write?bucket=telegraf", "mem used=5i 1").status, 204);
    let url = db.url("/ingest?measurement=trades&time-format=ns&exact=price");
    let csv = ["-H", "Content-Type: text/csv", "--data-binary", "@-", &url];
    let response = curl(&csv, b"time,price\n1,1.10\n");
    assert!(response.status < 300, "{response:?}");
    db
}

const SQLALCHEMY: &str = r#"
import sys, warnings
warnings.simplefilter("ignore")
from decimal import Decimal
import flightsql.sqlalchemy
import sqlalchemy as sa

url = f"datafusion+flightsql://{sys.argv[1]}?insecure=true&feature-sqlalchemy-prepared-statements=on&feature-sqlalchemy-primary-keys=on"
engine = sa.create_engine(url)
schema, = sa.inspect(engine).get_schema_names()
for name in [None, schema]:
    metadata = sa.MetaData(schema=name)
    metadata.reflect(engine)
    tables = {table.name: table for table in metadata.tables.values()}
    counts = {name: len(engine.execute(sa.select(table)).fetchall()) for name, table in tables.items()}
    assert counts == {"plant/pump": 2, "plant_pump": 1, "back\\slash": 1, "telegraf.mem": 1, "trades": 1}, counts
    assert tables["plant_pump"].c.keys() == ["time", "other"]
    pump = tables["plant/pump"]
    for site, on, expected in [("a", True, [(1.0,)]), ("b", False, [(2.0,)]), ("it's", True, [])]:
        query = sa.select(pump.c["accel.x"]).where(pump.c.site == site, pump.c.on == on, pump.c["accel.x"] > 0.5).limit(5)
        assert engine.execute(query).fetchall() == expected, site

assert sa.inspect(sa.create_engine(url + "&database=telegraf")).has_table("mem")
assert sa.create_engine(url + "&database=tidewire").execute("SELECT price FROM trades").scalar() == Decimal("1.10")

client = engine.raw_connection().client
def fetch(info):
    return client.do_get(info.endpoints[0].ticket).read_all().to_pylist()

# Each of two statements with the same text keeps its own values.
import pyarrow
first, second = client.prepare("SELECT ? AS n"), client.prepare("SELECT ? AS n")
first.execute(pyarrow.record_batch({"n": [1]}))
assert fetch(second.execute(pyarrow.record_batch({"n": [2]}))) == [{"n": 2}]
assert fetch(first.execute(None)) == [{"n": 1}]

names = [row["type_name"] for row in fetch(client.get_xdbc_type_info(None))]
assert "DECIMAL" in names, names
engine.execute("SELECT " + ", ".join(f'CAST(NULL AS {name}) AS "{name}"' for name in names))
table = flightsql.client.TableRef(table="trades")
for info in [client.get_imported_keys(table), client.get_exported_keys(table), client.get_cross_reference(table, table)]:
    assert fetch(info) == []
print("done")
"#;

#[test]
fn sqlalchemy_reflects_all_tables_and_binds_parameters() {
    let db = plant();
    let server = db.server.address().to_string();
    assert_eq!(run(python("flightsql").args(["-", &server]), SQLALCHEMY.as_bytes()), "done\n");
}

/// ADBC's driver is written in Go, so with the header `database` its requests are like Grafana's.
const GRAFANA: &str = r#"
import sys, warnings
warnings.simplefilter("ignore")
import adbc_driver_flightsql.dbapi as flight

def query(sql, header="database"):
    options = {f"adbc.flight.sql.rpc.call_header.{header}": "tidewire"}
    with flight.connect(sys.argv[1], db_kwargs=options) as connection, connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetch_arrow_table()

schemas = "SELECT DISTINCT table_schema FROM information_schema.tables WHERE table_schema != 'information_schema'"
assert query(schemas).to_pydict() == {"table_schema": ["iox"]}
assert query(schemas, "bucket-name").to_pydict() == {"table_schema": ["topics"]}
columns = query("SELECT column_name FROM information_schema.columns WHERE table_schema = 'iox' AND table_name = 'plant/pump' ORDER BY 1")
assert columns.to_pydict() == {"column_name": ["accel.x", "on", "site", "time"]}, columns
panel = query('''SELECT date_bin(interval '60 second', "time", timestamp '1970-01-01T00:00:00Z') AS "time", AVG("accel.x") AS mean
    FROM "plant/pump" WHERE "time" >= cast('2026-05-01T10:00:30+02:00' as timestamp) AND "time" <= cast('2026-05-02T00:00:00Z' as timestamp)
    GROUP BY 1 ORDER BY "time" LIMIT 50''')
assert panel["mean"].to_pylist() == [2.0], panel

assert str(query("SELECT price FROM trades", "bucket-name")["price"].type).startswith("decimal")
row = query('''SELECT price, DATE '1970-01-02' AS day, to_timestamp_seconds(2) AS second, [1, 2] AS list, X'ff' AS bytes, NULL AS nothing,
    named_struct('a', 1) AS struct FROM trades''')
assert [row[name].cast("int64")[0].as_py() for name in ["day", "second"]] == [86_400 * 10**9, 2 * 10**9], row
others = row.drop_columns(["day", "second"])
assert others.to_pylist() == [{"price": 1.1, "list": "[1, 2]", "bytes": "ff", "nothing": None, "struct": "{a: 1}"}], row
assert str(row["nothing"].type) == "string"
print("done")
"#;

#[test]
fn grafana_gets_the_schema_and_the_types_that_it_knows() {
    let db = plant();
    let server = format!("grpc://{}", db.server.address());
    assert_eq!(
        run(python("adbc_driver_flightsql").args(["-", &server]), GRAFANA.as_bytes()),
        "done\n"
    );
}
