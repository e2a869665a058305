//! The HTTP layer under the client: sets up the `ureq` agent, reads responses, and explains
//! connection errors to the user.

use std::io::Read;
use std::path::Path;
use std::time::Duration;

use rustls::{CertificateError, InvalidMessage};
use ureq::http::header::{HeaderName, LOCATION, RETRY_AFTER};
use ureq::http::{Response, Uri};
use ureq::tls::TlsConfig;
use ureq::{Agent, Body};

use crate::response::HttpReply;
use crate::{ClientError, ClientOptions};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// [`read_reply`] ignores what a body has beyond this length.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// Validates a server's address and returns its host.
pub(super) fn parse_host(server: &str) -> Result<String, ClientError> {
    let invalid = |what: &str| ClientError::Server { server: server.into(), what: what.into() };
    let uri: Uri = server.parse().map_err(|_| invalid("it cannot be read"))?;
    if !matches!(uri.scheme_str(), Some("http" | "https")) {
        return Err(invalid("http:// or https:// is missing"));
    }
    if uri.query().is_some() {
        return Err(invalid("it has parameters"));
    }
    match uri.host() {
        None | Some("") => Err(invalid("the host is missing")),
        Some(host) => Ok(host.to_owned()),
    }
}

pub(super) fn new_agent(server: &str, options: &ClientOptions) -> Result<Agent, ClientError> {
    let connect_timeout = CONNECT_TIMEOUT.min(options.timeout);
    let config = Agent::config_builder()
        .tls_config(tls_config(server, options.ca_file.as_deref())?)
        .proxy(tidewire_proxy::for_url(server))
        .http_status_as_error(false)
        // A redirected POST would become a GET.
        .max_redirects(0)
        .max_redirects_will_error(false)
        .user_agent(concat!("tidewire/", env!("CARGO_PKG_VERSION")))
        .timeout_resolve(Some(connect_timeout))
        .timeout_connect(Some(connect_timeout))
        .timeout_per_read(Some(options.timeout))
        .timeout_per_write(Some(options.timeout))
        .timeout_recv_response(Some(options.timeout));
    Ok(config.build().into())
}

fn tls_config(server: &str, ca_file: Option<&Path>) -> Result<TlsConfig, ClientError> {
    let Some(path) = ca_file else { return Ok(tidewire_tls::for_url(server)) };
    let authorities = tidewire_tls::certificates(path)
        .map_err(|error| ClientError::File { path: error.file, what: error.what })?;
    Ok(tidewire_tls::https_trusting(&authorities))
}

/// Reads a short response into memory.
pub(super) fn read_reply(mut response: Response<Body>) -> Result<HttpReply, ureq::Error> {
    let mut body = Vec::new();
    response.body_mut().as_reader().take(MAX_RESPONSE_BYTES).read_to_end(&mut body)?;
    Ok(HttpReply {
        status: response.status().as_u16(),
        retry_after: header_text(&response, RETRY_AFTER),
        location: header_text(&response, LOCATION),
        has_overwritten: response.headers().contains_key("tidewire-overwritten"),
        notes: notes_header(&response),
        body: String::from_utf8_lossy(&body).into_owned(),
    })
}

/// The characters below this one are ASCII or controls, which the server never escapes.
const FIRST_ESCAPED: u16 = 0xa0;

/// The server's warnings about a write or a query result.
pub(super) fn notes_header(response: &Response<Body>) -> Option<String> {
    header_text(response, HeaderName::from_static("tidewire-notes")).map(|text| unescape(&text))
}

/// Restores the characters that the server has written as `\u00d6`.
fn unescape(text: &str) -> String {
    let mut pieces = text.split("\\u");
    let mut units: Vec<u16> = pieces.next().unwrap_or_default().encode_utf16().collect();
    for piece in pieces {
        let unit = piece.get(..4).and_then(|digits| u16::from_str_radix(digits, 16).ok());
        match unit.filter(|unit| *unit >= FIRST_ESCAPED) {
            Some(unit) => units.extend([unit].into_iter().chain(piece[4..].encode_utf16())),
            None => units.extend("\\u".encode_utf16().chain(piece.encode_utf16())),
        }
    }
    String::from_utf16_lossy(&units)
}

fn header_text(response: &Response<Body>, name: HeaderName) -> Option<String> {
    let value = response.headers().get(name)?;
    Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
}

/// Tells the user why a request got no response.
pub(super) fn explain(error: &ureq::Error) -> String {
    use std::io::ErrorKind::{ConnectionRefused, TimedOut};
    match error {
        ureq::Error::Io(error) if error.kind() == ConnectionRefused => {
            "connection refused: start the server, or give its address".to_owned()
        }
        ureq::Error::Io(error) if error.kind() == TimedOut => "it does not respond".to_owned(),
        ureq::Error::HostNotFound => "cannot resolve the host name".to_owned(),
        ureq::Error::Timeout(what) => format!("it does not respond ({what})"),
        ureq::Error::ConnectProxyFailed(why) => {
            format!(
                "the proxy opens no tunnel to it ({why}): to go there directly, add its host to \
                 NO_PROXY"
            )
        }
        other => match tls_cause(other).and_then(tls_remedy) {
            Some(remedy) => format!("{other}; {remedy}"),
            None => other.to_string(),
        },
    }
}

fn tls_cause(error: &ureq::Error) -> Option<&rustls::Error> {
    match error {
        ureq::Error::Rustls(cause) => Some(cause),
        // A failed handshake arrives as an error of the stream.
        ureq::Error::Io(error) => error.get_ref()?.downcast_ref(),
        _ => None,
    }
}

/// The remedy for a common mistake with TLS.
fn tls_remedy(error: &rustls::Error) -> Option<&'static str> {
    match error {
        // The signature is bad if the system has another authority of the same name, such as `localhost`.
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => Some("name the file with the certificate of its issuer (--ca-file)"),
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            Some("it does not speak HTTPS: write http://")
        }
        // rustls has no variant for this, and does not export the type of its verifier's errors.
        rustls::Error::InvalidCertificate(CertificateError::Other(_))
            if error.to_string().contains("CaUsedAsEndEntity") =>
        {
            Some("it is a CA certificate: create one with basicConstraints=critical,CA:FALSE")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use tidewire_proxy::is_loopback;

    use super::*;

    #[test]
    fn addresses_are_checked() {
        for (server, summary) in [
            ("plant:8080", "http:// or https://"),
            ("ftp://plant", "http:// or https://"),
            ("http://", ""),
            ("http://plant/?db=x", "parameters"),
            ("two words", ""),
        ] {
            let error = parse_host(server).unwrap_err().to_string();
            assert!(error.contains(summary) && error.contains("http://HOST:8080"), "{error}");
        }
        assert_eq!(parse_host("https://plant/tidewire").unwrap(), "plant");
        assert!(is_loopback(&parse_host("http://[::1]:8080").unwrap()) && !is_loopback("plant"));
    }
}
