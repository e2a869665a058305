//! A mock server on loopback whose responses the test chooses.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tidewire_client::{Buffer, BufferOptions, Client, ClientOptions, Packing, Status};

/// A wait that takes longer fails its test.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The path with its query string.
    pub path: String,
    pub headers: HashMap<String, String>,
    /// Decompressed, unless it is compressed with zstd.
    pub body: Vec<u8>,
}

impl Request {
    /// Looks a header up by its lower-case name. A missing header is empty.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    pub fn text(&self) -> String {
        String::from_utf8(self.body.clone()).unwrap()
    }
}

/// How the mock responds to a request.
#[derive(Clone, Debug)]
pub enum Reply {
    /// A status code and a body.
    Status(u16, &'static str),
    /// A response with one extra header line.
    WithHeader { status: u16, header: &'static str, body: &'static str },
    /// The connection ends without a response.
    Nothing,
}

pub const STORED: Reply = Reply::Status(204, "");

type Handler = dyn Fn(&Request) -> Reply + Send + Sync;

/// The server. It listens until the process ends, since clients may come at any time.
pub struct Mock {
    pub address: SocketAddr,
    seen: Arc<Mutex<Vec<Request>>>,
}

impl Mock {
    pub fn new(handler: impl Fn(&Request) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let handler: Arc<Handler> = Arc::new(handler);
        let seen = Arc::<Mutex<Vec<Request>>>::default();

        let requests = seen.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let handler = handler.clone();
                let requests = requests.clone();
                std::thread::spawn(move || serve(stream.unwrap(), &*handler, &requests));
            }
        });
        Self { address, seen }
    }

    pub fn options(&self) -> ClientOptions {
        let server = format!("http://{}", self.address);
        ClientOptions { server, packing: Packing::Plain, ..ClientOptions::default() }
    }

    /// A buffer that sends here.
    pub fn buffer(&self, dir: &Path) -> Buffer {
        let gather = Duration::from_millis(5);
        let options = BufferOptions { gather, ..BufferOptions::default() };
        Buffer::open(dir, Client::new(self.options()).unwrap(), options).unwrap()
    }

    /// The requests so far.
    pub fn requests(&self) -> Vec<Request> {
        self.seen.lock().unwrap().clone()
    }
}

/// Responds to the requests of one connection until either side ends it.
fn serve(stream: TcpStream, handler: &Handler, seen: &Mutex<Vec<Request>>) {
    let mut input = BufReader::new(stream.try_clone().unwrap());
    let mut output = stream;
    while let Some(request) = read_request(&mut input, &mut output) {
        seen.lock().unwrap().push(request.clone());
        let (status, header, body) = match handler(&request) {
            Reply::Status(status, body) => (status, "X-Is: a mock", body),
            Reply::WithHeader { status, header, body } => (status, header, body),
            Reply::Nothing => return,
        };

        let length = if status == 204 {
            String::new()
        } else {
            format!("Content-Length: {}\r\n", body.len())
        };
        let reply = format!("HTTP/1.1 {status} So\r\n{header}\r\n{length}\r\n{body}");
        if output.write_all(reply.as_bytes()).is_err() {
            return;
        }
    }
}

/// Reads one HTTP request, or returns `None` when the connection has ended.
fn read_request(input: &mut impl BufRead, output: &mut impl Write) -> Option<Request> {
    let mut line = String::new();
    let mut next_line = || {
        line.clear();
        input.read_line(&mut line).ok().filter(|read| *read > 0)?;
        Some(line.trim_end().to_owned())
    };
    let mut request =
        Request { path: next_line()?.split(' ').nth(1)?.to_owned(), ..Request::default() };
    while let Some((name, value)) = next_line()?.split_once(": ") {
        request.headers.insert(name.to_lowercase(), value.to_owned());
    }

    if request.header("expect") == "100-continue" {
        output.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").ok()?;
    }

    let mut body = vec![0; request.header("content-length").parse().unwrap_or(0)];
    input.read_exact(&mut body).ok()?;
    if request.header("content-encoding") == "gzip" {
        flate2::read::GzDecoder::new(&body[..]).read_to_end(&mut request.body).unwrap();
    } else {
        request.body = body;
    }
    Some(request)
}

/// Waits until a buffer's status meets a condition, and returns that status.
pub fn wait_for_status(buffer: &Buffer, condition: impl Fn(&Status) -> bool) -> Status {
    let start = Instant::now();
    loop {
        let status = buffer.status();
        if condition(&status) {
            return status;
        }
        assert!(start.elapsed() < TEST_TIMEOUT, "{status:?}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// The lines of a server that stores each batch once, by its idempotency key.
#[derive(Debug, Default)]
pub struct Ledger {
    batches: HashMap<String, Vec<u8>>,
    pub lines: Vec<String>,
}

impl Ledger {
    /// Stores the lines of a new batch. A repeated key has to come with the same body.
    pub fn store_once(&mut self, request: &Request) {
        let key = request.header("idempotency-key").to_owned();
        assert!(key.len() > 16, "{request:?}");
        if let Some(before) = self.batches.insert(key, request.body.clone()) {
            assert_eq!(before, request.body, "one key, one body");
            return;
        }
        self.lines.extend(request.text().lines().map(str::to_owned));
    }
}
