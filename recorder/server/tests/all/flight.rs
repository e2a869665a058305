//! Tests Arrow Flight SQL with ADBC, SQLAlchemy, the requests of Grafana, and InfluxDB 3's client.
//!
//! The assertions are in the scripts of `tests/python`, which print "done" if all of them hold.

use crate::support::{TestServer, curl, run_script};

#[test]
fn adbc() {
    let db = TestServer::open();
    let lines: String = (0..100)
        .map(|number| format!("cpu,host={} v={number} {number}\n", ["a", "b"][number % 2]))
        .collect();
    assert_eq!(db.write(lines).status, 204);
    let address = format!("grpc://{}", db.server.address());

    assert_eq!(run_script("flight_adbc.py", &[&address]), "done\n");
}

#[test]
fn influxdb_3() {
    let db = TestServer::open();
    let address = format!("http://{}", db.server.address());

    assert_eq!(run_script("influxdb_v3.py", &[&address]), "done\n");
}

/// Tables whose names tools must quote or may confuse, a decimal field, and a second database.
fn server_with_odd_tables() -> TestServer {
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

#[test]
fn sqlalchemy_reflects_all_tables_and_binds_parameters() {
    let db = server_with_odd_tables();
    let address = db.server.address().to_string();

    assert_eq!(run_script("flight_sqlalchemy.py", &[&address]), "done\n");
}

#[test]
fn grafana_gets_the_schema_and_the_types_that_it_knows() {
    let db = server_with_odd_tables();
    let address = format!("grpc://{}", db.server.address());

    assert_eq!(run_script("flight_grafana.py", &[&address]), "done\n");
}
