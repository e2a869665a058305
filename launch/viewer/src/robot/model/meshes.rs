//! Reads the mesh files that a URDF names.
//!
//! Anyone on the bus can publish a URDF, and what is read here goes into files and to browsers. So
//! only meshes in installed ROS 2 packages are read, and nothing is fetched from the network.

use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use rerun::MediaType;

/// The meshes of one description may have this size together. It could name one file many times.
const MAX_MIB: usize = 256;

/// The formats that Rerun's viewer loads, by their extension.
const FORMATS: [(&str, &str); 5] = [
    ("stl", MediaType::STL),
    ("obj", MediaType::OBJ),
    ("dae", MediaType::DAE),
    ("glb", MediaType::GLB),
    ("gltf", MediaType::GLTF),
];

#[derive(Debug, thiserror::Error)]
pub(super) enum MeshError {
    #[error("{0:?} is not in a package; name meshes as package://PACKAGE/FILE")]
    OutsidePackages(String),
    #[error("the package {0:?} is not in AMENT_PREFIX_PATH; source the workspace that has it")]
    UnknownPackage(String),
    #[error("{0:?} is not an STL, OBJ, COLLADA or glTF file")]
    UnknownFormat(PathBuf),
    #[error("cannot read {path:?}: {source}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("with {0:?}, the meshes are larger than {MAX_MIB} MiB; simplify them")]
    TooLarge(PathBuf),
}

pub(super) struct Mesh {
    pub bytes: Vec<u8>,
    pub media_type: &'static str,
}

/// Reads the meshes of one description.
pub(super) struct MeshReader {
    /// The sourced installations, overlays first.
    prefixes: Vec<PathBuf>,
    bytes_read: usize,
}

impl MeshReader {
    pub fn of_environment() -> Self {
        let variable = std::env::var_os("AMENT_PREFIX_PATH").unwrap_or_default();
        let prefixes =
            std::env::split_paths(&variable).filter(|prefix| !prefix.as_os_str().is_empty());
        Self { prefixes: prefixes.collect(), bytes_read: 0 }
    }

    pub fn bytes_read(&self) -> usize {
        self.bytes_read
    }

    pub fn read(&mut self, url: &str) -> Result<Mesh, MeshError> {
        let path = self.resolve(url)?;
        let Some(media_type) = media_type(&path) else {
            return Err(MeshError::UnknownFormat(path));
        };

        let unreadable = |source| MeshError::Read { path: path.clone(), source };
        let metadata = path.metadata().map_err(unreadable)?;
        if !metadata.is_file() {
            return Err(MeshError::UnknownFormat(path));
        }
        if self.bytes_read as u64 + metadata.len() > (MAX_MIB as u64) << 20 {
            return Err(MeshError::TooLarge(path));
        }

        let bytes = std::fs::read(&path).map_err(unreadable)?;
        self.bytes_read += bytes.len();
        Ok(Mesh { bytes, media_type })
    }

    /// Symbolic links in a package are followed, since `colcon build --symlink-install` makes them.
    fn resolve(&self, url: &str) -> Result<PathBuf, MeshError> {
        let outside = || MeshError::OutsidePackages(url.to_owned());
        let decoded = percent_decode_str(url).decode_utf8_lossy();
        let (package, file) = package_and_file(&decoded).ok_or_else(outside)?;
        let file = below_folder(file).ok_or_else(outside)?;
        Ok(self.share_folder(package)?.join(file))
    }

    /// As in the ament index, a package is in the first prefix that has its marker file.
    fn share_folder(&self, package: &str) -> Result<PathBuf, MeshError> {
        let marker = Path::new("share/ament_index/resource_index/packages").join(package);
        let prefix = self.prefixes.iter().find(|prefix| prefix.join(&marker).is_file());
        let prefix = prefix.ok_or_else(|| MeshError::UnknownPackage(package.to_owned()))?;
        Ok(prefix.join("share").join(package))
    }
}

/// xacro expands `file://$(find PACKAGE)/FILE` to a path on the robot that ends in
/// `/share/PACKAGE/FILE`. That names a file of a package too, wherever it is installed here.
fn package_and_file(url: &str) -> Option<(&str, &str)> {
    let in_share = match url.split_once("://")? {
        ("package", rest) => rest,
        ("file", path) => path.rsplit_once("/share/")?.1,
        _ => return None,
    };
    in_share.split_once('/')
}

/// Resolves `..` without the file system. Returns `None` if the path leaves its folder.
fn below_folder(path: &str) -> Option<PathBuf> {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop()?;
            }
            name => parts.push(name),
        }
    }
    Some(parts.into_iter().collect())
}

fn media_type(path: &Path) -> Option<&'static str> {
    let extension = path.extension()?;
    let (_, media_type) =
        FORMATS.iter().find(|(known, _)| extension.eq_ignore_ascii_case(known))?;
    Some(media_type)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Installs the package `arm` in an overlay and an underlay. Each file contains its own path.
    fn installed(root: &Path) -> MeshReader {
        for file in [
            "other/share/arm/meshes/hand.STL",
            "over/share/ament_index/resource_index/packages/arm",
            "over/share/arm/meshes/hand.STL",
            "over/share/arm/meshes/left hand.dae",
            "over/share/arm/keys.yaml",
            "over/share/private.stl",
            "under/share/ament_index/resource_index/packages/arm",
            "under/share/arm/meshes/hand.STL",
            "source/wrist.obj",
        ] {
            let path = root.join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, file).unwrap();
        }
        let link = root.join("over/share/arm/meshes/wrist.obj");
        std::os::unix::fs::symlink(root.join("source/wrist.obj"), link).unwrap();
        let prefixes = ["other", "over", "under"].map(|prefix| root.join(prefix));
        MeshReader { prefixes: prefixes.into(), bytes_read: 0 }
    }

    #[test]
    fn a_mesh_comes_from_the_first_prefix_that_has_its_package() {
        let root = tempfile::tempdir().unwrap();
        let mut meshes = installed(root.path());
        for (url, file) in [
            ("package://arm/meshes/hand.STL", "over/share/arm/meshes/hand.STL"),
            ("package://arm/urdf/..//meshes/hand.STL", "over/share/arm/meshes/hand.STL"),
            ("file:///robot/ws/share/arm/meshes/hand.STL", "over/share/arm/meshes/hand.STL"),
            ("package://arm/meshes/left%20hand.dae", "over/share/arm/meshes/left hand.dae"),
            ("package://arm/meshes/wrist.obj", "source/wrist.obj"),
        ] {
            assert_eq!(meshes.read(url).unwrap().bytes, file.as_bytes(), "{url}");
        }
    }

    #[test]
    fn nothing_but_meshes_of_packages_is_read() {
        let root = tempfile::tempdir().unwrap();
        let mut meshes = installed(root.path());
        let absolute = root.path().join("source/wrist.obj").display().to_string();
        for url in [
            "package://arm/../private.stl",
            "package://arm/%2e%2e/private.stl",
            "package://./private.stl",
            "package:///private.stl",
            "package://../source/wrist.obj",
            "package://arm/keys.yaml",
            "other://arm/meshes/hand.STL",
            &format!("package://arm/{absolute}"),
            &format!("file://{absolute}"),
            &absolute,
        ] {
            assert!(meshes.read(url).is_err(), "{url}");
        }
        meshes.bytes_read = MAX_MIB << 20;
        let too_much = meshes.read("package://arm/meshes/hand.STL");
        assert!(matches!(too_much, Err(MeshError::TooLarge(_))));
    }
}
