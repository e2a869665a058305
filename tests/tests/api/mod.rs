//! The promise to programs: what the files in `tests/api` list stays. The Python API has its test
//! in `tests/python`.
//!
//! After an addition or a rewording, `TIDEWIRE_BLESS=1` rewrites the files. It never removes an
//! item: that takes an edit by hand.

mod rust;

use std::collections::BTreeSet;

use serde_json::Value;
use tidewire_tests::{HelpPage, Server, cli, root};

/// What programs rely on in a snapshot, such as a signature, an option or a JSON field.
type Items = BTreeSet<String>;

/// Compares `current` with the snapshot `name`. `items` finds in either text what programs rely on.
fn check_snapshot(name: &str, current: &str, items: fn(&str) -> Items) {
    let path = root().join("tests/api").join(name);
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    let current_items = items(current);
    assert!(!current_items.is_empty(), "nothing was found for {name}");

    let before = if committed.is_empty() { Items::new() } else { items(&committed) };
    let gone: Vec<&str> = before.difference(&current_items).map(String::as_str).collect();
    assert!(
        gone.is_empty(),
        "released in tests/api/{name}, and gone or changed:\n{}",
        gone.join("\n")
    );

    if std::env::var_os("TIDEWIRE_BLESS").is_some() {
        std::fs::write(path, current).unwrap();
    } else {
        assert!(
            committed == current,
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
    let public = rust::of_crates(root(), crate::architecture::workspace()).into_iter();
    let items: Vec<String> =
        public.filter(|item| rust::is_supported(item) || released.contains(item)).collect();

    check_snapshot("rust.txt", &(items.join("\n") + "\n"), lines);
}

/// The Rust code of these types is generated, so the sources do not show it.
#[test]
fn shipped_types_stay() {
    let mut names = tidewire_types::registry().names();
    names.sort();
    check_snapshot("types.txt", &(names.join("\n") + "\n"), lines);
}

/// Finds the commands in help pages, each with its options, variables and possible values.
fn command_items(pages: &str) -> Items {
    // These match `-o, --out`, a note such as `[env: OUT=]`, and an entry in a list of values.
    let option = regex::Regex::new(r"(?m)^ {2,6}(?:(-\w)(?:, |$| ))?(--[\w-]+)?").unwrap();
    let note = regex::Regex::new(r"\[(env|possible\s+values|aliases?):([^\]]*)\]").unwrap();
    let value = regex::Regex::new(r"(?m)^ +- ([\w-]+)(?::|$)").unwrap();

    let mut items = Items::new();
    for page in pages.split("\n$ ").skip(1) {
        let (command, text) = page.split_once(" --help\n").unwrap();
        let text = text.split("\nExample").next().unwrap();
        // The empty word stands for the command itself.
        let mut words = vec![""];
        for found in option.captures_iter(text).chain(value.captures_iter(text)) {
            words.extend(found.iter().skip(1).flatten().map(|group| group.as_str()));
        }
        for found in note.captures_iter(text) {
            let entries = found.get(2).unwrap().as_str().split(',');
            words.extend(entries.map(|entry| entry.trim().split('=').next().unwrap()));
        }
        items.extend(words.iter().map(|word| format!("{command} {word}")));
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

    check_snapshot("help.txt", &(hidden_option_pages(&released, &shown) + &shown), command_items);
}

/// Pages of the released options that help no longer shows, and that the command still takes. In
/// the snapshot they are tried on every run.
fn hidden_option_pages(released: &str, shown: &str) -> String {
    let mut pages = String::new();
    for item in command_items(released).difference(&command_items(shown)) {
        let (command, option) = item.rsplit_once(' ').unwrap();
        let args: Vec<&str> = command.split(' ').skip(1).chain([option, "--help"]).collect();
        if option.starts_with('-') && accepts_option(&args) {
            pages += &format!("\n$ {command} --help\nHidden:\n  {option}\n");
        }
    }
    pages
}

/// Whether the parser gets past the option before `--help`.
fn accepts_option(args: &[&str]) -> bool {
    let output = cli(args);
    output.code == Some(0) || output.err.contains("a value is required")
}

#[test]
fn a_hidden_option_stays_in_the_snapshot_only_while_it_works() {
    let shown = "\n$ tidewire record --help\n";
    let page = "\n$ tidewire record --help\nHidden:\n";

    let kept = hidden_option_pages(&format!("{page}  -o\n  -Z\n  --output\n  --outlet\n"), shown);

    assert_eq!(kept, format!("{page}  --output\n{page}  -o\n"));
    assert_eq!(hidden_option_pages(&kept, shown), kept);
}

/// The way to every value but prose: routes, methods, parameters, status codes, fields and their
/// types.
fn openapi_items(document: &str) -> Items {
    fn walk(value: &Value, path: &str, items: &mut Items) {
        match value {
            Value::Object(members) => {
                for (name, member) in members {
                    let prose_keys =
                        ["description", "summary", "example", "examples", "info", "tags"];
                    if path.ends_with(" properties") || !prose_keys.contains(&name.as_str()) {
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
            _ => {
                items.insert(format!("{path} = {value}"));
            }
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

    check_snapshot("openapi.json", &format!("{document:#}\n"), openapi_items);
}

#[test]
fn a_removal_is_found_and_a_rewording_is_not() {
    let help = "\n$ tidewire x --help\nDo it\n\n  -o, --out <DIR>  Where [env: OUT=]\n      --as <F>  [possible values: a, b]\n";
    assert_eq!(command_items(help), command_items(&help.replace("Where", "The folder")));
    for (from, to) in
        [("-o, ", "    "), ("--out", "--to"), ("OUT", "TO"), (", b", ""), ("x --", "y --")]
    {
        assert!(!command_items(help).is_subset(&command_items(&help.replace(from, to))), "{from}");
    }

    let api = r#"{"/a": {"summary": "A", "parameters": [{"name": "db"}], "properties": {"tags": {"type": "string"}}}}"#;
    assert_eq!(openapi_items(api), openapi_items(&api.replace("\"A\"", "\"B\"")));
    for (from, to) in [("/a", "/b"), ("db", "bucket"), ("tags", "labels"), ("string", "integer")] {
        assert!(!openapi_items(api).is_subset(&openapi_items(&api.replace(from, to))), "{from}");
    }
}
