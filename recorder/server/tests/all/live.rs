//! Subscriptions, over WebSocket and gRPC, and the other calls of gRPC.

use std::process::Command;

use crate::support::{TestServer, curl, python, run};

const PAGE: &str = r#"
import asyncio, json, sys, urllib.request
import websockets

server = sys.argv[1]

def write(lines):
    urllib.request.urlopen(f"http://{server}/write", data=lines.encode())

async def next(page):
    return json.loads(await asyncio.wait_for(page.recv(), 30))

async def main():
    async with websockets.connect(f"ws://{server}/api/v1/subscribe?tables=cpu,d*") as page:
        # It follows from some moment on.
        while True:
            write("disk v=0")
            try:
                first = json.loads(await asyncio.wait_for(page.recv(), 0.5))
                break
            except asyncio.TimeoutError:
                pass
        assert first[0]["table"] == "disk", first
        write("other v=1\ncpu,host=a v=2.5,n=3i 1700000000000000000")
        news = await next(page)
        while news[0]["table"] != "cpu":
            news = await next(page)
        assert news == [{"table": "cpu", "missed": 0, "rows": [
            {"time": "2023-11-14T22:13:20.000000000Z", "host": "a", "n": 3, "v": 2.5}]}], news
    sql = "SELECT+max(v)+AS+top+FROM+cpu"
    async with websockets.connect(f"ws://{server}/api/v1/subscribe?sql={sql}&every=0.05") as page:
        assert await next(page) == {"rows": [{"top": 2.5}]}
        write("cpu v=1")
        write("cpu v=9")
        assert await next(page) == {"rows": [{"top": 9.0}]}
    async with websockets.connect(f"ws://{server}/api/v1/subscribe?sql=SELECT+nonsense") as page:
        assert "nonsense" in (await next(page))["error"]
    try:
        await websockets.connect(f"ws://{server}/api/v1/subscribe?tables=cpu", origin="http://evil.example")
    except websockets.exceptions.InvalidStatus as error:
        assert error.response.status_code == 403
    else:
        raise AssertionError("a page of another site follows")

asyncio.run(main())
print("done")
"#;

#[test]
fn a_page_subscribes_to_tables_and_queries() {
    let db = TestServer::open();
    let server = db.server.address().to_string();
    assert_eq!(run(python("websockets").args(["-", &server]), PAGE.as_bytes()), "done\n");
    let plain = curl(&[&db.url("/api/v1/subscribe?tables=cpu")], b"");
    assert_eq!(plain.status, 426);
    assert_eq!(curl(&[&db.url("/api/v1/subscribe")], b"").status, 400);
}

const GRPC: &str = r#"
import sys, threading
sys.path.insert(0, sys.argv[2])
import grpc
import points_pb2 as points, tidewire_pb2 as wire, tidewire_pb2_grpc as service

channel = grpc.insecure_channel(sys.argv[1])
tidewire = service.TidewireStub(channel)

def batch(i):
    point = points.Point(measurement="pump", tags={"site": "oslo"}, time=1700000000000000000 + i)
    point.fields["flow"].double_value = i / 2
    point.fields["turns"].int_value = i
    return wire.WriteRequest(points=points.Points(points=[point]), key=f"batch {i}")

replies = list(tidewire.Write(batch(i) for i in [0, 1, 2, 3, 3, 2]))
assert [(reply.stored, reply.refused) for reply in replies] == [(1, 0)] * 6, replies
reply, = tidewire.Write(iter([wire.WriteRequest(lines="pump,site=bergen flow=7 1700000000000000000\npump flow=")]))
assert (reply.stored, reply.refused) == (1, 1) and "line 2" in reply.error, reply

tables = list(tidewire.Query(wire.QueryRequest(sql="SELECT time, site, flow, turns FROM pump ORDER BY flow")))
columns = {column.name: column for column in tables[0].columns}
assert list(columns["flow"].floats) == [0, 0.5, 1, 1.5, 7], tables
assert list(columns["turns"].nulls) == [4] and list(columns["site"].texts)[4] == "bergen", tables
assert list(columns["time"].times)[1] == 1700000000000000001
try:
    list(tidewire.Query(wire.QueryRequest(sql="SELECT * FROM pomp")))
except grpc.RpcError as error:
    assert error.code() == grpc.StatusCode.INVALID_ARGUMENT and "pump" in error.details(), error
else:
    raise AssertionError("there is no such table")

news = tidewire.Subscribe(wire.SubscribeRequest(tables=["tank"]))
stop = threading.Event()
def write():
    while not stop.wait(0.1):
        list(tidewire.Write(iter([wire.WriteRequest(lines="tank level=3")])))
writer = threading.Thread(target=write)
writer.start()
table = next(news).tables[0]
assert table.name == "tank" and table.columns[1].floats[0] == 3, table
stop.set()
writer.join()
news.cancel()
answers = tidewire.Subscribe(wire.SubscribeRequest(sql="SELECT count(*) AS n FROM pump", every_ms=50))
assert next(answers).tables[0].columns[0].integers[0] == 5
list(tidewire.Write(iter([batch(9)])))
assert next(answers).tables[0].columns[0].integers[0] == 6
answers.cancel()
print("done")
"#;

/// Runs Python with code that is made of the published files, as any user would.
pub fn with_generated_code(db: &TestServer, program: &str) -> String {
    let made = tempfile::tempdir().unwrap();
    let out = made.path().to_str().unwrap();
    for file in ["tidewire.proto", "points.proto"] {
        let text = curl(&[&db.url(&format!("/{file}"))], b"").body;
        std::fs::write(made.path().join(file), text).unwrap();
    }
    let mut protoc: Command = python("grpc_tools");
    protoc.args([
        "-m",
        "grpc_tools.protoc",
        "-I",
        out,
        "--python_out",
        out,
        "--grpc_python_out",
        out,
    ]);
    run(protoc.current_dir(made.path()).args(["tidewire.proto", "points.proto"]), b"");
    let server = db.server.address().to_string();
    run(python("grpc").args(["-", &server, out]), program.as_bytes())
}

#[test]
fn a_program_with_generated_code() {
    assert_eq!(with_generated_code(&TestServer::open(), GRPC), "done\n");
}
