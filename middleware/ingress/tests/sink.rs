//! An ingress without a bus, which hands each valid line to a callback, the sink.
//!
//! Statistics list the endpoints in the order of `listen`.

use std::net::UdpSocket;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_ingress::frame::Frame;
use tidewire_ingress::{IngressOptions, IngressStats, LineSink, Outputs, Reason, Reject, run};
use tidewire_skip::until;

use crate::common::{CDR_HEADER, Client, encode_frame};

/// Runs an ingress for as long as `work` takes.
fn with_ingress(options: &IngressOptions, sink: LineSink<'_>, work: impl FnOnce(&IngressStats)) {
    let stop = AtomicBool::new(false);
    let stats = IngressStats::default();
    let types = tidewire_types::registry();
    let outputs = Outputs { bus: None, lines: Some(sink) };
    std::thread::scope(|scope| {
        let ingress = scope.spawn(|| run(outputs, options, &types, None, &stop, &stats));
        until("it listens", || stats.is_ready() || ingress.is_finished());

        // A failed assertion must stop the ingress too, or the scope would wait for it forever.
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(&stats)));
        stop.store(true, Ordering::Relaxed);
        ingress.join().unwrap().unwrap();
        outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
}

fn connect_and_send(socket: &Path, bytes: &[u8]) -> Client {
    let mut client = Client(UnixStream::connect(socket).unwrap());
    client.send(bytes);
    client
}

#[test]
fn valid_lines_are_forwarded_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let options = IngressOptions {
        listen: vec![
            format!("line+unix://{}", path("lines").display()),
            format!("unix://{}", path("frames").display()),
        ],
        ..IngressOptions::default()
    };
    let taken = Mutex::new(Vec::new());
    let sink = |line: &[u8]| {
        taken.lock().unwrap().push(String::from_utf8(line.to_vec()).unwrap());
        Ok(())
    };

    with_ingress(&options, &sink, |stats| {
        let lines = b"# none\ncpu,b=2,a=1  x=1 7\ncpu x=\n\nlog t=\"two\nlines\"\r\n";
        let client = connect_and_send(&path("lines"), lines);
        let replies = client.finish_text();
        assert!(replies.starts_with("error: line 3: column 7:"), "{replies}");
        assert_eq!(stats.topics(), []);

        // Frames can go only to a bus.
        let bytes = encode_frame(Frame {
            topic: "t",
            type_name: "T",
            payload: &CDR_HEADER,
            ..Frame::default()
        });
        let _client = connect_and_send(&path("frames"), &bytes);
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
    let is_full = AtomicBool::new(true);
    let taken = Mutex::new(Vec::new());
    let sink = |line: &[u8]| {
        if is_full.load(Ordering::Relaxed) {
            return Err(Reject::new(Reason::Backpressure, "the buffer is full"));
        }
        taken.lock().unwrap().push(line.to_vec());
        Ok(())
    };

    with_ingress(&options, &sink, |stats| {
        // While the sink is full, a connected client waits and a datagram is dropped.
        let client = connect_and_send(&path, b"cpu x=1\ncpu x=2\n");
        let port = stats.endpoints()[1].endpoint.rsplit(':').next().unwrap().parse().unwrap();
        let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
        sender.send_to(b"cpu x=3\n", ("127.0.0.1", port)).unwrap();
        until("the datagram is refused", || {
            stats.endpoints()[1].rejected.get("backpressure") == Some(&1)
        });
        until("the client is heard", || stats.endpoints()[0].received > 0);

        is_full.store(false, Ordering::Relaxed);
        assert_eq!(client.finish_text(), "");
        assert_eq!(*taken.lock().unwrap(), [b"cpu x=1", b"cpu x=2"]);

        // A blocked client does not keep the ingress from stopping.
        is_full.store(true, Ordering::Relaxed);
        let _client = connect_and_send(&path, b"cpu x=4\n");
        until("the client is heard", || stats.endpoints()[0].received > 2);
    });
}
