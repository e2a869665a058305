//! A running server, and the HTTP requests that tests send to it.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use crate::{Child, Client, TIMEOUT, text, tidewire};

/// A `tidewire serve` on a free port.
pub struct Server {
    /// The process, whose last output line is still unread.
    pub process: Child,
    /// Where it listens, such as `127.0.0.1:41234`.
    pub http: String,
}

impl Server {
    /// Serves a folder.
    ///
    /// # Panics
    /// It does not start.
    pub fn serve(dir: &Path) -> Self {
        Self::serve_at(dir, "127.0.0.1:0")
    }

    /// Serves a folder at an address.
    ///
    /// # Panics
    /// It does not start.
    pub fn serve_at(dir: &Path, http: &str) -> Self {
        Self::serve_with(dir, &["--http", http])
    }

    /// Serves a directory with these options, which include the address.
    ///
    /// # Panics
    /// It does not start.
    pub fn serve_with(dir: &Path, options: &[&str]) -> Self {
        let args = [&["serve", "-d", text(dir), "--json"], options].concat();
        Self::start(&mut tidewire(&args))
    }

    /// Starts a server with `--json`.
    ///
    /// # Panics
    /// It does not start.
    pub fn start(command: &mut Command) -> Self {
        let process = Child::spawn(command);
        let first = process.json_line();
        let http = first["http"].as_str().expect("it prints its address").to_owned();
        Self { process, http }
    }

    /// A client for the server at an address.
    ///
    /// # Panics
    /// The address is invalid.
    pub fn client(http: &str) -> Client {
        Client::new(http.parse().expect("an address and a port"))
    }

    /// Sends one request, such as `POST /write`, and returns status and body. Of a stream that
    /// stays open, the head alone is read.
    ///
    /// # Panics
    /// The server is unreachable, or does not respond.
    pub fn call(&self, request: &str, headers: &[&str], body: impl AsRef<[u8]>) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.http).expect("it listens");
        let body = body.as_ref();
        stream.set_read_timeout(Some(4 * TIMEOUT)).expect("a timeout");
        let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
        let head = format!(
            "{request} HTTP/1.0\r\nhost: {}\r\n{headers}content-length: {}\r\n\r\n",
            self.http,
            body.len()
        );
        // The server may reject the request before it has read all of it.
        let _ = stream.write_all(&[head.as_bytes(), body].concat());

        let response = read_response(&mut stream);
        let (head, body) = response
            .split_once("\r\n\r\n")
            .unwrap_or_else(|| panic!("no response to {request:.200}"));
        let status = &head["HTTP/1.0 ".len()..][..3];
        (status.parse().expect("a status"), body.to_owned())
    }

    /// The result of an SQL query as CSV, without its header.
    ///
    /// # Panics
    /// As [`Self::call`].
    pub fn sql(&self, query: &str) -> String {
        let (_, csv) = self.call("POST /api/v1/sql?format=csv", &[], query);
        csv.split_once('\n').map_or(&*csv, |(_, rows)| rows).trim().to_owned()
    }

    /// The status and body of the response to an SQL query in CSV, over `GET`.
    pub fn get_csv(http: &str, sql: &str) -> std::io::Result<(u16, String)> {
        let (status, body) =
            Self::client(http).get("/api/v1/sql", &[("q", sql), ("format", "csv")])?;
        Ok((status, String::from_utf8_lossy(&body).into_owned()))
    }

    /// Writes line protocol.
    ///
    /// # Panics
    /// The server does not accept it.
    #[track_caller]
    pub fn write_lines(&self, lines: impl AsRef<[u8]>) {
        let (status, body) = self.call("POST /write", &[], lines);
        assert_eq!(status, 204, "{body}");
    }

    /// Shuts the server down with SIGTERM.
    ///
    /// # Panics
    /// It fails, or hangs.
    pub fn stop(mut self) {
        self.process.stop(libc::SIGTERM);
    }

    /// Writes line protocol, and returns whether it was accepted.
    pub fn write(client: &mut Client, lines: &str) -> bool {
        let sent = client.post("/write", &[("db", "tidewire")], lines.as_bytes());
        sent.is_ok_and(|(status, _)| status == 204)
    }
}

/// Reads until the server closes the connection. An event stream never ends, so only its first part
/// is read.
fn read_response(stream: &mut TcpStream) -> String {
    let mut response = Vec::new();
    let mut part = vec![0; 64 << 10];
    while let Ok(length @ 1..) = stream.read(&mut part) {
        let is_first_part = response.is_empty();
        response.extend(&part[..length]);
        if is_first_part && String::from_utf8_lossy(&response).contains("text/event-stream\r\n") {
            break;
        }
    }
    String::from_utf8_lossy(&response).into_owned()
}
