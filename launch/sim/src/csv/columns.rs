//! Pairs the columns of a header with the members of an IDL struct.
//!
//! ```
//! use tidewire_sim::csv::columns::{member_name, normal};
//!
//! assert_eq!(normal("Volume Flow RateRMS"), normal("volume_flow_rate_rms"));
//! assert_eq!(member_name("Volume Flow RateRMS"), "volume_flow_rate_rms");
//! assert_eq!(member_name("2nd (°C)"), "c_2nd_c");
//! ```

use std::path::Path;

use tidewire_csv::{Column, Kind};
use tidewire_idl::{Definition, Member, TypeDescriptor, TypeRef, TypeRegistry};

use crate::error::SimError;

pub use tidewire_csv::normal;

/// An IDL member name for a column header.
pub fn member_name(header: &str) -> String {
    let mut name = String::new();
    let mut before = ' ';
    for c in header.chars().flat_map(plain) {
        if c.is_ascii_alphanumeric() {
            let starts_word =
                c.is_ascii_uppercase() && (before.is_ascii_lowercase() || before.is_ascii_digit());
            if starts_word || (!before.is_ascii_alphanumeric() && !name.is_empty()) {
                name.push('_');
            }
            name.push(c.to_ascii_lowercase());
        }
        before = c;
    }
    if !name.starts_with(|c: char| c.is_ascii_lowercase()) {
        name.insert_str(0, "c_");
    }
    name
}

/// Transliterates letters with diacritics, and superscripts: IDL names are ASCII.
fn plain(c: char) -> impl Iterator<Item = char> {
    let text = match c {
        'ä' | 'æ' => "ae",
        'ö' | 'ø' | 'œ' => "oe",
        'ü' => "ue",
        'Ä' | 'Æ' => "Ae",
        'Ö' | 'Ø' | 'Œ' => "Oe",
        'Ü' => "Ue",
        'ß' => "ss",
        'à' | 'á' | 'â' | 'ã' | 'å' | 'ą' => "a",
        'ç' | 'ć' | 'č' => "c",
        'è' | 'é' | 'ê' | 'ë' | 'ę' | 'ě' => "e",
        'ì' | 'í' | 'î' | 'ï' => "i",
        'ł' => "l",
        'ñ' | 'ń' | 'ň' => "n",
        'ò' | 'ó' | 'ô' | 'õ' | 'ő' => "o",
        'ř' => "r",
        'ś' | 'š' => "s",
        'ù' | 'ú' | 'û' | 'ů' | 'ű' => "u",
        'ý' => "y",
        'ź' | 'ż' | 'ž' => "z",
        'µ' | 'μ' => "u",
        '²' => "2",
        '³' => "3",
        _ => "",
    };
    let other = text.is_empty().then_some(c);
    text.chars().chain(other)
}

/// The IDL text of a struct with a key `point` and a double for each column.
pub fn idl(module: &str, name: &str, columns: &[String]) -> String {
    let members = columns.iter().map(|column| ("double", member_name(column)));
    structure(module, name, &members.collect::<Vec<_>>())
}

/// The IDL text of a struct with a member for each column, and where each member takes its value from. The key `point`
/// is the column of this name if there is one.
pub(super) fn declare(module: &str, name: &str, columns: &[&Column]) -> (String, Vec<Origin>) {
    let is_point = |column: &&Column| normal(&column.name) == "point";
    let point = columns.iter().position(is_point);
    let mut origins = vec![point.map_or(Origin::Point, Origin::Column)];
    let mut members: Vec<(&str, String)> = Vec::new();
    for (at, column) in columns.iter().enumerate().filter(|(at, _)| Some(*at) != point) {
        let kind = match column.kind {
            Kind::Number => "double",
            Kind::Flag => "boolean",
            Kind::Text => "string",
        };
        let plain = match member_name(&column.name) {
            // Nothing of the name can be written in IDL.
            name if name == "c_" => format!("column_{}", at + 1),
            name => name,
        };
        let taken = |name: &str| name == "point" || members.iter().any(|(_, other)| other == name);
        let unique = (2..).map(|n| format!("{plain}_{n}"));
        let unique = std::iter::once(plain.clone()).chain(unique).find(|name| !taken(name));
        members.push((kind, unique.unwrap_or(plain)));
        origins.push(Origin::Column(at));
    }
    (structure(module, name, &members), origins)
}

fn structure(module: &str, name: &str, members: &[(&str, String)]) -> String {
    let modules = module.replace("::", " { module ");
    let mut text =
        format!("module {modules} {{\n  @final\n  struct {name} {{\n    @key string<63> point;\n");
    for (kind, member) in members {
        let escape = if is_keyword(member) { "_" } else { "" };
        text.push_str(&format!("    {kind} {escape}{member};\n"));
    }
    text.push_str("  };\n");
    text.push_str(&"};".repeat(module.split("::").count()));
    text.push('\n');
    text
}

/// Whether a member's name must be escaped with an underscore in IDL.
fn is_keyword(member: &str) -> bool {
    let text = format!("struct Row {{ double {member}; }};");
    TypeRegistry::new().add_str("member.idl", &text).is_err()
}

/// Where a member of the type takes its value from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The collection point.
    Point,
    /// The column of this index.
    Column(usize),
}

/// For each member of struct `desc`, in order, its name, type and source.
///
/// # Errors
/// [`SimError::Columns`] names every member without a column and every column without a member.
pub fn pair(
    file: &Path,
    desc: &TypeDescriptor,
    columns: &[String],
) -> Result<Vec<(Member, Origin)>, SimError> {
    let wrong = |what: String| SimError::Columns {
        path: file.to_owned(),
        type_name: desc.name.clone(),
        what,
    };
    let Definition::Struct { members, base: None, .. } = desc.root() else {
        return Err(wrong("a row needs a struct without a base".into()));
    };
    let mut used = vec![false; columns.len()];
    let mut pairs = Vec::new();
    let mut lonely = Vec::new();
    for member in members {
        let is_text = matches!(member.ty, TypeRef::String { .. });
        if !is_text && !matches!(member.ty, TypeRef::Primitive(_)) {
            let what = format!("member `{}` is neither a number nor text", member.name);
            return Err(wrong(what));
        }
        match column(columns, &member.name) {
            // A column is for one member: `level` and `level_m` do not share `Level [m]`.
            Some(index) if !used[index] => {
                used[index] = true;
                pairs.push((member.clone(), Origin::Column(index)));
            }
            None if is_text && member.name == "point" => {
                pairs.push((member.clone(), Origin::Point));
            }
            _ => lonely.push(member.name.clone()),
        }
    }
    let left: Vec<_> =
        columns.iter().zip(&used).filter(|(_, used)| !**used).map(|(c, _)| c.clone()).collect();
    if lonely.is_empty() && left.is_empty() {
        return Ok(pairs);
    }
    let mut what = Vec::new();
    if !lonely.is_empty() {
        what.push(format!("no column for member(s) {}", lonely.join(", ")));
    }
    if !left.is_empty() {
        what.push(format!("no member for column(s) {}", left.join(", ")));
    }
    Err(wrong(format!(
        "{}; names match without case and punctuation; list columns that are not sensor values under `labels`",
        what.join("; ")
    )))
}

/// The column for a member: by its whole name, as IDL would write it, or without its unit.
fn column(columns: &[String], member: &str) -> Option<usize> {
    let member = normal(member);
    let find =
        |name: &dyn Fn(&str) -> String| columns.iter().position(|c| normal(&name(c)) == member);
    find(&|column| column.to_owned()).or_else(|| find(&member_name)).or_else(|| {
        find(&|column| member_name(column.split(['[', '(']).next().unwrap_or_default()))
    })
}
