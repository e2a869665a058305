//! The `Authorization` header of requests. Its token comes from the options, or from a file that
//! may change while the client runs.

use std::fs;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use ureq::RequestBuilder;
use ureq::http::header::{AUTHORIZATION, HeaderValue};

use super::Client;
use crate::response::HttpReply;
use crate::{ClientError, ClientOptions};

impl Client {
    /// Authenticates with a user and a password in place of a token, as InfluxDB 1 requires.
    #[must_use]
    pub fn with_password(self, user: &str, password: &str) -> Self {
        let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
        *self.authorization.lock() = sensitive_header(format!("Basic {credentials}"));
        self
    }

    /// Adds the `Authorization` header, if the client has credentials.
    pub(super) fn authorized<B>(&self, request: RequestBuilder<B>) -> RequestBuilder<B> {
        match self.authorization.lock().clone() {
            Some(header) => request.header(AUTHORIZATION, header),
            None => request,
        }
    }

    /// A refused token may have been replaced in its file since it was read. If the file cannot be
    /// read now, the old token stays.
    pub(super) fn reload_token_if_refused(&self, reply: &HttpReply) {
        if matches!(reply.status, 401 | 403)
            && let Ok(Some(header)) = token_header(&self.options)
        {
            *self.authorization.lock() = Some(header);
        }
    }
}

/// The header for the token of the options, if they have one. A token file takes precedence.
pub(super) fn token_header(options: &ClientOptions) -> Result<Option<HeaderValue>, ClientError> {
    let token = match (&options.token_file, &options.token) {
        (Some(path), _) => read_token_file(path)?,
        (None, Some(token)) => token.clone(),
        (None, None) => return Ok(None),
    };
    let header = sensitive_header(format!("Token {}", token.trim())).ok_or(ClientError::Token)?;
    Ok(Some(header))
}

/// Makes a header value that debug output hides. Returns `None` if a header cannot hold the text.
fn sensitive_header(text: String) -> Option<HeaderValue> {
    let mut header = HeaderValue::try_from(text).ok()?;
    header.set_sensitive(true);
    Some(header)
}

fn read_token_file(path: &Path) -> Result<String, ClientError> {
    let unusable = |what: String| ClientError::File { path: path.to_owned(), what };
    let text =
        fs::read_to_string(path).map_err(|error| unusable(format!("cannot read it: {error}")))?;
    if text.trim().is_empty() {
        return Err(unusable("it is empty".into()));
    }
    Ok(text)
}
