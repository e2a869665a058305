//! Credentials for DDS Security, made by `deploy/security.sh` as a user makes them. The tests of
//! other crates include this file too.
#![allow(dead_code)]

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use tidewire_qos::Security;

/// A temporary folder with an identity authority, a permissions authority, and a subfolder of
/// credentials for each participant.
pub struct Keys(TempDir);

impl Keys {
    /// Makes the authorities, and credentials for the participants `names`.
    pub fn new(names: &[&str]) -> Self {
        let keys = Self(tempfile::tempdir().unwrap());
        keys.run_script("new", &[]);
        keys.run_script("add", names);
        keys
    }

    fn run_script(&self, verb: &str, names: &[&str]) {
        // The crates that include this file lie at different depths of the repository.
        let ancestors = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        let script =
            ancestors.map(|folder| folder.join("deploy/security.sh")).find(|path| path.exists());
        let script = script.expect("the repository has it");

        let output = Command::new(script).arg(verb).arg(self.0.path()).args(names).output();
        let output = output.expect("a shell");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// The path of a participant's subfolder, or of any other entry.
    pub fn folder(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The credentials of the participant `name`.
    pub fn of(&self, name: &str) -> Security {
        Security::in_folder(self.folder(name))
    }

    /// Replaces `from` in a document, and has all documents signed again.
    pub fn edit(&self, document: &str, from: &str, to: &str) {
        let path = self.0.path().join(document);
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.contains(from), "no {from} in {document}");
        std::fs::write(&path, text.replace(from, to)).unwrap();
        self.run_script("sign", &[]);
    }

    /// Runs `openssl` in the folder.
    pub fn openssl(&self, arguments: &[&str]) {
        let output = Command::new("openssl").args(arguments).current_dir(self.0.path()).output();
        let output = output.expect("openssl");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

/// The `file:` URI by which a security property names `path`.
pub fn file(path: PathBuf) -> String {
    format!("file:{}", path.display())
}
