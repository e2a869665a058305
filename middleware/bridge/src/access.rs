//! Binds the name of a site to its certificate.
//!
//! TLS shows that the authority has signed a peer's certificate, and zenoh's access control then
//! lets that certificate use the keys of one site alone. So its holder can neither send as another
//! site, nor read what is sent to one.
//!
//! The sites come from a list, or from the folder in which an office keeps the *credentials* that it
//! has issued. A credential is one PEM file with a site's name, its certificate, its key and the
//! authority's certificate.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tidewire_log::files::{OsFiles, if_exists, replace};

use crate::log::store::LogStore;
use crate::options::is_site;
use crate::{BridgeOptions, Error, Options, Tls};

/// The first line of a credential, before its site's name.
const SITE_PREFIX: &str = "Tidewire site: ";

/// The empty file in a log's folder which says that the bridge has used credentials.
const SECURED_FILE: &str = "secured";

/// The folder of an office's credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialFolder(pub PathBuf);

/// A site that may join, with the common name of its certificate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AdmittedSite {
    pub site: String,
    pub common_name: String,
}

impl CredentialFolder {
    /// The common name of an office's certificate. No public authority signs one that is no domain.
    pub const OFFICE_NAME: &str = "Tidewire office";

    pub fn authority_certificate(&self) -> PathBuf {
        self.0.join("authority.pem")
    }

    pub fn authority_key(&self) -> PathBuf {
        self.0.join("authority.key")
    }

    /// The office's certificate and key. Once it exists, the office demands credentials.
    pub fn office_identity(&self) -> PathBuf {
        self.0.join("office.pem")
    }

    /// Has an empty file for each valid credential, named like its certificate: `SITE.SERIAL`. The
    /// serial number keeps a revoked certificate out when its site gets a new one.
    pub fn valid_folder(&self) -> PathBuf {
        self.0.join("valid")
    }

    /// The sites with a valid credential, by name.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn admitted(&self) -> Result<Vec<AdmittedSite>, Error> {
        let folder = self.valid_folder();
        let entries = if_exists(std::fs::read_dir(&folder)).map_err(Error::io("list", &folder))?;
        let mut admitted = Vec::new();
        for entry in entries.into_iter().flatten() {
            let name = entry.map_err(Error::io("list", &folder))?.file_name();
            let common_name = name.to_string_lossy().into_owned();
            if let Some((site, _serial)) = common_name.split_once('.')
                && is_site(site)
            {
                admitted.push(AdmittedSite { site: site.to_owned(), common_name });
            }
        }
        admitted.sort();
        Ok(admitted)
    }

    /// The text of a site's credential, from its parts in PEM.
    pub fn credential(site: &str, identity: &str, authority: &str) -> String {
        format!("{SITE_PREFIX}{site}\n{identity}{authority}")
    }
}

/// Who may join a bridge, and how it proves its own name. It changes while the bridge runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// The endpoints are used as they are, and any site may join.
    Open,
    /// The endpoints have their certificates already.
    Listed(Vec<AdmittedSite>),
    Office {
        folder: CredentialFolder,
        sites: Vec<AdmittedSite>,
    },
    /// This site has a credential. The text shows when the file is replaced.
    Member {
        file: PathBuf,
        text: String,
    },
}

impl Access {
    /// A log on disk remembers that credentials were in use, so that their loss does not open the
    /// bridge to everyone at its next start.
    pub fn current(store: &LogStore) -> Result<Self, Error> {
        let options = &store.options;
        let access = Self::read(options)?;
        let place = options.authority.as_ref().or(options.credential.as_ref());
        let Some(place) = place.filter(|_| !store.is_in_memory()) else { return Ok(access) };

        let marker = options.dir.join(SECURED_FILE);
        match (&access, marker.exists()) {
            (Self::Open, true) => {
                let remedy =
                    format!("restore it, or remove {} to do without TLS", marker.display());
                return Err(Error::folder(place, format!("its credentials are gone: {remedy}")));
            }
            (Self::Office { .. } | Self::Member { .. }, false) => {
                // On a full disk the bridge must still start, and tries again at its next look.
                let _ = replace(&OsFiles, &marker, b"");
            }
            _ => {}
        }
        Ok(access)
    }

    fn read(options: &Options) -> Result<Self, Error> {
        if let Some(folder) = options.authority.clone().map(CredentialFolder) {
            let identity = folder.office_identity();
            if identity.try_exists().map_err(Error::io("read", &identity))? {
                return Ok(Self::Office { sites: folder.admitted()?, folder });
            }
        }
        if let Some(file) = &options.credential
            && let Some(text) =
                if_exists(std::fs::read_to_string(file)).map_err(Error::io("read", file))?
        {
            return Ok(Self::Member { file: file.clone(), text });
        }
        if options.admit.is_empty() {
            return Ok(Self::Open);
        }
        let named = |site: &String| AdmittedSite { site: site.clone(), common_name: site.clone() };
        Ok(Self::Listed(options.admit.iter().map(named).collect()))
    }

    /// Whether each site that joins has proved its name.
    pub fn binds_names(&self) -> bool {
        matches!(self, Self::Listed(_) | Self::Office { .. })
    }

    /// Warns if credentials are set up, but not in use yet.
    pub fn warn_if_open(&self, options: &Options) {
        if *self != Self::Open {
            return;
        }
        if let Some(folder) = &options.authority {
            tracing::warn!(
                "until the first credential is issued, anyone who reaches the port can join, and nothing is encrypted: tidewire fleet issue NAME --authority {}",
                folder.display()
            );
        }
        if let Some(file) = &options.credential {
            tracing::warn!(
                "there is no credential {}, so the link is not encrypted, and an office that has issued credentials refuses it",
                file.display()
            );
        }
    }

    /// Zenoh's configuration for a bridge with this access.
    pub fn zenoh(&self, bridge: &BridgeOptions) -> Result<zenoh::Config, Error> {
        let mut bridge = bridge.clone();
        match self {
            Self::Open | Self::Listed(_) => {}
            Self::Office { folder, .. } => {
                secure(&mut bridge, folder.authority_certificate(), &folder.office_identity())?;
            }
            Self::Member { file, text } => {
                check_site(file, text, &bridge.site)?;
                secure(&mut bridge, file.clone(), file)?;
            }
        }

        let mut config = bridge.zenoh()?;
        let sites = match self {
            Self::Open => return Ok(config),
            Self::Listed(sites) | Self::Office { sites, .. } => sites.clone(),
            // IMPORTANT: zenoh also trusts the public authorities, and the office's address is not
            // checked. So without this rule, any web server's certificate could pose as the office.
            Self::Member { .. } => {
                let common_name = CredentialFolder::OFFICE_NAME.to_owned();
                vec![AdmittedSite { site: "*".to_owned(), common_name }]
            }
        };
        config.insert_json5("access_control", &access_rules(&bridge.site, &sites).to_string())?;
        Ok(config)
    }
}

fn check_site(file: &Path, credential: &str, site: &str) -> Result<(), Error> {
    match credential.lines().next().and_then(|line| line.strip_prefix(SITE_PREFIX)) {
        Some(named) if named.trim() == site => Ok(()),
        Some(named) => Err(Error::folder(
            file,
            format!(
                "it is the credential of {named:?}, but this site is {site:?}: issue one for it"
            ),
        )),
        None => Err(Error::folder(file, "it is no credential: `tidewire fleet issue` writes one")),
    }
}

/// Turns all endpoints into those of TLS.
fn secure(bridge: &mut BridgeOptions, authority: PathBuf, identity: &Path) -> Result<(), Error> {
    for endpoint in bridge.listen.iter_mut().chain(&mut bridge.connect) {
        if let Some(address) = endpoint.strip_prefix("tcp/") {
            *endpoint = format!("tls/{address}");
        }
    }
    let tls = Tls { ca: authority, cert: identity.to_owned(), key: identity.to_owned() };
    tls.secure(bridge).map_err(|error| Error::Option(error.to_string()))?;

    // The office is known by its common name, so it may have any address.
    for endpoint in &mut bridge.connect {
        endpoint.push_str(";verify_name_on_connect=false");
    }
    Ok(())
}

/// Denies all but what the link between this site and each of `sites` needs.
fn access_rules(own_site: &str, sites: &[AdmittedSite]) -> Value {
    let mut rules = Vec::new();
    let mut subjects = Vec::new();
    let mut policies = Vec::new();
    for AdmittedSite { site, common_name } in sites {
        let allowed = [
            ("ingress", "liveliness_token", format!("tidewire/{site}/@log/*")),
            ("ingress", "declare_subscriber", format!("tidewire/{site}/@link/*")),
            ("ingress", "put", format!("tidewire/{own_site}/@link/{site}")),
            ("ingress", "declare_liveliness_subscriber", "tidewire/*/@log/*".to_owned()),
            ("egress", "liveliness_token", format!("tidewire/{own_site}/@log/*")),
            ("egress", "declare_subscriber", format!("tidewire/{own_site}/@link/*")),
            ("egress", "put", format!("tidewire/{site}/@link/{own_site}")),
            ("egress", "declare_liveliness_subscriber", "tidewire/*/@log/*".to_owned()),
        ];
        let mut ids = Vec::new();
        for (flow, message, key) in allowed {
            let id = format!("{common_name} {flow} {message}");
            rules.push(json!({
                "id": id, "permission": "allow", "flows": [flow], "messages": [message], "key_exprs": [key],
            }));
            ids.push(id);
        }
        subjects.push(json!({ "id": common_name, "cert_common_names": [common_name] }));
        policies.push(json!({ "subjects": [common_name], "rules": ids }));
    }
    json!({
        "enabled": true, "default_permission": "deny",
        "rules": rules, "subjects": subjects, "policies": policies,
    })
}
