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
    InterfaceFile, alternative_name, display_name, idl_to_wire_name, included_type,
    is_interface_file, package_dir, packages_dir, wire_name,
};
pub(crate) use package::Packages;

use std::path::Path;

use super::ParsedSource;
use super::read::SourceText;
use super::source::{Problems, Sources, Span};
use crate::descriptor::{Definition, Member, Primitive, TypeRef};
use crate::error::IdlError;
use line::{InterfaceSection, LineParser};

/// The only member that ROS 2 gives a message without fields.
pub(crate) const EMPTY_MESSAGE_MEMBER: &str = "structure_needs_at_least_one_member";

/// The sections of one kind of file, which lines of `---` separate.
struct FileFormat {
    /// What each section's struct adds to the file's name.
    suffixes: &'static [&'static str],
    /// This explains an error about the number of sections.
    rule: &'static str,
}

impl FileFormat {
    fn of(extension: &str) -> Self {
        match extension {
            "srv" => Self {
                suffixes: &["_Request", "_Response"],
                rule: "a service has a request and a response",
            },
            "action" => Self {
                suffixes: &["_Goal", "_Result", "_Feedback"],
                rule: "an action has a goal, a result and feedback",
            },
            _ => Self { suffixes: &[""], rule: "" },
        }
    }
}

/// Parses one file. `interface` gives its types their package and name.
pub(crate) fn parse(
    path: &Path,
    interface: &InterfaceFile,
    text: SourceText<'_>,
) -> Result<ParsedSource, IdlError> {
    let mut sources = Sources::default();
    let file = sources.add(path.to_owned(), text.clone());
    let mut problems = Problems::default();
    let extension = path.extension().unwrap_or_default().to_string_lossy();
    let format = FileFormat::of(&extension);

    let mut parser =
        LineParser { interface, file, text: &text, bare_header: false, problems: &mut problems };
    let sections = parse_sections(&mut parser, &format);
    let bare_header = parser.bare_header;
    problems.into_result(&sources)?;

    let mut parsed = ParsedSource { files: vec![path.to_owned()], ..ParsedSource::default() };
    for (suffix, section) in format.suffixes.iter().zip(sections) {
        add_section(&mut parsed, interface, suffix, section);
    }
    if bare_header {
        parsed.bare_headers = parsed.types.keys().cloned().collect();
    }
    match &*extension {
        "srv" => add_service_event(&mut parsed, interface, ""),
        "action" => add_action_types(&mut parsed, interface),
        _ => {}
    }
    Ok(parsed)
}

fn parse_sections(parser: &mut LineParser<'_>, format: &FileFormat) -> Vec<InterfaceSection> {
    let text = &*parser.text.text;
    let expected_count = format.suffixes.len();
    let mut sections = Vec::new();
    let mut current = InterfaceSection::default();
    for line in text.split('\n') {
        let is_separator = expected_count > 1 && line.trim_end() == "---";
        if !is_separator {
            parser.parse_line(line, &mut current);
        } else if sections.len() + 1 < expected_count {
            sections.push(std::mem::take(&mut current));
        } else {
            let span = parser.span(line);
            parser.problems.add(span, format!("one `---` too many: {}", format.rule), None);
            break;
        }
    }
    sections.push(current);

    if sections.len() < expected_count {
        let end = text.trim_end().len() as u32;
        let span = Span { file: parser.file, start: end, end };
        let help = Some("put a line `---` between its parts".to_owned());
        parser.problems.add(span, format!("`---` missing: {}", format.rule), help);
    }
    sections
}

/// Adds a section's struct, and its constants in a module beside it.
fn add_section(
    parsed: &mut ParsedSource,
    interface: &InterfaceFile,
    suffix: &str,
    section: InterfaceSection,
) {
    let name = interface.wire_name(suffix);
    let module = format!("{}_Constants", name.trim_end_matches('_'));
    for mut constant in section.constants {
        constant.name = format!("{module}::{}", constant.name);
        parsed.constants.push(constant);
    }

    let mut members = section.members;
    if members.is_empty() {
        let ty = TypeRef::Primitive(Primitive::U8);
        members.push(Member::new(0, EMPTY_MESSAGE_MEMBER, ty));
    }
    parsed.types.insert(name, Definition::structure(members));
}

/// Adds a type that is derived from others, and has no file.
fn add_derived(parsed: &mut ParsedSource, name: String, members: Vec<(&str, TypeRef)>) {
    let members = members.into_iter().enumerate();
    let members = members.map(|(id, (name, ty))| Member::new(id, name, ty)).collect();
    parsed.types.insert(name.clone(), Definition::structure(members));
    parsed.derived.insert(name);
}

/// Adds the type that is published about each call of a service where introspection is on.
/// `service` is the suffix of one of an action's services, or else empty.
fn add_service_event(parsed: &mut ParsedSource, interface: &InterfaceFile, service: &str) {
    let at_most_one = |suffix: &str| TypeRef::Sequence {
        element: Box::new(TypeRef::Named(interface.wire_name(&format!("{service}{suffix}")))),
        bound: Some(1),
    };
    let info = TypeRef::Named(wire_name("service_msgs", "msg", "ServiceEventInfo"));
    let members = vec![
        ("info", info),
        ("request", at_most_one("_Request")),
        ("response", at_most_one("_Response")),
    ];
    add_derived(parsed, interface.wire_name(&format!("{service}_Event")), members);
}

/// Adds the two services and the feedback message by which an action is sent.
fn add_action_types(parsed: &mut ParsedSource, interface: &InterfaceFile) {
    let goal_id = || TypeRef::Named(wire_name("unique_identifier_msgs", "msg", "UUID"));
    let section_type = |suffix: &str| TypeRef::Named(interface.wire_name(suffix));
    let time = TypeRef::Named(wire_name("builtin_interfaces", "msg", "Time"));
    let accepted = TypeRef::Primitive(Primitive::Bool);
    let status = TypeRef::Primitive(Primitive::I8);

    for (suffix, members) in [
        ("_SendGoal_Request", vec![("goal_id", goal_id()), ("goal", section_type("_Goal"))]),
        ("_SendGoal_Response", vec![("accepted", accepted), ("stamp", time)]),
        ("_GetResult_Request", vec![("goal_id", goal_id())]),
        ("_GetResult_Response", vec![("status", status), ("result", section_type("_Result"))]),
        ("_FeedbackMessage", vec![("goal_id", goal_id()), ("feedback", section_type("_Feedback"))]),
    ] {
        add_derived(parsed, interface.wire_name(suffix), members);
    }
    add_service_event(parsed, interface, "_SendGoal");
    add_service_event(parsed, interface, "_GetResult");
}
