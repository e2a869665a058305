//! `tidewire fleet issue` and `revoke`: the office as the certificate authority of its robots.
//!
//! The certificates are valid from 1970 on and do not expire, since a robot's clock may show any
//! time. One ends by its revocation, which only the office has to know.

use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use serde_json::json;
use tidewire_bridge::{BridgeError, CredentialFolder, is_site};
use tidewire_edge::base::{Usage, output};
use tidewire_log::files::{OsFiles, make_root, sync_dir, sync_parent};

const AUTHORITY_NAME: &str = "Tidewire fleet";

/// A running bridge has read the folder again within this time.
const BRIDGE_DELAY: Duration = Duration::from_millis(1200);

#[derive(Debug, clap::Args)]
pub struct Robot {
    /// The robot's name
    robot: String,
    /// The folder that the office's bridge has as its `authority`
    #[arg(long, value_name = "DIR", default_value = "office/authority")]
    authority: PathBuf,
}

#[derive(Debug, clap::Args)]
pub struct IssueArgs {
    #[command(flatten)]
    robot: Robot,
    /// The file to write [default: ROBOT.pem]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

pub fn issue(args: &IssueArgs, json: bool) -> anyhow::Result<()> {
    let Robot { robot, authority } = &args.robot;
    if !is_site(robot) {
        return Err(Usage(BridgeError::Site(robot.clone()).to_string()).into());
    }
    let folder = CredentialFolder(authority.clone());
    if folder.admitted()?.iter().any(|admitted| admitted.site == *robot) {
        bail!("{robot} has a credential: to replace it, first run `tidewire fleet revoke {robot}`");
    }
    let file = args.output.clone().unwrap_or_else(|| format!("{robot}.pem").into());
    if file.exists() {
        bail!("{} exists: remove it, or name another file with -o", file.display());
    }

    let is_first = !folder.office_identity().exists();
    if is_first {
        create_authority(&folder)?;
    }
    let key = KeyPair::from_pem(&read(&folder.authority_key())?)
        .with_context(|| format!("{} is damaged", folder.authority_key().display()))?;
    let issuer = Issuer::new(authority_params(), key);

    let common_name = format!("{robot}.{:016x}", rand::random::<u64>());
    let identity = new_identity(&common_name, ExtendedKeyUsagePurpose::ClientAuth, &issuer)?;
    let authority_certificate = read(&folder.authority_certificate())?;
    write_private(&file, &CredentialFolder::credential(robot, &identity, &authority_certificate))?;
    // The credential becomes valid last, so that a failure leaves none that nobody holds.
    write_private(&folder.valid_folder().join(common_name), "")?;
    if is_first {
        // This turns the office over to credentials.
        let office = new_identity(
            CredentialFolder::OFFICE_NAME,
            ExtendedKeyUsagePurpose::ServerAuth,
            &issuer,
        )?;
        write_private(&folder.office_identity(), &office)?;
    }

    if json {
        return output::json(&json!({ "robot": robot, "file": file, "authority": authority }));
    }
    if is_first {
        output::say(&format!(
            "created the authority in {}: keep a copy of it. From now on, no robot joins without a credential.",
            authority.display()
        ));
    }
    output::say(&format!("wrote {}: move it to {robot}, beside its launch file.", file.display()));
    Ok(())
}

pub fn revoke(Robot { robot, authority }: &Robot, json: bool) -> anyhow::Result<()> {
    let folder = CredentialFolder(authority.clone());
    let mut revoked = folder.admitted()?;
    revoked.retain(|admitted| admitted.site == *robot);
    if revoked.is_empty() {
        bail!("{} has no valid credential of {robot}", authority.display());
    }
    for admitted in revoked {
        let path = folder.valid_folder().join(admitted.common_name);
        fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    sync_dir(&folder.valid_folder())?;
    std::thread::sleep(BRIDGE_DELAY);

    if json {
        return output::json(&json!({ "revoked": robot }));
    }
    output::say(&format!("the credential of {robot} is revoked."));
    // The files of `init fleet` have the bridge's log beside the authority.
    let log = output::shell_word(&authority.with_file_name("bridge").to_string_lossy());
    output::note(&format!(
        "if it will not return, `tidewire bridge forget {robot} {log}` takes it off the fleet's list"
    ));
    Ok(())
}

/// Creates what is missing of the authority. An interrupted attempt may have left its first files.
fn create_authority(folder: &CredentialFolder) -> anyhow::Result<()> {
    let valid = folder.valid_folder();
    make_root(&OsFiles, &valid).with_context(|| format!("cannot make {}", valid.display()))?;
    if folder.authority_certificate().exists() {
        return Ok(());
    }
    let key = KeyPair::generate()?;
    write_private(&folder.authority_key(), &key.serialize_pem())?;
    write_private(&folder.authority_certificate(), &authority_params().self_signed(&key)?.pem())
}

fn named_params(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = rcgen::date_time_ymd(1970, 1, 1);
    params
}

fn authority_params() -> CertificateParams {
    let mut params = named_params(AUTHORITY_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// A new certificate and its key, in PEM. Its purpose keeps a robot from posing as the office.
fn new_identity(
    common_name: &str,
    purpose: ExtendedKeyUsagePurpose,
    issuer: &Issuer<'_, KeyPair>,
) -> anyhow::Result<String> {
    let mut params = named_params(common_name);
    params.extended_key_usages = vec![purpose];
    let key = KeyPair::generate()?;
    Ok([params.signed_by(&key, issuer)?.pem(), key.serialize_pem()].concat())
}

fn read(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Writes a file that only its owner can read. It appears whole, and is on disk on return.
fn write_private(path: &Path, text: &str) -> anyhow::Result<()> {
    // The bridge takes no name with a dot at its start for a site's.
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let draft = path.with_file_name(format!(".{name}.tmp"));
    let write = || {
        let mut file =
            fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(&draft)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, path)?;
        sync_parent(&OsFiles, path)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}
