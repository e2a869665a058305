//! The variables through which a launch file tells a program its domain.

use tidewire_transport::dds::DdsError;

/// Returns the domain in `TIDEWIRE_DOMAIN`, or 0 if that is not set.
pub(crate) fn default_domain() -> Result<u16, DdsError> {
    let value = std::env::var_os("TIDEWIRE_DOMAIN").unwrap_or_default();
    parse_domain(&value.to_string_lossy())
}

fn parse_domain(text: &str) -> Result<u16, DdsError> {
    if text.is_empty() {
        return Ok(0);
    }
    text.parse().map_err(|_| DdsError::Unsupported {
        backend: "DDS",
        what: format!("TIDEWIRE_DOMAIN={text}"),
        remedy: "set it to a number from 0 to 232",
    })
}

/// Tells whether `CYCLONEDDS_URI` holds more than the default domain that `tidewire up` puts there.
pub fn is_cyclone_configured() -> bool {
    let value = std::env::var_os("CYCLONEDDS_URI").unwrap_or_default();
    !value.is_empty() && !value.to_string_lossy().split(',').all(names_only_domain)
}

fn names_only_domain(configuration: &str) -> bool {
    configuration
        .strip_prefix("<CycloneDDS><Domain Id=\"")
        .and_then(|rest| rest.strip_suffix("\"/></CycloneDDS>"))
        .is_some_and(|id| id.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_domain_is_refused() {
        assert_eq!(parse_domain("").unwrap(), 0);
        assert_eq!(parse_domain("17").unwrap(), 17);
        assert!(parse_domain("plant").unwrap_err().to_string().contains("TIDEWIRE_DOMAIN=plant"));
    }

    #[test]
    fn the_domain_of_a_launch_file_is_no_configuration() {
        assert!(names_only_domain(r#"<CycloneDDS><Domain Id="7"/></CycloneDDS>"#));
        assert!(!names_only_domain("robot.xml"));
    }
}
