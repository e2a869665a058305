//! ROS 2's own type files: `.msg`, `.srv` and `.action`.
//!
//! A message is one struct, a service has a request and a response, an action a goal, a result and
//! feedback; each is named as ROS 2 names it on the wire. An action is sent as the types that
//! rosidl derives from these three; they are derived here as well.

mod line;
mod literal;
mod name;
mod package;

pub(crate) use literal::{float, value as literal};
pub(crate) use name::{
    InterfaceFile, holder, included, is_ros, on_wire, other, packages, short, wire,
};
pub(crate) use package::Packages;

use std::path::Path;

use super::Parsed;
use super::read::Text;
use super::source::{Problems, Sources, Span};
use crate::descriptor::{Definition, Member, Primitive, TypeRef};
use crate::error::{Diagnostics, IdlError};

/// Parses one file, which belongs to `place`.
pub(crate) fn parse(
    path: &Path,
    place: &InterfaceFile,
    text: Text<'_>,
) -> Result<Parsed, IdlError> {
    let mut sources = Sources::default();
    let file = sources.add(path.to_owned(), text.clone());
    let mut problems = Problems::default();
    let end = path.extension().map(|end| end.to_string_lossy().into_owned()).unwrap_or_default();
    let (what, parts): (&str, &[&str]) = match &*end {
        "srv" => ("a service has a request and a response", &["_Request", "_Response"]),
        "action" => {
            ("an action has a goal, a result and feedback", &["_Goal", "_Result", "_Feedback"])
        }
        _ => ("", &[""]),
    };
    let mut parsed = Parsed { files: vec![path.to_owned()], ..Parsed::default() };
    let mut reader =
        line::Reader { place, file, text: &text, bare_header: false, problems: &mut problems };
    let mut part = line::Part::default();
    let mut done = 0;
    for line in text.text.split('\n') {
        if parts.len() > 1 && line.trim_end() == "---" {
            if done + 1 == parts.len() {
                let span = reader.span(line);
                reader.problems.add(span, format!("one `---` too many: {what}"), None);
                break;
            }
            add(&mut parsed, place, parts[done], std::mem::take(&mut part));
            done += 1;
        } else {
            reader.line(line, &mut part);
        }
    }
    add(&mut parsed, place, parts[done], part);
    let bare_header = reader.bare_header;
    if done + 1 < parts.len() {
        let end = text.text.trim_end().len() as u32;
        let help = Some("put a line `---` between its parts".to_owned());
        problems.add(Span { file, start: end, end }, format!("`---` missing: {what}"), help);
    }
    let diagnostics = problems.render(&sources);
    if !diagnostics.is_empty() {
        return Err(IdlError::Source(Diagnostics(diagnostics)));
    }
    if bare_header {
        parsed.bare_headers = parsed.types.keys().cloned().collect();
    }
    match &*end {
        "srv" => event(&mut parsed, place, ""),
        "action" => action(&mut parsed, place),
        _ => {}
    }
    Ok(parsed)
}

fn add(parsed: &mut Parsed, place: &InterfaceFile, suffix: &str, part: line::Part) {
    let name = place.wire(suffix);
    let constants = format!("{}_Constants", name.trim_end_matches('_'));
    for (name, ty, value) in part.constants {
        parsed.constants.push((format!("{constants}::{name}"), ty, value));
    }
    let mut members = part.members;
    if members.is_empty() {
        // What ROS generates for an empty message.
        let ty = TypeRef::Primitive(Primitive::U8);
        members.push(Member::new(0, "structure_needs_at_least_one_member", ty));
    }
    parsed.types.insert(name, Definition::structure(members));
}

/// Adds a type that is derived from others, and has no file.
fn derive(parsed: &mut Parsed, name: String, members: Vec<(&str, TypeRef)>) {
    let members = members.into_iter().enumerate();
    let members = members.map(|(id, (name, ty))| Member::new(id, name, ty)).collect();
    parsed.types.insert(name.clone(), Definition::structure(members));
    parsed.derived.insert(name);
}

/// What is published about each call of a service where introspection is on.
fn event(parsed: &mut Parsed, place: &InterfaceFile, service: &str) {
    let part = |suffix: &str| TypeRef::Sequence {
        element: Box::new(TypeRef::Named(place.wire(&format!("{service}{suffix}")))),
        bound: Some(1),
    };
    let info = TypeRef::Named(wire("service_msgs", "msg", "ServiceEventInfo"));
    let members =
        vec![("info", info), ("request", part("_Request")), ("response", part("_Response"))];
    derive(parsed, place.wire(&format!("{service}_Event")), members);
}

fn action(parsed: &mut Parsed, place: &InterfaceFile) {
    let id = || TypeRef::Named(wire("unique_identifier_msgs", "msg", "UUID"));
    let own = |suffix: &str| TypeRef::Named(place.wire(suffix));
    let time = TypeRef::Named(wire("builtin_interfaces", "msg", "Time"));
    let (accepted, status) =
        (TypeRef::Primitive(Primitive::Bool), TypeRef::Primitive(Primitive::I8));
    for (suffix, members) in [
        ("_SendGoal_Request", vec![("goal_id", id()), ("goal", own("_Goal"))]),
        ("_SendGoal_Response", vec![("accepted", accepted), ("stamp", time)]),
        ("_GetResult_Request", vec![("goal_id", id())]),
        ("_GetResult_Response", vec![("status", status), ("result", own("_Result"))]),
        ("_FeedbackMessage", vec![("goal_id", id()), ("feedback", own("_Feedback"))]),
    ] {
        derive(parsed, place.wire(suffix), members);
    }
    event(parsed, place, "_SendGoal");
    event(parsed, place, "_GetResult");
}
