//! The number in `ROS_DOMAIN_ID`.

use super::SettingsError;

/// The ports of higher domains do not fit into 16 bits.
const MAX_DOMAIN: u16 = 232;

/// Parses a domain id as `rcl`, the client library of ROS 2, does. That reads a literal of C, so
/// `010` is domain 8.
pub(super) fn parse(text: &str) -> Result<u16, SettingsError> {
    let literal = text.trim().to_ascii_lowercase();
    let number = match literal.strip_prefix("0x") {
        Some(digits) => u16::from_str_radix(digits, 16),
        None if literal.starts_with('0') => u16::from_str_radix(&literal, 8),
        None => literal.parse(),
    };
    match number {
        Ok(domain) if domain <= MAX_DOMAIN => Ok(domain),
        _ => Err(SettingsError::Domain(text.to_owned())),
    }
}
