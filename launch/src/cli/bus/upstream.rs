//! The options of whatever sends lines to a server.

use std::path::PathBuf;

use crate::kinds::ingress::upstream::Upstream;

/// How lines go to a server, and where they wait.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Lines to a server")]
pub struct Sending {
    /// Keep lines in this folder until the server has them
    #[arg(long, value_name = "DIR")]
    pub buffer: Option<PathBuf>,
    /// Most that waits there [default: 1GiB]
    #[arg(long, value_name = "SIZE", requires = "buffer")]
    pub buffer_size: Option<String>,
    /// When so much waits, drop the oldest lines
    #[arg(long, requires = "buffer")]
    pub drop_oldest: bool,
    /// Database on the server, created if it is not there [default: tidewire]
    #[arg(long, value_name = "NAME")]
    pub db: Option<String>,
    /// File that holds the token for the server
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Certificates (PEM) that may sign the server's [default: the public authorities]
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Give lines without a time that at which they come; the server gives them that of the request
    #[arg(long)]
    pub stamp: bool,
}

impl Sending {
    /// What they say, for a server at this address.
    pub fn upstream(&self, server: &str) -> Upstream {
        Upstream {
            server: server.to_owned(),
            buffer: self.buffer.clone(),
            buffer_size: self.buffer_size.clone(),
            drop_oldest: self.drop_oldest,
            db: self.db.clone(),
            token_file: self.token_file.clone(),
            ca_file: self.ca_file.clone(),
            stamp: self.stamp,
        }
    }
}
