//! Declares and looks up names for the IDL parser.
//!
//! The symbol table is flat: its keys are *scoped names* such as `plant::Pump`. A name is looked up
//! in the current scope and then in each enclosing one, first among this text's symbols and then
//! among the *known* types of earlier texts.

use super::Constant;
use super::cursor::{ParseResult, Parser};
use super::lexer::TokenKind;
use super::ros;
use super::source::Span;
use crate::descriptor::{Definition, TypeRef};

/// The names that are suggested for a misspelt type, beside the declared ones.
const BUILT_IN_TYPES: &[&str] = &[
    "boolean", "char", "wchar", "octet", "short", "long", "float", "double", "string", "wstring",
    "sequence", "unsigned", "int8", "int16", "int32", "int64", "uint8", "uint16", "uint32",
    "uint64",
];

/// What a scoped name stands for.
#[derive(Clone, Debug)]
pub(crate) enum Symbol {
    Module,
    /// A struct, union, enum or bitmask.
    Type,
    /// Forward-declared, not yet defined.
    Forward(Span),
    Typedef(TypeRef),
    Constant(Constant),
}

impl Parser<'_> {
    /// The scoped name of something defined here.
    pub fn qualify(&self, name: &str) -> String {
        match self.scope.as_slice() {
            [] => name.to_owned(),
            scope => format!("{}::{name}", scope.join("::")),
        }
    }

    /// Defines a name in the current scope, and returns its scoped name. An earlier declaration may
    /// only be repeated or completed, not replaced.
    pub fn define(&mut self, name: &str, span: Span, symbol: Symbol) -> ParseResult<String> {
        let full_name = self.qualify(name);
        let is_compatible = match (self.symbols.get(&full_name), &symbol) {
            (None, _) => true,
            (Some(Symbol::Module), Symbol::Module) => true,
            (Some(Symbol::Forward(_)), Symbol::Type | Symbol::Forward(_)) => true,
            (Some(Symbol::Type), Symbol::Forward(_)) => return Ok(full_name),
            // `typedef struct Tag { … } Tag;`
            (Some(Symbol::Type | Symbol::Forward(_)), Symbol::Typedef(TypeRef::Named(target)))
                if *target == full_name =>
            {
                return Ok(full_name);
            }
            // Enumerations may share a literal's name. The type that is expected then chooses among
            // them.
            (
                Some(Symbol::Constant(Constant::Literal { enumeration, .. })),
                Symbol::Constant(Constant::Literal { enumeration: other, name: literal, .. }),
            ) if enumeration != other && literal == name => return Ok(full_name),
            // rosidl repeats the typedefs of arrays in every file that needs them.
            (Some(Symbol::Typedef(known)), Symbol::Typedef(new)) => known == new,
            (Some(Symbol::Constant(known)), Symbol::Constant(new)) => known == new,
            _ => false,
        };
        if !is_compatible {
            let help = match self.definition_spans.get(&full_name) {
                Some(_) => "rename one of them; the first definition is above, or in an include",
                None => "rename one of them",
            };
            return self.fail(span, format!("`{full_name}` is already defined"), Some(help.into()));
        }

        self.definition_spans.insert(full_name.clone(), span);
        self.symbols.insert(full_name.clone(), symbol);
        Ok(full_name)
    }

    /// `a::b::C` or `::a::b::C` as written, with its span.
    pub fn scoped_name(&mut self, what: &str) -> ParseResult<(String, Span)> {
        let start = self.span();
        let mut name = String::new();
        if self.eat("::") {
            name.push_str("::");
        }
        loop {
            let (part, span) = self.identifier(what)?;
            name.push_str(&part);
            if !self.is_punct("::") || !matches!(self.peek_at(1), TokenKind::Ident(_)) {
                return Ok((name, start.to(span)));
            }
            self.advance();
            name.push_str("::");
        }
    }

    /// Looks a name up from the innermost scope outwards. Returns its scoped name and its meaning.
    pub fn lookup(&self, name: &str) -> Option<(String, Symbol)> {
        if let Some(absolute) = name.strip_prefix("::") {
            return self.lookup_scoped(absolute);
        }
        (0..=self.scope.len()).rev().find_map(|depth| match &self.scope[..depth] {
            [] => self.lookup_scoped(name),
            scope => self.lookup_scoped(&format!("{}::{name}", scope.join("::"))),
        })
    }

    fn lookup_scoped(&self, full_name: &str) -> Option<(String, Symbol)> {
        if let Some(symbol) = self.symbols.get(full_name) {
            return Some((full_name.to_owned(), symbol.clone()));
        }
        if self.known.contains_key(full_name) {
            return Some((full_name.to_owned(), Symbol::Type));
        }

        // ROS 2 types from their own files, and shipped ones, are known by their names on the wire.
        let wire_name = ros::idl_to_wire_name(full_name)?;
        self.known.contains_key(&wire_name).then_some((wire_name, Symbol::Type))
    }

    /// The named type that a name stands for, also through a typedef.
    pub fn lookup_type(&self, name: &str) -> Option<String> {
        match self.lookup(name)? {
            (full_name, Symbol::Type) | (_, Symbol::Typedef(TypeRef::Named(full_name))) => {
                Some(full_name)
            }
            _ => None,
        }
    }

    /// The definition of a type, here or in a text read before.
    pub fn definition_of(&self, name: &str) -> Option<&Definition> {
        self.parsed.types.get(name).or_else(|| self.known.get(name))
    }

    /// The number of a literal. `None` if the type is no enumeration, or lacks the literal.
    pub fn literal_number(&self, enumeration: &str, literal: &str) -> Option<i32> {
        let Definition::Enum { literals, .. } = self.definition_of(enumeration)? else {
            return None;
        };
        literals.iter().find(|(name, _)| name == literal).map(|(_, number)| *number)
    }

    pub fn literal_constant(&self, enumeration: &str, literal: &str) -> Option<Constant> {
        let value = self.literal_number(enumeration, literal)?;
        Some(Constant::Literal {
            enumeration: enumeration.to_owned(),
            name: literal.to_owned(),
            value,
        })
    }

    /// A suggestion for an unknown type, among the built-in names and those in scope.
    pub fn suggest_type(&self, name: &str) -> Option<String> {
        if let Some(idl) = idl_name_of_foreign(name) {
            return Some(format!("IDL calls it `{idl}`"));
        }

        // The right name in another module is a better guess than a similar one.
        let types = self.sorted_type_names();
        let short_name = unscoped(name);
        if let Some(other) = types.iter().find(|ty| unscoped(ty) == short_name && **ty != name) {
            return Some(format!("did you mean `{other}`?"));
        }

        let candidates = BUILT_IN_TYPES.iter().copied().chain(types.into_iter().map(unscoped));
        let general = "define it above, or `#include` the file that defines it";
        Self::did_you_mean(short_name, candidates).or_else(|| Some(general.to_owned()))
    }

    fn sorted_type_names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.known.keys().map(String::as_str).collect();
        for (name, symbol) in &self.symbols {
            if matches!(symbol, Symbol::Type | Symbol::Typedef(_) | Symbol::Forward(_)) {
                names.push(name);
            }
        }
        names.sort_unstable();
        names
    }
}

/// The last part of a scoped name.
pub(super) fn unscoped(name: &str) -> &str {
    name.rsplit("::").next().unwrap_or(name)
}

/// What IDL calls a type that other languages know by this name.
fn idl_name_of_foreign(name: &str) -> Option<&'static str> {
    match name {
        "bool" => Some("boolean"),
        "byte" | "u8" => Some("octet"),
        "int" | "i32" => Some("long"),
        "uint" | "u32" => Some("unsigned long"),
        "i64" => Some("int64"),
        "u64" => Some("uint64"),
        "i16" => Some("int16"),
        "u16" => Some("uint16"),
        "i8" => Some("int8"),
        "f32" | "float32" => Some("float"),
        "f64" | "float64" => Some("double"),
        "String" | "str" => Some("string"),
        "vector" | "list" | "Vec" => Some("sequence"),
        _ => None,
    }
}
