//! With `--ros`, the variables of a sourced ROS 2 installation stand for `--domain` and `--types`, and the process obeys the others.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use tidewire_ros::settings::Settings;

use crate::base::{Usage, ros};

/// The command line with the options that the environment adds. What the user has written, and `TIDEWIRE_DOMAIN`, go first.
pub fn with_environment(args: Vec<OsString>) -> Result<Vec<OsString>, Usage> {
    if position_of_ros(&args).is_some() {
        ros::obey();
    }
    let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    added(args, &Settings::of_process(), &variable)
}

fn position_of_ros(args: &[OsString]) -> Option<usize> {
    args.iter().take_while(|arg| *arg != "--").position(|arg| arg == "--ros")
}

fn added(
    mut args: Vec<OsString>,
    settings: &Settings,
    variable: &dyn Fn(&str) -> Option<OsString>,
) -> Result<Vec<OsString>, Usage> {
    let options = || args.iter().take_while(|arg| *arg != "--");
    let Some(at) = position_of_ros(&args) else { return Ok(args) };
    let has =
        |name: &str| options().any(|arg| arg.to_string_lossy().split('=').next() == Some(name));
    let option = |name: &str, value: &OsStr| [OsStr::new(name), value].join(OsStr::new("="));
    let mut more = Vec::new();
    if !has("--domain") && variable("TIDEWIRE_DOMAIN").is_none() {
        let domain =
            settings.domain().map_err(|error| Usage(format!("{error}: {}", error.remedy())))?;
        more.extend(domain.map(|domain| OsString::from(format!("--domain={domain}"))));
    }
    if let Some(prefixes) = variable("AMENT_PREFIX_PATH").filter(|_| !has("--types")) {
        more.extend(packages(&prefixes).iter().map(|dir| option("--types", dir.as_os_str())));
    }
    args.splice(at..at, more);
    Ok(args)
}

/// The folders of the packages with messages. Of two with the same name the first wins, as an overlay does.
fn packages(prefixes: &OsStr) -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> = Vec::new();
    for prefix in std::env::split_paths(prefixes) {
        let entries = std::fs::read_dir(prefix.join("share")).into_iter().flatten().flatten();
        let mut own: Vec<PathBuf> =
            entries.map(|entry| entry.path()).filter(|it| has_types(it)).collect();
        own.retain(|dir| all.iter().all(|known| known.file_name() != dir.file_name()));
        own.sort();
        all.extend(own);
    }
    all
}

fn has_types(package: &Path) -> bool {
    ["msg", "srv", "action"].iter().any(|kind| package.join(kind).is_dir())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_counts_with_ros_and_after_options() {
        let root = tempfile::tempdir().unwrap();
        for dir in
            ["over/share/a/msg", "under/share/a/msg", "under/share/b/srv", "under/share/c/cmake"]
        {
            std::fs::create_dir_all(root.path().join(dir)).unwrap();
        }
        let root = root.path().display();
        let variable = |name: &str| match name {
            "AMENT_PREFIX_PATH" => Some(format!("{root}/over:{root}/none:{root}/under").into()),
            _ => None,
        };
        let settings = Settings::default().with([("ROS_DOMAIN_ID", "7")]);
        let line = |text: &str| {
            let args = text.split(' ').map(Into::into).collect();
            added(args, &settings, &variable).unwrap().join(OsStr::new(" "))
        };
        assert_eq!(
            line("record --ros"),
            *format!(
                "record --domain=7 --types={root}/over/share/a --types={root}/under/share/b --ros"
            )
        );
        for same in ["record", "record --ros --domain=1 --types x", "record -- --ros"] {
            assert_eq!(line(same), same);
        }
    }
}
