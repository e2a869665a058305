//! Extracts the credential from a request.

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use form_urlencoded::parse;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, COOKIE};

use crate::request::Parameters;

/// The token's secret, from any place where clients put passwords: `Authorization` with `Bearer`, `Token` or `Basic`,
/// or the parameter `p` of InfluxDB 1. The user name is ignored, unless there is no password. The dashboard sends a
/// cookie for embedded resources, so that the token is in no URL.
pub fn secret(headers: &HeaderMap, parameters: &Parameters) -> Option<String> {
    let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let secret = match header.and_then(|value| value.trim().split_once(' ')) {
        Some((way, text)) if way.eq_ignore_ascii_case("basic") => {
            // Arrow's Go library sends no padding.
            let pair = BASE64_STANDARD_NO_PAD.decode(text.trim().trim_end_matches('=')).ok()?;
            password(&String::from_utf8(pair).ok()?).to_owned()
        }
        Some((way, text)) if way.eq_ignore_ascii_case("bearer") => text.trim().to_owned(),
        Some((way, text)) if way.eq_ignore_ascii_case("token") => password(text.trim()).to_owned(),
        // An unknown scheme, or a bare token.
        _ => match header {
            Some(text) => text.trim().to_owned(),
            None => match parameters.get("p").or(parameters.get("u")) {
                Some(text) => text.to_owned(),
                None => cookie(headers)?,
            },
        },
    };
    (!secret.is_empty()).then_some(secret)
}

fn cookie(headers: &HeaderMap) -> Option<String> {
    let all = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs =
        all.flat_map(|text| text.split(';')).flat_map(|pair| parse(pair.trim().as_bytes()));
    pairs.find(|(name, _)| name == "tidewire_token").map(|(_, value)| value.into_owned())
}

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
