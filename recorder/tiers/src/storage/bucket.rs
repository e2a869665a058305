//! Objects in a bucket of S3 or a compatible store.

use std::cell::RefCell;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use hyper::header::HeaderValue;
use hyper::{HeaderMap, Method, Request, StatusCode};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, AwsAuthorizer, Checksum};
use object_store::client::{HttpClient, HttpConnector, HttpRequestBody, ReqwestConnector};
use object_store::path::Path;
use object_store::signer::Signer;
use object_store::{
    ClientConfigKey, ClientOptions, Error, ObjectStore, ObjectStoreExt, RetryConfig,
};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use url::Url;

use super::NOT_FOUND;
use crate::TierError;

/// How long the store may be silent.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// The progress of an upload cannot be seen. It may take as long as at this rate, in bytes a second.
const MIN_UPLOAD_RATE: u64 = 8 << 10;

/// How often a waiting thread checks for cancellation.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

thread_local! {
    static CANCELLED: RefCell<Arc<AtomicBool>> = RefCell::default();
}

/// Requests of this thread fail as soon as the flag is set.
pub fn cancel_on(flag: Arc<AtomicBool>) {
    CANCELLED.set(flag);
}

#[derive(Debug)]
pub struct Bucket {
    store: AmazonS3,
    /// Takes the uploads once the store has demanded a checksum, as a bucket with Object Lock does. Some other stores refuse one.
    with_checksums: OnceLock<AmazonS3>,
    name: String,
    prefix: String,
    client: SharedClient,
    /// `None` if requests are not signed.
    signing_region: Option<String>,
    /// The store lacks DeleteObjects, which the library sends also for one object.
    deletes_singly: AtomicBool,
}

/// Makes the library's HTTP client, and keeps it for the one request that the library lacks.
#[derive(Clone, Debug, Default)]
struct SharedClient(Arc<Mutex<Option<HttpClient>>>);

impl HttpConnector for SharedClient {
    fn connect(&self, options: &ClientOptions) -> Result<HttpClient, Error> {
        Ok(self.0.lock().insert(ReqwestConnector::default().connect(options)?).clone())
    }
}

impl Bucket {
    pub fn open(bucket: &str, prefix: String, address: &str) -> Result<Self, TierError> {
        use AmazonS3ConfigKey::{Region, SkipSignature};
        let builder = configured(bucket, address, HeaderMap::new())?;
        let is_signed = builder.get_config_value(&SkipSignature).is_none_or(|it| it != "true");
        let region = builder.get_config_value(&Region).unwrap_or_else(|| "us-east-1".to_owned());
        let client = SharedClient::default();
        let failed = |error| TierError::Address { address: address.to_owned(), what: text(&error) };
        Ok(Self {
            store: builder.with_http_connector(client.clone()).build().map_err(failed)?,
            with_checksums: OnceLock::new(),
            name: bucket.to_owned(),
            prefix,
            client,
            signing_region: is_signed.then_some(region),
            deletes_singly: AtomicBool::new(false),
        })
    }

    fn path(&self, name: &str) -> Result<Path, String> {
        let prefix = self.prefix.trim_matches('/');
        let slash = if prefix.is_empty() { "" } else { "/" };
        Path::parse(format!("{prefix}{slash}{name}")).map_err(|error| error.to_string())
    }

    pub fn put(&self, name: &str, bytes: Bytes) -> Result<(), String> {
        if let Some(store) = self.with_checksums.get() {
            return self.upload(store.clone(), name, bytes);
        }
        match self.upload(self.store.clone(), name, bytes.clone()) {
            Err(what) if demands_checksum(&what) => {
                let store = self.open_with_checksums()?;
                self.upload(self.with_checksums.get_or_init(|| store).clone(), name, bytes)
            }
            other => other,
        }
    }

    fn open_with_checksums(&self) -> Result<AmazonS3, String> {
        // S3's reference asks for this header beside the checksum, and the library does not send it.
        let mut headers = HeaderMap::new();
        headers.insert("x-amz-sdk-checksum-algorithm", HeaderValue::from_static("SHA256"));
        let builder = configured(&self.name, &self.name, headers).map_err(|it| it.to_string())?;
        builder.with_checksum_algorithm(Checksum::SHA256).build().map_err(|error| text(&error))
    }

    /// Fails unless an object exists and may be read.
    pub fn check(&self, name: &str) -> Result<(), String> {
        let store = self.store.clone();
        let path = self.path(name)?;
        wait(async move { within(STALL_TIMEOUT, store.head(&path)).await.map(drop) })
    }

    /// Fails unless the store responds to a request for an object, which need not exist.
    pub fn probe(&self) -> Result<(), String> {
        let (store, path) = (self.store.clone(), self.path("probe")?);
        let request = async move {
            match store.head(&path).await {
                // Without the permission to list, S3 denies access to a missing object.
                Ok(_) | Err(Error::NotFound { .. } | Error::PermissionDenied { .. }) => Ok(()),
                Err(error) => Err(error),
            }
        };
        wait(within(STALL_TIMEOUT, request))
    }

    fn upload(&self, store: AmazonS3, name: &str, bytes: Bytes) -> Result<(), String> {
        let path = self.path(name)?;
        let time = STALL_TIMEOUT + Duration::from_secs(bytes.len() as u64 / MIN_UPLOAD_RATE);
        wait(async move { within(time, store.put(&path, bytes.into())).await.map(drop) })
    }

    pub fn get(&self, name: &str) -> Result<Bytes, String> {
        let (store, path) = (self.store.clone(), self.path(name)?);
        wait(async move {
            let (mut pieces, mut bytes) =
                (within(STALL_TIMEOUT, store.get(&path)).await?.into_stream(), Vec::new());
            while let Some(piece) = within(STALL_TIMEOUT, pieces.try_next()).await? {
                bytes.extend_from_slice(&piece);
            }
            Ok(bytes.into())
        })
    }

    pub fn list(&self, folder: &str) -> Result<Vec<(String, u64)>, String> {
        let (store, path) = (self.store.clone(), self.path(folder)?);
        wait(async move {
            let (mut objects, mut all) = (store.list(Some(&path)), Vec::new());
            while let Some(object) = within(STALL_TIMEOUT, objects.try_next()).await? {
                all.extend(object.location.filename().map(|name| (name.to_owned(), object.size)));
            }
            Ok(all)
        })
    }

    pub fn remove(&self, name: &str) -> Result<(), String> {
        if self.deletes_singly.load(Ordering::Relaxed) {
            return self.delete_object(name);
        }
        let (store, path) = (self.store.clone(), self.path(name)?);
        match wait(async move { within(STALL_TIMEOUT, store.delete(&path)).await }) {
            Err(what) if what == NOT_FOUND => self.delete_object(name),
            Err(what) if what != NO_RESPONSE && self.delete_object(name).is_ok() => {
                self.deletes_singly.store(true, Ordering::Relaxed);
                Ok(())
            }
            other => other,
        }
    }

    fn delete_object(&self, name: &str) -> Result<(), String> {
        let (store, path, region) =
            (self.store.clone(), self.path(name)?, self.signing_region.clone());
        let client = self.client.0.lock().clone().ok_or("cannot connect")?;
        wait(async move {
            // The library exposes the URL of an object only as a presigned one.
            let mut url =
                within(STALL_TIMEOUT, store.signed_url(Method::DELETE, &path, STALL_TIMEOUT))
                    .await?;
            url.set_query(None);
            let request = Request::delete(url.as_str()).body(HttpRequestBody::empty());
            let mut request = request.map_err(|error| error.to_string())?;
            if let Some(region) = region {
                let credential =
                    within(STALL_TIMEOUT, store.credentials().get_credential()).await?;
                AwsAuthorizer::new(&credential, "s3", &region).authorize(&mut request, None);
            }
            let sent = client.execute(request);
            let response =
                tokio::time::timeout(STALL_TIMEOUT, sent).await.map_err(|_| NO_RESPONSE)?;
            match response.map_err(|_| "the store cannot be reached")?.status() {
                status if status.is_success() || status == StatusCode::NOT_FOUND => Ok(()),
                status => Err(format!("the store returned HTTP {status}")),
            }
        })
    }
}

const NO_RESPONSE: &str = "the store does not respond";

async fn within<T>(
    time: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, String> {
    tokio::time::timeout(time, work).await.map_err(|_| NO_RESPONSE)?.map_err(|error| text(&error))
}

/// The library's `from_env` will not do: setting headers afterwards discards its proxy and other client options.
fn from_environment(headers: HeaderMap) -> AmazonS3Builder {
    let options = ClientOptions::new().with_default_headers(headers);
    let settings = std::env::vars_os().filter_map(|(name, value)| {
        let name = name.to_str().filter(|name| name.starts_with("AWS_"))?;
        Some((
            name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>().ok()?,
            value.into_string().ok()?,
        ))
    });
    let builder = AmazonS3Builder::new().with_client_options(options);
    settings.fold(builder, |builder, (key, value)| builder.with_config(key, value))
}

/// The settings of the environment, with our timeouts.
fn configured(
    bucket: &str,
    address: &str,
    headers: HeaderMap,
) -> Result<AmazonS3Builder, TierError> {
    use AmazonS3ConfigKey::Client;
    let mut builder = allowed(from_environment(headers), address)?;
    // The library's timeout covers a whole request, also while bytes flow.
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

/// Stores have different codes for this refusal, but all name the header that they miss.
fn demands_checksum(refusal: &str) -> bool {
    refusal.to_ascii_lowercase().contains("content-md5")
}

/// Requires credentials in the environment. Otherwise the library would look for a credentials server in the network.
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
            format!("AWS_ENDPOINT_URL is not an address such as https://s3.example.com: {error}");
        TierError::Address { address: address.to_owned(), what }
    })?;
    let builder = match (has_key || has_role, is_open) {
        (true, _) => builder,
        // IMPORTANT: these dummy keys sign nothing, and keep the library from looking for others.
        (false, true) => builder.with_access_key_id("nobody").with_secret_access_key("nobody"),
        (false, false) => return Err(TierError::Credentials { address: address.to_owned() }),
    };
    // Other hosts need AWS_ALLOW_HTTP.
    let is_loopback = endpoint.is_some_and(|url| match url.host() {
        Some(url::Host::Ipv4(ip)) => ip.is_loopback(),
        Some(url::Host::Ipv6(ip)) => ip.is_loopback(),
        Some(url::Host::Domain(name)) => name == "localhost",
        None => false,
    });
    Ok(if is_loopback { builder.with_allow_http(true) } else { builder })
}

/// The caller may be on a thread that must not block on a future.
fn wait<T: Send + 'static>(
    work: impl Future<Output = Result<T, String>> + Send + 'static,
) -> Result<T, String> {
    static RUNTIME: OnceLock<Option<Runtime>> = OnceLock::new();
    let start = || {
        Builder::new_multi_thread().worker_threads(2).thread_name("tiers").enable_all().build().ok()
    };
    let runtime = RUNTIME.get_or_init(start).as_ref().ok_or("the system has no threads left")?;
    let (sender, progress) = sync_channel(1);
    let task = runtime.spawn(async move {
        // The receiver is gone if the process is ending.
        let _ = sender.send(work.await);
    });
    while !CANCELLED.with_borrow(|flag| flag.load(Ordering::Relaxed)) {
        match progress.recv_timeout(POLL_INTERVAL) {
            Ok(done) => return done,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    task.abort();
    Err("it was cancelled".to_owned())
}

/// The innermost reason: the others repeat the address.
fn text(error: &Error) -> String {
    match error {
        _ if error.to_string().contains("NoSuchBucket") => {
            return "there is no such bucket".to_owned();
        }
        _ if error.to_string().contains("InvalidObjectState") => {
            return "the store has archived it: restore it there first".to_owned();
        }
        Error::NotFound { .. } => return NOT_FOUND.to_owned(),
        Error::Unauthenticated { .. } => {
            return "the store rejects these credentials".to_owned();
        }
        Error::PermissionDenied { .. } => return "these credentials lack permission".to_owned(),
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
