//! A mock server on loopback whose responses the test chooses.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tidewire_client::{Buffer, BufferOptions, Client, ClientOptions, Packing, Status};

/// Whatever takes longer does not come.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, Default)]
pub struct Request {
    /// With its parameters.
    pub path: String,
    pub headers: HashMap<String, String>,
    /// Decompressed, unless it is compressed with zstd.
    pub body: Vec<u8>,
}

impl Request {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    pub fn text(&self) -> String {
        String::from_utf8(self.body.clone()).unwrap()
    }
}

/// What a request gets.
#[derive(Clone, Debug)]
pub enum Reply {
    Status(u16, &'static str),
    /// With a header line.
    With(u16, &'static str, &'static str),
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
        let (address, seen) =
            (listener.local_addr().unwrap(), Arc::<Mutex<Vec<Request>>>::default());
        let (handler, requests): (Arc<Handler>, _) = (Arc::new(handler), seen.clone());
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let (handler, requests) = (handler.clone(), requests.clone());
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
    pub fn seen(&self) -> Vec<Request> {
        self.seen.lock().unwrap().clone()
    }
}

fn serve(stream: TcpStream, handler: &Handler, seen: &Mutex<Vec<Request>>) {
    let (mut from, mut to) = (BufReader::new(stream.try_clone().unwrap()), stream);
    while let Some(request) = read(&mut from, &mut to) {
        seen.lock().unwrap().push(request.clone());
        let (status, header, body) = match handler(&request) {
            Reply::Status(status, body) => (status, "X-Is: a mock", body),
            Reply::With(status, header, body) => (status, header, body),
            Reply::Nothing => return,
        };
        let length = if status == 204 {
            String::new()
        } else {
            format!("Content-Length: {}\r\n", body.len())
        };
        let reply = format!("HTTP/1.1 {status} So\r\n{header}\r\n{length}\r\n{body}");
        if to.write_all(reply.as_bytes()).is_err() {
            return;
        }
    }
}

fn read(from: &mut impl BufRead, to: &mut impl Write) -> Option<Request> {
    let mut line = String::new();
    let mut next = || {
        line.clear();
        from.read_line(&mut line).ok().filter(|read| *read > 0)?;
        Some(line.trim_end().to_owned())
    };
    let mut request = Request { path: next()?.split(' ').nth(1)?.to_owned(), ..Request::default() };
    while let Some((name, value)) = next()?.split_once(": ") {
        request.headers.insert(name.to_lowercase(), value.to_owned());
    }
    if request.header("expect") == "100-continue" {
        to.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").ok()?;
    }
    let mut body = vec![0; request.header("content-length").parse().unwrap_or(0)];
    from.read_exact(&mut body).ok()?;
    if request.header("content-encoding") == "gzip" {
        flate2::read::GzDecoder::new(&body[..]).read_to_end(&mut request.body).unwrap();
    } else {
        request.body = body;
    }
    Some(request)
}

/// Waits until a buffer's status is as it should be.
pub fn until(buffer: &Buffer, is_so: impl Fn(&Status) -> bool) -> Status {
    let start = Instant::now();
    loop {
        let status = buffer.status();
        if is_so(&status) {
            return status;
        }
        assert!(start.elapsed() < TEST_TIMEOUT, "{status:?}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// What a server has that counts a batch once.
#[derive(Debug, Default)]
pub struct Ledger {
    batches: HashMap<String, Vec<u8>>,
    pub lines: Vec<String>,
}

impl Ledger {
    pub fn take(&mut self, request: &Request) {
        let key = request.header("idempotency-key").to_owned();
        assert!(key.len() > 16, "{request:?}");
        if let Some(before) = self.batches.insert(key, request.body.clone()) {
            assert_eq!(before, request.body, "one key, one body");
            return;
        }
        self.lines.extend(request.text().lines().map(str::to_owned));
    }
}
