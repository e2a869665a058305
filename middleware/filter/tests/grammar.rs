//! What the filter grammar accepts and refuses, and where its errors point.
//!
//! All expressions are compiled against `m::T` of [`IDL`], which has a member of every kind.

use std::ops::RangeInclusive;

use tidewire_filter::{Filter, FilterError};
use tidewire_idl::{TypeHandle, TypeRegistry};

const IDL: &str = "module m { enum Color { RED, GREEN, BLUE }; enum Other { RED2, NONE };
  struct V { float x; float y; };
  union U switch (long) { case 1: long one; case 2: string two; };
  @bit_bound(8) bitmask Mask { F, G };
  struct T {
    boolean flag; boolean flag2; octet small; long n; unsigned long long big; float f; double d;
    char c; string name; string<8> name2; wstring wide; Color color; Color color2; Other other;
    V v; V vs[2]; long grid[2][3]; sequence<string> names; U u; Mask mask; @optional long maybe;
    long RED; sequence<octet> bytes; };
};";

fn test_type() -> TypeHandle {
    let mut types = TypeRegistry::new();
    types.add_str("t.idl", IDL).unwrap();
    types.get("m::T").unwrap()
}

#[test]
fn accepted() {
    let ty = test_type();
    for expression in [
        // Comparisons. Keywords have any case.
        "n = 1",
        "n=1",
        "n <> 1",
        "n < 1 AND n <= 1 and n > 1 And n >= 1",
        "1 < n",
        // Numbers.
        "-1 < n OR +1 = n",
        "n = 0x1F OR n = 0XfF OR n = -0x1f",
        "big = 18446744073709551615",
        "n = -9223372036854775808",
        "d = 1.5 OR d = .5 OR d = 5. OR d = 1e3 OR d = 1.5E-3 OR d = -2.5e+10",
        "n = 1.5",
        "f = 3",
        "n = d AND f < n AND big > n",
        // Booleans, characters, strings and patterns.
        "flag = TRUE OR flag = false OR flag <> flag2",
        "c = 'x' OR c = '''' OR c = '\\'' OR c <> 'é' OR c = name",
        "name = 'it''s' OR name = `left quote' OR name = ''",
        r"name = 'a\\b' OR name = 'tab\t' OR name = '\%'",
        "name < name2 AND wide = name",
        "name LIKE 'p%_'",
        "wide like '%' AND c LIKE '_'",
        "NOT name LIKE 'a%'",
        // Enumerators.
        "color = 'RED'",
        "color = Color::GREEN OR color = m::Color::GREEN OR color = m::GREEN OR color = ::m::Color::BLUE",
        "color >= 1 AND color < BLUE AND GREEN <= color",
        "color = color2 OR color = n",
        // Ranges, negation and brackets.
        "color BETWEEN 'RED' AND GREEN",
        "n BETWEEN 1 AND 2 AND n NOT BETWEEN 4 AND %0",
        "NOT NOT (n = 1)",
        "((n = 1))",
        "NOT (n = 1 OR (f > 2 AND NOT d < 3))",
        // Nested members and elements.
        "v.x > 1 AND vs[1].y < 2",
        "grid[1][2] = 7 AND names[3] = 'x' AND bytes[0] = 255",
        "names[0] < 'z'",
        "u.one = 1 OR u.two LIKE 'a%' OR u.$discriminator = 2",
        "mask = 3 AND maybe = 1",
        // Parameters.
        "n = %0 AND name = %1 AND color = %2 AND %3 < d",
        "n = %0 OR n = %0",
        // A member that is named like an enumerator.
        "RED = 1",
        // Any white space.
        "n\n=\t1\r\nAND d = 2",
    ] {
        let parameters = ["1", "'x'", "RED", "2"];
        // A filter takes exactly as many parameters as its highest `%N` needs.
        let highest = (0..4).rev().find(|n| expression.contains(&format!("%{n}")));
        let needed = highest.map_or(0, |n| n + 1);
        if let Err(error) = Filter::new(&ty, expression, &parameters[..needed]) {
            panic!("{expression}\n{error}");
        }
    }
}

/// An invalid expression, the columns that its error underlines (from 1), a part of the message,
/// and a part of the help.
type Refusal = (&'static str, RangeInclusive<usize>, &'static str, &'static str);

const BAD_STRUCTURE: &[Refusal] = &[
    ("", 1..=1, "empty", "leave it out"),
    ("   ", 1..=1, "empty", ""),
    ("n", 2..=2, "expected a comparison", "TRUE"),
    ("n =", 4..=4, "expected a field or a value, found the end", ""),
    ("= 1", 1..=1, "expected a field or a value, found `=`", ""),
    ("n = 1 2", 7..=7, "expected `AND`, `OR` or the end, found `2`", ""),
    ("n = 1 AND", 10..=10, "found the end", ""),
    ("n = 1 OR OR n = 2", 10..=11, "found `OR`", ""),
    ("n == 1", 3..=4, "not a filter operator", "write `=`"),
    ("n != 1", 3..=4, "not a filter operator", "write `<>`"),
    ("n = 1 && n = 2", 7..=8, "not a filter operator", "write `AND`"),
    ("n = 1 || n = 2", 7..=8, "not a filter operator", "write `OR`"),
    ("!flag = TRUE", 1..=1, "unexpected `!`", "NOT"),
    ("(n = 1", 1..=1, "never closed", "`)`"),
    ("n = 1)", 6..=6, "`)` without", ""),
    ("(n = 1 n = 2)", 8..=8, "expected `AND`, `OR` or `)`", ""),
];

const BAD_TOKENS: &[Refusal] = &[
    ("name = \"x\"", 8..=8, "unexpected `\"`", "single quotes"),
    ("name = 'x", 8..=8, "unterminated string", "single quote"),
    ("name = 'x\ny'", 8..=8, "unterminated string", ""),
    (r"name = 'a\qb'", 10..=11, "unknown escape", r"\\"),
    ("n = 12ab", 5..=8, "`12ab` is not a number", ""),
    ("n = 0xZZ", 5..=8, "`0xZZ` is not a 64-bit integer", ""),
    ("n = 18446744073709551616", 5..=24, "not a 64-bit integer", "18446744073709551615"),
    ("d = 1e999", 5..=9, "out of range", ""),
    ("n = 1;", 6..=6, "unexpected `;`", "remove it"),
    ("n = %100", 5..=8, "`%100` is not a parameter", "%0 to %99"),
    ("n = %", 5..=5, "is not a parameter", ""),
    ("n = %x", 5..=6, "is not a parameter", ""),
];

const BAD_CLAUSES: &[Refusal] = &[
    ("n BETWEEN 1", 12..=12, "`AND` and the upper bound", ""),
    ("n NOT 1", 7..=7, "`BETWEEN`", ""),
    ("name NOT LIKE 'a'", 10..=13, "no `NOT LIKE`", "NOT field LIKE"),
    ("SELECT * FROM t", 1..=6, "no SELECT", ""),
    ("n = 1 ORDER BY n", 7..=11, "no ORDER BY", ""),
];

const BAD_MEMBERS: &[Refusal] = &[
    ("n[", 3..=3, "number of an element", ""),
    ("n[-1] = 1", 3..=4, "from 0", ""),
    ("grid[0][0 = 1", 11..=11, "expected `]`", ""),
    ("v. = 1", 4..=4, "expected a name", ""),
    ("m:: = 1", 5..=5, "expected a name", ""),
    ("§ = 1", 1..=1, "unexpected `§`", ""),
    ("name = 'ä' AND nmae = 1", 16..=19, "`m::T` has no member `nmae`", "`name`"),
    ("sped > 3", 1..=4, "`m::T` has no member `sped`", ""),
    ("v.z > 3", 3..=3, "`m::V` has no member `z`", "`x`"),
    ("v > 3", 1..=1, "`v` is a struct `m::V`", "`v.x`"),
    ("names = 'x'", 1..=5, "`names` is a sequence", "`names[0]`"),
    ("vs[2].x = 1", 3..=5, "at most 2 elements", "0 to 1"),
    ("grid[1] = 1", 1..=7, "lacks an index", "`grid[1][0]`"),
];

const MISMATCHED_TYPES: &[Refusal] = &[
    ("n = 'x'", 5..=7, "`n` is an integer, this is a string", "without quotes"),
    ("n = TRUE", 5..=8, "this is a boolean", ""),
    ("name = 3", 8..=8, "`name` is a string", "single quotes"),
    ("name = pump", 8..=11, "no member `pump`", "'pump'"),
    ("name = TRUE", 8..=11, "`name` is a string", ""),
    ("flag = 1", 8..=8, "`flag` is a boolean", "TRUE or FALSE"),
    ("flag = n", 1..=8, "cannot be compared", ""),
    ("name = n", 1..=8, "cannot be compared", ""),
    ("color = other", 1..=13, "cannot be compared", ""),
    ("color = f", 1..=9, "cannot be compared", ""),
    ("c = 'ab'", 5..=8, "`c` is a character", "one character"),
    ("color = 'GREN'", 9..=14, "no enumerator `GREN`", "`GREEN`"),
    ("color = RED2", 9..=12, "no enumerator `RED2`", ""),
    ("color = Other::NONE", 9..=19, "`Other` is not the enumeration `m::Color`", "m::Color::NONE"),
    ("color = 1.5", 9..=11, "this is a floating point number", "enumerators"),
];

const BAD_OPERANDS: &[Refusal] = &[
    ("color LIKE 'R%'", 1..=5, "LIKE compares strings", ""),
    ("n LIKE '1%'", 1..=1, "LIKE compares strings", ""),
    ("name LIKE name2", 11..=15, "`name` is a string", "LIKE needs a string pattern"),
    ("'a%' LIKE name", 1..=4, "expected a field", ""),
    ("1 BETWEEN n AND 3", 1..=1, "expected a field", ""),
    ("n BETWEEN d AND 3", 11..=11, "this is a name", ""),
    ("1 = 1", 1..=5, "neither side is a field", ""),
    ("%0 = 1", 1..=6, "neither side is a field", ""),
    ("n = Color::RED", 5..=14, "this is an enumerator", ""),
    ("n = 1\nAND nn = 2", 5..=6, "no member `nn`", ""),
];

#[test]
fn syntax_errors_have_a_position() {
    let ty = test_type();
    let groups =
        [BAD_STRUCTURE, BAD_TOKENS, BAD_CLAUSES, BAD_MEMBERS, MISMATCHED_TYPES, BAD_OPERANDS];

    for (expression, columns, message, help) in groups.concat() {
        let error = Filter::new(&ty, expression, &[]).unwrap_err();
        let FilterError::Expression(diagnostic) = &error else { panic!("{expression}: {error}") };
        assert_eq!(
            diagnostic.column..=diagnostic.column + diagnostic.length - 1,
            columns,
            "{expression}\n{error}"
        );
        assert!(diagnostic.message.contains(message), "{expression}\n{error}");
        assert!(
            diagnostic.help.clone().unwrap_or_default().contains(help),
            "{expression}\n{error}"
        );
    }

    let error = Filter::new(&ty, "n = 1\nAND nn = 2", &[]).unwrap_err();
    assert!(error.to_string().contains("filter:2:5"), "{error}");
}

#[test]
fn parameters_are_checked_where_they_stand() {
    let ty = test_type();
    let expression = "n > %0 AND name LIKE %1 AND color <> %2 AND c = %3";
    let mut filter = Filter::new(&ty, expression, &["1", "a%", "RED", "x"]).unwrap();
    assert_eq!((filter.expression(), filter.parameters().len()), (expression, 4));

    filter.set_parameters(&["0x10", "'a%'", "Color::BLUE", "'x'"]).unwrap();
    filter.set_parameters(&["-1.5", "it's", "'GREEN'", "'"]).unwrap_err();
    filter.set_parameters(&["-1.5", "it's", "'GREEN'", "''''"]).unwrap();

    // An error names the index of the parameter that is wrong.
    let before = filter.parameters().to_vec();

    for (parameters, index, message) in [
        (["x", "a", "RED", "x"], 0, "this is a name"),
        (["1 2", "a", "RED", "x"], 0, "expected the end"),
        (["", "a", "RED", "x"], 0, "expected a field or a value"),
        (["%1", "a", "RED", "x"], 0, "cannot refer to another"),
        (["1", "'a", "RED", "x"], 1, "unterminated string"),
        (["1", "a", "PINK", "x"], 2, "no enumerator `PINK`"),
        (["1", "a", "v.x", "x"], 2, "this is a name"),
        (["1", "a", "RED", "xy"], 3, "one character"),
    ] {
        let error = filter.set_parameters(&parameters).unwrap_err();
        let FilterError::Parameter { index: found, diagnostic } = &error else { panic!("{error}") };
        assert_eq!(*found, index, "{error}");
        assert!(diagnostic.message.contains(message), "{error}");
        assert!(error.to_string().contains(&format!("parameter %{index}:1:")), "{error}");
    }

    for given in [&["1"][..], &["1", "a", "RED", "x", "5"][..]] {
        let error = filter.set_parameters(given).unwrap_err();
        assert!(error.to_string().contains("uses 4 parameters"), "{error}");
    }

    assert_eq!(filter.parameters(), before, "a wrong set changes nothing");
}

#[test]
fn nesting_and_length_are_bounded() {
    let ty = test_type();
    let nested = |n: usize| format!("{}n = 1{}", "(".repeat(n), ")".repeat(n));
    Filter::new(&ty, &nested(60), &[]).unwrap();

    for expression in [nested(65), nested(20_000), format!("{}n = 1", "NOT ".repeat(15_000))] {
        let error = Filter::new(&ty, &expression, &[]).unwrap_err();
        assert!(error.to_string().contains("nest deeper than 64"), "{error}");
    }

    // Long, but not deep.
    let long = vec!["n = 1"; 5000].join(" OR ");
    let filter = Filter::new(&ty, &long, &[]).unwrap();
    drop(filter.clone());
    let error = Filter::new(&ty, &vec!["n = 1"; 10_000].join(" OR "), &[]).unwrap_err();

    assert!(error.to_string().contains("too long"), "{error}");
}
