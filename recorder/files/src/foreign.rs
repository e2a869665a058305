//! Recognises formats that Tidewire does not read, and words the command that converts each.

use std::path::Path;

use crate::file_name::unpacked_name;

const ROS1_BAG_MAGIC: &[u8] = b"#ROSBAG V";
const ULOG_MAGIC: &[u8] = b"ULog\x01\x12\x35";
/// Microsoft's compound files hold both old workbooks and encrypted new ones.
const COMPOUND_FILE_MAGIC: &[u8] = b"\xd0\xcf\x11\xe0";
const TAR_MAGIC_OFFSET: usize = 257;

/// Says what a file that begins with `head` is and how to convert it, if it has such a format.
/// If `head` `was_extracted` from a compressed file or an archive, the user has to unpack it first.
pub fn remedy(head: &[u8], path: &Path, was_extracted: bool) -> Option<String> {
    let plain_path = match unpacked_name(path).file_name() {
        Some(name) if was_extracted => Path::new(name),
        _ => path,
    };
    let file = shell_word(plain_path);
    let convert = if was_extracted { "unpack it, convert it" } else { "convert it" };

    if head.starts_with(ROS1_BAG_MAGIC) {
        return Some(ros1_bag_remedy(plain_path, convert));
    }
    if head.starts_with(ULOG_MAGIC) {
        return Some(format!(
            "this is a ULog of PX4: {convert} with `ulog2csv -o converted {file}` (from `pip \
             install pyulog`), and import those files with `--time timestamp --time-format us`"
        ));
    }
    if is_packet_capture(head) {
        return Some(format!(
            "this is a packet capture: {convert} with `tshark -r {file} -T fields -E header=y -e \
             frame.time_epoch -e frame.len > packets.tsv` (from Wireshark; add an `-e` for each \
             field), and import that file"
        ));
    }
    if head.starts_with(COMPOUND_FILE_MAGIC) {
        return Some(workbook_remedy("an old workbook (.xls), or one with a password", plain_path));
    }
    archive_remedy(head, path)
}

/// Says how to convert a workbook of another format than `.xlsx`.
pub fn workbook_remedy(what: &str, path: &Path) -> String {
    format!(
        "this is {what}: save it as .xlsx, for example with `soffice --headless --convert-to xlsx \
         {}`, or save its sheet as CSV",
        shell_word(path)
    )
}

fn ros1_bag_remedy(path: &Path, convert: &str) -> String {
    // The converter goes by the extension.
    let (renaming, file) = if path.extension().is_some_and(|extension| extension == "bag") {
        ("", shell_word(path))
    } else {
        (" under a name that ends in .bag", shell_word(&path.with_extension("bag")))
    };
    format!(
        "this is a ROS 1 bag: {convert}{renaming} with `rosbags-convert --src {file} --dst \
         converted` (from `pip install rosbags`), and import that folder"
    )
}

fn archive_remedy(head: &[u8], path: &Path) -> Option<String> {
    let (what, command) = match head {
        [b'B', b'Z', b'h', b'1'..=b'9', b'1', b'A', b'Y', ..] => ("bzip2", "bunzip2"),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => ("xz", "unxz"),
        [0x04, 0x22, 0x4d, 0x18, ..] => ("LZ4", "unlz4"),
        [b'7', b'z', 0xbc, 0xaf, 0x27, 0x1c, ..] => ("a 7z archive", "7z x"),
        [b'R', b'a', b'r', b'!', 0x1a, 0x07, ..] => ("a RAR archive", "unrar x"),
        _ if is_tar(head) => ("a tar archive", "tar -xf"),
        _ => return None,
    };
    Some(format!("this is {what}: unpack it first, with `{command} {}`", shell_word(path)))
}

/// Recognises pcap with microseconds, pcap with nanoseconds, and pcapng, each in either byte order.
fn is_packet_capture(head: &[u8]) -> bool {
    matches!(
        head,
        [0xa1, 0xb2, 0xc3, 0xd4, ..]
            | [0xd4, 0xc3, 0xb2, 0xa1, ..]
            | [0xa1, 0xb2, 0x3c, 0x4d, ..]
            | [0x4d, 0x3c, 0xb2, 0xa1, ..]
            | [0x0a, 0x0d, 0x0d, 0x0a, _, _, _, _, 0x1a, 0x2b, 0x3c, 0x4d, ..]
            | [0x0a, 0x0d, 0x0d, 0x0a, _, _, _, _, 0x4d, 0x3c, 0x2b, 0x1a, ..]
    )
}

fn is_tar(head: &[u8]) -> bool {
    let Some((fields, rest)) = head.split_at_checked(TAR_MAGIC_OFFSET) else { return false };
    // A text may have these letters by chance, but not the zeros that pad the header's fields.
    rest.starts_with(b"ustar") && fields.contains(&0)
}

/// Quotes a path, if necessary, so that it is one word of a shell command.
fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_safe = text.chars().all(|c| c.is_alphanumeric() || "/._-+".contains(c));
    if is_safe { text.into_owned() } else { format!("'{}'", text.replace('\'', "'\\''")) }
}
