//! The promise to programs: what the files in `tests/api` list stays. The Python API has its test in `tests/python`.
//!
//! After an addition or a rewording, `TIDEWIRE_BLESS=1` rewrites the files. It never removes an item: that takes an edit by hand.

mod rust;

use std::collections::BTreeSet;

use serde_json::Value;
use tidewire_tests::{HelpPage, Server, cli, root};

type Items = BTreeSet<String>;

/// Compares `now` with the snapshot `name`. `items` finds in either text what programs rely on.
fn check(name: &str, now: &str, items: fn(&str) -> Items) {
    let path = root().join("tests/api").join(name);
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    let kept = items(now);
    assert!(!kept.is_empty(), "nothing was found for {name}");
    let before = if committed.is_empty() { Items::new() } else { items(&committed) };
    let gone: Vec<&str> = before.difference(&kept).map(String::as_str).collect();
    assert!(
        gone.is_empty(),
        "released in tests/api/{name}, and gone or changed:\n{}",
        gone.join("\n")
    );
    if std::env::var_os("TIDEWIRE_BLESS").is_some() {
        std::fs::write(path, now).unwrap();
    } else {
        assert!(
            committed == now,
            "tests/api/{name} is out of date: run this test with TIDEWIRE_BLESS=1"
        );
    }
}

fn lines(text: &str) -> Items {
    text.lines().map(str::to_owned).collect()
}

#[test]
fn public_rust_items_stay() {
    // Internal crates keep what they have released, and promise nothing more.
    let released = lines(&std::fs::read_to_string(root().join("tests/api/rust.txt")).unwrap());
    let all = rust::of_crates(root(), crate::architecture::workspace()).into_iter();
    let items: Vec<String> =
        all.filter(|it| rust::is_supported(it) || released.contains(it)).collect();
    check("rust.txt", &(items.join("\n") + "\n"), lines);
}

/// Their Rust code is generated, so the sources do not show it.
#[test]
fn shipped_types_stay() {
    let mut names = tidewire_types::registry().names();
    names.sort();
    check("types.txt", &(names.join("\n") + "\n"), lines);
}

/// Commands, and of each its options, variables and possible values.
fn options(pages: &str) -> Items {
    let option = regex::Regex::new(r"(?m)^ {2,6}(?:(-\w)(?:, |$| ))?(--[\w-]+)?").unwrap();
    let note = regex::Regex::new(r"\[(env|possible\s+values|aliases?):([^\]]*)\]").unwrap();
    let value = regex::Regex::new(r"(?m)^ +- ([\w-]+)(?::|$)").unwrap();
    let mut items = Items::new();
    for page in pages.split("\n$ ").skip(1) {
        let (command, text) = page.split_once(" --help\n").unwrap();
        let text = text.split("\nExample").next().unwrap();
        let mut put = |word: &str| items.insert(format!("{command} {word}"));
        put("");
        for found in option.captures_iter(text).chain(value.captures_iter(text)) {
            found.iter().skip(1).flatten().for_each(|it| _ = put(it.as_str()));
        }
        for found in note.captures_iter(text) {
            found[2].split(',').for_each(|it| _ = put(it.trim().split('=').next().unwrap()));
        }
    }
    items
}

#[test]
fn commands_and_options_stay() {
    // The value of a variable is the machine's.
    let value = regex::Regex::new(r"(\[env:\s+\w+=)[^\]]*").unwrap();
    let pages = HelpPage::all().into_iter().map(|page| {
        format!("\n$ {} --help\n{}", page.command(), value.replace_all(&page.text, "$1"))
    });
    let shown: String = pages.collect();
    let released = std::fs::read_to_string(root().join("tests/api/help.txt")).unwrap();
    check("help.txt", &(hidden(&released, &shown) + &shown), options);
}

/// Pages of the released options that help no longer shows, and that the command still takes. In the snapshot they are tried on every run.
fn hidden(released: &str, shown: &str) -> String {
    let mut pages = String::new();
    for item in options(released).difference(&options(shown)) {
        let (command, option) = item.rsplit_once(' ').unwrap();
        let args: Vec<&str> = command.split(' ').skip(1).chain([option, "--help"]).collect();
        if option.starts_with('-') && is_taken(&args) {
            pages += &format!("\n$ {command} --help\nHidden:\n  {option}\n");
        }
    }
    pages
}

/// Whether the parser gets past the option before `--help`.
fn is_taken(args: &[&str]) -> bool {
    let output = cli(args);
    output.code == Some(0) || output.err.contains("a value is required")
}

#[test]
fn a_hidden_option_stays_in_the_snapshot_only_while_it_works() {
    let (shown, page) = ("\n$ tidewire record --help\n", "\n$ tidewire record --help\nHidden:\n");
    let kept = hidden(&format!("{page}  -o\n  -Z\n  --output\n  --outlet\n"), shown);
    assert_eq!(kept, format!("{page}  --output\n{page}  -o\n"));
    assert_eq!(hidden(&kept, shown), kept);
}

/// The way to every value but prose: routes, methods, parameters, status codes, fields and their types.
fn contract(document: &str) -> Items {
    fn walk(value: &Value, path: &str, items: &mut Items) {
        match value {
            Value::Object(members) => {
                for (name, member) in members {
                    let is_prose =
                        ["description", "summary", "example", "examples", "info", "tags"];
                    if path.ends_with(" properties") || !is_prose.contains(&name.as_str()) {
                        items.insert(format!("{path} {name}"));
                        walk(member, &format!("{path} {name}"), items);
                    }
                }
            }
            Value::Array(elements) => {
                for element in elements {
                    let name = element["name"].as_str().unwrap_or("[]");
                    walk(element, &format!("{path} {name}"), items);
                }
            }
            _ => _ = items.insert(format!("{path} = {value}")),
        }
    }
    let mut items = Items::new();
    walk(&serde_json::from_str(document).unwrap(), "", &mut items);
    items
}

#[test]
fn routes_and_json_fields_stay() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    let (status, body) = Server::client(&server.http).get("/openapi.json", &[("", ""); 0]).unwrap();
    assert_eq!(status, 200);
    let document: Value = serde_json::from_slice(&body).unwrap();
    check("openapi.json", &format!("{document:#}\n"), contract);
}

#[test]
fn a_removal_is_found_and_a_rewording_is_not() {
    let help = "\n$ tidewire x --help\nDo it\n\n  -o, --out <DIR>  Where [env: OUT=]\n      --as <F>  [possible values: a, b]\n";
    assert_eq!(options(help), options(&help.replace("Where", "The folder")));
    for (from, to) in
        [("-o, ", "    "), ("--out", "--to"), ("OUT", "TO"), (", b", ""), ("x --", "y --")]
    {
        assert!(!options(help).is_subset(&options(&help.replace(from, to))), "{from}");
    }
    let api = r#"{"/a": {"summary": "A", "parameters": [{"name": "db"}], "properties": {"tags": {"type": "string"}}}}"#;
    assert_eq!(contract(api), contract(&api.replace("\"A\"", "\"B\"")));
    for (from, to) in [("/a", "/b"), ("db", "bucket"), ("tags", "labels"), ("string", "integer")] {
        assert!(!contract(api).is_subset(&contract(&api.replace(from, to))), "{from}");
    }
}
