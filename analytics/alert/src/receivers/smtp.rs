//! Submits one mail to an SMTP server: RFC 5321, with STARTTLS (RFC 3207) and a login (RFC 4954).

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use thiserror::Error;

use super::oauth::TokenError;
use super::secrets::Secrets;
use crate::rules::{EmailSettings, Encryption};

/// This applies to each attempt to connect, each read and each write.
const TIMEOUT: Duration = Duration::from_secs(30);

/// This bounds the memory that a server can take with a reply that never ends.
const MAX_REPLY_BYTES: u64 = 16 << 10;

/// The reply of a server that wants a login or TLS first.
const LOGIN_REQUIRED: u16 = 530;

/// The reply of a server that wants the next step of a login.
const LOGIN_CHALLENGE: u16 = 334;

const PASSWORD_KEYS: &str = "`user` and `password`";

pub(super) enum Login {
    Password {
        user: String,
        password: String,
    },
    /// An access token of OAuth 2.
    Bearer {
        user: String,
        token: String,
    },
}

#[derive(Debug, Error)]
pub(super) enum SmtpError {
    #[error("{0}; check `smtp` and `tls`")]
    Connection(#[from] io::Error),
    #[error("the server offers no STARTTLS; `tls: false` sends mail and password unencrypted")]
    NoTls,
    #[error("SMTP {code}: {text}; check {keys}")]
    Login { code: u16, text: String, keys: &'static str },
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error("SMTP {code}: {text}")]
    Refused { code: u16, text: String },
}

pub(super) fn submit(
    settings: &EmailSettings,
    login: Option<&Login>,
    recipient: &str,
    mail: &str,
) -> Result<(), SmtpError> {
    let mut session = SmtpSession::open(settings, login)?;
    session.command(&format!("MAIL FROM:<{}>", settings.from.email))?;
    session.command(&format!("RCPT TO:<{recipient}>"))?;
    session.command("DATA")?;
    session.command(&terminated(mail))?;
    // The server has the mail, so an error from here on must not cause a second one.
    let _ = session.command("QUIT");
    Ok(())
}

/// A line with a single dot ends a mail, so the mail's own leading dots are doubled.
fn terminated(mail: &str) -> String {
    let lines: Vec<&str> = mail.lines().flat_map(|line| line.split('\r')).collect();
    lines.join("\r\n").replace("\n.", "\n..") + "\r\n."
}

/// A connection with or without TLS.
trait SmtpStream: Read + Write {}

impl<S: Read + Write> SmtpStream for S {}

struct SmtpSession(BufReader<Box<dyn SmtpStream>>);

impl SmtpSession {
    /// Connects, encrypts and logs in, as far as the settings ask for it.
    fn open(settings: &EmailSettings, login: Option<&Login>) -> Result<Self, SmtpError> {
        let socket = connect(&settings.host, settings.port)?;
        let hello = match socket.local_addr()?.ip() {
            IpAddr::V4(ip) => format!("EHLO [{ip}]"),
            IpAddr::V6(ip) => format!("EHLO [IPv6:{ip}]"),
        };

        let mut session = Self(BufReader::new(Box::new(socket)));
        if settings.encryption == Encryption::Tls {
            session = session.encrypted(&settings.host)?;
        }

        // The server speaks first.
        session.reply()?;
        let mut extensions = session.command(&hello)?;
        match settings.encryption {
            Encryption::StartTls | Encryption::IfOffered if offers(&extensions, "STARTTLS") => {
                session.command("STARTTLS")?;
                session = session.encrypted(&settings.host)?;
                // The server may offer other extensions over TLS, such as a login.
                extensions = session.command(&hello)?;
            }
            Encryption::StartTls => return Err(SmtpError::NoTls),
            _ => {}
        }

        if let Some(login) = login {
            session.log_in(login, &extensions)?;
        }
        Ok(session)
    }

    /// Continues over TLS.
    fn encrypted(self, host: &str) -> io::Result<Self> {
        let config = tidewire_tls::client(rustls::DEFAULT_VERSIONS).map_err(io::Error::other)?;
        let config =
            config.with_root_certificates(tidewire_tls::default_roots()).with_no_client_auth();

        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let connection = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;
        // IMPORTANT: what was read ahead is discarded, since anybody could have inserted it.
        let socket = self.0.into_inner();
        Ok(Self(BufReader::new(Box::new(StreamOwned::new(connection, socket)))))
    }

    fn log_in(&mut self, login: &Login, extensions: &[String]) -> Result<(), SmtpError> {
        let encoded = |text: &str| BASE64_STANDARD.encode(text);
        let (lines, secret, keys) = match login {
            Login::Password { user, password } if offers(extensions, "PLAIN") => {
                let line = format!("AUTH PLAIN {}", encoded(&format!("\0{user}\0{password}")));
                (vec![line], password, PASSWORD_KEYS)
            }
            // Exchange offers only this older mechanism.
            Login::Password { user, password } => (
                vec!["AUTH LOGIN".to_owned(), encoded(user), encoded(password)],
                password,
                PASSWORD_KEYS,
            ),
            // A token is too long for the line of the command.
            Login::Bearer { user, token } => {
                let proof = encoded(&format!("user={user}\x01auth=Bearer {token}\x01\x01"));
                (vec!["AUTH XOAUTH2".to_owned(), proof], token, "`user` and `oauth`")
            }
        };

        match self.answer_challenges(&lines) {
            // A refused login says nothing about the mail, so it needs an error of its own.
            Err(SmtpError::Refused { code, text } | SmtpError::Login { code, text, .. }) => {
                let mut secrets = Secrets::default();
                secrets.add(secret);
                secrets.add(lines[lines.len() - 1].rsplit(' ').next().unwrap_or_default());
                Err(SmtpError::Login { code, text: secrets.hide_in(&text), keys })
            }
            other => other,
        }
    }

    fn answer_challenges(&mut self, lines: &[String]) -> Result<(), SmtpError> {
        let mut code = 0;
        for line in lines {
            code = self.exchange(line)?.0;
        }
        // A server that refuses a token explains that in a challenge, and then awaits an empty line.
        if code == LOGIN_CHALLENGE {
            self.exchange("")?;
        }
        Ok(())
    }

    /// Sends a line, and returns the texts of the reply if that is positive.
    fn command(&mut self, line: &str) -> Result<Vec<String>, SmtpError> {
        Ok(self.exchange(line)?.1)
    }

    fn exchange(&mut self, line: &str) -> Result<(u16, Vec<String>), SmtpError> {
        let stream = self.0.get_mut();
        stream.write_all(format!("{line}\r\n").as_bytes())?;
        stream.flush()?;
        self.reply()
    }

    /// The code and the texts of a positive reply. Each of its lines starts with the code, and a
    /// hyphen after that announces another line.
    fn reply(&mut self) -> Result<(u16, Vec<String>), SmtpError> {
        let mut texts = Vec::new();
        for line in self.0.by_ref().take(MAX_REPLY_BYTES).split(b'\n') {
            let line = String::from_utf8_lossy(&line?).into_owned();
            let Some(code) = line.get(..3).and_then(|code| code.parse::<u16>().ok()) else { break };
            texts.push(line.get(4..).unwrap_or_default().trim().to_owned());
            if line[3..].starts_with('-') {
                continue;
            }
            return match code {
                200..400 => Ok((code, texts)),
                LOGIN_REQUIRED => {
                    Err(SmtpError::Login { code, text: texts.join(" "), keys: PASSWORD_KEYS })
                }
                _ => Err(SmtpError::Refused { code, text: texts.join(" ") }),
            };
        }
        Err(io::Error::other("the server has sent no SMTP reply").into())
    }
}

/// Whether the reply to EHLO has a keyword. Its first line is only a greeting.
fn offers(extensions: &[String], keyword: &str) -> bool {
    extensions
        .iter()
        .skip(1)
        .flat_map(|line| line.split(' '))
        .any(|word| word.eq_ignore_ascii_case(keyword))
}

/// Tries the addresses of the host in turn. If all fail, it returns the last error.
fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut connected = Err(io::Error::from(ErrorKind::NotFound));
    for address in (host, port).to_socket_addrs()? {
        connected = TcpStream::connect_timeout(&address, TIMEOUT);
        if connected.is_ok() {
            break;
        }
    }

    let socket = connected?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    Ok(socket)
}
