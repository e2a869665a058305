//! A minimal HTTP/1.1 client for databases on this host, over one connection.
//!
//! A general client takes a quarter of a millisecond for a request where it is not optimised, as in
//! this project's build. Some queries take no longer.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The delay before retrying an overloaded server that sends no `Retry-After`.
const DEFAULT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Sends one request after the other.
///
/// ```no_run
/// use tidewire_bench::tsdb::Client;
///
/// let mut client = Client::new(([127, 0, 0, 1], 8080).into());
/// let (status, _) = client.post("/write", &[("db", "tidewire")], b"cpu,host=a usage=0.5")?;
/// assert_eq!(status, 204);
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Debug)]
pub struct Client {
    server: SocketAddr,
    stream: Option<BufReader<TcpStream>>,
}

#[derive(Debug, Default)]
struct ResponseHead {
    status: u16,
    length: usize,
    chunked: bool,
    closes: bool,
    retry_after: Option<u64>,
}

impl Client {
    /// Connects when it is used.
    pub fn new(server: SocketAddr) -> Self {
        Self { server, stream: None }
    }

    /// Sends a GET request. Returns the status and the body.
    ///
    /// # Errors
    /// The server is unreachable or closes the connection.
    pub fn get(
        &mut self,
        path: &str,
        params: &[(&str, impl AsRef<str>)],
    ) -> io::Result<(u16, Vec<u8>)> {
        let (head, body) = self.exchange("GET", path, params, b"")?;
        Ok((head.status, body))
    }

    /// Sends a POST request. It is retried while the server is overloaded.
    ///
    /// # Errors
    /// It fails like [`Client::get`].
    pub fn post(
        &mut self,
        path: &str,
        params: &[(&str, impl AsRef<str>)],
        body: &[u8],
    ) -> io::Result<(u16, Vec<u8>)> {
        loop {
            let (head, response) = self.exchange("POST", path, params, body)?;
            if head.status != 503 {
                return Ok((head.status, response));
            }
            std::thread::sleep(head.retry_after.map_or(DEFAULT_RETRY_DELAY, Duration::from_secs));
        }
    }

    fn exchange(
        &mut self,
        method: &str,
        path: &str,
        params: &[(&str, impl AsRef<str>)],
        body: &[u8],
    ) -> io::Result<(ResponseHead, Vec<u8>)> {
        let mut head = format!("{method} {path}");
        for (index, (name, value)) in params.iter().enumerate() {
            head.push(if index == 0 { '?' } else { '&' });
            head.push_str(name);
            head.push('=');
            percent_encode(value.as_ref(), &mut head);
        }
        head += &format!(
            " HTTP/1.1\r\nhost: {}\r\ncontent-length: {}\r\n\r\n",
            self.server,
            body.len()
        );

        if let Some(stream) = self.stream.take() {
            match self.attempt(stream, &head, body) {
                // The server closed an idle connection. Rows sent twice overwrite each other.
                Err(error) if is_gone(&error) => {}
                other => return other,
            }
        }
        let stream = TcpStream::connect(self.server)?;
        stream.set_nodelay(true)?;
        self.attempt(BufReader::with_capacity(1 << 16, stream), &head, body)
    }

    fn attempt(
        &mut self,
        mut stream: BufReader<TcpStream>,
        head: &str,
        body: &[u8],
    ) -> io::Result<(ResponseHead, Vec<u8>)> {
        stream.get_mut().write_all(head.as_bytes())?;
        stream.get_mut().write_all(body)?;

        let head = ResponseHead::read(&mut stream)?;
        let mut response = vec![0; head.length];
        stream.read_exact(&mut response)?;
        if head.chunked {
            read_chunks(&mut stream, &mut response)?;
        }
        self.stream = (!head.closes).then_some(stream);
        Ok((head, response))
    }
}

impl ResponseHead {
    fn read(stream: &mut impl BufRead) -> io::Result<Self> {
        let status = read_line(stream)?;
        let status = status.split(' ').nth(1).and_then(|status| status.parse().ok());
        let status = status.ok_or_else(|| invalid_data("the response is not HTTP"))?;
        let mut head = Self { status, ..Self::default() };
        loop {
            let line = read_line(stream)?;
            let Some((name, value)) = line.split_once(':') else { return Ok(head) };
            let value = value.trim();
            match name.to_ascii_lowercase().as_str() {
                "content-length" => {
                    head.length = value.parse().map_err(|_| invalid_data("no length"))?
                }
                "transfer-encoding" => head.chunked = value.eq_ignore_ascii_case("chunked"),
                "connection" => head.closes = value.eq_ignore_ascii_case("close"),
                "retry-after" => head.retry_after = value.parse().ok(),
                _ => {}
            }
        }
    }
}

/// Appends a body in chunked transfer encoding.
fn read_chunks(stream: &mut impl BufRead, body: &mut Vec<u8>) -> io::Result<()> {
    loop {
        let size = read_line(stream)?;
        let size = usize::from_str_radix(size.split(';').next().unwrap_or_default(), 16);
        let size = size.map_err(|_| invalid_data("a chunk has no size"))?;
        stream.take(size as u64).read_to_end(body)?;
        read_line(stream)?;
        if size == 0 {
            return Ok(());
        }
    }
}

/// A line without its end.
fn read_line(stream: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    if stream.read_line(&mut line)? == 0 {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    line.truncate(line.trim_end().len());
    Ok(line)
}

fn is_gone(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}

fn invalid_data(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

/// Appends a percent-encoded string.
fn percent_encode(text: &str, out: &mut String) {
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                out.push(byte as char);
            }
            _ => out.push_str(&format!("%{byte:02X}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// Responds to each connection's requests with these texts, then closes it.
    fn server(
        connections: Vec<Vec<&'static str>>,
    ) -> (SocketAddr, std::thread::JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let thread = std::thread::spawn(move || {
            let mut received = String::new();
            for responses in connections {
                let mut stream = BufReader::new(listener.accept().unwrap().0);
                for response in responses {
                    let mut length = 0;
                    loop {
                        let line = read_line(&mut stream).unwrap();
                        received += &format!("{line}\n");
                        if let Some(value) = line.strip_prefix("content-length: ") {
                            length = value.parse().unwrap();
                        }
                        if line.is_empty() {
                            break;
                        }
                    }
                    let mut body = vec![0; length];
                    stream.read_exact(&mut body).unwrap();
                    stream.get_mut().write_all(response.as_bytes()).unwrap();
                }
            }
            received
        });
        (address, thread)
    }

    #[test]
    fn responses_come_whole_over_connections_that_end_at_any_time() {
        let (address, server) = server(vec![
            vec![
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\nA;x\r\n0123456789\r\n0\r\n\r\n",
                "HTTP/1.1 204 No Content\r\n\r\n",
            ],
            vec![
                "HTTP/1.1 503 Busy\r\nRetry-After: 0\r\nContent-Length: 2\r\nConnection: close\r\n\r\nno",
            ],
            vec!["HTTP/1.1 400 Bad\r\ncontent-length: 3\r\n\r\nwhy"],
        ]);
        let mut client = Client::new(address);
        let query = [("q", "a b='ü'")];
        assert_eq!(client.get("/query", &query).unwrap(), (200, b"abc0123456789".to_vec()));
        assert_eq!(client.get("/ping", &[("", ""); 0]).unwrap(), (204, Vec::new()));
        // The server has closed the connection; then it is busy; then it responds.
        assert_eq!(client.post("/write", &query, b"row").unwrap(), (400, b"why".to_vec()));
        assert!(server.join().unwrap().starts_with("GET /query?q=a%20b%3D%27%C3%BC%27 HTTP/1.1\n"));
    }
}
