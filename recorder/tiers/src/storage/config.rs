//! Configures the S3 client of the `object_store` library from the `AWS_*` environment variables.
//!
//! Two rules protect the user: the library never searches the network for credentials, and plain
//! HTTP is allowed by default only to this machine.

use hyper::HeaderMap;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::{Certificate, ClientConfigKey, ClientOptions, RetryConfig};
use url::{Host, Url};

use super::request::STALL_TIMEOUT;
use crate::TierError;

/// The library's `from_env` will not do: setting headers afterwards discards its proxy and other
/// client options.
fn from_environment(headers: HeaderMap) -> AmazonS3Builder {
    let mut options = ClientOptions::new().with_default_headers(headers);
    // The library adds the system's authorities itself.
    for der in tidewire_tls::PUBLIC_AUTHORITIES {
        if let Ok(authority) = Certificate::from_der(der) {
            options = options.with_root_certificate(authority);
        }
    }
    let mut builder = AmazonS3Builder::new().with_client_options(options);
    for (name, value) in std::env::vars_os() {
        if let Some(name) = name.to_str()
            && name.starts_with("AWS_")
            && let Ok(key) = name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>()
            && let Some(value) = value.to_str()
        {
            builder = builder.with_config(key, value);
        }
    }
    builder
}

/// The settings of the environment, with our timeouts. `headers` go with every request, and
/// `address` names the store in errors.
pub fn client_builder(
    bucket: &str,
    address: &str,
    headers: HeaderMap,
) -> Result<AmazonS3Builder, TierError> {
    use AmazonS3ConfigKey::Client;
    let mut builder = with_access_rules(from_environment(headers), address)?;
    // The library's timeout covers a whole request, also while bytes flow. It is set out of reach,
    // since each request watches for stalls instead.
    if std::env::var_os("AWS_TIMEOUT").is_none() {
        builder = builder.with_config(Client(ClientConfigKey::Timeout), "7 days");
    }
    let retry =
        RetryConfig { max_retries: 4, retry_timeout: STALL_TIMEOUT, ..RetryConfig::default() };
    Ok(builder
        .with_bucket_name(bucket)
        .with_retry(retry)
        .with_config(Client(ClientConfigKey::ConnectTimeout), "5 seconds"))
}

/// Requires credentials in the environment. Otherwise the library would look for a credentials
/// server in the network.
fn with_access_rules(
    mut builder: AmazonS3Builder,
    address: &str,
) -> Result<AmazonS3Builder, TierError> {
    let endpoint = endpoint(&builder).map_err(|error| {
        let what =
            format!("AWS_ENDPOINT_URL is not an address such as https://s3.example.com: {error}");
        TierError::Address { address: address.to_owned(), what }
    })?;

    if !has_credentials(&builder) {
        if signs_requests(&builder) {
            return Err(TierError::Credentials { address: address.to_owned() });
        }
        // IMPORTANT: these dummy keys sign nothing, and keep the library from looking for others.
        builder = builder.with_access_key_id("nobody").with_secret_access_key("nobody");
    }
    // Other hosts need AWS_ALLOW_HTTP.
    if endpoint.as_ref().is_some_and(is_loopback) {
        builder = builder.with_allow_http(true);
    }
    Ok(builder)
}

/// Requests are signed unless the user has turned that off for a public bucket.
pub fn signs_requests(builder: &AmazonS3Builder) -> bool {
    builder.get_config_value(&AmazonS3ConfigKey::SkipSignature).is_none_or(|skip| skip != "true")
}

fn has_credentials(builder: &AmazonS3Builder) -> bool {
    use AmazonS3ConfigKey as Key;
    let is_set = |key: Key| builder.get_config_value(&key).is_some_and(|value| !value.is_empty());
    let has_key = is_set(Key::AccessKeyId) && is_set(Key::SecretAccessKey);
    let has_role = is_set(Key::WebIdentityTokenFile) && is_set(Key::RoleArn);
    has_key || has_role
}

fn endpoint(builder: &AmazonS3Builder) -> Result<Option<Url>, url::ParseError> {
    let configured = builder
        .get_config_value(&AmazonS3ConfigKey::S3Endpoint)
        .or_else(|| builder.get_config_value(&AmazonS3ConfigKey::Endpoint));
    configured.map(|url| Url::parse(&url)).transpose()
}

fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        Some(Host::Domain(name)) => name == "localhost",
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(settings: &[(AmazonS3ConfigKey, &str)]) -> Result<AmazonS3Builder, TierError> {
        let builder = settings.iter().fold(AmazonS3Builder::new(), |builder, (key, value)| {
            builder.with_config(*key, *value)
        });
        with_access_rules(builder, "s3://plant/line1")
    }

    #[test]
    fn no_credentials_are_sought_in_the_network() {
        use AmazonS3ConfigKey as Key;
        // Settings that would make the library contact a credentials server.
        for settings in [
            &[][..],
            &[(Key::ContainerCredentialsRelativeUri, "/role")],
            &[(Key::MetadataEndpoint, "http://metadata.invalid")],
            &[(Key::AccessKeyId, "half")],
        ] {
            let error = with(settings).unwrap_err().to_string();
            assert!(error.contains("s3://plant/line1 needs credentials"), "{error}");
            assert!(error.contains("AWS_ACCESS_KEY_ID"), "{error}");
        }
        let has_key =
            |builder: AmazonS3Builder| builder.get_config_value(&Key::AccessKeyId).is_some();
        assert!(has_key(with(&[(Key::AccessKeyId, "a"), (Key::SecretAccessKey, "b")]).unwrap()));
        assert!(has_key(with(&[(Key::SkipSignature, "true")]).unwrap()));
    }

    #[test]
    fn only_this_machine_is_spoken_to_without_encryption() {
        use AmazonS3ConfigKey as Key;
        let allows = |endpoint| {
            let known =
                [(Key::AccessKeyId, "a"), (Key::SecretAccessKey, "b"), (Key::Endpoint, endpoint)];
            let allows = Key::Client(ClientConfigKey::AllowHttp);
            with(&known).unwrap().get_config_value(&allows).is_some_and(|it| it == "true")
        };
        assert!(
            allows("http://127.0.0.1:5000")
                && allows("http://[::1]:5000")
                && allows("http://localhost:1")
        );
        assert!(!allows("http://192.0.2.1:5000") && !allows("http://localhost.example"));
    }
}
