//! Chooses the proxy of an HTTP client from the environment, as curl does. ureq would use any of
//! the variables for any scheme.
//!
//! A URL uses the variable of its scheme, such as `https_proxy`, or else `all_proxy`. This host and
//! those that `no_proxy` lists are reached directly.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! ```
//! assert!(tidewire_proxy::for_url("http://localhost:8080").is_none());
//! ```

use std::net::IpAddr;

use ureq::Proxy;
use ureq::http::Uri;

/// The proxy for a URL, or `None` if it is reached directly.
pub fn for_url(url: &str) -> Option<Proxy> {
    choose(url, |name| std::env::var(name).ok())
}

/// Whether a host is this one, which bypasses proxies.
pub fn is_loopback(host: &str) -> bool {
    let host = host.trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Does the work of [`for_url`], with an environment that tests can replace.
fn choose(url: &str, environment: impl Fn(&str) -> Option<String>) -> Option<Proxy> {
    let url: Uri = url.parse().ok()?;
    let host = url.host()?.trim_matches(['[', ']']).to_lowercase();
    let exceptions = variable(&environment, "no_proxy").unwrap_or_default().to_lowercase();
    if is_loopback(&host) || exceptions.split([',', ' ']).any(|entry| covers(entry, &host)) {
        return None;
    }

    let scheme_variable = format!("{}_proxy", url.scheme_str()?);
    let address =
        variable(&environment, &scheme_variable).or_else(|| variable(&environment, "all_proxy"))?;
    Proxy::new(address.trim()).ok()
}

/// The value of a variable, by its name in lower case or else in upper case. A blank one is not
/// set.
fn variable(environment: &impl Fn(&str) -> Option<String>, name: &str) -> Option<String> {
    let values = [environment(name), environment(&name.to_uppercase())];
    values.into_iter().flatten().find(|value| !value.trim().is_empty())
}

/// Whether an entry of `NO_PROXY` covers a host: as its name, its domain, its network or a prefix
/// such as `10.*`.
fn covers(entry: &str, host: &str) -> bool {
    if let Some((network, bits)) = entry.split_once('/') {
        let Ok(prefix_bits) = bits.parse::<u32>() else { return false };
        return common_bits(network, host).is_some_and(|common| common >= prefix_bits);
    }
    if entry.ends_with(['*', '.']) {
        return host.starts_with(entry.trim_end_matches('*'));
    }
    if let Some(suffix) = entry.strip_prefix('*') {
        return host.ends_with(suffix);
    }

    let domain = entry.trim_matches(['.', '[', ']']);
    !domain.is_empty() && (host == domain || host.ends_with(&format!(".{domain}")))
}

/// How many leading bits two IP addresses share; `None` unless both are addresses of one family.
fn common_bits(one: &str, other: &str) -> Option<u32> {
    match (one.parse().ok()?, other.parse().ok()?) {
        (IpAddr::V4(one), IpAddr::V4(other)) => {
            Some((one.to_bits() ^ other.to_bits()).leading_zeros())
        }
        (IpAddr::V6(one), IpAddr::V6(other)) => {
            Some((one.to_bits() ^ other.to_bits()).leading_zeros())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, variables: &[(&str, &str)]) -> Option<String> {
        let environment = |name: &str| {
            let &(_, value) = variables.iter().find(|(known, _)| *known == name)?;
            Some(value.to_owned())
        };
        choose(url, environment).map(|proxy| proxy.host().to_owned())
    }

    #[test]
    fn a_variable_applies_to_its_own_scheme() {
        assert_eq!(proxy("http://plant.example", &[("HTTPS_PROXY", "secure:3128")]), None);
        assert_eq!(proxy("https://plant.example", &[("http_proxy", "plain:3128")]), None);
        let both = [("HTTPS_PROXY", "secure:3128"), ("ALL_PROXY", "http://any:3128")];
        assert_eq!(proxy("https://plant.example", &both).unwrap(), "secure");
        assert_eq!(proxy("http://plant.example", &both).unwrap(), "any");
    }

    #[test]
    fn exceptions_are_domains_and_networks() {
        let variables = [("all_proxy", "any:3128"), ("NO_PROXY", "plant.example, 192.0.2.0/25")];
        for host in ["plant.example", "DB.plant.example:8086", "192.0.2.127", "[::1]"] {
            assert_eq!(proxy(&format!("http://{host}"), &variables), None, "{host}");
        }
        for host in ["eggplant.example", "192.0.2.128"] {
            assert!(proxy(&format!("http://{host}"), &variables).is_some(), "{host}");
        }
    }
}
