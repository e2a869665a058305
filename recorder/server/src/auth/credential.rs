//! Extracts the credential from a request.

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use form_urlencoded::parse;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, COOKIE};

use crate::request::Parameters;

/// The token's secret, from any place where clients put passwords: `Authorization` with `Bearer`,
/// `Token` or `Basic`, or the parameter `p` of InfluxDB 1. The user name is ignored, unless there
/// is no password. The dashboard sends a cookie for embedded resources, so that the token is in no
/// URL.
pub fn secret(headers: &HeaderMap, parameters: &Parameters) -> Option<String> {
    let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let secret = if let Some(header) = header {
        from_authorization(header.trim())?
    } else if let Some(parameter) = parameters.get("p").or(parameters.get("u")) {
        parameter.to_owned()
    } else {
        from_cookie(headers)?
    };
    (!secret.is_empty()).then_some(secret)
}

fn from_authorization(header: &str) -> Option<String> {
    let Some((scheme, credentials)) = header.split_once(' ') else {
        // The header is a bare token.
        return Some(header.to_owned());
    };
    let credentials = credentials.trim();
    if scheme.eq_ignore_ascii_case("basic") {
        // Arrow's Go library sends no padding.
        let pair = BASE64_STANDARD_NO_PAD.decode(credentials.trim_end_matches('=')).ok()?;
        Some(password(&String::from_utf8(pair).ok()?).to_owned())
    } else if scheme.eq_ignore_ascii_case("bearer") {
        Some(credentials.to_owned())
    } else if scheme.eq_ignore_ascii_case("token") {
        Some(password(credentials).to_owned())
    } else {
        Some(header.to_owned())
    }
}

fn from_cookie(headers: &HeaderMap) -> Option<String> {
    let values = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut cookies =
        values.flat_map(|text| text.split(';')).flat_map(|pair| parse(pair.trim().as_bytes()));
    cookies.find(|(name, _)| name == "tidewire_token").map(|(_, value)| value.into_owned())
}

/// The secret in `user:secret`, `secret:` or `secret`.
fn password(pair: &str) -> &str {
    match pair.split_once(':') {
        Some((user, "")) => user,
        Some((_, password)) => password,
        None => pair,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_have_many_ways_to_send_one_text() {
        let basic = |pair: &str| format!("Basic {}", base64::prelude::BASE64_STANDARD.encode(pair));
        for (header, query, expected) in [
            (Some("Token abc".to_owned()), "", Some("abc")),
            (Some("Token telegraf:abc".to_owned()), "", Some("abc")),
            (Some("bearer  abc ".to_owned()), "", Some("abc")),
            (Some("abc".to_owned()), "", Some("abc")),
            (Some(basic("grafana:abc")), "", Some("abc")),
            (Some(basic("abc:")), "", Some("abc")),
            (Some(basic(":")), "", None),
            (Some("Basic ???".to_owned()), "", None),
            (None, "u=telegraf&p=abc", Some("abc")),
            (None, "u=abc", Some("abc")),
            (None, "db=x", None),
        ] {
            let mut headers = HeaderMap::new();
            if let Some(header) = &header {
                headers.insert(AUTHORIZATION, header.parse().unwrap());
            }
            let found = secret(&headers, &Parameters::new(Some(query)));
            assert_eq!(found.as_deref(), expected, "{header:?} {query}");
        }
        let mut headers = HeaderMap::new();
        headers.insert(COOKIE, "theme=dark; tidewire_token=a%2Bc".parse().unwrap());
        assert_eq!(secret(&headers, &Parameters::default()).as_deref(), Some("a+c"));
    }
}
