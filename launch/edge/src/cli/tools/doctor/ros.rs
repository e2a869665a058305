//! The check of `tidewire doctor` for the environment variables of ROS 2: which hosts a command
//! with `--ros` would reach, or why it would refuse to start.

use tidewire_bus::{BusError, Participant};
use tidewire_qos::Security;
use tidewire_ros::settings::{Settings, SettingsError};

use super::{Check, Verdict};
use crate::base::{Bus, ros};

const NAME: &str = "ROS 2";

/// Problems are warnings, because commands without `--ros` still work.
pub fn settings(bus: &Bus) -> Check {
    let settings = Settings::of_process();
    let choices = match ros::choices(&bus.network, bus.qos.as_deref()) {
        Ok(choices) => choices,
        Err(error) => {
            let found = format!("not checked: {error:#}");
            return Check::warn(NAME, found, "correct --qos or --dds");
        }
    };
    // `--domain` overrides ROS_DOMAIN_ID, even an invalid one.
    let domain = if bus.domain_source.is_named {
        bus.domain
    } else {
        match settings.domain() {
            Ok(domain) => domain.unwrap_or(bus.domain),
            Err(error) => return unusable_settings(&error),
        }
    };
    let resolved = match settings.resolve(choices) {
        Ok(resolved) => resolved,
        Err(error) => return unusable_settings(&error),
    };
    if let Some(security) = &resolved.scope.security
        && let Err(error) = try_credentials(domain, security)
    {
        let remedy = "correct the enclave, or choose another with ROS_SECURITY_ENCLAVE_OVERRIDE";
        return Check::warn(NAME, format!("--ros stops: {error}"), remedy);
    }

    let variables =
        if settings.is_empty() { "no variable is set".into() } else { settings.to_string() };
    let mut found =
        format!("--ros joins domain {domain}, and reaches {} ({variables})", resolved.reach());
    for warning in &resolved.warnings {
        found.push_str(&format!("; {warning}"));
    }
    let verdict = if resolved.warnings.is_empty() { Verdict::Ok } else { Verdict::Warn };
    Check::new(NAME, verdict, found, "correct or unset the variable, unless this is intended")
}

fn unusable_settings(error: &SettingsError) -> Check {
    Check::warn(NAME, format!("--ros stops: {error}"), error.remedy())
}

/// Creates a participant on the loopback interface, to learn whether DDS Security accepts the keys.
fn try_credentials(domain: u16, security: &Security) -> Result<(), BusError> {
    let builder = Participant::builder().domain(domain).name("doctor").loopback_only();
    builder.security(security.clone()).build().map(drop)
}
