//! Objects in a bucket of S3 or a compatible store, through the `object_store` library.
//!
//! Compatible stores differ: some demand checksums, and some lack a kind of request. A [`Bucket`]
//! learns that from the first refusal, and remembers it. All methods block: [`wait`] runs a
//! request, and [`within`] limits the time of each of its steps.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use hyper::header::HeaderValue;
use hyper::{HeaderMap, Method, Request, StatusCode};
use object_store::aws::{AmazonS3, AmazonS3ConfigKey, AwsAuthorizer, Checksum};
use object_store::client::{HttpClient, HttpConnector, HttpRequestBody, ReqwestConnector};
use object_store::path::Path;
use object_store::signer::Signer;
use object_store::{ClientOptions, Error, ObjectStore, ObjectStoreExt};
use parking_lot::Mutex;

use super::config::{client_builder, signs_requests};
use super::error::StorageError;
use super::request::{STALL_TIMEOUT, wait, within};
use crate::TierError;

/// The progress of an upload cannot be seen. It may take as long as at this rate, in bytes a
/// second.
const MIN_UPLOAD_RATE: u64 = 8 << 10;

#[derive(Debug)]
pub struct Bucket {
    store: AmazonS3,
    /// Takes the uploads once the store has demanded a checksum, as a bucket with Object Lock does.
    /// Some other stores refuse one.
    with_checksums: OnceLock<AmazonS3>,
    name: String,
    prefix: String,
    client: SharedClient,
    /// The region for signing our own request, or `None` if requests are not signed.
    signing_region: Option<String>,
    /// Whether the store lacks DeleteObjects, which the library sends also for one object.
    deletes_singly: AtomicBool,
}

/// Makes the library's HTTP client, and keeps it for the one request that the library lacks.
#[derive(Clone, Debug, Default)]
struct SharedClient(Arc<Mutex<Option<HttpClient>>>);

impl HttpConnector for SharedClient {
    fn connect(&self, options: &ClientOptions) -> Result<HttpClient, Error> {
        let mut kept = self.0.lock();
        let client = ReqwestConnector::default().connect(options)?;
        *kept = Some(client.clone());
        Ok(client)
    }
}

impl Bucket {
    pub fn open(bucket: &str, prefix: String, address: &str) -> Result<Self, TierError> {
        let builder = client_builder(bucket, address, HeaderMap::new())?;
        let is_signed = signs_requests(&builder);
        let region = builder
            .get_config_value(&AmazonS3ConfigKey::Region)
            .unwrap_or_else(|| "us-east-1".to_owned());
        let client = SharedClient::default();
        let failed = |error: Error| TierError::Address {
            address: address.to_owned(),
            what: StorageError::from(error).to_string(),
        };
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

    fn path(&self, name: &str) -> Result<Path, StorageError> {
        let prefix = self.prefix.trim_matches('/');
        let slash = if prefix.is_empty() { "" } else { "/" };
        Path::parse(format!("{prefix}{slash}{name}")).map_err(StorageError::other)
    }

    pub fn put(&self, name: &str, bytes: Bytes) -> Result<(), StorageError> {
        if let Some(store) = self.with_checksums.get() {
            return self.upload(store.clone(), name, bytes);
        }
        match self.upload(self.store.clone(), name, bytes.clone()) {
            Err(StorageError::ChecksumRequired(_)) => {
                let store = self.open_with_checksums()?;
                self.upload(self.with_checksums.get_or_init(|| store).clone(), name, bytes)
            }
            other => other,
        }
    }

    fn open_with_checksums(&self) -> Result<AmazonS3, StorageError> {
        // S3's reference asks for this header beside the checksum, and the library does not send
        // it.
        let mut headers = HeaderMap::new();
        headers.insert("x-amz-sdk-checksum-algorithm", HeaderValue::from_static("SHA256"));
        let builder =
            client_builder(&self.name, &self.name, headers).map_err(StorageError::other)?;
        builder.with_checksum_algorithm(Checksum::SHA256).build().map_err(StorageError::from)
    }

    /// Fails unless an object exists and may be read.
    pub fn check(&self, name: &str) -> Result<(), StorageError> {
        let store = self.store.clone();
        let path = self.path(name)?;
        wait(async move { within(STALL_TIMEOUT, store.head(&path)).await.map(drop) })
    }

    /// Fails unless the store responds to a request for an object, which need not exist.
    pub fn probe(&self) -> Result<(), StorageError> {
        let store = self.store.clone();
        let path = self.path("probe")?;
        let request = async move {
            match store.head(&path).await {
                // Without the permission to list, S3 denies access to a missing object.
                Ok(_) | Err(Error::NotFound { .. } | Error::PermissionDenied { .. }) => Ok(()),
                Err(error) => Err(error),
            }
        };
        wait(within(STALL_TIMEOUT, request))
    }

    fn upload(&self, store: AmazonS3, name: &str, bytes: Bytes) -> Result<(), StorageError> {
        let path = self.path(name)?;
        let limit = STALL_TIMEOUT + Duration::from_secs(bytes.len() as u64 / MIN_UPLOAD_RATE);
        wait(async move { within(limit, store.put(&path, bytes.into())).await.map(drop) })
    }

    pub fn get(&self, name: &str) -> Result<Bytes, StorageError> {
        let store = self.store.clone();
        let path = self.path(name)?;
        wait(async move {
            let mut pieces = within(STALL_TIMEOUT, store.get(&path)).await?.into_stream();
            let mut bytes = Vec::new();
            while let Some(piece) = within(STALL_TIMEOUT, pieces.try_next()).await? {
                bytes.extend_from_slice(&piece);
            }
            Ok(bytes.into())
        })
    }

    /// The file name and the length of each object in a folder.
    pub fn list(&self, folder: &str) -> Result<Vec<(String, u64)>, StorageError> {
        let store = self.store.clone();
        let path = self.path(folder)?;
        wait(async move {
            let mut objects = store.list(Some(&path));
            let mut listed = Vec::new();
            while let Some(object) = within(STALL_TIMEOUT, objects.try_next()).await? {
                if let Some(name) = object.location.filename() {
                    listed.push((name.to_owned(), object.size));
                }
            }
            Ok(listed)
        })
    }

    pub fn remove(&self, name: &str) -> Result<(), StorageError> {
        if self.deletes_singly.load(Ordering::Relaxed) {
            return self.delete_object(name);
        }
        let store = self.store.clone();
        let path = self.path(name)?;
        match wait(async move { within(STALL_TIMEOUT, store.delete(&path)).await }) {
            Ok(()) => Ok(()),
            Err(StorageError::Timeout) => Err(StorageError::Timeout),
            // What was not found may be the object, or DeleteObjects itself.
            Err(StorageError::NotFound) => self.delete_object(name),
            Err(refusal) => {
                if self.delete_object(name).is_err() {
                    return Err(refusal);
                }
                self.deletes_singly.store(true, Ordering::Relaxed);
                Ok(())
            }
        }
    }

    /// Sends S3's DeleteObject, which the library lacks. A missing object is no error.
    fn delete_object(&self, name: &str) -> Result<(), StorageError> {
        let store = self.store.clone();
        let path = self.path(name)?;
        let region = self.signing_region.clone();
        let client = self.client.0.lock().clone().ok_or(StorageError::NoClient)?;
        wait(async move {
            // The library exposes the URL of an object only as a presigned one.
            let presigning = store.signed_url(Method::DELETE, &path, STALL_TIMEOUT);
            let mut url = within(STALL_TIMEOUT, presigning).await?;
            url.set_query(None);

            let request = Request::delete(url.as_str()).body(HttpRequestBody::empty());
            let mut request = request.map_err(StorageError::other)?;
            if let Some(region) = region {
                let credential =
                    within(STALL_TIMEOUT, store.credentials().get_credential()).await?;
                AwsAuthorizer::new(&credential, "s3", &region).authorize(&mut request, None);
            }

            let sent = client.execute(request);
            let response = tokio::time::timeout(STALL_TIMEOUT, sent)
                .await
                .map_err(|_| StorageError::Timeout)?;
            let status = response.map_err(|_| StorageError::Unreachable)?.status();
            if status.is_success() || status == StatusCode::NOT_FOUND {
                Ok(())
            } else {
                Err(StorageError::Status(status))
            }
        })
    }
}
