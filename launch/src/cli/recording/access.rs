//! The options that say who may use a recording's server, and what it shows.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::error::Usage;

/// Who comes in, and how. A node takes the same as its parameters.
#[derive(Clone, Debug, Default, clap::Args, Serialize, Deserialize)]
#[serde(default)]
#[command(next_help_heading = "Access over HTTP")]
pub struct Access {
    /// Let programs on other machines in without a token (`tidewire token`)
    #[arg(long)]
    pub open: bool,
    /// Serve HTTPS with this certificate; it is read again when it changes
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// The certificate's private key
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Most requests a second from one token or machine; 0: no limit
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub max_rate: u32,
    /// Folder with boards for the page, which are small YAML files
    #[arg(long, value_name = "DIR")]
    pub boards: Option<PathBuf>,
}

impl Access {
    /// Adds these options to the parameters of a node.
    ///
    /// # Errors
    /// A path is no text.
    pub fn beside(&self, mut params: Value) -> Result<Value, Usage> {
        let own = serde_json::to_value(self);
        let own =
            own.map_err(|error| Usage(format!("--tls-cert, --tls-key or --boards: {error}")))?;
        if let (Value::Object(all), Value::Object(own)) = (&mut params, own) {
            all.extend(own);
        }
        Ok(params)
    }
}
