//! Parses OMG IDL 4.2 and ROS 2's interface files into definitions.
//!
//! IDL passes through these stages:
//!
//! - [`read`] decodes the file, and [`lexer`] makes tokens of it.
//! - [`preprocess`] follows includes and expands macros.
//! - [`grammar`] and its neighbours make [`Definition`]s, with all names resolved. They are one
//!   recursive-descent parser, whose state is in [`cursor`].
//! - [`finish`] checks what needs the whole text: recursion, forward declarations and sizes.
//!
//! All stages add to one list of problems and go on, so that a run reports several errors. [`ros`]
//! reads `.msg`, `.srv` and `.action` files line by line.

mod aggregate;
mod annotate;
mod argument;
mod condition;
mod constant;
mod convert;
pub(crate) mod cursor;
mod default;
mod enumerate;
mod finish;
mod grammar;
mod inline;
mod keylist;
mod lexer;
mod macros;
pub(crate) mod nesting;
mod operator;
mod paste;
mod pragma;
mod preprocess;
mod read;
mod references;
pub(crate) mod ros;
mod scope;
mod source;
mod structs;
mod typespec;
mod unions;

pub(crate) use keylist::merge_keys;
pub(crate) use read::{SourceText, read};
pub(crate) use references::{collect_descriptor, referenced_types, resolve_ros_names};
pub(crate) use unions::first_case_id;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use tidewire_text::Decimal;

use crate::descriptor::{Definition, TypeRef};
use crate::error::IdlError;

/// A constant's value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Constant {
    Int(i128),
    Float(f64),
    Fixed(Decimal),
    Bool(bool),
    Text(String),
    Char(char),
    /// A literal of an enumeration. `enumeration` is empty for a bare word in an annotation, which
    /// only the member's type can resolve.
    Literal {
        enumeration: String,
        name: String,
        value: i32,
    },
}

/// The declaration of a constant.
#[derive(Debug)]
pub(crate) struct NamedConstant {
    pub name: String,
    pub ty: TypeRef,
    pub value: Constant,
}

/// What a text defines.
#[derive(Debug, Default)]
pub(crate) struct ParsedSource {
    /// The definitions by scoped name, such as `plant::Pump`.
    pub types: BTreeMap<String, Definition>,
    /// Types not meant as topics.
    pub nested: BTreeSet<String>,
    /// The types whose IDL says more than a definition keeps, such as a typedef. Other vendors
    /// announce them with another type hash.
    pub inexact: BTreeSet<String>,
    /// Typedefs of named types, and those types.
    pub aliases: BTreeMap<String, String>,
    /// The constants, with scoped names, in the order of the text.
    pub constants: Vec<NamedConstant>,
    /// Documentation of types, and of members as `Type::member`.
    pub docs: BTreeMap<String, String>,
    /// Every file that was read, the main one first.
    pub files: Vec<PathBuf>,
    /// Structs whose keys `#pragma keylist` chose; another file may have them without.
    pub keyed_by_pragma: BTreeSet<String>,
    /// ROS 2 types with a `Header` that has no package: its own package's, else that of `std_msgs`.
    pub bare_headers: BTreeSet<String>,
    /// The ROS 2 types that have no file, but follow from a service or an action.
    pub derived: BTreeSet<String>,
}

/// Where types come from beside the text itself.
pub(crate) struct ParseContext<'a> {
    /// The folders to search for `#include`.
    pub include_dirs: &'a [PathBuf],
    /// Types of texts read before.
    pub known: &'a BTreeMap<String, Definition>,
}

impl ParseContext<'_> {
    /// Whether a ROS 2 type is known by its name on the wire or the one in IDL.
    fn has_ros(&self, wire: &str) -> bool {
        self.known.contains_key(wire)
            || ros::alternative_name(wire).is_some_and(|idl| self.known.contains_key(&idl))
    }
}

/// Parses IDL; relative includes start from `path`.
pub(crate) fn idl(
    path: &Path,
    text: SourceText<'_>,
    context: &ParseContext<'_>,
) -> Result<ParsedSource, IdlError> {
    let mut sources = source::Sources::default();
    let main = sources.add(path.to_owned(), text);
    let mut problems = source::Problems::default();

    let is_known_ros_type = |wire: &str| context.has_ros(wire);
    let tokens = preprocess::run(
        &mut sources,
        main,
        context.include_dirs,
        &is_known_ros_type,
        &mut problems,
    );
    let mut parser = cursor::Parser::new(tokens, context.known, &mut problems);
    parser.specification();
    let parsed = parser.finish();

    problems.into_result(&sources)?;
    Ok(ParsedSource { files: sources.paths(), ..parsed })
}
