//! No text makes the parser panic, hang or recurse without end.
//!
//! The tests damage valid IDL and ROS messages with seeded random edits, and build texts that nest
//! thousands of levels deep.

use crate::random::{Dice, Rng};
use tidewire_idl::TypeRegistry;

/// The texts to mutate. They are dense so that an edit is likely to hit some syntax.
const VALID_TEXTS: [&str; 4] = [
    r#"
#ifndef A
#define A 3
#define LIST(T, N) sequence<T, N>
#if defined(A) && A > 2
module m { module n {
  enum E { X, @value(7) Y }; bitmask B { @position(3) F, G };
  const long SIZE = (A + 1) << 2; typedef double V[SIZE][2];
  @mutable struct S { @key @id(4) string<SIZE> name; @optional V v; LIST(LIST(E, 2), 4) list; };
  @mutable struct T : S { @default(Y) E e; @unit("m/s") float f; wstring<3> w; };
  union U switch (E) { case X: long a; case m::n::Y: S s; default: octet o[4]; };
}; };
#else
struct Nothing { };
#endif
#endif
"#,
    "#pragma keylist P a\nstruct P { long a, b[2]; unsigned long long c; }; /* x */ // y\n",
    "struct S; struct R { sequence<S> s; }; struct S { char c; wchar w; boolean b; int8 i; };",
    "const fixed T = 0.5d * 3; interface I { }; @appendable typedef struct A { @default(T) fixed<5,2> p; \
     union switch (enum E { X }) { case X: Long l; } u; @key(True) struct B { A::u u; } b; } C, D[2];",
];

#[test]
fn the_seeds_are_valid() {
    for valid in VALID_TEXTS {
        TypeRegistry::new().add_str("seed.idl", valid).unwrap_or_else(|error| panic!("{error}"));
    }
}

/// Pieces of syntax and awkward characters that a mutation may insert.
const FRAGMENTS: &[&str] = &[
    "struct",
    "{",
    "}",
    ";",
    "<",
    ">",
    "(",
    ")",
    "sequence<",
    "::",
    "@key",
    "#if",
    "#endif",
    "#define X X X",
    "union",
    "switch",
    "case",
    "1e999",
    "0x",
    "'",
    "\"",
    "/*",
    "-",
    "<<",
    "\\",
    "\n",
    "\u{0}",
    "é",
    "99999999999999999999999999999999999999999999",
];

/// Makes one random edit. The text is never left empty.
fn mutate(text: &mut Vec<char>, rng: &mut Rng) {
    let position = rng.below(text.len());
    match rng.below(5) {
        // Delete or replace a character.
        0 => {
            text.remove(position);
        }
        1 => text[position] = char::from(rng.next() as u8),
        // Insert a fragment.
        2 => {
            let fragment = FRAGMENTS[rng.below(FRAGMENTS.len())];
            text.splice(position..position, fragment.chars());
        }
        // Delete a stretch.
        3 => {
            let end = (position + rng.below(20)).min(text.len());
            text.drain(position..end);
        }
        // Repeat a stretch.
        _ => {
            let end = (position + rng.below(30)).min(text.len());
            let copy: Vec<char> = text[position..end].to_vec();
            text.splice(position..position, copy);
        }
    }
    if text.is_empty() {
        text.push(' ');
    }
}

#[test]
fn mutated_texts_are_read_or_refused() {
    for (index, valid) in VALID_TEXTS.iter().enumerate() {
        for round in 0..1500 {
            let mut rng = Rng((index * 10_000 + round) as u64);
            let mut text: Vec<char> = valid.chars().collect();
            for _ in 0..1 + rng.below(4) {
                mutate(&mut text, &mut rng);
            }
            let text: String = text.into_iter().collect();

            if let Err(error) = TypeRegistry::new().add_str("mutated.idl", &text) {
                assert!(!error.to_string().is_empty());
                for diagnostic in error.diagnostics() {
                    assert!(diagnostic.line > 0 && diagnostic.column > 0, "{error}");
                }
            }
        }
    }
}

const DEPTH: usize = 20_000;

fn nested(open: &str, middle: &str, close: &str) -> String {
    [&open.repeat(DEPTH), middle, &close.repeat(DEPTH)].concat()
}

/// Joins definitions of which each refers to a neighbour. `link` gets a level and the next one.
fn chain(length: usize, link: impl Fn(usize, usize) -> String) -> String {
    (0..length).map(|level| link(level, level + 1)).collect()
}

#[test]
fn unbounded_nesting_is_refused() {
    let bombs = [
        // Declarations.
        nested("module m { ", "", "};"),
        format!("struct S {{ {} x; }};", nested("sequence<", "long", ">")),
        "@a(".repeat(DEPTH),
        format!("struct S {{ long x{}; }};", "[1]".repeat(DEPTH)),
        // Constant expressions.
        format!("const long A = {};", nested("(", "1", ")")),
        format!("const long A = {}1;", "-".repeat(DEPTH)),
        // The preprocessor.
        format!("#if {}\n#endif", nested("(", "1", ")")),
        format!("#if {}1\n#endif", "!".repeat(DEPTH)),
        format!("#define F(x) x\nconst long A = {};", nested("F(", "1", ")")),
        chain(5000, |level, next| format!("#define A{level} A{next} A{next}\n")) + "A0",
        // Types that build on each other.
        chain(5000, |level, next| format!("struct S{next} {{ S{level} x; }};")),
        "struct S0 { long a; };".to_owned()
            + &chain(300, |level, next| format!("struct S{next} {{ S{level} a, b; }};")),
        "struct S0 { long a; };".to_owned()
            + &chain(300, |level, next| format!("struct S{next} : S{level} {{ }};")),
        "typedef long T0[2];".to_owned()
            + &chain(60, |level, next| format!("typedef T{level} T{next}[2];"))
            + "struct S { T60 x; };",
    ];
    for bomb in bombs {
        let result = TypeRegistry::new().add_str("bomb.idl", &bomb);
        let start: String = bomb.chars().take(60).collect();
        assert!(result.is_err(), "{start}");
    }

    // A long sum and recursive macros may be accepted or refused, as long as parsing ends.
    for text in [
        format!("const long A = {}1;", "1 + ".repeat(DEPTH)),
        "#define X X\n#define Y Z\n#define Z Y\nX Y".to_owned(),
    ] {
        let _ = TypeRegistry::new().add_str("bomb.idl", &text);
    }
}

#[test]
fn mutated_messages_are_read_or_refused() {
    let valid = "# comment\nstd_msgs/Header header\nfloat64[3] xyz 0.5 # y\nstring<=5 name \"n\"\n\
                uint8 KIND=3\nint32[<=4] list\nPoint[] points\n";
    let replacements = b" []<=/#\"'\n0aZ_.\xc3";
    for round in 0..3000 {
        let mut rng = Rng(round);
        let mut bytes = valid.as_bytes().to_vec();
        for _ in 0..1 + rng.below(4) {
            let position = rng.below(bytes.len());
            bytes[position] = replacements[rng.below(replacements.len())];
        }
        let text = String::from_utf8_lossy(&bytes);

        let _ = TypeRegistry::new().add_str("p/msg/M.msg", &text);
    }
}
