//! Submits one mail to an SMTP server: RFC 5321, with STARTTLS (RFC 3207) and a login (RFC 4954).

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, RootCertStore, StreamOwned};
use thiserror::Error;

use crate::rules::{Credentials, Email, Encryption};

const TIMEOUT: Duration = Duration::from_secs(30);

const MAX_REPLY_BYTES: u64 = 16 << 10;

/// The reply of a server that wants a login or TLS first.
const LOGIN_REQUIRED: u16 = 530;

#[derive(Debug, Error)]
pub(super) enum SmtpError {
    #[error("{0}; check `smtp` and `tls`")]
    Connection(#[from] io::Error),
    #[error("the server offers no STARTTLS; `tls: false` sends mail and password unencrypted")]
    NoTls,
    #[error("SMTP {code}: {text}; check `user` and `password`")]
    Login { code: u16, text: String },
    #[error("SMTP {code}: {text}")]
    Refused { code: u16, text: String },
}

pub(super) fn submit(settings: &Email, recipient: &str, mail: &str) -> Result<(), SmtpError> {
    let mut dialogue = Dialogue::open(settings)?;
    dialogue.command(&format!("MAIL FROM:<{}>", settings.from.email))?;
    dialogue.command(&format!("RCPT TO:<{recipient}>"))?;
    dialogue.command("DATA")?;
    dialogue.command(&terminated(mail))?;
    // The server has the mail, so an error from here on must not cause a second one.
    let _ = dialogue.command("QUIT");
    Ok(())
}

/// A line with a single dot ends a mail, so the mail's own leading dots are doubled.
fn terminated(mail: &str) -> String {
    let lines: Vec<&str> = mail.lines().flat_map(|line| line.split('\r')).collect();
    lines.join("\r\n").replace("\n.", "\n..") + "\r\n."
}

trait Stream: Read + Write {}

impl<S: Read + Write> Stream for S {}

struct Dialogue(BufReader<Box<dyn Stream>>);

impl Dialogue {
    /// Connects, encrypts and logs in, as far as the settings ask for it.
    fn open(settings: &Email) -> Result<Self, SmtpError> {
        let socket = connect(&settings.host, settings.port)?;
        let hello = match socket.local_addr()?.ip() {
            IpAddr::V4(ip) => format!("EHLO [{ip}]"),
            IpAddr::V6(ip) => format!("EHLO [IPv6:{ip}]"),
        };
        let mut dialogue = Self(BufReader::new(Box::new(socket)));
        if settings.encryption == Encryption::Tls {
            dialogue = dialogue.encrypted(&settings.host)?;
        }
        dialogue.reply()?;
        let mut extensions = dialogue.command(&hello)?;
        match settings.encryption {
            Encryption::StartTls | Encryption::IfOffered if offers(&extensions, "STARTTLS") => {
                dialogue.command("STARTTLS")?;
                dialogue = dialogue.encrypted(&settings.host)?;
                extensions = dialogue.command(&hello)?;
            }
            Encryption::StartTls => return Err(SmtpError::NoTls),
            _ => {}
        }
        match settings.login.as_ref().map(|login| dialogue.log_in(login, &extensions)) {
            Some(Err(SmtpError::Refused { code, text })) => Err(SmtpError::Login { code, text }),
            Some(Err(error)) => Err(error),
            Some(Ok(())) | None => Ok(dialogue),
        }
    }

    /// It trusts the system's authorities, among which a company's own can be.
    fn encrypted(self, host: &str) -> io::Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let config = tidewire_tls::client(rustls::DEFAULT_VERSIONS).map_err(io::Error::other)?;
        let config = config.with_root_certificates(roots).with_no_client_auth();
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let connection = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;
        // IMPORTANT: what was read ahead is discarded, since anybody could have inserted it.
        Ok(Self(BufReader::new(Box::new(StreamOwned::new(connection, self.0.into_inner())))))
    }

    fn log_in(&mut self, login: &Credentials, extensions: &[String]) -> Result<(), SmtpError> {
        let Credentials { user, password } = login;
        if offers(extensions, "PLAIN") {
            let secret = BASE64_STANDARD.encode(format!("\0{user}\0{password}"));
            return self.command(&format!("AUTH PLAIN {secret}")).map(drop);
        }
        // Exchange offers only this older mechanism.
        self.command("AUTH LOGIN")?;
        self.command(&BASE64_STANDARD.encode(user))?;
        self.command(&BASE64_STANDARD.encode(password)).map(drop)
    }

    fn command(&mut self, line: &str) -> Result<Vec<String>, SmtpError> {
        let stream = self.0.get_mut();
        stream.write_all(format!("{line}\r\n").as_bytes())?;
        stream.flush()?;
        self.reply()
    }

    /// The texts of a positive reply. Each of its lines starts with a code, and a hyphen after that announces another line.
    fn reply(&mut self) -> Result<Vec<String>, SmtpError> {
        let mut texts = Vec::new();
        for line in self.0.by_ref().take(MAX_REPLY_BYTES).split(b'\n') {
            let line = String::from_utf8_lossy(&line?).into_owned();
            let Some(code) = line.get(..3).and_then(|code| code.parse::<u16>().ok()) else { break };
            texts.push(line.get(4..).unwrap_or_default().trim().to_owned());
            match code {
                _ if line[3..].starts_with('-') => {}
                200..400 => return Ok(texts),
                LOGIN_REQUIRED => return Err(SmtpError::Login { code, text: texts.join(" ") }),
                _ => return Err(SmtpError::Refused { code, text: texts.join(" ") }),
            }
        }
        Err(io::Error::other("the server has sent no SMTP reply").into())
    }
}

/// The first line of the reply to EHLO is a greeting.
fn offers(extensions: &[String], keyword: &str) -> bool {
    extensions
        .iter()
        .skip(1)
        .flat_map(|line| line.split(' '))
        .any(|word| word.eq_ignore_ascii_case(keyword))
}

fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut connected = Err(io::Error::from(ErrorKind::NotFound));
    for address in (host, port).to_socket_addrs()? {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
    }
    let socket = connected?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    Ok(socket)
}
