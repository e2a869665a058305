//! Tests what each kind of rule does to rows.
//!
//! `check` passes lines through one rule, in order. A case is a line and its expected outcome: the
//! line that is stored, if any, and the reason of each failure, separated by ` | `.

use crate::support::{check, check_in};

#[test]
fn ranges() {
    let too_hot = "m t=200,x=1 2";
    let reason = "t is 200, above 150";
    check(
        "{table: m, field: t, range: {min: -40, max: 150}}",
        &[
            ("m t=20,x=1 1", "m t=20,x=1 1"),
            (too_hot, reason),
            ("m x=1 3", "m x=1 3"),
            ("m t=-41 4", "t is -41, below -40"),
        ],
    );

    // `else` says what becomes of a row that fails.
    let rule = |action| format!("{{field: 't*', range: {{max: 150}}, else: {action}}}");
    check(&rule("flag"), &[(too_hot, "m t=200,x=1 2 | t is 200, above 150")]);
    check(&rule("drop"), &[(too_hot, reason)]);
    check(
        &rule("clear"),
        &[
            (too_hot, "m x=1 2 | t is 200, above 150"),
            // A row whose fields are all cleared is not stored.
            ("m t=200,t2=300 3", "t is 200, above 150 | t2 is 300, above 150"),
            ("m t2=3,t=200i 4", "m t2=3 4 | t is 200, above 150"),
        ],
    );
}

#[test]
fn rates_are_those_of_each_series() {
    check(
        "{field: t, rate: {max: 2, per: 1m, within: 1h}}",
        &[
            ("m,p=a t=10 0", "m,p=a t=10 0"),
            ("m,p=b t=90 0", "m,p=b t=90 0"),
            ("m,p=a t=12 60000000000", "m,p=a t=12 60000000000"),
            ("m,p=a t=90 120000000000", "t went from 12 to 90 in 60s, more than 2 in 60s"),
            // A value is compared with the last that was stored, and not with a rejected one.
            ("m,p=a t=8 180000000000", "m,p=a t=8 180000000000"),
            // A late value is checked too.
            ("m,p=a t=50 90000000000", "t went from 8 to 50 in 90s, more than 2 in 60s"),
            // A correction of the last value is not checked, nor is a value beyond `within`.
            ("m,p=a t=99 180000000000", "m,p=a t=99 180000000000"),
            ("m,p=a t=0 7200000000000", "m,p=a t=0 7200000000000"),
        ],
    );
}

#[test]
fn units() {
    check(
        "{field: t, convert: {from: °F, to: °C}}",
        &[
            ("m t=212,u=1 1", "m t=100,u=1 1"),
            ("m t=32i 2", "m t=0 2"),
            ("m t=\"warm\" 3", "t is a string here, and a number in its table"),
        ],
    );
    check("{field: raw, convert: {factor: 0.5, offset: -40}}", &[("m raw=100i 1", "m raw=10 1")]);
}

#[test]
fn names() {
    let rule = "{table: old, rename: {table: new, tags: {h: host}, fields: {t: temperature}}}";
    check(
        rule,
        &[
            ("old,h=a,x=y t=1 1", "new,host=a,x=y temperature=1 1"),
            ("old,h=a temperature=2 2", "new,host=a temperature=2 2"),
            ("old,h=a t=3,temperature=4 3", "it has both `t` and `temperature`"),
            ("old,h=a,host=b t=5 4", "it has both tags `h` and `host`"),
        ],
    );

    // Later rules know the new name.
    let both = "{rename: {table: new}}\n- {table: new, field: t, range: {max: 1}}";
    check(both, &[("old t=2 1", "t is 2, above 1")]);
}

#[test]
fn a_lookup_table_from_excel_enriches_a_tag() {
    let dir = tempfile::tempdir().unwrap();
    let text = "\u{feff}pump;site;capacity;note\r\n7;Malmö;12,5;old\r\n8;Oslo;;\r\n";
    std::fs::write(dir.path().join("pumps.csv"), text).unwrap();
    let lookup = "lookup: {file: pumps.csv, tag: pump, tags: [site], fields: [capacity, note]}";

    // By default, a row without a match passes unchanged.
    check_in(
        dir.path(),
        &format!("{{{lookup}}}"),
        &[
            ("m,pump=7 v=1 1", "m,pump=7,site=Malmö v=1,capacity=12.5,note=\"old\" 1"),
            ("m,pump=8,site=x v=1 2", "m,pump=8,site=Oslo v=1 2"),
            ("m,pump=9 v=1 3", "m,pump=9 v=1 3"),
        ],
    );

    check_in(
        dir.path(),
        &format!("{{{lookup}, else: quarantine}}"),
        &[
            ("m,pump=9 v=1 1", "pumps.csv has no pump `9`"),
            ("m v=1 2", "it has no tag `pump` to look up"),
        ],
    );
}

#[test]
fn tables_as_people_keep_them() {
    let dir = tempfile::tempdir().unwrap();
    // The file has Latin-1, a line break in a cell, a short row, empty lines and an unnamed column.
    let text =
        b"\"Pump No.\" \tSite\tNote\t\n 007\tMalm\xf6\t\"old,\nbut runs\"\tx\n\n8\tOslo\n\t\t\t\n";
    std::fs::write(dir.path().join("pumps.txt"), text).unwrap();

    check_in(
        dir.path(),
        "{lookup: {file: pumps.txt, tag: pump, column: Pump No., tags: Site, fields: Note, encoding: latin1}}",
        &[
            ("m,pump=007 v=1 1", "m,pump=007,Site=Malmö v=1,Note=\"old,\nbut runs\" 1"),
            ("m,pump=7 v=1 2", "m,pump=7 v=1 2"),
            ("m,pump=8 v=1 3", "m,pump=8,Site=Oslo v=1 3"),
            ("m v=1 4", "m v=1 4"),
        ],
    );
}

#[test]
fn fields_are_derived() {
    let rule = "{derive: {power: voltage * current, hot: t > 80, t: t - 1, is: \"site = 'oslo'\"}}";
    check(
        rule,
        &[
            (
                "m,site=oslo voltage=230,current=2i 1",
                "m,site=oslo voltage=230,current=2i,power=460,hot=false,is=true 1",
            ),
            ("m t=90 2", "m t=89,hot=true,is=false 2"),
        ],
    );
}

#[test]
fn schemas_convert_what_loses_nothing() {
    let rule = "{schema: {tags: {line: int}, fields: {level: float, count: int, on: bool, id: string}, others: OTHERS}}";
    let keep = rule.replace("OTHERS", "keep");
    check(
        &keep,
        &[
            ("m,line=3 level=2i,count=5 1", "m,line=3 count=5i,level=2 1"),
            ("m,line=x level=1 2", "the tag line is `x`, not an integer"),
            ("m level=\"21.5\",on=1i,id=7i 3", "m id=\"7\",level=21.5,on=true 3"),
            ("m level=\"high\" 4", "level is `high`, not a number"),
            ("m count=1.5 5", "count is 1.5, not an integer"),
            ("m on=\"TRUE\",z=1 6", "m on=true,z=1 6"),
            ("m on=2i 7", "on is 2, not true or false"),
        ],
    );

    // Undeclared tags and fields can also be dropped, or fail their row.
    check(&rule.replace("OTHERS", "drop"), &[("m,line=1,a=b level=1,z=1 1", "m,line=1 level=1 1")]);
    check(
        &rule.replace("OTHERS", "quarantine"),
        &[
            ("m level=1,z=1 1", "z is not declared"),
            ("m,a=b level=1 2", "the tag a is not declared"),
        ],
    );
}

#[test]
fn a_field_keeps_its_type() {
    // This rule matches no field, so only the implicit check of types applies.
    check(
        "{field: none, range: {min: 0}}",
        &[
            ("m a=1,b=\"x\" 1", "m a=1,b=\"x\" 1"),
            ("m a=2i 2", "m a=2 2"),
            ("m a=\"three\" 3", "a is a string here, and a number in its table"),
            ("m b=true 4", "b is true or false here, and a string in its table"),
        ],
    );
}

/// An import keeps a value of bad quality as `t_bad`, with its status in `t_quality`.
#[test]
fn a_bad_value_follows_its_field_and_fails_no_check() {
    let bad = "m t_bad=500,t_quality=\"0\",u=1 1";
    check("{range: {max: 9}}", &[(bad, bad)]);
    // Without a quality beside it, a field with that suffix is an ordinary one.
    check("{range: {max: 9}}", &[("m parts_bad=10 1", "parts_bad is 10, above 9")]);

    check("{schema: {fields: {t: float, u: float}, others: drop}}", &[(bad, bad)]);
    check("{field: t, convert: {factor: 2}}", &[(bad, "m t_bad=1000,t_quality=\"0\",u=1 1")]);
    check("{rename: {fields: {t: oil}}}", &[(bad, "m oil_bad=500,oil_quality=\"0\",u=1 1")]);
}

#[test]
fn renaming_to_the_same_name_changes_nothing() {
    let rule = "{rename: {tags: {host: host, s: site}, fields: {v: v}}}";
    check(rule, &[("m,host=a,s=b v=1 1", "m,host=a,site=b v=1 1")]);
}
