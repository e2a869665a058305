//! The object store of tiers and backups: a folder or an S3 bucket behind one blocking interface.
//!
//! This file parses addresses, passes each operation to the back end, and names the object in
//! errors.

mod bucket;
mod config;
mod error;
mod folder;
mod request;

use std::path::PathBuf;

use bytes::Bytes;
use url::Url;

use crate::TierError;
use bucket::Bucket;
use error::StorageError;
use folder::Folder;

pub(crate) use error::NOT_FOUND;
pub(crate) use request::cancel_on;

/// A folder or a bucket for objects.
///
/// ```
/// use tidewire_tiers::ObjectStorage;
///
/// let dir = tempfile::tempdir()?;
/// let storage = ObjectStorage::open(dir.path().to_str().expect("it is UTF-8"))?;
/// storage.put("a=1/b.txt", b"tide".as_slice().into())?;
/// assert_eq!(storage.get("a=1/b.txt")?, "tide");
/// assert!(ObjectStorage::open("ftp://old/place").is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct ObjectStorage {
    address: String,
    backend: StorageBackend,
}

#[derive(Debug)]
enum StorageBackend {
    Folder(Folder),
    Bucket(Bucket),
}

impl ObjectStorage {
    /// Opens `s3://bucket/prefix`, `file:///folder` or a folder by its path. Credentials and
    /// endpoint of a bucket come from the usual environment variables, such as `AWS_ACCESS_KEY_ID`
    /// and `AWS_ENDPOINT_URL`. No request is sent yet.
    ///
    /// # Errors
    /// The address is of another kind, or the environment has no credentials.
    pub fn open(address: &str) -> Result<Self, TierError> {
        match address.split_once("://") {
            Some((scheme, _)) => Self::open_url(address, scheme),
            None => Self::open_path(address),
        }
    }

    fn open_path(address: &str) -> Result<Self, TierError> {
        if address.trim().is_empty() {
            return Err(invalid_address(address, "it is empty"));
        }
        if address.starts_with("s3:") {
            return Err(invalid_address(address, "a slash is missing"));
        }
        let path = std::path::absolute(address)
            .map_err(|error| invalid_address(address, &error.to_string()))?;
        if path.ancestors().any(|ancestor| ancestor.is_file()) {
            return Err(invalid_address(address, "it is a file"));
        }
        Ok(Self::folder(path))
    }

    fn open_url(address: &str, scheme: &str) -> Result<Self, TierError> {
        // Errors show only the scheme until the address is known to have no password.
        let url =
            Url::parse(address).map_err(|error| invalid_address(scheme, &error.to_string()))?;
        if !url.username().is_empty() || url.password().is_some() {
            // IMPORTANT: credentials in an address would appear in files, process lists and logs.
            let what =
                "credentials do not belong there: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
            return Err(invalid_address(&format!("{scheme}://…"), what));
        }

        match url.scheme() {
            "file" => {
                let path = url
                    .to_file_path()
                    .map_err(|()| invalid_address(address, "it names no folder here"))?;
                Ok(Self::folder(path))
            }
            "s3" => {
                let bucket = url.host_str().filter(|host| !host.is_empty());
                let bucket =
                    bucket.ok_or_else(|| invalid_address(address, "it names no bucket"))?;
                let address = address.trim_end_matches('/').to_owned();
                // The prefix follows the third slash of `s3://bucket/prefix`.
                let prefix = address.splitn(4, '/').nth(3).unwrap_or_default().to_owned();
                let bucket = Bucket::open(bucket, prefix, &address)?;
                Ok(Self { address, backend: StorageBackend::Bucket(bucket) })
            }
            other => {
                Err(invalid_address(address, &format!("the scheme `{other}` is not supported")))
            }
        }
    }

    fn folder(path: PathBuf) -> Self {
        Self {
            address: path.display().to_string(),
            backend: StorageBackend::Folder(Folder { root: path }),
        }
    }

    /// The store's address, as used in files and messages.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The full address of an object, for messages.
    pub fn of(&self, name: &str) -> String {
        format!("{}/{name}", self.address)
    }

    /// Writes an object. It is durable when this returns.
    ///
    /// # Errors
    /// The disk or the store fails, or does not respond.
    pub fn put(&self, name: &str, bytes: Bytes) -> Result<(), TierError> {
        let put = match &self.backend {
            StorageBackend::Folder(folder) => folder.put(name, &bytes),
            StorageBackend::Bucket(bucket) => bucket.put(name, bytes),
        };
        put.map_err(self.failed("write", name))
    }

    /// Reads an object.
    ///
    /// # Errors
    /// The object does not exist, or the store does not respond.
    pub fn get(&self, name: &str) -> Result<Bytes, TierError> {
        let got = match &self.backend {
            StorageBackend::Folder(folder) => folder.get(name),
            StorageBackend::Bucket(bucket) => bucket.get(name),
        };
        got.map_err(self.failed("read", name))
    }

    /// The objects in a folder that has no subfolders: their names in it, and their lengths.
    ///
    /// # Errors
    /// The disk or the store fails, or does not respond.
    pub fn list(&self, folder: &str) -> Result<Vec<(String, u64)>, TierError> {
        let listed = match &self.backend {
            StorageBackend::Folder(root) => root.list(folder),
            StorageBackend::Bucket(bucket) => bucket.list(folder),
        };
        listed.map_err(self.failed("list", folder))
    }

    /// Removes an object. A missing object is not an error.
    ///
    /// # Errors
    /// The disk or the store fails, or does not respond.
    pub fn remove(&self, name: &str) -> Result<(), TierError> {
        let removed = match &self.backend {
            StorageBackend::Folder(folder) => folder.remove(name),
            StorageBackend::Bucket(bucket) => bucket.remove(name),
        };
        removed.map_err(self.failed("remove", name))
    }

    /// Fails unless an object exists and may be read. It transfers none of its bytes.
    pub(crate) fn check(&self, name: &str) -> Result<(), TierError> {
        let checked = match &self.backend {
            StorageBackend::Folder(folder) => folder.check(name),
            StorageBackend::Bucket(bucket) => bucket.check(name),
        };
        checked.map_err(self.failed("read", name))
    }

    /// Fails if the store of a bucket is down.
    pub(crate) fn probe(&self) -> Result<(), TierError> {
        match &self.backend {
            StorageBackend::Folder(_) => Ok(()),
            StorageBackend::Bucket(bucket) => bucket.probe().map_err(self.failed("reach", "")),
        }
    }

    fn failed(&self, doing: &'static str, name: &str) -> impl FnOnce(StorageError) -> TierError {
        let object = self.of(name);
        move |error| TierError::Object { doing, object, what: error.to_string() }
    }
}

fn invalid_address(address: &str, what: &str) -> TierError {
    TierError::Address {
        address: address.to_owned(),
        what: format!("{what}; write s3://bucket/prefix or a folder"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_that_make_no_sense_say_what_to_write() {
        for (address, words) in [
            ("", "it is empty"),
            ("http://host/bucket", "`http`"),
            ("s3://", "no bucket"),
            ("s3://key:secret@bucket/x", "credentials do not belong there"),
        ] {
            let error = ObjectStorage::open(address).unwrap_err().to_string();
            assert!(error.contains(words) && error.contains("s3://bucket/prefix"), "{error}");
            assert!(!error.contains("secret@"), "{error}");
        }
        let place = ObjectStorage::open("file:///mnt/archive").unwrap();
        assert_eq!(place.of("a"), "/mnt/archive/a");
    }
}
