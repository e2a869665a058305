//! Finds the DDS Security credentials that a ROS 2 node would use.
//!
//! They are files in an *enclave*, which is a folder in the *keystore*. If they are missing, a node
//! goes on without security, unless its strategy is `Enforce`.

use std::path::{Path, PathBuf};

use tidewire_qos::Security;

use super::{
    SECURITY_ENABLE, SECURITY_ENCLAVE, SECURITY_KEYSTORE, SECURITY_STRATEGY, Settings,
    SettingsError, middleware,
};

/// A node would use these files. Without them we would trust revoked certificates, or fall back to
/// plain DDS.
const UNSUPPORTED_FILES: [&str; 5] =
    ["crl.pem", "key.p11", "cert.p11", "identity_ca.cert.p11", "permissions_ca.cert.p11"];

/// The credentials that the variables name, or `None` for plain DDS.
pub(super) fn credentials(
    settings: &Settings,
    warnings: &mut Vec<String>,
) -> Result<Option<Security>, SettingsError> {
    match settings.get(SECURITY_ENABLE) {
        Some("true") => match enclave_credentials(settings) {
            Ok(security) => return Ok(Some(security)),
            Err(error) if allows_plain_dds(settings, &error) => {
                warnings.push(format!(
                    "{error}; security is off, because {SECURITY_STRATEGY} is not Enforce"
                ));
            }
            Err(error) => return Err(error),
        },
        None | Some("false") => {}
        Some(other) => {
            warnings.push(format!("{SECURITY_ENABLE}={other} has no effect: only `true` has"));
        }
    }

    // A profile of Fast DDS may turn security on without a keystore.
    middleware::check_is_plain(settings)?;
    Ok(None)
}

fn allows_plain_dds(settings: &Settings, error: &SettingsError) -> bool {
    let is_missing =
        matches!(error, SettingsError::NoKeystore | SettingsError::MissingCredential(_));
    is_missing && settings.get(SECURITY_STRATEGY) != Some("Enforce")
}

fn enclave_credentials(settings: &Settings) -> Result<Security, SettingsError> {
    let folder = enclave_folder(settings)?;
    for file in UNSUPPORTED_FILES.map(|name| folder.join(name)) {
        if file.exists() {
            return Err(SettingsError::UnsupportedCredential(file));
        }
    }

    let security = Security::in_folder(&folder);
    for (_, uri) in security.properties() {
        let file = Path::new(uri.trim_start_matches("file:"));
        if !file.exists() {
            return Err(SettingsError::MissingCredential(file.to_owned()));
        }
    }
    Ok(security)
}

fn enclave_folder(settings: &Settings) -> Result<PathBuf, SettingsError> {
    let keystore = settings.get(SECURITY_KEYSTORE).ok_or(SettingsError::NoKeystore)?;
    // A node that is started without `--enclave` is in the root enclave.
    let enclave = settings.get(SECURITY_ENCLAVE).unwrap_or("/");
    if !enclave.starts_with('/') {
        return Err(SettingsError::EnclaveName(enclave.to_owned()));
    }
    Ok(Path::new(keystore).join("enclaves").join(enclave.trim_start_matches('/')))
}
