//! Tests `Buffer`, which keeps lines in a folder until a server has stored them, while the server,
//! the link, the disk or the program fails.
//!
//! `Mock` is a server whose replies the test chooses. A `Ledger` stores each batch once by its
//! idempotency key, as a real server does.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::{Ledger, Mock, Reply, Request, STORED, TEST_TIMEOUT, wait_for_status};
use tidewire_client::{Buffer, BufferError, BufferOptions, Client, ClientOptions, WhenFull};
use tidewire_skip::ChildProgram;

fn numbered_line(number: usize) -> String {
    format!("pump,site=oslo turns={number}i")
}

/// Returns the number from which [`numbered_line`] has made a line.
fn number_of(line: &str) -> usize {
    line.split_once("turns=").unwrap().1.trim_end_matches('i').parse().unwrap()
}

/// Lists the files in which a buffer keeps its lines, oldest first.
fn segments(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<_> = files
        .filter(|path| path.extension().is_some_and(|extension| extension == "lines"))
        .collect();
    files.sort();
    files
}

/// A server that accepts connections and never responds.
fn silent_server() -> (std::net::TcpListener, ClientOptions) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    (listener, ClientOptions { server, ..ClientOptions::default() })
}

/// Opens a buffer whose server stays silent for as long as the returned listener lives.
fn offline_buffer(dir: &Path, options: BufferOptions) -> (std::net::TcpListener, Buffer) {
    let (listener, client) = silent_server();
    (listener, Buffer::open(dir, Client::new(client).unwrap(), options).unwrap())
}

/// A server that fails seven of nine requests, each in another way. Two fail after being stored.
fn flaky_server(ledger: Arc<Mutex<Ledger>>) -> Mock {
    let count = AtomicUsize::new(0);
    Mock::new(move |request| {
        let store = || ledger.lock().unwrap().store_once(request);
        let busy = Reply::WithHeader {
            status: 503,
            header: "Retry-After: 0",
            body: r#"{"error":"busy"}"#,
        };
        match count.fetch_add(1, Ordering::Relaxed) % 9 {
            0 => Reply::Nothing,
            1 => busy,
            2 => {
                // The response is lost on its way.
                store();
                Reply::Nothing
            }
            3 => {
                store();
                Reply::Status(500, "broken")
            }
            4 => Reply::Status(429, ""),
            5 => Reply::Status(408, ""),
            6 => Reply::Status(401, r#"{"error":"no token"}"#),
            _ => {
                store();
                STORED
            }
        }
    })
}

#[test]
fn each_line_is_stored_once_and_in_order_for_any_response() {
    let ledger = Arc::new(Mutex::new(Ledger::default()));
    let server = flaky_server(ledger.clone());
    let dir = tempfile::tempdir().unwrap();
    let buffer = server.buffer(dir.path());

    for number in 0..300 {
        buffer.push(numbered_line(number)).unwrap();
        // Waiting for an attempt now and then spreads the lines over several batches.
        if number % 100 == 0 {
            wait_for_status(&buffer, |status| status.away.is_some() || status.waiting_lines == 0);
        }
    }
    let status = buffer.close(TEST_TIMEOUT).unwrap();

    assert_eq!((status.sent_lines, status.waiting_lines, status.away), (300, 0, None));
    assert_eq!(ledger.lock().unwrap().lines, (0..300).map(numbered_line).collect::<Vec<_>>());
}

#[test]
fn buffered_lines_are_sent_to_their_destination_after_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, options) = silent_server();
    let options =
        ClientOptions { database: "north & south".into(), policy: "week".into(), ..options };
    let buffer = Buffer::open(dir.path(), Client::new(options).unwrap(), BufferOptions::default());
    let buffer = buffer.unwrap();

    buffer.push("# a comment\n\na f=1\r\na f=\"two\nlines\"").unwrap();
    let status = buffer.close(Duration::ZERO).unwrap();
    assert_eq!((status.waiting_lines, status.sent_lines), (2, 0));

    // The folder is reopened for the default database. Its old lines keep their destination.
    let server = Mock::new(|_| STORED);
    let buffer = server.buffer(dir.path());
    assert!(buffer.status().waiting_lines <= 2);
    buffer.push("b f=1").unwrap();
    assert_eq!(buffer.close(TEST_TIMEOUT).unwrap().sent_lines, 3);

    let requests: Vec<_> =
        server.requests().iter().map(|request| (request.path.clone(), request.text())).collect();
    let old = "/write?db=north+%26+south&rp=week&precision=ns";
    let new = "/write?db=tidewire&precision=ns";
    assert_eq!(
        requests,
        [(old.into(), "a f=1\na f=\"two\nlines\"\n".into()), (new.into(), "b f=1\n".to_owned())]
    );

    assert_eq!(
        server.buffer(dir.path()).close(TEST_TIMEOUT).unwrap().sent_lines,
        0,
        "nothing is left"
    );
}

/// The child process pushes numbered lines, and prints each number once its push has returned.
fn push_until_killed() {
    let dir = std::env::var_os("TIDEWIRE_TEST_BUFFER").unwrap();
    let server = std::env::var("TIDEWIRE_TEST_SERVER").unwrap();
    let client = Client::new(ClientOptions { server, ..ClientOptions::default() }).unwrap();
    let gather = Duration::from_millis(1);
    let buffer =
        Buffer::open(dir, client, BufferOptions { gather, ..BufferOptions::default() }).unwrap();
    let begin: usize = std::env::var("TIDEWIRE_TEST_BEGIN").unwrap().parse().unwrap();
    for number in begin..usize::MAX {
        buffer.push(numbered_line(number)).unwrap();
        let mut out = std::io::stdout().lock();
        writeln!(out, "pushed {number}").and_then(|()| out.flush()).unwrap();
    }
}

/// Kills the child after it has reported `pushes` lines. Returns the last number that it reported.
fn kill_after(mut child: std::process::Child, pushes: usize) -> Option<usize> {
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let pushed = lines.map_while(Result::ok).filter_map(|line| {
        line.rsplit_once("pushed ").and_then(|(_, number)| number.parse::<usize>().ok())
    });

    let mut last = None;
    for (count, number) in pushed.enumerate() {
        last = Some(number);
        if count == pushes {
            child.kill().unwrap();
        }
    }
    child.wait().unwrap();
    last
}

#[test]
fn a_killed_program_loses_and_duplicates_nothing() {
    const KILLS: usize = 8;
    let program = ChildProgram::new(push_until_killed);
    let ledger = Arc::new(Mutex::new(Ledger::default()));
    let count = AtomicUsize::new(0);
    let server_ledger = ledger.clone();
    let server = Mock::new(move |request| {
        server_ledger.lock().unwrap().store_once(request);
        // Some responses are late, so that a kill finds a batch on its way.
        if count.fetch_add(1, Ordering::Relaxed).is_multiple_of(3) {
            std::thread::sleep(Duration::from_millis(30));
        }
        STORED
    });
    let dir = tempfile::tempdir().unwrap();

    let mut next = 0;
    for round in 0..KILLS {
        let child = program
            .command()
            .env("TIDEWIRE_TEST_BUFFER", dir.path())
            .env("TIDEWIRE_TEST_SERVER", format!("http://{}", server.address))
            .env("TIDEWIRE_TEST_BEGIN", next.to_string())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        // Each round is killed at another point.
        let last = kill_after(child, 50 + 137 * round).unwrap_or(next);
        // One more line may have been pushed without being reported, so its number is skipped.
        next = last + 2;
    }
    let status = server.buffer(dir.path()).close(TEST_TIMEOUT).unwrap();

    assert_eq!(status.waiting_lines, 0, "{status:?}");
    let lines = std::mem::take(&mut ledger.lock().unwrap().lines);
    let mut numbers: Vec<usize> = lines.iter().map(|line| number_of(line)).collect();
    assert!(numbers.is_sorted(), "the oldest first");
    numbers.dedup();
    assert_eq!(numbers.len(), lines.len(), "no line is there twice");
    // That unreported number of each round may be missing.
    let missing = (0..next - 1).filter(|number| numbers.binary_search(number).is_err()).count();
    assert!(missing <= KILLS, "{missing} lines are missing");
}

#[test]
fn a_torn_end_costs_what_was_being_written() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, buffer) = offline_buffer(dir.path(), BufferOptions::default());
    (0..3).for_each(|number| buffer.push(numbered_line(number)).unwrap());
    drop(buffer);
    let segment = segments(dir.path()).remove(0);
    let whole = fs::read(&segment).unwrap();
    let record_header = 8;
    let record = record_header + numbered_line(0).len();

    // The file loses `cut` bytes and ends in zeros. Opening it truncates it to its whole records.
    for (cut, lines) in [(0, 3), (1, 2), (record - 1, 2), (record, 2), (record + 1, 1)] {
        fs::write(&segment, [&whole[..whole.len() - cut], &[0; 100]].concat()).unwrap();
        let (_listener, buffer) = offline_buffer(dir.path(), BufferOptions::default());
        assert_eq!(buffer.status().waiting_lines, lines, "cut by {cut}");
        drop(buffer);
        assert_eq!(
            fs::metadata(&segment).unwrap().len() as usize,
            whole.len() - record * (3 - lines as usize)
        );
    }

    // One file ends within its header, and another has an unknown format version.
    fs::write(dir.path().join("00000000000000000077.lines"), b"TWLI").unwrap();
    fs::write(dir.path().join("00000000000000000078.lines"), b"TWLINE9\nsomething new").unwrap();
    let server = Mock::new(|_| STORED);
    assert_eq!(server.buffer(dir.path()).close(TEST_TIMEOUT).unwrap().sent_lines, 1);
    assert!(segments(dir.path()).is_empty());
    assert!(dir.path().join("00000000000000000078.unknown").exists(), "it is not thrown away");
}

#[test]
fn a_full_folder_refuses_lines_or_drops_the_oldest() {
    let dir = tempfile::tempdir().unwrap();
    let max_bytes = 64 << 10;
    // Pushes more lines than fit, and returns the result of pushing and the final status.
    let fill = |when_full| {
        let options = BufferOptions { max_bytes, when_full, ..BufferOptions::default() };
        let (listener, buffer) = offline_buffer(dir.path(), options);
        let outcome = (0..5000).try_for_each(|number| buffer.push(numbered_line(number)));
        let used: u64 =
            segments(dir.path()).iter().map(|path| fs::metadata(path).unwrap().len()).sum();
        assert!(used <= max_bytes && used > max_bytes * 9 / 10, "{used}");
        drop(listener);
        (outcome, buffer.close(Duration::ZERO).unwrap())
    };

    let (outcome, full) = fill(WhenFull::Refuse);
    let error = outcome.unwrap_err();
    assert!(error.is_full() && matches!(error, BufferError::Full { .. }), "{error}");
    assert!(error.to_string().contains(&format!("{} lines wait", full.waiting_lines)), "{error}");

    let (outcome, status) = fill(WhenFull::DropOldest);
    outcome.unwrap();
    assert_eq!(status.waiting_lines + status.dropped_lines, full.waiting_lines + 5000);

    // The newest lines were kept.
    let server = Mock::new(|_| STORED);
    let buffer = server.buffer(dir.path());
    wait_for_status(&buffer, |status| status.waiting_lines == 0);
    let sent: String = server.requests().iter().map(Request::text).collect();
    assert_eq!(sent.lines().count() as u64, status.waiting_lines);
    assert!(sent.ends_with(&(numbered_line(4999) + "\n")));
}

#[test]
fn a_folder_has_one_sender() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, buffer) = offline_buffer(dir.path(), BufferOptions::default());
    let open_again = || {
        let client = Client::new(silent_server().1).unwrap();
        Buffer::open(dir.path(), client, BufferOptions::default())
    };

    let error = open_again().err().unwrap().to_string();
    assert!(error.contains(&format!("process {}", std::process::id())), "{error}");

    drop(buffer);
    open_again().unwrap();
}

#[test]
fn refused_lines_are_saved_and_the_others_are_sent() {
    let server = Mock::new(|request| match request.text() {
        // This server takes 100 bytes at once.
        text if text.len() > 100 => Reply::Status(413, r#"{"error":"too large"}"#),
        text if text.contains("flow=x") => Reply::Status(
            400,
            r#"{"error":"…","stored":0,"refused":1,"mistakes":[{"line":1,"column":11,"reason":"expected a value"}]}"#,
        ),
        _ => STORED,
    });
    let dir = tempfile::tempdir().unwrap();
    let buffer = server.buffer(dir.path());
    let long = format!("pump text=\"{}\"", "x".repeat(100));

    buffer.push(format!("pump flow=x\n{long}\npump flow=1\npump flow=2\n")).unwrap();
    let status = buffer.close(TEST_TIMEOUT).unwrap();

    assert_eq!((status.sent_lines, status.refused_lines, status.waiting_lines), (2, 2, 0));
    assert!(status.last_refusal.unwrap().contains("too large"));

    let refused = fs::read_to_string(dir.path().join("refused.txt")).unwrap();
    let lines: Vec<_> = refused.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(lines, ["pump flow=x", &long], "{refused}");

    let keys: std::collections::HashSet<_> = server
        .requests()
        .iter()
        .map(|request| request.header("idempotency-key").to_owned())
        .collect();
    assert_eq!(keys.len(), server.requests().len(), "each part has a key of its own");
}

#[test]
fn closing_takes_no_longer_than_it_may_and_hurries() {
    let dir = tempfile::tempdir().unwrap();
    let back = Arc::new(AtomicBool::new(false));
    let is_back = back.clone();
    let server =
        Mock::new(
            move |_| {
                if is_back.load(Ordering::Relaxed) { STORED } else { Reply::Status(503, "") }
            },
        );

    // While the server is away, closing gives up at its timeout and keeps the line.
    let buffer = server.buffer(dir.path());
    buffer.push("pump flow=1").unwrap();
    let away = wait_for_status(&buffer, |status| status.away.is_some()).away.unwrap();
    assert!(away.since > 0 && away.why.contains("503"), "{away:?}");
    assert_eq!(buffer.close(Duration::from_millis(10)).unwrap().waiting_lines, 1);

    // Once the server is back, closing sends the line.
    let buffer = server.buffer(dir.path());
    wait_for_status(&buffer, |status| status.away.is_some());
    back.store(true, Ordering::Relaxed);
    assert_eq!(buffer.close(TEST_TIMEOUT).unwrap().sent_lines, 1);
}

#[test]
fn threads_that_sync_share_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = Mock::new(|_| STORED);
    let buffer = server.buffer(dir.path());

    std::thread::scope(|scope| {
        for thread in 0..10 {
            let buffer = &buffer;
            scope.spawn(move || {
                for number in 0..50 {
                    buffer.push(numbered_line(thread * 100 + number)).unwrap();
                    buffer.sync().unwrap();
                }
            });
        }
    });

    assert_eq!(buffer.close(TEST_TIMEOUT).unwrap().sent_lines, 500);
    let sent: String = server.requests().iter().map(Request::text).collect();
    let mut lines: Vec<_> = sent.lines().collect();
    lines.sort_unstable();
    lines.dedup();
    assert_eq!(lines.len(), 500);
}
