//! The symbol table, and name lookup.

use super::Constant;
use super::cursor::{ParseResult, Parser};
use super::lexer::Tok;
use super::ros;
use super::source::Span;
use crate::descriptor::{Definition, TypeRef};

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

    /// Defines a name. An earlier declaration may only be completed, not replaced.
    pub fn define(&mut self, name: &str, span: Span, symbol: Symbol) -> ParseResult<String> {
        let full = self.qualify(name);
        let fits = match (self.symbols.get(&full), &symbol) {
            (None, _) => true,
            (Some(Symbol::Module), Symbol::Module) => true,
            (Some(Symbol::Forward(_)), Symbol::Type | Symbol::Forward(_)) => true,
            (Some(Symbol::Type), Symbol::Forward(_)) => return Ok(full),
            // `typedef struct Tag { … } Tag;`
            (Some(Symbol::Type | Symbol::Forward(_)), Symbol::Typedef(TypeRef::Named(of)))
                if *of == full =>
            {
                return Ok(full);
            }
            // Enumerations may share a literal's name. The type that is expected then chooses among
            // them.
            (
                Some(Symbol::Constant(Constant::Literal { of, .. })),
                Symbol::Constant(Constant::Literal { of: other, name: literal, .. }),
            ) if of != other && literal == name => return Ok(full),
            // rosidl repeats those of arrays in every file that needs them.
            (Some(Symbol::Typedef(known)), Symbol::Typedef(new)) => known == new,
            (Some(Symbol::Constant(known)), Symbol::Constant(new)) => known == new,
            _ => false,
        };
        if !fits {
            let help = match self.places.get(&full) {
                Some(_) => "rename one of them; the first definition is above, or in an include",
                None => "rename one of them",
            };
            return self.fail(span, format!("`{full}` is already defined"), Some(help.into()));
        }
        self.places.insert(full.clone(), span);
        self.symbols.insert(full.clone(), symbol);
        Ok(full)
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
            if !self.is("::") || !matches!(self.tok_after(1), Tok::Ident(_)) {
                return Ok((name, start.to(span)));
            }
            self.step();
            name.push_str("::");
        }
    }

    /// Looks a name up from the innermost scope outwards.
    pub fn lookup(&self, name: &str) -> Option<(String, Symbol)> {
        let exact = |full: &str| {
            if let Some(symbol) = self.symbols.get(full) {
                return Some((full.to_owned(), symbol.clone()));
            }
            // ROS 2 types from their own files, and shipped ones, have their names on the wire.
            let names = [Some(full.to_owned()), ros::on_wire(full)];
            let known = names.into_iter().flatten().find(|name| self.known.contains_key(name));
            known.map(|name| (name, Symbol::Type))
        };
        if let Some(absolute) = name.strip_prefix("::") {
            return exact(absolute);
        }
        (0..=self.scope.len()).rev().find_map(|depth| match &self.scope[..depth] {
            [] => exact(name),
            scope => exact(&format!("{}::{name}", scope.join("::"))),
        })
    }

    /// The named type that a name stands for, also through a typedef.
    pub fn lookup_type(&self, name: &str) -> Option<String> {
        match self.lookup(name)? {
            (full, Symbol::Type) | (_, Symbol::Typedef(TypeRef::Named(full))) => Some(full),
            _ => None,
        }
    }

    /// The definition of a type, here or in a text read before.
    pub fn definition_of(&self, name: &str) -> Option<&Definition> {
        self.out.types.get(name).or_else(|| self.known.get(name))
    }

    /// A suggestion for an unknown type, among the built-in names and those in scope.
    pub fn suggest_type(&self, name: &str) -> Option<String> {
        const BASIC: &[&str] = &[
            "boolean", "char", "wchar", "octet", "short", "long", "float", "double", "string",
            "wstring", "sequence", "unsigned", "int8", "int16", "int32", "int64", "uint8",
            "uint16", "uint32", "uint64",
        ];
        // What other languages call them.
        let foreign = match name {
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
        };
        if let Some(idl) = foreign {
            return Some(format!("IDL calls it `{idl}`"));
        }
        let types = self
            .symbols
            .iter()
            .filter(|(_, s)| matches!(s, Symbol::Type | Symbol::Typedef(_) | Symbol::Forward(_)));
        let own = types.map(|(n, _)| n.as_str()).chain(self.known.keys().map(String::as_str));
        let last = name.rsplit("::").next().unwrap_or(name);
        let mut names: Vec<&str> = own.collect();
        names.sort_unstable();
        // The right name in the wrong module first.
        if let Some(other) =
            names.iter().find(|n| n.rsplit("::").next() == Some(last) && **n != name)
        {
            return Some(format!("did you mean `{other}`?"));
        }
        let short = names.iter().map(|n| n.rsplit("::").next().unwrap_or(n));
        let candidates = BASIC.iter().copied().chain(short);
        Self::did_you_mean(last, candidates).or_else(|| {
            let help = "define it above, or `#include` the file that defines it";
            Some(help.to_owned())
        })
    }
}
