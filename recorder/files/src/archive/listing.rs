//! The members of a ZIP archive, and which of them belong to ROS 2 bags.
//!
//! A bag is a folder with a `metadata.yaml` and files of messages. Its files are imported one by
//! one, but all under the name of the folder.

use std::collections::HashSet;

use super::zip::ZipMember;
use crate::file_name;

pub struct ArchiveListing<'a> {
    members: &'a [ZipMember],
    folders_with_messages: HashSet<&'a str>,
}

impl<'a> ArchiveListing<'a> {
    /// The `members` must be sorted by name.
    pub fn new(members: &'a [ZipMember]) -> Self {
        let mut folders_with_messages = HashSet::new();
        for member in members.iter().filter(|member| is_message_file(&member.name)) {
            let (folder, _) = split_folder(&member.name);
            folders_with_messages.insert(folder);
        }
        Self { members, folders_with_messages }
    }

    pub fn find(&self, name: &str) -> Option<&ZipMember> {
        let index = self.members.binary_search_by(|member| member.name.as_str().cmp(name)).ok()?;
        Some(&self.members[index])
    }

    pub fn is_bag_metadata(&self, member: &ZipMember) -> bool {
        let (folder, base_name) = split_folder(&member.name);
        base_name == "metadata.yaml" && self.is_bag(folder)
    }

    /// The default name for the table or collection point of a member. A bag at the top of the
    /// archive has no folder, and so takes the `archive_stem`.
    pub fn stem(&self, member: &ZipMember, archive_stem: &str) -> String {
        let (folder, base_name) = split_folder(&member.name);
        if !self.is_bag(folder) || !is_message_file(base_name) {
            return file_name::stem(base_name.as_ref());
        }
        let (_, bag_name) = split_folder(folder.trim_end_matches('/'));
        if bag_name.is_empty() { archive_stem.to_owned() } else { bag_name.to_owned() }
    }

    fn is_bag(&self, folder: &str) -> bool {
        self.folders_with_messages.contains(folder)
            && self.find(&format!("{folder}metadata.yaml")).is_some()
    }
}

fn is_message_file(name: &str) -> bool {
    matches!(&*file_name::extension(name.as_ref()), "mcap" | "db3")
}

/// Splits `a/b/c` into `a/b/` and `c`.
fn split_folder(name: &str) -> (&str, &str) {
    name.split_at(name.rfind('/').map_or(0, |slash| slash + 1))
}
