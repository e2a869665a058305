//! Lines that go elsewhere than to the bus.

use std::io::{Read, Write};
use std::net::{Shutdown, UdpSocket};
use std::os::unix::net::UnixStream;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_ingress::{IngressOptions, IngressStats, LineSink, Outputs, Reason, Reject, run};
use tidewire_skip::until;

const TIMEOUT: Duration = Duration::from_secs(30);

/// An ingress on no bus, for as long as `work` takes.
fn with(options: &IngressOptions, sink: LineSink<'_>, work: impl FnOnce(&IngressStats)) {
    let (stop, stats) = (AtomicBool::new(false), IngressStats::default());
    let types = tidewire_types::registry();
    let to = Outputs { bus: None, lines: Some(sink) };
    std::thread::scope(|scope| {
        let ingress = scope.spawn(|| run(to, options, &types, None, &stop, &stats));
        until("it listens", || stats.is_ready() || ingress.is_finished());
        let worked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(&stats)));
        stop.store(true, Ordering::Relaxed);
        ingress.join().unwrap().unwrap();
        worked.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
}

fn finish(mut client: UnixStream) -> String {
    client.shutdown(Shutdown::Write).unwrap();
    client.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut replies = String::new();
    client.read_to_string(&mut replies).unwrap();
    replies
}

#[test]
fn valid_lines_are_forwarded_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let options = IngressOptions {
        listen: vec![
            format!("line+unix://{}", at("lines").display()),
            format!("unix://{}", at("frames").display()),
        ],
        ..IngressOptions::default()
    };
    let taken = Mutex::new(Vec::new());
    let sink = |line: &[u8]| {
        taken.lock().unwrap().push(String::from_utf8(line.to_vec()).unwrap());
        Ok(())
    };
    with(&options, &sink, |stats| {
        let mut client = UnixStream::connect(at("lines")).unwrap();
        client
            .write_all(b"# none\ncpu,b=2,a=1  x=1 7\ncpu x=\n\nlog t=\"two\nlines\"\r\n")
            .unwrap();
        let replies = finish(client);
        assert!(replies.starts_with("error: line 3: column 7:"), "{replies}");
        assert_eq!(stats.topics(), []);

        let mut client = UnixStream::connect(at("frames")).unwrap();
        let (topic, type_name) = ("t", "T");
        let frame = tidewire_ingress::frame::Frame {
            topic,
            type_name,
            payload: &[0, 1, 0, 0],
            ..Default::default()
        };
        let mut bytes = Vec::new();
        frame.encode(&mut bytes).unwrap();
        client.write_all(&bytes).unwrap();
        until("the frame is refused", || stats.endpoints()[1].rejected.contains_key("bus"));
    });
    let taken = taken.into_inner().unwrap();
    let taken: Vec<&str> = taken.iter().map(|line| line.trim_end_matches('\r')).collect();
    assert_eq!(taken, ["cpu,b=2,a=1  x=1 7", "log t=\"two\nlines\""]);
}

#[test]
fn a_full_sink_applies_backpressure_and_drops_datagrams() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("lines");
    let options = IngressOptions {
        listen: vec![format!("line+unix://{}", path.display()), "line+udp://127.0.0.1:0".into()],
        ..IngressOptions::default()
    };
    let (full, taken) = (AtomicBool::new(true), Mutex::new(Vec::new()));
    let sink = |line: &[u8]| match full.load(Ordering::Relaxed) {
        true => Err(Reject::new(Reason::Backpressure, "the buffer is full")),
        false => {
            taken.lock().unwrap().push(line.to_vec());
            Ok(())
        }
    };
    with(&options, &sink, |stats| {
        let mut client = UnixStream::connect(&path).unwrap();
        client.write_all(b"cpu x=1\ncpu x=2\n").unwrap();
        let port = stats.endpoints()[1].endpoint.rsplit(':').next().unwrap().parse().unwrap();
        let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
        sender.send_to(b"cpu x=3\n", ("127.0.0.1", port)).unwrap();
        until("the datagram is refused", || {
            stats.endpoints()[1].rejected.get("backpressure") == Some(&1)
        });
        until("the client is heard", || stats.endpoints()[0].received > 0);
        full.store(false, Ordering::Relaxed);
        assert_eq!(finish(client), "");
        assert_eq!(*taken.lock().unwrap(), [b"cpu x=1", b"cpu x=2"]);

        // A blocked client gets an error when the ingress stops.
        full.store(true, Ordering::Relaxed);
        let mut client = UnixStream::connect(&path).unwrap();
        client.write_all(b"cpu x=4\n").unwrap();
        until("the client is heard", || stats.endpoints()[0].received > 2);
    });
}
