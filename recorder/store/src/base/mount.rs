//! Detects remote file systems.
//!
//! LMDB, which writes the index, requires a local file system (`lmdb.h`, "Restrictions"): it reads
//! through a memory map what it wrote with plain writes, and not every remote file system keeps the
//! two coherent. Readers of a recording use no memory map.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Remote file systems of the kernel, as the list of mounts names them.
const KERNEL_TYPES: [&str; 20] = [
    "9p", "acfs", "afs", "beegfs", "ceph", "cifs", "coda", "gfs2", "gpfs", "lustre", "ncpfs",
    "nfs", "nfs4", "ocfs2", "orangefs", "prl_fs", "smb3", "smbfs", "vboxsf", "vmhgfs",
];

/// Remote FUSE file systems, which the list of mounts prefixes with `fuse.`.
const FUSE_TYPES: [&str; 20] = [
    "blobfuse",
    "blobfuse2",
    "ceph",
    "ceph-fuse",
    "curlftpfs",
    "cvmfs2",
    "davfs",
    "gcsfuse",
    "glusterfs",
    "goofys",
    "grpcfuse",
    "juicefs",
    "mfs",
    "mount-s3",
    "rclone",
    "s3fs",
    "smbnetfs",
    "sshfs",
    "vmhgfs-fuse",
    "weed",
];

/// The type of the remote file system that holds an existing folder, such as `nfs4`. `None` if it
/// is local or unknown.
///
/// ```
/// assert_eq!(tidewire_store::mount::remote("/proc".as_ref()), None);
/// ```
pub fn remote(dir: &Path) -> Option<String> {
    let device = fs::metadata(dir).ok()?.dev();
    let mounts = fs::read_to_string("/proc/self/mountinfo").ok()?;
    let fs_type = file_system_type(&mounts, rustix::fs::major(device), rustix::fs::minor(device))?;

    let is_remote = match fs_type.strip_prefix("fuse.") {
        Some(program) => FUSE_TYPES.contains(&program),
        None => KERNEL_TYPES.contains(&fs_type),
    };
    is_remote.then(|| fs_type.to_owned())
}

/// Looks up a device in the list of mounts. A line of it reads
/// `36 35 0:52 / /mnt rw - nfs4 host:/x rw` (proc(5)): the third field is the device, and the type
/// follows the dash.
fn file_system_type(mounts: &str, major: u32, minor: u32) -> Option<&str> {
    let device = format!("{major}:{minor}");
    let mount = mounts.lines().find(|line| line.split(' ').nth(2) == Some(&device))?;
    let (_, after_dash) = mount.split_once(" - ")?;
    after_dash.split(' ').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mount_of_a_device_gives_its_type() {
        let mounts = "22 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw\n\
            36 22 0:52 / /mnt/a\\040b rw,nosuid - nfs4 store:/plant rw,vers=4.2\n\
            37 22 0:53 / /home/x/far rw shared:9 master:2 - fuse.sshfs x@far: rw\n";
        assert_eq!(file_system_type(mounts, 254, 0), Some("ext4"));
        assert_eq!(file_system_type(mounts, 0, 52), Some("nfs4"));
        assert_eq!(file_system_type(mounts, 0, 53), Some("fuse.sshfs"));
        assert_eq!(file_system_type(mounts, 0, 5), None);
        assert_eq!(file_system_type("nonsense", 0, 5), None);
    }
}
