//! The credentials of an enclave in a keystore.

use std::path::{Path, PathBuf};

use tidewire_qos::Security;

use super::{
    SECURITY_ENABLE, SECURITY_ENCLAVE, SECURITY_KEYSTORE, SECURITY_STRATEGY, Settings,
    SettingsError, middleware,
};

/// A node would use these files. Without them we would trust revoked certificates, or fall back to plain DDS.
const UNSUPPORTED_FILES: [&str; 5] =
    ["crl.pem", "key.p11", "cert.p11", "identity_ca.cert.p11", "permissions_ca.cert.p11"];

/// `None` stands for plain DDS.
pub(super) fn credentials(
    settings: &Settings,
    warnings: &mut Vec<String>,
) -> Result<Option<Security>, SettingsError> {
    match settings.get(SECURITY_ENABLE) {
        Some("true") => match of_enclave(settings) {
            Ok(security) => return Ok(Some(security)),
            Err(error @ (SettingsError::NoKeystore | SettingsError::MissingCredential(_)))
                if settings.get(SECURITY_STRATEGY) != Some("Enforce") =>
            {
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
    middleware::check_is_plain(settings)?;
    Ok(None)
}

fn of_enclave(settings: &Settings) -> Result<Security, SettingsError> {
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
