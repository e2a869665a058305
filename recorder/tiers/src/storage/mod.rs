//! The object store: a folder or a bucket.

mod bucket;
mod folder;

use std::path::PathBuf;

use bytes::Bytes;
use url::Url;

use crate::TierError;
use bucket::Bucket;
use folder::Folder;

pub(crate) use bucket::cancel_on;

/// The reason in the error for a missing object.
pub(crate) const NOT_FOUND: &str = "it is not there";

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
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Folder(Folder),
    Bucket(Bucket),
}

impl ObjectStorage {
    /// Opens `s3://bucket/prefix`, `file:///folder` or a folder by its path. Credentials and endpoint of a bucket come
    /// from the usual environment variables, such as `AWS_ACCESS_KEY_ID` and `AWS_ENDPOINT_URL`. No request is sent
    /// yet.
    ///
    /// # Errors
    /// The address is of another kind, or the environment has no credentials.
    pub fn open(address: &str) -> Result<Self, TierError> {
        let invalid = |address: &str, what: &str| TierError::Address {
            address: address.to_owned(),
            what: format!("{what}; write s3://bucket/prefix or a folder"),
        };
        let Some((scheme, _)) = address.split_once("://") else {
            if address.trim().is_empty() {
                return Err(invalid(address, "it is empty"));
            }
            if address.starts_with("s3:") {
                return Err(invalid(address, "a slash is missing"));
            }
            let path = std::path::absolute(address)
                .map_err(|error| invalid(address, &error.to_string()))?;
            if path.ancestors().any(|part| part.is_file()) {
                return Err(invalid(address, "it is a file"));
            }
            return Ok(Self::folder(path));
        };
        let url = Url::parse(address).map_err(|error| invalid(scheme, &error.to_string()))?;
        if !url.username().is_empty() || url.password().is_some() {
            // IMPORTANT: they would appear in files, process lists and logs.
            let what =
                "credentials do not belong there: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
            return Err(invalid(&format!("{scheme}://…"), what));
        }
        match url.scheme() {
            "file" => {
                let path =
                    url.to_file_path().map_err(|()| invalid(address, "it names no folder here"))?;
                Ok(Self::folder(path))
            }
            "s3" => {
                let bucket = url.host_str().filter(|host| !host.is_empty());
                let bucket = bucket.ok_or_else(|| invalid(address, "it names no bucket"))?;
                let address = address.trim_end_matches('/').to_owned();
                let prefix = address.splitn(4, '/').nth(3).unwrap_or_default().to_owned();
                let bucket = Bucket::open(bucket, prefix, &address)?;
                Ok(Self { address, kind: Kind::Bucket(bucket) })
            }
            other => Err(invalid(address, &format!("the scheme `{other}` is not supported"))),
        }
    }

    fn folder(path: PathBuf) -> Self {
        Self { address: path.display().to_string(), kind: Kind::Folder(Folder(path)) }
    }

    /// Its address, as used in files and messages.
    pub fn address(&self) -> &str {
        &self.address
    }

    pub fn of(&self, name: &str) -> String {
        format!("{}/{name}", self.address)
    }

    /// Writes an object. It is durable when this returns.
    ///
    /// # Errors
    /// The disk or the store fails, or does not respond.
    pub fn put(&self, name: &str, bytes: Bytes) -> Result<(), TierError> {
        let put = match &self.kind {
            Kind::Folder(folder) => folder.put(name, &bytes),
            Kind::Bucket(bucket) => bucket.put(name, bytes),
        };
        put.map_err(self.failed("write", name))
    }

    /// Reads an object.
    ///
    /// # Errors
    /// The object does not exist, or the store does not respond.
    pub fn get(&self, name: &str) -> Result<Bytes, TierError> {
        let got = match &self.kind {
            Kind::Folder(folder) => folder.get(name),
            Kind::Bucket(bucket) => bucket.get(name),
        };
        got.map_err(self.failed("read", name))
    }

    /// The objects in a folder that has no subfolders: their names in it, and their lengths.
    ///
    /// # Errors
    /// The disk or the store fails, or does not respond.
    pub fn list(&self, folder: &str) -> Result<Vec<(String, u64)>, TierError> {
        let listed = match &self.kind {
            Kind::Folder(place) => place.list(folder),
            Kind::Bucket(bucket) => bucket.list(folder),
        };
        listed.map_err(self.failed("list", folder))
    }

    /// Removes an object. A missing object is not an error.
    ///
    /// # Errors
    /// The disk or the store fails, or does not respond.
    pub fn remove(&self, name: &str) -> Result<(), TierError> {
        let removed = match &self.kind {
            Kind::Folder(folder) => folder.remove(name),
            Kind::Bucket(bucket) => bucket.remove(name),
        };
        removed.map_err(self.failed("remove", name))
    }

    /// Fails unless an object exists and may be read. It transfers none of its bytes.
    pub(crate) fn check(&self, name: &str) -> Result<(), TierError> {
        let checked = match &self.kind {
            Kind::Folder(folder) => folder.check(name),
            Kind::Bucket(bucket) => bucket.check(name),
        };
        checked.map_err(self.failed("read", name))
    }

    /// Fails if the store of a bucket is down.
    pub(crate) fn probe(&self) -> Result<(), TierError> {
        match &self.kind {
            Kind::Folder(_) => Ok(()),
            Kind::Bucket(bucket) => bucket.probe().map_err(self.failed("reach", "")),
        }
    }

    fn failed(&self, doing: &'static str, name: &str) -> impl FnOnce(String) -> TierError {
        let object = self.of(name);
        move |what| TierError::Object { doing, object, what }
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
