//! Applies the environment of a sourced ROS 2 installation to a command line with `--ros`.
//!
//! This happens before the line is parsed: `ROS_DOMAIN_ID` is inserted as `--domain`, and the
//! packages on `AMENT_PREFIX_PATH` as `--types`. The variables for discovery and security take
//! effect later, when the process joins the bus.

use std::ffi::OsString;

use tidewire_ros::settings::Settings;

use crate::base::{Usage, ros};

/// The command line with the options that the environment adds. What the user has written, and
/// `TIDEWIRE_DOMAIN`, take precedence.
pub fn with_environment(args: Vec<OsString>) -> Result<Vec<OsString>, Usage> {
    if position_of_ros(&args).is_some() {
        ros::obey();
    }
    let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    insert_options(args, &Settings::of_process(), &variable)
}

/// The words that may be options: those before `--`.
fn options(args: &[OsString]) -> impl Iterator<Item = &OsString> {
    args.iter().take_while(|arg| *arg != "--")
}

fn position_of_ros(args: &[OsString]) -> Option<usize> {
    options(args).position(|arg| arg == "--ros")
}

/// Whether an option is given, as `--name value` or as `--name=value`.
fn has_option(args: &[OsString], name: &str) -> bool {
    options(args).any(|arg| arg.to_string_lossy().split('=').next() == Some(name))
}

/// Inserts the options next to `--ros`, so that they belong to the same subcommand. `variable`
/// looks up an environment variable.
fn insert_options(
    mut args: Vec<OsString>,
    settings: &Settings,
    variable: &dyn Fn(&str) -> Option<OsString>,
) -> Result<Vec<OsString>, Usage> {
    let Some(position) = position_of_ros(&args) else { return Ok(args) };

    let mut inserted = Vec::new();
    if !has_option(&args, "--domain") && variable("TIDEWIRE_DOMAIN").is_none() {
        let domain =
            settings.domain().map_err(|error| Usage(format!("{error}: {}", error.remedy())))?;
        if let Some(domain) = domain {
            inserted.push(OsString::from(format!("--domain={domain}")));
        }
    }
    if !has_option(&args, "--types")
        && let Some(prefixes) = variable("AMENT_PREFIX_PATH")
    {
        for package in ros::packages(&prefixes) {
            let mut option = OsString::from("--types=");
            option.push(package);
            inserted.push(option);
        }
    }

    args.splice(position..position, inserted);
    Ok(args)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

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
            insert_options(args, &settings, &variable).unwrap().join(OsStr::new(" "))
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
