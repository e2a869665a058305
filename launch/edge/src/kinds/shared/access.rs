//! The parameters of the HTTP server of `record` and `serve`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::kinds::params;

params::declare! {
    /// Who may use the HTTP server, and what it serves.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "Access over HTTP")]
    pub struct Access {
        /// Admit clients on other machines without a token (`tidewire token`)
        #[arg(long)]
        pub open: bool => optional(Bool),
        /// HTTPS certificate, reloaded when it changes
        #[arg(long, value_name = "FILE", requires = "tls_key")]
        pub tls_cert: Option<PathBuf> => optional(InputFile),
        /// The certificate's private key
        #[arg(long, value_name = "FILE", requires = "tls_cert")]
        pub tls_key: Option<PathBuf> => optional(InputFile),
        /// Maximum requests per second per token or machine; 0: no limit
        #[arg(long, value_name = "N", default_value_t = 0)]
        pub max_rate: u32 => optional(Int),
        /// Folder with the dashboard's boards (YAML files)
        #[arg(long, value_name = "DIR")]
        pub boards: Option<PathBuf> => optional(InputFile),
        /// File with the receivers of alerts, and with rules besides those of the dashboard
        #[arg(long, value_name = "FILE")]
        pub alerts: Option<PathBuf> => optional(InputFile),
    }
}

/// Where to listen, such as `127.0.0.1:8080`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct HttpAddress(pub SocketAddr);

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not an address to listen on: write 127.0.0.1:8080, or port 0 for a free one")]
pub struct InvalidHttpAddress(String);

impl FromStr for HttpAddress {
    type Err = InvalidHttpAddress;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let address = match text.strip_prefix("localhost:") {
            Some(port) => format!("127.0.0.1:{port}").parse(),
            None => text.parse(),
        };
        address.map(Self).map_err(|_| InvalidHttpAddress(text.to_owned()))
    }
}

impl TryFrom<String> for HttpAddress {
    type Error = InvalidHttpAddress;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::HttpAddress;

    #[test]
    fn addresses_as_typed() {
        let http = |text: &str| {
            text.parse::<HttpAddress>()
                .map(|HttpAddress(address)| address.to_string())
                .map_err(|error| error.to_string())
        };
        assert_eq!(http("localhost:8080").as_deref(), Ok("127.0.0.1:8080"));
        assert_eq!(http("[::1]:0").as_deref(), Ok("[::1]:0"));
        for wrong in ["8080", "localhost", "http://127.0.0.1:8080", "example.org:80", ""] {
            assert!(http(wrong).unwrap_err().contains("127.0.0.1:8080"), "{wrong}");
        }
    }
}
