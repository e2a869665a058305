//! Tests what scripts do to rows, and the limits on their work.
//!
//! A case is a line and its expected outcome: the line that is stored, if any, and the reason of
//! each failure, separated by ` | `. An empty outcome means that the row is dropped without a
//! reason.

use std::fmt::Write;

use crate::support::{check, engine, read};
use tidewire_points::Heads;
use tidewire_rules::Trial;
use tidewire_store::Batch;

/// Passes the lines of the cases through a rule with a script and one other setting, in YAML.
fn check_script(setting: &str, script: &str, cases: &[(&str, &str)]) {
    let script: String = script.lines().map(|line| format!("    {line}\n")).collect();
    check(&format!("{setting}\n  script: |\n{script}"), cases);
}

#[test]
fn scripts_calculate_as_other_rules_do() {
    check_script(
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
    check_script(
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

    // A row whose only field is removed is not stored.
    check_script("table: m", "level = ();", &[("m level=1 1", ""), ("m level=1,x=1 2", "m x=1 2")]);
}

#[test]
fn scripts_reject_rows_with_a_reason_or_without() {
    let script = "if level > 100 { level = 100; fail(`level of ${table} was too high`); }\nif level < 0 { drop(); }";
    let expected_reason = "level of m was too high";
    check_script(
        "table: m",
        script,
        &[("m level=5 1", "m level=5 1"), ("m level=500 2", expected_reason), ("m level=-1 3", "")],
    );

    // A flagged row is stored as the script has left it.
    let stored_and_flagged = format!("m level=100 2 | {expected_reason}");
    check_script("else: flag", script, &[("m level=500 2", &stored_and_flagged)]);

    // An error at run time names its line in the file of rules.
    check_script(
        "table: m",
        "level = level * 2;\nlevel = level + site.len();",
        &[("m level=1 1", "line 5: len() cannot be used with nothing")],
    );
}

#[test]
fn scripts_keep_state_for_each_series() {
    // `memo` is the state of a series. Here it makes a deadband.
    check_script(
        "table: m",
        "if abs(level - memo.level) < 0.5 { drop(); }\nmemo.level = level;",
        &[
            ("m,p=a level=1 1", "m,p=a level=1 1"),
            ("m,p=b level=1.2 1", "m,p=b level=1.2 1"),
            ("m,p=a level=1.4 2", ""),
            ("m,p=a level=1.6 3", "m,p=a level=1.6 3"),
        ],
    );

    // The state can be an array.
    check_script(
        "table: m",
        "memo.all = (memo.all ?? []) + [level];\nlast = memo.all.len();",
        &[("m level=1 1", "m last=1i,level=1 1"), ("m level=1 2", "m last=2i,level=1 2")],
    );
}

/// Passes rows that differ only in time through a script. Returns how many are stored, and why the
/// others are not.
fn run_on_rows(script: &str, rows: u64) -> (u64, Vec<String>) {
    let script = script.replace('\n', "\n    ");
    let engine = engine(&format!("rules:\n- script: |\n    {script}\n"), ".".as_ref());
    let mut lines = String::new();
    for time in 0..rows {
        let _ = writeln!(lines, "m x=1i {time}");
    }
    let mut batch = read(Batch::new(engine.registry()), &Heads::default(), &lines);

    let mut stored = 0;
    let mut reasons = Vec::new();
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
    for (script, expected_reason) in [
        // The script runs or recurses without end.
        ("loop { x += 1; }", "line 3: the script takes more than 10000 steps"),
        ("fn f(n) { f(n + 1) + 1 }\nf(1);", "functions call each other more than 16 deep"),
        // The script takes too much memory.
        ("let t = \"0123456789\"; loop { t += t; }", "a string above 64 KiB"),
        ("let a = [1]; loop { a += a; }", "or more than 1000 values"),
        ("let a = []; a.pad(1_000_000_000, 1);", "or more than 1000 values"),
        ("let t = \"\"; t.pad(1_000_000_000, \"x\");", "a string above 64 KiB"),
        ("memo.all = []; memo.all.pad(900, 1);", "keeps more than 256 values"),
    ] {
        let (stored, reasons) = run_on_rows(script, 20);

        assert_eq!((stored, reasons.len()), (0, 20), "{script}");
        assert!(
            reasons.iter().all(|reason| reason.contains(expected_reason)),
            "{script}: {reasons:?}"
        );
    }
}

/// After ten rows that take too long, the script is tried on only one row in a thousand, and the
/// others fail. Its twelfth try succeeds, so the remaining rows are stored.
#[test]
fn a_script_that_is_always_too_slow_is_suspended() {
    let script = "memo.tries = (memo.tries ?? 0) + 1;\nif memo.tries < 12 { loop { x += 1; } }";

    let (stored, reasons) = run_on_rows(script, 2500);

    assert_eq!((stored, reasons.len()), (502, 1998));
}
