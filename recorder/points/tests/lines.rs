//! Tests `Lines`, the fast reader of line protocol: its refusals, its limits, and that it agrees on
//! random and damaged lines with `expected`, a slow reference built on the general parser.
//!
//! Times are in microseconds, and the retention policy refuses those before -7.

use std::collections::HashMap;
use std::sync::Arc;

use crate::support::{Rows, expected, read, target};
use rand::{Rng, SeedableRng, rngs::StdRng};
use tidewire_points::{Heads, Lines, Refusal, Report};
use tidewire_table::{Batch, Registry};

/// A head is a measurement with its tags. The last has a tag with a reserved name.
const HEADS: [&str; 9] = [
    "cpu,host=a,zone=x",
    "cpu,host=b,zone=x",
    "cpu,zone=x,host=a",
    "cpu",
    r"oil\ tank,tank\ no=a\ 1",
    "größe,ort=東京",
    r"log,dir=c:\new\temp",
    "mem,host=a",
    "mem,host=a,time=noon",
];

#[derive(Clone, Copy)]
struct Field {
    /// The escaped name, with its `=`.
    prefix: &'static str,
    /// The last value is drawn rarely. For most fields it is invalid or of another type.
    values: &'static [&'static str],
}

const FIELDS: [Field; 7] = [
    Field { prefix: "user=", values: &["1", "-2.5", "99.123456789012345", "1e3", ".5", "0", "3i"] },
    Field { prefix: "count=", values: &["1i", "-7i", "9223372036854775807i", "12345678i", "1"] },
    Field { prefix: "total=", values: &["1u", "18446744073709551615u", "123456789u", "1i"] },
    Field { prefix: "on=", values: &["t", "F", "true", "False", "TRUE", "yes"] },
    Field {
        prefix: "text=",
        values: &[
            "\"\"",
            "\"a b,c=d\"",
            r#""say \"no\" \\""#,
            "\"two\nlines\"",
            "\"東京\"",
            "\"open",
        ],
    },
    Field { prefix: r"fill\ level=", values: &["1", "2.25"] },
    Field { prefix: "times=", values: &["1", "2", "3"] },
];

/// Bits of syntax that [`damage`] inserts.
const INSERTIONS: [&str; 25] = [
    " ", ",", "=", "\n", "\r\n", "\\", "\"", "#", "\t", "\0", "i", "u", "-", ".", "1", "=1",
    ",time=1", ",a=1", " 5", "é", "=\"", "\" ", "\",", "e9", "  ",
];

fn random_line(rng: &mut StdRng) -> String {
    let mut line = HEADS[rng.random_range(0..HEADS.len())].to_owned();

    let mut fields = FIELDS.to_vec();
    if rng.random_ratio(1, 4) {
        let index = rng.random_range(0..fields.len());
        fields.rotate_left(index);
    }
    fields.truncate(rng.random_range(1..=fields.len()));
    for (index, field) in fields.iter().enumerate() {
        line.push(if index == 0 { ' ' } else { ',' });
        let may_be_unusual = rng.random_ratio(1, 20);
        let choices = if may_be_unusual { field.values.len() } else { field.values.len() - 1 };
        line.push_str(field.prefix);
        line.push_str(field.values[rng.random_range(0..choices)]);
    }

    // The time is missing, overflows, is just too old, is just new enough, or is ordinary.
    match rng.random_range(0..8) {
        0 => {}
        1 => line.push_str(" 99999999999999999"),
        2 => line.push_str(" -8"),
        3 => line.push_str(" -6"),
        _ => line.push_str(&format!(" {}", rng.random_range(0..20))),
    }
    line
}

/// Cuts the text off, removes a byte, flips a bit, or inserts some syntax.
fn damage(text: &mut Vec<u8>, rng: &mut StdRng) {
    let index = rng.random_range(0..=text.len());
    match rng.random_range(0..4) {
        0 => text.truncate(index),
        1 if index < text.len() => drop(text.remove(index)),
        2 if index < text.len() => text[index] ^= 1 << rng.random_range(0..8),
        _ => {
            let piece = INSERTIONS[rng.random_range(0..INSERTIONS.len())];
            text.splice(index..index, piece.bytes());
        }
    }
}

/// Some lines, a fifth of them damaged, with mixed line ends and sometimes without the last.
fn random_text(rng: &mut StdRng) -> Vec<u8> {
    let mut text = Vec::new();
    for _ in 0..rng.random_range(1..20) {
        let mut line = random_line(rng).into_bytes();
        if rng.random_ratio(1, 5) {
            damage(&mut line, rng);
        }
        text.extend(line);
        text.extend(if rng.random_ratio(1, 10) { "\r\n" } else { "\n" }.bytes());
    }
    if rng.random_ratio(1, 2) {
        text.pop();
    }
    text
}

#[test]
fn the_fast_and_the_slow_path_agree() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut taken = 0;
    let mut refused = 0;
    for round in 0..3000 {
        // The texts of a round share the cache of heads and the kinds of their fields.
        let heads = Heads::default();
        let registry = Arc::default();
        let mut kinds = HashMap::new();
        for _ in 0..3 {
            let text = random_text(&mut rng);
            let shown = String::from_utf8_lossy(&text).into_owned();
            let (rows, expected_taken, expected_refused) = expected(&text, &mut kinds);

            let max_piece = if rng.random_ratio(1, 2) { text.len() + 1 } else { 40 };
            let (found, report) =
                read(&heads, &registry, &text, || rng.random_range(1..=max_piece));

            assert_eq!(found, rows, "round {round}: {shown}");
            assert_eq!(
                (report.taken, report.refused),
                (expected_taken, expected_refused),
                "round {round}: {shown}\n{report}"
            );
            taken += expected_taken;
            refused += expected_refused;
        }
    }

    // The generator has produced enough of both.
    assert!(taken > 50_000 && refused > 5_000, "{taken} taken, {refused} refused");
}

/// Reads a text in one piece into new tables.
fn read_whole(text: &str) -> (Rows, Report) {
    read(&Heads::default(), &Arc::default(), text.as_bytes(), || text.len())
}

fn refusals(text: &str) -> String {
    let (_, report) = read_whole(text);
    report.to_string()
}

#[test]
fn errors_have_a_position_and_a_reason() {
    assert_eq!(
        refusals("t v=1 1\n\n# x\nt,x v=2 2"),
        "unable to parse 't,x v=2 2': line 4, column 4: expected `=` and the tag's value"
    );
    assert_eq!(
        refusals("t v=1i 1\nt v=2 2\n"),
        "field type conflict: line 2: input field \"v\" on measurement \"t\" is type float, already exists as type integer"
    );
    assert_eq!(
        refusals("t s=\"a\nb\" 1\nt v=1 -9"),
        "points beyond retention policy: line 3 is older than its retention policy keeps"
    );

    let far = refusals("t v=1 9223372036854775807");
    assert!(far.contains("is `precision` right?"), "{far}");

    let many = refusals(&"x\n".repeat(30));
    assert!(many.ends_with("\nand 20 more lines"), "{many}");

    // A message does not pass escape sequences on to a terminal.
    let (_, report) = read(&Heads::default(), &Arc::default(), b"t v=\xff\x1b[2J", || 100);
    assert!(!report.to_string().contains('\x1b'), "{report}");
}

#[test]
fn the_name_of_the_time_is_taken() {
    let text = "t,a=1 v=1 1\nt,time=1 v=1 2\nt v=1,time=5i 3\ntime v=1 4\n";

    let (rows, report) = read_whole(text);

    assert_eq!((rows.len(), report.taken, report.refused), (2, 2, 2));
    let message = report.to_string();
    let (tag, field) = message.split_once('\n').unwrap();
    let tag_refusal = "invalid tag key: line 2: input tag \"time\" on measurement \"t\" is invalid";
    assert!(tag.starts_with(tag_refusal), "{tag}");
    let field_refusal =
        "invalid field name: line 3: input field \"time\" on measurement \"t\" is invalid";
    assert!(field.starts_with(field_refusal), "{field}");
}

#[test]
fn a_batch_never_outgrows_its_lines() {
    let heads = Heads::default();
    let registry = Arc::new(Registry::default());
    // Each line has a field of its own, so a single batch would have 20,000 columns.
    let text: String = (0..20_000).map(|i| format!("m f{i}=1 {i}\n")).collect();
    let mut lines = Lines::new(&heads, Batch::new(registry.clone()), target());

    let mut index = 0;
    let mut batches = 0;
    let mut rows = 0;
    while index < text.len() {
        index += lines.read(&text.as_bytes()[index..], true);
        assert!(index == text.len() || lines.is_full());
        let batch = lines.take(Batch::new(registry.clone()));
        batches += 1;
        rows += batch.len();
    }

    assert_eq!(rows, 20_000);
    assert!(batches > 5, "{batches}");
}

#[test]
fn a_line_after_a_refused_one_is_whole() {
    let text = "m a=1,b=2 1\nm a=3,b=x 2\nm b=4 3\nm a=5,a=6 4\nm a=7 5\n";

    let (rows, report) = read_whole(text);

    assert_eq!((rows.len(), report.refusals.len()), (3, 2));
    let last = rows.values().last().unwrap();
    assert_eq!(last.len(), 1);
    let is_unparsable = |refusal: &Refusal| matches!(refusal, Refusal::Unparsable { .. });
    assert!(report.refusals.iter().all(is_unparsable));
}

#[test]
fn a_measurement_has_a_limited_number_of_tags() {
    let text: String = (0..1100).map(|i| format!("t,tag{i}=a v=1 {i}\n")).collect();

    let (_, report) = read_whole(&text);

    assert_eq!((report.taken, report.refused), (1024, 76));
    let message = report.to_string();
    assert!(
        message.starts_with("max-tags limit exceeded: line 1025: measurement \"t\""),
        "{message}"
    );
}
