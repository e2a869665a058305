//! Relates the columns of a CSV file to the members of the IDL struct that its rows are sent as.
//!
//! If the user names a type, [`pair`] finds the column of each member. Otherwise a type is declared
//! from the header. Names are compared in their [`normal`] form, without case and punctuation. The
//! member `point` needs no column: it can hold the collection point, the name of the data's source.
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

/// An IDL name must start with a letter, so any other name gets this prefix.
const NAME_PREFIX: &str = "c_";

/// Converts a column's header to a member name in snake case.
pub fn member_name(header: &str) -> String {
    let mut name = String::new();
    let mut previous = ' ';
    for c in header.chars().flat_map(transliterate) {
        if c.is_ascii_alphanumeric() {
            let is_camel_hump = c.is_ascii_uppercase()
                && (previous.is_ascii_lowercase() || previous.is_ascii_digit());
            let follows_separator = !previous.is_ascii_alphanumeric() && !name.is_empty();
            if is_camel_hump || follows_separator {
                name.push('_');
            }
            name.push(c.to_ascii_lowercase());
        }
        previous = c;
    }
    if !name.starts_with(|c: char| c.is_ascii_lowercase()) {
        name.insert_str(0, NAME_PREFIX);
    }
    name
}

/// Transliterates letters with diacritics, and superscripts: IDL names are ASCII.
fn transliterate(c: char) -> impl Iterator<Item = char> {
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
    let unchanged = text.is_empty().then_some(c);
    text.chars().chain(unchanged)
}

/// The IDL text of a struct with a key `point` and a double for each column.
pub fn idl(module: &str, name: &str, columns: &[String]) -> String {
    let members =
        columns.iter().map(|column| NewMember { idl_type: "double", name: member_name(column) });
    struct_idl(module, name, &members.collect::<Vec<_>>())
}

struct NewMember {
    idl_type: &'static str,
    name: String,
}

/// Returns the IDL text of a struct for these columns, and the origin of each member's value.
/// The first member is the key `point`. It is the column of that name, if there is one.
pub(super) fn declare(module: &str, name: &str, columns: &[&Column]) -> (String, Vec<Origin>) {
    let point_column = columns.iter().position(|column| normal(&column.name) == "point");
    let mut origins = vec![point_column.map_or(Origin::Point, Origin::Column)];

    let mut members = Vec::new();
    for (index, column) in columns.iter().enumerate() {
        if Some(index) == point_column {
            continue;
        }
        let idl_type = match column.kind {
            Kind::Number => "double",
            Kind::Flag => "boolean",
            Kind::Text => "string",
        };
        members
            .push(NewMember { idl_type, name: unique_member_name(&column.name, index, &members) });
        origins.push(Origin::Column(index));
    }
    (struct_idl(module, name, &members), origins)
}

/// Names the member for the column at `index`. A name that is taken gets `_2`, `_3` and so on.
fn unique_member_name(header: &str, index: usize, earlier: &[NewMember]) -> String {
    let mut base = member_name(header);
    if base == NAME_PREFIX {
        // Nothing of the header can be written in IDL.
        base = format!("column_{}", index + 1);
    }

    let mut name = base.clone();
    let mut suffix = 2;
    while name == "point" || earlier.iter().any(|member| member.name == name) {
        name = format!("{base}_{suffix}");
        suffix += 1;
    }
    name
}

/// Writes a struct with the key `point` and `members`. `module` may be nested, as in `a::b`.
fn struct_idl(module: &str, name: &str, members: &[NewMember]) -> String {
    let modules = module.replace("::", " { module ");
    let mut text =
        format!("module {modules} {{\n  @final\n  struct {name} {{\n    @key string<63> point;\n");
    for NewMember { idl_type, name } in members {
        let escape = if is_keyword(name) { "_" } else { "" };
        text.push_str(&format!("    {idl_type} {escape}{name};\n"));
    }
    text.push_str("  };\n");
    text.push_str(&"};".repeat(module.split("::").count()));
    text.push('\n');
    text
}

/// Asks the IDL parser whether a name is reserved, and so must be escaped with an underscore.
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

/// Returns the members of the struct `desc` in order, each with the origin of its value.
///
/// # Errors
/// [`SimError::Columns`] names every member without a column and every column without a member.
pub fn pair(
    file: &Path,
    desc: &TypeDescriptor,
    columns: &[String],
) -> Result<Vec<(Member, Origin)>, SimError> {
    let mismatch = |what: String| SimError::Columns {
        path: file.to_owned(),
        type_name: desc.name.clone(),
        what,
    };
    let Definition::Struct { members, base: None, .. } = desc.root() else {
        return Err(mismatch("a row needs a struct without a base".into()));
    };

    let mut used = vec![false; columns.len()];
    let mut pairs = Vec::new();
    let mut unpaired_members = Vec::new();
    for member in members {
        let is_text = matches!(member.ty, TypeRef::String { .. });
        if !is_text && !matches!(member.ty, TypeRef::Primitive(_)) {
            let what = format!("member `{}` is neither a number nor text", member.name);
            return Err(mismatch(what));
        }
        match find_column(columns, &member.name) {
            // A column is for one member: `level` and `level_m` do not share `Level [m]`.
            Some(index) if !used[index] => {
                used[index] = true;
                pairs.push((member.clone(), Origin::Column(index)));
            }
            None if is_text && member.name == "point" => {
                pairs.push((member.clone(), Origin::Point));
            }
            _ => unpaired_members.push(member.name.clone()),
        }
    }

    let unused_columns: Vec<&str> = (0..columns.len())
        .filter(|&index| !used[index])
        .map(|index| columns[index].as_str())
        .collect();
    if unpaired_members.is_empty() && unused_columns.is_empty() {
        return Ok(pairs);
    }
    Err(mismatch(describe_unpaired(&unpaired_members, &unused_columns)))
}

fn describe_unpaired(members: &[String], columns: &[&str]) -> String {
    let mut parts = Vec::new();
    if !members.is_empty() {
        parts.push(format!("no column for member(s) {}", members.join(", ")));
    }
    if !columns.is_empty() {
        parts.push(format!("no member for column(s) {}", columns.join(", ")));
    }
    format!(
        "{}; names match without case and punctuation; \
         list columns that are not sensor values under `labels`",
        parts.join("; ")
    )
}

/// Finds the column of a member: by its whole header, else as IDL would write it, else without its
/// unit.
fn find_column(headers: &[String], member: &str) -> Option<usize> {
    let member = normal(member);
    let spellings: [fn(&str) -> String; 3] = [str::to_owned, member_name, member_name_without_unit];
    spellings
        .iter()
        .find_map(|spell| headers.iter().position(|header| normal(&spell(header)) == member))
}

fn member_name_without_unit(header: &str) -> String {
    member_name(header.split(['[', '(']).next().unwrap_or_default())
}

/// Returns the indices of the columns that `labels` names, and those of all other columns.
pub(super) fn split_labels(columns: &[Column], labels: &[String]) -> (Vec<usize>, Vec<usize>) {
    (0..columns.len()).partition(|&index| {
        let name = normal(&columns[index].name);
        labels.iter().any(|label| normal(label) == name)
    })
}
