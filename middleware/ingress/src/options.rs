//! The settings of an ingress, as the command line and launch files give them, and their
//! validation. The settings that only concern brokers are in `mqtt::MqttOptions`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::{Endpoint, IngressError};

/// The unit of a line's timestamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Precision {
    /// Nanoseconds.
    #[default]
    Ns,
    /// Microseconds.
    Us,
    /// Milliseconds.
    Ms,
    /// Seconds.
    S,
}

impl Precision {
    /// Nanoseconds per unit.
    pub const fn nanos(self) -> i64 {
        match self {
            Self::Ns => 1,
            Self::Us => 1_000,
            Self::Ms => 1_000_000,
            Self::S => 1_000_000_000,
        }
    }

    /// Returns the unit as the option `precision` spells it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ns => "ns",
            Self::Us => "us",
            Self::Ms => "ms",
            Self::S => "s",
        }
    }

    /// Returns the unit in which `timestamp` lies among the [`PLAUSIBLE_TIMES`], if there is one.
    pub(crate) fn guess(timestamp: i64) -> Option<Self> {
        [Self::Ns, Self::Us, Self::Ms, Self::S].into_iter().find(|unit| {
            timestamp.checked_mul(unit.nanos()).is_some_and(|time| PLAUSIBLE_TIMES.contains(&time))
        })
    }
}

/// 1990 to 2100, in ns since the Unix epoch. No number falls into this range in two units.
pub(crate) const PLAUSIBLE_TIMES: std::ops::Range<i64> =
    631_152_000_000_000_000..4_102_444_800_000_000_000;

/// The methods of receiving UDP, the fastest first. The options call them *rungs*.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReceiveMethod {
    /// The fastest that works.
    #[default]
    Auto,
    /// AF_XDP with the program in the driver.
    XdpNative,
    /// AF_XDP with the program behind the driver (copy mode): any network card.
    XdpGeneric,
    /// `recvmmsg`, many datagrams a call, polled for a while before sleeping.
    BusyPoll,
    /// One `recv` for each datagram.
    Blocking,
}

/// Settings of an ingress node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct IngressOptions {
    /// Where to listen ([`Endpoint`]).
    pub listen: Vec<String>,
    /// Collection point of lines that name none.
    pub point: String,
    /// Topics that may be written: shell patterns over the names on the bus.
    pub allow: Vec<String>,
    /// The text that is put before every topic name.
    pub prefix: String,
    /// The maximum number of topics.
    pub max_topics: usize,
    /// The size limit of a frame or line, in bytes.
    pub max_frame: usize,
    /// Frames or lines a second for each connection, datagrams a second for UDP; 0: no limit.
    pub max_rate: f64,
    /// The maximum number of concurrent clients per Unix socket.
    pub max_connections: usize,
    /// Users that may connect to Unix sockets. With `gids` empty as well: our own user.
    pub uids: Vec<u32>,
    /// Groups whose members may connect to Unix sockets.
    pub gids: Vec<u32>,
    /// Mode of Unix sockets, octal.
    pub mode: String,
    /// Line protocol: measurement → `TYPE` or `TYPE@TOPIC`. Others become `tidewire::line::Row`.
    pub measurements: BTreeMap<String, String>,
    /// Line protocol: the tag that names the collection point.
    pub point_tag: String,
    /// Line protocol: unit of timestamps.
    pub precision: Precision,
    /// Participants that must read a new topic before its first sample is written, by name.
    pub wait_for: Vec<String>,
    /// UDP: the receive method.
    pub rung: ReceiveMethod,
    /// UDP: network interface, for groups and AF_XDP. Empty: the one that has the address.
    pub udp_interface: String,
    /// UDP: the accepted senders, such as `10.1.0.0/16`. Empty: all.
    pub sources: Vec<String>,
}

impl Default for IngressOptions {
    fn default() -> Self {
        Self {
            listen: Vec::new(),
            point: "ingress".into(),
            allow: vec!["*".into()],
            prefix: String::new(),
            max_topics: 256,
            max_frame: 1 << 20,
            max_rate: 0.0,
            max_connections: 64,
            uids: Vec::new(),
            gids: Vec::new(),
            mode: "600".into(),
            measurements: BTreeMap::new(),
            point_tag: "point".into(),
            precision: Precision::Ns,
            wait_for: Vec::new(),
            rung: ReceiveMethod::Auto,
            udp_interface: String::new(),
            sources: Vec::new(),
        }
    }
}

/// A range of senders in the option `sources`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ipv4Network {
    address: u32,
    mask: u32,
}

impl Ipv4Network {
    pub fn contains(self, address: Ipv4Addr) -> bool {
        address.to_bits() & self.mask == self.address
    }

    /// Parses a network such as `10.1.0.0/16`, whose host bits must be zero, or a single address.
    fn parse(text: &str) -> Option<Self> {
        let (address, prefix_bits) = text.split_once('/').unwrap_or((text, "32"));
        let address = address.parse::<Ipv4Addr>().ok()?.to_bits();
        let host_bits = Ipv4Addr::BITS.checked_sub(prefix_bits.parse().ok()?)?;

        // The shift overflows for `/0`, which matches every address.
        let mask = u32::MAX.checked_shl(host_bits).unwrap_or(0);
        if address & !mask != 0 {
            return None;
        }
        Some(Self { address, mask })
    }
}

/// The valid values of `max_frame`.
const MAX_FRAME_RANGE: std::ops::RangeInclusive<usize> = 256..=64 << 20;

/// The valid values of `max_topics` and `max_connections`.
const COUNT_LIMIT_RANGE: std::ops::RangeInclusive<usize> = 1..=65536;

/// The lowest `max_rate`: one in eleven days. A lower rate could overflow the waiting time.
const MIN_RATE: f64 = 1e-6;

impl IngressOptions {
    /// Parses the endpoints in `listen`.
    ///
    /// # Errors
    /// There is no endpoint, or one is invalid.
    pub fn endpoints(&self) -> Result<Vec<Endpoint>, IngressError> {
        if self.listen.is_empty() {
            return Err(IngressError::NoEndpoint);
        }
        self.parse_endpoints()
    }

    pub(crate) fn parse_endpoints(&self) -> Result<Vec<Endpoint>, IngressError> {
        self.listen.iter().map(|text| text.parse()).collect()
    }

    /// Checks what can be checked without listening.
    ///
    /// # Errors
    /// The first invalid option.
    pub fn check(&self) -> Result<(), IngressError> {
        self.endpoints()?;
        self.check_without_requiring_endpoint()
    }

    /// Checks all options, but lets `listen` be empty, as it may be for an ingress with brokers.
    pub(crate) fn check_without_requiring_endpoint(&self) -> Result<(), IngressError> {
        self.parse_endpoints()?;

        if !MAX_FRAME_RANGE.contains(&self.max_frame) {
            let remedy = "give 256 bytes to 64 MiB";
            return Err(IngressError::invalid_option("max_frame", self.max_frame, remedy));
        }
        if self.max_rate != 0.0 && !(MIN_RATE..=f64::MAX).contains(&self.max_rate) {
            // `Debug` writes a tiny rate with an exponent.
            let value = format!("{:?}", self.max_rate);
            let remedy = "give frames per second, at least 0.000001, or 0 for no limit";
            return Err(IngressError::invalid_option("max_rate", value, remedy));
        }
        check_count_limit("max_topics", self.max_topics)?;
        check_count_limit("max_connections", self.max_connections)?;

        self.mode_bits()?;
        self.source_networks()?;
        Ok(())
    }

    /// Parses `mode` as the permission bits of a file.
    pub(crate) fn mode_bits(&self) -> Result<u32, IngressError> {
        match u32::from_str_radix(self.mode.trim_start_matches("0o"), 8) {
            Ok(bits @ ..=0o777) => Ok(bits),
            _ => {
                let remedy = "give three octal digits, such as 660";
                Err(IngressError::invalid_option("mode", &self.mode, remedy))
            }
        }
    }

    pub(crate) fn source_networks(&self) -> Result<Vec<Ipv4Network>, IngressError> {
        self.sources.iter().map(|text| parse_source(text)).collect()
    }
}

fn check_count_limit(option: &'static str, value: usize) -> Result<(), IngressError> {
    if !COUNT_LIMIT_RANGE.contains(&value) {
        return Err(IngressError::invalid_option(option, value, "give 1 to 65536"));
    }
    Ok(())
}

fn parse_source(text: &str) -> Result<Ipv4Network, IngressError> {
    let remedy = "give IPv4 addresses or networks without host bits, such as 10.1.0.0/16";
    Ipv4Network::parse(text).ok_or_else(|| IngressError::invalid_option("sources", text, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_hold_their_addresses() {
        let holds = |network: &str, address: [u8; 4]| {
            Ipv4Network::parse(network).unwrap().contains(Ipv4Addr::from(address))
        };
        assert!(holds("10.1.0.0/16", [10, 1, 255, 3]) && !holds("10.1.0.0/16", [10, 2, 0, 0]));
        assert!(holds("10.1.2.3", [10, 1, 2, 3]) && !holds("10.1.2.3", [10, 1, 2, 4]));
        assert!(holds("0.0.0.0/0", [200, 1, 2, 3]));
        for wrong in ["10.1.0.1/16", "10.1.0.0/33", "x", "10.0.0.0/-1", "10.0.0/8"] {
            assert_eq!(Ipv4Network::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn wrong_options_are_named() {
        let base = || IngressOptions { listen: vec!["unix:///x".into()], ..Default::default() };
        base().check().unwrap();
        for (options, word) in [
            (IngressOptions { listen: vec![], ..base() }, "somewhere to listen"),
            (IngressOptions { max_frame: 1, ..base() }, "max_frame"),
            (IngressOptions { max_rate: f64::NAN, ..base() }, "max_rate"),
            (IngressOptions { max_rate: f64::INFINITY, ..base() }, "max_rate"),
            (IngressOptions { max_rate: -1.0, ..base() }, "max_rate"),
            (IngressOptions { max_rate: 1e-20, ..base() }, "`max_rate` is 1e-20: give"),
            (IngressOptions { max_topics: 0, ..base() }, "max_topics"),
            (IngressOptions { mode: "999".into(), ..base() }, "mode"),
            (IngressOptions { mode: "1777".into(), ..base() }, "mode"),
            (IngressOptions { sources: vec!["lan".into()], ..base() }, "sources"),
        ] {
            let error = options.check().unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }
}
