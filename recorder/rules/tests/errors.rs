//! Tests that an error in a file of rules names its line and column, and a remedy.

use tidewire_rules::Rules;

/// The script's fifth line calls a function that does not exist.
const SCRIPT: &str = "\
rules:
- table: pump
  script: |
    // twice
    x = sqr(level);
    y = 2;
";

#[test]
fn errors_have_a_position_and_a_remedy() {
    for (rules, beginning, remedy) in [
        // A key is misspelled or missing.
        ("rules: [{field: a, rnage: {max: 1}}]", "1:20: a rule has no key `rnage`", "`range`?"),
        ("ruels: []", "1:1: a file of rules has no key `ruels`", "`rules`?"),
        ("rules: [{table: a}]", "1:9: the rule does nothing", "add one of range"),
        ("rules: [{range: {mni: 1}}]", "1:18: `range` has no key `mni`", "`min`?"),
        // A setting has an invalid value.
        ("rules: [{range: {min: 2, max: 1}}]", "1:17: no number is between", "swap"),
        ("rules: [{range: {min: high}}]", "1:23: `min` must be a number, not `high`", "12.5"),
        (
            "rules: [{range: {min: 1}, else: quarentine}]",
            "1:33: `quarentine` is not a valid way",
            "`quarantine`?",
        ),
        ("rules: [{convert: {from: °F, to: bar}}]", "1:34: `°F` is of temperature", "°C"),
        ("rules: [{convert: {from: km/hr, to: m/s}}]", "1:26: there is no unit `km/hr`", "`km/h`?"),
        ("rules: [{rate: {max: 1, per: 5}}]", "1:30: `per` must be a duration", "`5s`"),
        // A formula, a type or a lookup file is invalid.
        ("rules: [{derive: {p: v * }}]", "1:", "in SELECT"),
        ("rules: [{derive: {p: \"2 * avg(v)\"}}]", "1:27: there is no function avg()", "sqrt"),
        ("rules: [{schema: {fields: {a: double}}}]", "1:31: there is no type `double`", "`float`"),
        (
            "rules: [{lookup: {file: none.csv, tag: a}}]",
            "1:25: ./none.csv: No such file",
            "CSV file",
        ),
        // Rules in JSON have positions too.
        (
            "{\"rules\": [{\"range\": {\"max\": 1}, \"field\": \"a\", \"unit\": 1}]}",
            "1:48: a rule has no key `unit`",
            "`convert`",
        ),
        // Rules for topics cannot change samples.
        ("rules: [{topic: a, derive: {p: v * 2}}]", "1:20: `derive` changes rows", "in the query"),
        ("rules: [{topic: a, table: b, range: {max: 1}}]", "1:10: the rule has both", "two rules"),
        ("rules: [{topic: a, script: 'v = 1;'}]", "1:29: `v` cannot be changed", "replay is exact"),
        // Positions within a script are those of the file of rules.
        ("rules: [{script: {file: none.rhai}}]", "1:25: ./none.rhai: No such file", "script"),
        (SCRIPT, "5:9: there is no function sqr()", "`sqrt`?"),
        (&SCRIPT.replace("(level);", "(level)"), "6:5: a `;` is missing", "end each statement"),
        ("rules: [{script: 'table = \"b\";'}]", "1:19: `table` cannot be changed", "`rename"),
        (
            "rules: [{script: 'fn f() { level }'}]",
            "1:28: a function does not know `level`",
            "pass it as a parameter",
        ),
        (
            "rules: [{script: 'if new > 1 { }'}]",
            "1:22: `new` is a reserved word",
            "fields[\"new\"]",
        ),
        ("rules: [{script: 'a /= 2;'}]", "1:21: there is no `/=`", "level / 2"),
        ("rules: [{script: 'print(level);'}]", "1:19: there is no function print()", "rules test"),
    ] {
        let error = Rules::parse("r.yaml", rules, ".".as_ref()).unwrap_err().to_string();

        assert!(error.starts_with(&format!("r.yaml:{beginning}")), "{rules}\n{error}");
        assert!(error.contains(remedy), "{rules}\n{error}");
    }
}
