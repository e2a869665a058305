//! Settings that cannot be honoured.

use std::path::PathBuf;

/// A setting that stops a command. Each `setting` is an assignment, `NAME=value`.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    #[error("ROS_DOMAIN_ID={0} is not a DDS domain")]
    Domain(String),
    #[error("ROS_AUTOMATIC_DISCOVERY_RANGE=OFF lets no node hear another, even on this host")]
    DiscoveryOff,
    #[error("`{0}` in ROS_STATIC_PEERS is neither an IPv4 address nor a host that has one")]
    UnknownPeer(String),
    #[error("{setting} cannot be honoured by the RustDDS backend")]
    NeedsCyclone { setting: String },
    #[error(
        "{setting}: these nodes meet only through a discovery server of Fast DDS, which Tidewire cannot join, so it would see none of them"
    )]
    DiscoveryServer { setting: String },
    #[error("{setting}: these nodes do not use DDS, so Tidewire would see none of them")]
    NotDds { setting: String },
    #[error("{setting}: these nodes do not send over UDP and IPv4, the only network of Tidewire")]
    Transport { setting: String },
    #[error(
        "the Fast DDS profile {origin} decides whom nodes reach, with `{element}`, and Tidewire cannot apply it"
    )]
    ProfileNetwork { origin: String, element: &'static str },
    #[error("the Fast DDS profile {origin} turns on DDS Security, and Tidewire cannot apply it")]
    ProfileSecurity { origin: String },
    #[error("ROS_SECURITY_ENABLE is true, but ROS_SECURITY_KEYSTORE is not set")]
    NoKeystore,
    #[error("ROS_SECURITY_ENCLAVE_OVERRIDE={0} does not begin with `/`")]
    EnclaveName(String),
    #[error("ROS_SECURITY_ENABLE is true, but the enclave has no file {}", .0.display())]
    MissingCredential(PathBuf),
    #[error(
        "the enclave has {}, but Tidewire supports neither revocation lists nor hardware keys",
        .0.display()
    )]
    UnsupportedCredential(PathBuf),
}

impl SettingsError {
    /// What to do, in the imperative.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Domain(_) => "set it to a number from 0 to 232, or give --domain",
            Self::DiscoveryOff => "set it to LOCALHOST, or give `--interface lo`",
            Self::UnknownPeer(_) => "correct it, and separate peers with `;`; or give --peer",
            Self::NeedsCyclone { .. } => "use `--dds cyclone`, or give `--interface lo`",
            Self::DiscoveryServer { .. } => {
                "run the nodes and this command without that variable: ROS_STATIC_PEERS also needs no multicast. \
                 To reach other DDS programs, give --interface or --peer"
            }
            Self::NotDds { .. } => {
                "run the nodes and this command with rmw_fastrtps_cpp or rmw_cyclonedds_cpp, or import a bag of `ros2 bag record`. \
                 To reach other DDS programs, give --interface or --peer"
            }
            Self::Transport { .. } => {
                "run the nodes and this command with DEFAULT or UDPv4. To reach other DDS programs, give --interface or --peer"
            }
            Self::ProfileNetwork { .. } => {
                "say the same with --interface or --peer (in a launch file: a site's `interfaces` or `peers`)"
            }
            Self::ProfileSecurity { .. } => "name the same credentials in a profile for --qos",
            Self::NoKeystore | Self::EnclaveName(_) | Self::MissingCredential(_) => {
                "set ROS_SECURITY_KEYSTORE to the keystore, and ROS_SECURITY_ENCLAVE_OVERRIDE to an enclave in it, such as \
                 /tidewire; `ros2 security create_enclave` makes one"
            }
            Self::UnsupportedCredential(_) => {
                "set ROS_SECURITY_ENCLAVE_OVERRIDE to an enclave without that file"
            }
        }
    }
}
