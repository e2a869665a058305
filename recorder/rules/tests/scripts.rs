//! Scripts by what they do to rows.

use std::fmt::Write;

use crate::support::{check, engine, read};
use tidewire_points::Heads;
use tidewire_rules::Trial;
use tidewire_store::Batch;

/// Tries a script, and what else its rule says, on lines.
fn run(more: &str, script: &str, cases: &[(&str, &str)]) {
    let script: String = script.lines().map(|line| format!("    {line}\n")).collect();
    check(&format!("{more}\n  script: |\n{script}"), cases);
}

#[test]
fn scripts_calculate_as_other_rules_do() {
    run(
        "table: m",
        "power = voltage * current / 1000;\nlet half = 7 / 2;\nratio = half * sqrt(level);",
        &[
            ("m voltage=230i,current=2i 1", "m voltage=230i,current=2i,power=0.46 1"),
            ("m voltage=230i 2", "m voltage=230i 2"),
            ("m level=4i,on=true 3", "m level=4i,on=true,ratio=7 3"),
        ],
    );
}

#[test]
fn scripts_change_fields_tags_and_times() {
    run(
        "table: m",
        "\
if site == \"Oslo \" { site = site.to_lower(); site.trim(); }
tags.line = \"3\";
fields[\"Temp 1\"] -= 273.15;
if (mode & 0x04) != 0 { alarm = true; mode = (); }
time += 1_000;",
        &[
            (
                r"m,site=Oslo\  Temp\ 1=300.15,mode=5i 1",
                r"m,line=3,site=oslo Temp\ 1=27,alarm=true 1001",
            ),
            (r"m,site=b Temp\ 1=273.15,mode=1i 2", r"m,line=3,site=b Temp\ 1=0,mode=1i 1002"),
        ],
    );
    // Nothing is left of it.
    run("table: m", "level = ();", &[("m level=1 1", ""), ("m level=1,x=1 2", "m x=1 2")]);
}

#[test]
fn scripts_reject_rows_with_a_reason_or_without() {
    let script = "if level > 100 { level = 100; fail(`level of ${table} was too high`); }\nif level < 0 { drop(); }";
    let why = "level of m was too high";
    run(
        "table: m",
        script,
        &[("m level=5 1", "m level=5 1"), ("m level=500 2", why), ("m level=-1 3", "")],
    );
    let both = format!("m level=100 2 | {why}");
    run("else: flag", script, &[("m level=500 2", &both)]);
    run(
        "table: m",
        "level = level * 2;\nlevel = level + site.len();",
        &[("m level=1 1", "line 5: len() cannot be used with nothing")],
    );
}

#[test]
fn scripts_keep_state_for_each_series() {
    run(
        "table: m",
        "if abs(level - memo.level) < 0.5 { drop(); }\nmemo.level = level;",
        &[
            ("m,p=a level=1 1", "m,p=a level=1 1"),
            ("m,p=b level=1.2 1", "m,p=b level=1.2 1"),
            ("m,p=a level=1.4 2", ""),
            ("m,p=a level=1.6 3", "m,p=a level=1.6 3"),
        ],
    );
    run(
        "table: m",
        "memo.all = (memo.all ?? []) + [level];\nlast = memo.all.len();",
        &[("m level=1 1", "m last=1i,level=1 1"), ("m level=1 2", "m last=2i,level=1 2")],
    );
}

/// Rows with only a time, through a script: how many are stored, and why the others are not.
fn stored(script: &str, rows: u64) -> (u64, Vec<String>) {
    let script = script.replace('\n', "\n    ");
    let engine = engine(&format!("rules:\n- script: |\n    {script}\n"), ".".as_ref());
    let mut lines = String::new();
    for time in 0..rows {
        let _ = writeln!(lines, "m x=1i {time}");
    }
    let mut batch = read(Batch::new(engine.registry()), &Heads::default(), &lines);
    let (mut stored, mut reasons) = (0, Vec::new());
    let mut on_trial = |row: Trial| {
        stored += u64::from(row.after.is_some());
        reasons.extend(row.failures.into_iter().map(|(_, reason)| reason));
    };
    engine.try_on(&mut batch, &mut on_trial).unwrap();
    assert_eq!(engine.counts()[0].failed, reasons.len() as u64);
    (stored, reasons)
}

#[test]
fn too_much_work_stops_the_row() {
    for (script, why) in [
        ("loop { x += 1; }", "line 3: the script takes more than 10000 steps"),
        ("fn f(n) { f(n + 1) + 1 }\nf(1);", "functions call each other more than 16 deep"),
        ("let t = \"0123456789\"; loop { t += t; }", "a string above 64 KiB"),
        ("let a = [1]; loop { a += a; }", "or more than 1000 values"),
        ("let a = []; a.pad(1_000_000_000, 1);", "or more than 1000 values"),
        ("let t = \"\"; t.pad(1_000_000_000, \"x\");", "a string above 64 KiB"),
        ("memo.all = []; memo.all.pad(900, 1);", "keeps more than 256 values"),
    ] {
        let (stored, reasons) = stored(script, 20);
        assert_eq!((stored, reasons.len()), (0, 20), "{script}");
        assert!(reasons.iter().all(|reason| reason.contains(why)), "{script}: {reasons:?}");
    }
}

/// Ten rows are tried, then the 1000th, and then the one 1000 later, which is fine again.
#[test]
fn a_script_that_is_always_too_slow_is_suspended() {
    let script = "memo.tries = (memo.tries ?? 0) + 1;\nif memo.tries < 12 { loop { x += 1; } }";
    let (stored, reasons) = stored(script, 2500);
    assert_eq!((stored, reasons.len()), (502, 1998));
}
