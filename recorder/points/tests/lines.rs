//! The fast path and the slow path agree on all lines.

use std::collections::HashMap;
use std::sync::Arc;

use crate::support::{expected, read, target};
use rand::{Rng, SeedableRng, rngs::StdRng};
use tidewire_points::{Heads, Lines, Refusal};
use tidewire_table::{Batch, Registry};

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

const FIELDS: [&[&str]; 7] = [
    &["user=", "1", "-2.5", "99.123456789012345", "1e3", ".5", "0", "3i"],
    &["count=", "1i", "-7i", "9223372036854775807i", "12345678i", "1"],
    &["total=", "1u", "18446744073709551615u", "123456789u", "1i"],
    &["on=", "t", "F", "true", "False", "TRUE", "yes"],
    &["text=", "\"\"", "\"a b,c=d\"", r#""say \"no\" \\""#, "\"two\nlines\"", "\"東京\"", "\"open"],
    &[r"fill\ level=", "1", "2.25"],
    &["times=", "1", "2", "3"],
];

const PIECES: [&str; 25] = [
    " ", ",", "=", "\n", "\r\n", "\\", "\"", "#", "\t", "\0", "i", "u", "-", ".", "1", "=1",
    ",time=1", ",a=1", " 5", "é", "=\"", "\" ", "\",", "e9", "  ",
];

fn line(rng: &mut StdRng) -> String {
    let mut line = HEADS[rng.random_range(0..HEADS.len())].to_owned();
    let mut fields: Vec<&[&str]> = FIELDS.to_vec();
    if rng.random_ratio(1, 4) {
        let at = rng.random_range(0..fields.len());
        fields.rotate_left(at);
    }
    fields.truncate(rng.random_range(1..=fields.len()));
    for (at, field) in fields.iter().enumerate() {
        line.push(if at == 0 { ' ' } else { ',' });
        // Most values have the type that the field has mostly.
        let usual = if rng.random_ratio(1, 20) { field.len() } else { field.len() - 1 };
        line.push_str(field[0]);
        line.push_str(field[rng.random_range(1..usual)]);
    }
    match rng.random_range(0..8) {
        0 => {}
        1 => line.push_str(" 99999999999999999"),
        2 => line.push_str(" -8"),
        3 => line.push_str(" -6"),
        _ => line.push_str(&format!(" {}", rng.random_range(0..20))),
    }
    line
}

fn damage(text: &mut Vec<u8>, rng: &mut StdRng) {
    let at = rng.random_range(0..=text.len());
    match rng.random_range(0..4) {
        0 => text.truncate(at),
        1 if at < text.len() => drop(text.remove(at)),
        2 if at < text.len() => text[at] ^= 1 << rng.random_range(0..8),
        _ => {
            let piece = PIECES[rng.random_range(0..PIECES.len())];
            text.splice(at..at, piece.bytes());
        }
    }
}

#[test]
fn the_fast_and_the_slow_path_agree() {
    let mut rng = StdRng::seed_from_u64(1);
    let (mut taken, mut refused) = (0, 0);
    for round in 0..3000 {
        let (heads, registry, mut kinds) = (Heads::default(), Arc::default(), HashMap::new());
        for _ in 0..3 {
            let mut text = Vec::new();
            for _ in 0..rng.random_range(1..20) {
                let mut line = line(&mut rng).into_bytes();
                if rng.random_ratio(1, 5) {
                    damage(&mut line, &mut rng);
                }
                text.extend(line);
                text.extend(if rng.random_ratio(1, 10) { "\r\n" } else { "\n" }.bytes());
            }
            if rng.random_ratio(1, 2) {
                text.pop();
            }
            let shown = String::from_utf8_lossy(&text).into_owned();
            let (rows, good, bad) = expected(&text, &mut kinds);
            let max = if rng.random_ratio(1, 2) { text.len() + 1 } else { 40 };
            let (found, report) = read(&heads, &registry, &text, || rng.random_range(1..=max));
            assert_eq!(found, rows, "round {round}: {shown}");
            assert_eq!(
                (report.taken, report.refused),
                (good, bad),
                "round {round}: {shown}\n{report}"
            );
            (taken, refused) = (taken + good, refused + bad);
        }
    }
    assert!(taken > 50_000 && refused > 5_000, "{taken} taken, {refused} refused");
}

fn refusals(text: &str) -> String {
    read(&Heads::default(), &Arc::default(), text.as_bytes(), || text.len()).1.to_string()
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
    let wrong = read(&Heads::default(), &Arc::default(), b"t v=\xff\x1b[2J", || 100).1;
    assert!(!wrong.to_string().contains('\x1b'), "{wrong}");
}

#[test]
fn the_name_of_the_time_is_taken() {
    let text = "t,a=1 v=1 1\nt,time=1 v=1 2\nt v=1,time=5i 3\ntime v=1 4\n";
    let (rows, report) = read(&Heads::default(), &Arc::default(), text.as_bytes(), || text.len());
    assert_eq!((rows.len(), report.taken, report.refused), (2, 2, 2));
    let message = report.to_string();
    let (tag, field) = message.split_once('\n').unwrap();
    let tag_words = "invalid tag key: line 2: input tag \"time\" on measurement \"t\" is invalid";
    assert!(tag.starts_with(tag_words), "{tag}");
    let field_words =
        "invalid field name: line 3: input field \"time\" on measurement \"t\" is invalid";
    assert!(field.starts_with(field_words), "{field}");
}

#[test]
fn a_batch_never_outgrows_its_lines() {
    let (heads, registry) = (Heads::default(), Arc::new(Registry::default()));
    let text: String = (0..20_000).map(|i| format!("m f{i}=1 {i}\n")).collect();
    let mut lines = Lines::new(&heads, Batch::new(registry.clone()), target());
    let (mut at, mut batches, mut rows) = (0, 0, 0);
    while at < text.len() {
        at += lines.read(&text.as_bytes()[at..], true);
        assert!(at == text.len() || lines.is_full());
        let batch = lines.take(Batch::new(registry.clone()));
        (batches, rows) = (batches + 1, rows + batch.len());
    }
    assert_eq!(rows, 20_000);
    assert!(batches > 5, "{batches}");
}

#[test]
fn a_line_after_a_refused_one_is_whole() {
    let text = "m a=1,b=2 1\nm a=3,b=x 2\nm b=4 3\nm a=5,a=6 4\nm a=7 5\n";
    let (rows, report) = read(&Heads::default(), &Arc::default(), text.as_bytes(), || text.len());
    assert_eq!((rows.len(), report.refusals.len()), (3, 2));
    let last = rows.values().last().unwrap();
    assert_eq!(last.len(), 1);
    let is_unparsable = |refusal: &Refusal| matches!(refusal, Refusal::Unparsable { .. });
    assert!(report.refusals.iter().all(is_unparsable));
}

#[test]
fn a_measurement_has_a_limited_number_of_tags() {
    let text: String = (0..1100).map(|i| format!("t,tag{i}=a v=1 {i}\n")).collect();
    let (_, report) = read(&Heads::default(), &Arc::default(), text.as_bytes(), || text.len());
    assert_eq!((report.taken, report.refused), (1024, 76));
    let message = report.to_string();
    assert!(
        message.starts_with("max-tags limit exceeded: line 1025: measurement \"t\""),
        "{message}"
    );
}
