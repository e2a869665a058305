//! Parses the address of an InfluxDB to import:
//! `influxdb://USER:PASSWORD@HOST:PORT/DATABASE/POLICY`.
//!
//! No error repeats the text, because it may hold a password.

use percent_encoding::percent_decode_str;
use tidewire_edge::base::Usage;

const DEFAULT_PORT: u16 = 8086;

#[derive(Default)]
pub struct InfluxUrl {
    /// The HTTP address, such as `http://plant.example:8086`.
    pub server: String,
    pub user: Option<String>,
    pub password: Option<String>,
    pub database: Option<String>,
    /// The retention policy within the database.
    pub policy: Option<String>,
}

impl InfluxUrl {
    pub fn parse(text: &str) -> Result<Self, Usage> {
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let scheme = match &*scheme.to_ascii_lowercase() {
            "influxdb" => "http",
            "influxdbs" => "https",
            _ => return Err(invalid("only files and InfluxDB 1 can be imported")),
        };

        // People paste passwords with slashes and at signs.
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        if rest.contains('?') {
            return Err(invalid("the address takes no parameters"));
        }

        let mut parts = rest.trim_end_matches('/').split('/');
        let (host, port) = parse_host(parts.next().unwrap_or_default())?;
        let database = parts.next().and_then(decode);
        let policy = parts.next().and_then(decode);
        if parts.next().is_some() || (database.is_none() && policy.is_some()) {
            return Err(invalid("the path is not a database and a retention policy"));
        }
        let server = format!("{scheme}://{host}:{port}");
        Ok(Self { server, user: decode(user), password: decode(password), database, policy })
    }
}

/// Splits `HOST[:PORT]`.
fn parse_host(text: &str) -> Result<(&str, u16), Usage> {
    let (host, port) = match text.rsplit_once(':') {
        // In `[::1]` the last colon belongs to the IPv6 address.
        Some((host, port)) if !port.ends_with(']') => {
            (host, port.parse().map_err(|_| invalid("the port is no number"))?)
        }
        _ => (text, DEFAULT_PORT),
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._:[]".contains(c);
    if host.is_empty() || !host.chars().all(is_allowed) {
        return Err(invalid("the address has no valid host"));
    }
    Ok((host, port))
}

fn invalid(reason: &str) -> Usage {
    Usage(format!(
        "{reason}: write influxdb://HOST:8086[/DATABASE[/POLICY]], or influxdbs:// for TLS"
    ))
}

/// Resolves `%20` and the like; `None` if it is empty.
fn decode(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| percent_decode_str(text).decode_utf8_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_login_a_database_and_a_policy() {
        let url = InfluxUrl::parse("influxdbs://me:p@s/s%21+%@[::1]/line%201/week/").unwrap();
        assert_eq!(url.server, "https://[::1]:8086");
        let parts = [url.user, url.password, url.database, url.policy].map(Option::unwrap);
        assert_eq!(parts, ["me", "p@s/s!+%", "line 1", "week"]);
    }

    #[test]
    fn no_error_repeats_a_password() {
        for text in [
            "http://me:secret@plant",
            "influxdb://me:secret",
            "influxdb://plant?p=secret",
            "influxdb://me:secret@",
        ] {
            let Err(Usage(error)) = InfluxUrl::parse(text) else { panic!("{text}") };
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
