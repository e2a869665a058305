//! Expands the names and wildcard patterns of `tidewire export --topic` into names of the
//! recording.

use tidewire_qos::names::{self, ROS_GRAPH};
use tidewire_text::pattern::has_wildcard;

/// The names that were asked for, each once. A name that is not `known` is kept, so that the export
/// can explain what is wrong with it.
pub fn expand(asked: &[String], known: &[&str]) -> anyhow::Result<Vec<String>> {
    let mut chosen: Vec<String> = Vec::new();
    for pattern in asked {
        for name in resolve(pattern, known)? {
            if !chosen.iter().any(|earlier| earlier == name) {
                chosen.push(name.to_owned());
            }
        }
    }
    Ok(chosen)
}

fn resolve<'a>(pattern: &'a str, known: &[&'a str]) -> anyhow::Result<Vec<&'a str>> {
    // A topic may have a wildcard in its name.
    if let Some(name) = names::find(known.iter().copied(), pattern) {
        return Ok(vec![name]);
    }
    if !has_wildcard(pattern) {
        return Ok(vec![pattern]);
    }
    let mut found = known.to_vec();
    // As without --topic, the discovery data of ROS 2 is exported only by its name.
    found.retain(|name| *name != ROS_GRAPH && names::matches(pattern, name));
    let choices = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    anyhow::ensure!(!found.is_empty(), "--topic {pattern} matches nothing; there are: {choices}");
    Ok(found)
}
