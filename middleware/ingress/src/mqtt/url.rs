//! The address of a broker: `mqtt://USER:PASSWORD@HOST:PORT/FILTER`.

use std::fmt;
use std::num::NonZeroU16;

use percent_encoding::percent_decode_str;

use crate::IngressError;

const DEFAULT_PORT: u16 = 1883;
const DEFAULT_TLS_PORT: u16 = 8883;

/// Whether an endpoint names a broker.
pub fn is_url(text: &str) -> bool {
    text.starts_with("mqtt://") || text.starts_with("mqtts://")
}

/// Returns an endpoint without what may be its credentials, even if it cannot be parsed. That is
/// all between the scheme and the last `@`, and the query.
pub(crate) fn redacted(text: &str) -> String {
    let Some((scheme_and_credentials, address)) = text.rsplit_once('@') else {
        return without_query(text).to_owned();
    };
    let address = without_query(address);
    match scheme_and_credentials.split_once("://") {
        Some((scheme, _)) => format!("{scheme}://{address}"),
        None => address.to_owned(),
    }
}

fn without_query(text: &str) -> &str {
    text.split_once('?').map_or(text, |(before_query, _)| before_query)
}

/// A broker and the subscriptions there. It has no `Debug`, and `Display` leaves out the
/// credentials.
#[derive(Clone)]
pub(super) struct BrokerUrl {
    pub is_tls: bool,
    /// An IPv6 address has no brackets.
    pub host: String,
    pub port: u16,
    pub username: Option<String>,
    pub password: Option<String>,
    /// The topic filters. A parsed URL has at most one, until the URLs of a broker are merged.
    pub filters: Vec<String>,
}

/// Why a URL is invalid. Each message is worded as a remedy.
#[derive(Debug, thiserror::Error)]
enum UrlError {
    #[error("write mqtt://HOST[:PORT][/FILTER] or mqtts://…, and a `/` in a password as %2F")]
    Syntax,
    #[error("name the levels of the topic in `patterns` (--pattern)")]
    PatternAsFilter,
    #[error("in a topic filter, `+` is a whole level and `#` the last one")]
    InvalidFilter,
}

impl BrokerUrl {
    pub fn parse(text: &str) -> Result<Self, IngressError> {
        Self::parse_parts(text)
            .map_err(|error| IngressError::invalid_option("listen", redacted(text), error))
    }

    fn parse_parts(text: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = text.split_once("://").ok_or(UrlError::Syntax)?;
        let is_tls = match scheme {
            "mqtt" => false,
            "mqtts" => true,
            _ => return Err(UrlError::Syntax),
        };

        // A password may contain `@` and `:`, so the last `@` and the first `:` count.
        let (authority, filter) = rest.split_once('/').unwrap_or((rest, ""));
        let (credentials, address) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (username, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let (host, port) = parse_host_and_port(address, is_tls).ok_or(UrlError::Syntax)?;

        let mut filters = Vec::new();
        if let Some(filter) = decode_part(filter) {
            check_filter(&filter)?;
            filters.push(filter);
        }
        Ok(Self {
            is_tls,
            host: host.to_owned(),
            port,
            username: decode_part(username),
            password: decode_part(password),
            filters,
        })
    }
}

fn parse_host_and_port(address: &str, is_tls: bool) -> Option<(&str, u16)> {
    let (host, after_host) = match address.strip_prefix('[') {
        Some(ipv6) => ipv6.split_once(']')?,
        None => address.split_at(address.find(':').unwrap_or(address.len())),
    };
    if host.is_empty() || !host.chars().all(is_host_character) {
        return None;
    }

    let port = match after_host {
        "" if is_tls => DEFAULT_TLS_PORT,
        "" => DEFAULT_PORT,
        suffix => suffix.strip_prefix(':')?.parse::<NonZeroU16>().ok()?.get(),
    };
    Some((host, port))
}

fn is_host_character(character: char) -> bool {
    character.is_alphanumeric() || "-._:%".contains(character)
}

/// Undoes the percent-encoding of a part. An empty part counts as not given.
fn decode_part(part: &str) -> Option<String> {
    if part.is_empty() {
        return None;
    }
    Some(percent_decode_str(part).decode_utf8_lossy().into_owned())
}

fn check_filter(filter: &str) -> Result<(), UrlError> {
    if filter.contains(['{', '}']) {
        return Err(UrlError::PatternAsFilter);
    }
    if !rumqttc_v4::valid_filter(filter) {
        return Err(UrlError::InvalidFilter);
    }
    Ok(())
}

impl fmt::Display for BrokerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        let scheme = if self.is_tls { "mqtts" } else { "mqtt" };
        let is_ipv6 = host.contains(':');
        if is_ipv6 {
            write!(f, "{scheme}://[{host}]:{port}")
        } else {
            write!(f, "{scheme}://{host}:{port}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_parts_are_read() {
        let url = BrokerUrl::parse("mqtts://ann:p@ss%2F:1%@[::1]/plant/+/%23").unwrap();
        assert_eq!(url.to_string(), "mqtts://[::1]:8883");
        assert_eq!(url.username.as_deref(), Some("ann"));
        assert_eq!(url.password.as_deref(), Some("p@ss/:1%"));
        assert_eq!(url.filters, ["plant/+/#"]);
        let url = BrokerUrl::parse("mqtt://broker/").unwrap();
        assert_eq!((url.to_string().as_str(), url.filters.len()), ("mqtt://broker:1883", 0));
    }

    #[test]
    fn errors_never_show_the_password() {
        for text in [
            "mqtt://ann:secret@",
            "mqtt://host?password=secret",
            "mqtt://ann:secret/1@host",
            "mqtt://ann:secret@host:x",
            "mqtt://ann:secret@host/a/#/b",
            "mqtt://ann:secret@host/{site}",
        ] {
            let error = BrokerUrl::parse(text).err().unwrap().to_string();
            assert!(!error.contains("secret") && error.contains("`listen`"), "{error}");
        }
        for text in ["ssl://ann:secret@host", "ann:secret@host", "line+mqtt://ann:secret@host"] {
            let error = text.parse::<crate::Endpoint>().unwrap_err().to_string();
            assert!(!error.contains("secret") && error.contains("mqtt://HOST"), "{error}");
        }
    }
}
