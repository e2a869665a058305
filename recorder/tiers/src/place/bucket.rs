//! Objects in a bucket of S3, or of whoever speaks like it.

use std::future::Future;
use std::sync::OnceLock;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use bytes::Bytes;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{ClientConfigKey, Error, ObjectStoreExt, RetryConfig};
use tokio::runtime::{Builder, Runtime};
use url::Url;

use crate::TierError;

/// How long somebody may wait who asks a question while the store does not answer.
const PATIENCE: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub struct Bucket {
    store: AmazonS3,
    prefix: String,
}

impl Bucket {
    pub fn open(bucket: &str, prefix: String, address: &str) -> Result<Self, TierError> {
        let failed = |what: String| TierError::Address { address: address.to_owned(), what };
        let builder = allowed(AmazonS3Builder::from_env(), address)?;
        let retry =
            RetryConfig { max_retries: 4, retry_timeout: PATIENCE, ..RetryConfig::default() };
        let builder = builder
            .with_bucket_name(bucket)
            .with_retry(retry)
            .with_config(AmazonS3ConfigKey::Client(ClientConfigKey::ConnectTimeout), "5 seconds")
            .with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), "300 seconds");
        let store = builder.build().map_err(|error| failed(text(&error)))?;
        Ok(Self { store, prefix })
    }

    fn path(&self, name: &str) -> Result<Path, String> {
        let prefix = self.prefix.trim_matches('/');
        let slash = if prefix.is_empty() { "" } else { "/" };
        Path::parse(format!("{prefix}{slash}{name}")).map_err(|error| error.to_string())
    }

    pub fn put(&self, name: &str, bytes: Bytes) -> Result<(), String> {
        let (store, path) = (self.store.clone(), self.path(name)?);
        wait(async move { store.put(&path, bytes.into()).await.map(drop) })
    }

    pub fn get(&self, name: &str) -> Result<Bytes, String> {
        let (store, path) = (self.store.clone(), self.path(name)?);
        wait(async move { store.get(&path).await?.bytes().await })
    }

    pub fn remove(&self, name: &str) -> Result<(), String> {
        let (store, path) = (self.store.clone(), self.path(name)?);
        wait(async move {
            match store.delete(&path).await {
                Err(Error::NotFound { .. }) => Ok(()),
                other => other,
            }
        })
    }
}

/// What the environment says, if it says who asks. Else the library would look for a server of credentials in the network.
fn allowed(builder: AmazonS3Builder, address: &str) -> Result<AmazonS3Builder, TierError> {
    use AmazonS3ConfigKey as Key;
    let has = |key: Key| builder.get_config_value(&key).is_some_and(|value| !value.is_empty());
    let is_open = builder.get_config_value(&Key::SkipSignature).is_some_and(|it| it == "true");
    let has_key = has(Key::AccessKeyId) && has(Key::SecretAccessKey);
    let has_role = has(Key::WebIdentityTokenFile) && has(Key::RoleArn);
    let endpoint = builder.get_config_value(&Key::S3Endpoint);
    let endpoint = endpoint.or_else(|| builder.get_config_value(&Key::Endpoint));
    let endpoint = endpoint.map(|url| Url::parse(&url)).transpose().map_err(|error| {
        let what =
            format!("AWS_ENDPOINT_URL is no address such as https://s3.example.com: {error}");
        TierError::Address { address: address.to_owned(), what }
    })?;
    let builder = match (has_key || has_role, is_open) {
        (true, _) => builder,
        // IMPORTANT: nobody signs anything with it, and nobody is asked for another one.
        (false, true) => builder.with_access_key_id("nobody").with_secret_access_key("nobody"),
        (false, false) => return Err(TierError::Credentials { address: address.to_owned() }),
    };
    // Elsewhere AWS_ALLOW_HTTP has to say so.
    let is_here = endpoint.is_some_and(|url| match url.host() {
        Some(url::Host::Ipv4(ip)) => ip.is_loopback(),
        Some(url::Host::Ipv6(ip)) => ip.is_loopback(),
        Some(url::Host::Domain(name)) => name == "localhost",
        None => false,
    });
    Ok(if is_here { builder.with_allow_http(true) } else { builder })
}

/// Who asks may be on a thread that must not wait for futures.
fn wait<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, String> {
    static RUNTIME: OnceLock<Option<Runtime>> = OnceLock::new();
    let start = || {
        Builder::new_multi_thread().worker_threads(2).thread_name("tiers").enable_all().build().ok()
    };
    let runtime = RUNTIME.get_or_init(start).as_ref().ok_or("the system has no threads left")?;
    let (tell, told) = sync_channel(1);
    runtime.spawn(async move {
        // Nobody waits any more if the process ends.
        let _ = tell.send(work.await);
    });
    match told.recv() {
        Ok(done) => done.map_err(|error| text(&error)),
        Err(_) => Err("it was given up".to_owned()),
    }
}

/// The innermost reason: the others repeat the address.
fn text(error: &Error) -> String {
    match error {
        _ if error.to_string().contains("NoSuchBucket") => {
            return "there is no such bucket".to_owned();
        }
        Error::NotFound { .. } => return "it is not there".to_owned(),
        Error::Unauthenticated { .. } => {
            return "the store does not know these credentials".to_owned();
        }
        Error::PermissionDenied { .. } => return "these credentials may not do that".to_owned(),
        _ => {}
    }
    let mut inner: &dyn std::error::Error = error;
    while let Some(source) = inner.source() {
        inner = source;
    }
    inner.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(settings: &[(AmazonS3ConfigKey, &str)]) -> Result<AmazonS3Builder, TierError> {
        let builder = settings.iter().fold(AmazonS3Builder::new(), |builder, (key, value)| {
            builder.with_config(*key, *value)
        });
        allowed(builder, "s3://plant/line1")
    }

    #[test]
    fn nobody_looks_for_credentials_in_the_network() {
        use AmazonS3ConfigKey as Key;
        // What the library would take for a reason to ask a server of credentials.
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
