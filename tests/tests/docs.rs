//! The manual matches the command line, its links resolve, and its tutorial and its cluster guide
//! run as typed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use regex::Regex;
use tidewire_tests::{HelpPage, root};

use crate::guides::{Step, run_page};

/// Tidewire is not published at this address, so a link to it leads nowhere.
const UNPUBLISHED: &str = "github.com/tidewire";

/// Old paths that released binaries print. Each page is one link to the new path.
const REDIRECTS: [&str; 2] = ["ingress.md", "server.md"];

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The pages outside docs/ and every one in it.
fn pages() -> Vec<PathBuf> {
    let outside = ["README.md", "CONTRIBUTING.md", "SECURITY.md", "examples/README.md"];
    let mut pages = outside.map(|page| root().join(page)).to_vec();
    let mut folders = vec![root().join("docs")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if entry.is_dir() {
                folders.push(entry);
            } else if entry.extension().is_some_and(|extension| extension == "md") {
                pages.push(entry);
            }
        }
    }
    pages
}

/// Sections of docs/reference/commands.md whose heading is a command in backticks.
fn command_sections() -> BTreeMap<String, String> {
    let mut sections = BTreeMap::<String, String>::new();
    let mut current = None;
    for line in read(&root().join("docs/reference/commands.md")).lines() {
        if line.starts_with('#') {
            let title = line.trim_start_matches('#').trim();
            current = title.strip_prefix("`tidewire").map(|_| title.trim_matches('`').to_owned());
            if let Some(command) = &current {
                let known = sections.insert(command.clone(), String::new());
                assert!(known.is_none(), "docs/reference/commands.md has two headings {command}");
            }
        } else if let Some(section) = current.as_ref().and_then(|name| sections.get_mut(name)) {
            section.push_str(line);
            section.push('\n');
        }
    }
    sections
}

/// The commands in the first column of the table under `## JSON` in docs/reference/commands.md.
fn commands_with_json() -> BTreeSet<String> {
    let page = read(&root().join("docs/reference/commands.md"));
    let table = page
        .split("\n## JSON\n")
        .nth(1)
        .expect("docs/reference/commands.md tells the JSON of commands");
    let table = table.split("\n## ").next().unwrap_or_default();
    let first_cells = table.lines().filter_map(|line| line.strip_prefix("| `")?.split('|').next());
    let names = first_cells.flat_map(|cell| cell.split(','));
    names.map(|name| format!("tidewire {}", name.trim().trim_matches('`'))).collect()
}

#[test]
fn the_json_of_every_command_is_told_and_every_heading_has_its_command() {
    let help = HelpPage::all();
    let commands: BTreeSet<String> = help.iter().skip(1).map(HelpPage::command).collect();
    assert!(commands.len() > 20, "{commands:?}");

    let headings: BTreeSet<String> = command_sections().into_keys().collect();
    let unknown: Vec<&String> = headings.difference(&commands).collect();
    assert!(unknown.is_empty(), "docs/reference/commands.md has headings of {unknown:?}");

    let working = help.iter().skip(1).filter(|page| page.does_work());
    let working: BTreeSet<String> = working.map(HelpPage::command).collect();
    let documented = commands_with_json();
    assert_eq!(
        documented, working,
        "the JSON table of docs/reference/commands.md (left) and `tidewire --help` (right) differ"
    );
}

#[test]
fn every_option_in_a_section_is_one_of_its_command() {
    let option = Regex::new(r"`(--?[a-z][a-z-]*)").unwrap();
    let sections = command_sections();

    for page in HelpPage::all().iter().skip(1) {
        let Some(section) = sections.get(&page.command()) else { continue };
        for found in option.captures_iter(section) {
            assert!(page.takes(&found[1]), "{} takes no {}", page.command(), &found[1]);
        }
    }
}

/// The words of a command line as a shell splits them; enough for what documents show.
fn shell_words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    for c in line.chars() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (None, '\'' | '"') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, c) if c.is_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// The lines in a page's code blocks that call `tidewire` or `tidewire-edge`, each joined with its
/// continuations.
fn command_lines(page: &Path) -> Vec<String> {
    let text = read(page).replace("\\\n", " ");
    let mut lines = Vec::new();
    let mut fenced = false;
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            fenced = !fenced;
            continue;
        }
        let line = line.trim().trim_start_matches("$ ");
        if fenced && (line.starts_with("tidewire ") || line.starts_with("tidewire-edge ")) {
            lines.push(line.to_owned());
        }
    }
    lines
}

/// Asserts that the command and the options in a line exist. `help` has the pages by their path.
fn assert_command_exists(help: &BTreeMap<Vec<String>, HelpPage>, page: &Path, line: &str) {
    // The arguments end at a pipe, a redirection or a comment.
    let words: Vec<String> = shell_words(line)
        .into_iter()
        .skip(1)
        .take_while(|word| !["|", "#", ">", "&&", "&"].contains(&word.as_str()))
        .collect();
    let depth = (1..=words.len()).take_while(|depth| help.contains_key(&words[..*depth])).count();

    let place = format!("{}: `{line}`", page.display());
    assert!(depth > 0, "{place}: no such command");
    let command = &help[&words[..depth]];
    assert!(command.does_work(), "{place}: no such subcommand");
    for word in words.iter().filter(|word| word.starts_with('-') && word.len() > 1) {
        let option = word.split('=').next().unwrap_or_default();
        assert!(command.takes(option), "{place}: {} takes no {option}", command.command());
    }
}

#[test]
fn command_lines_in_documents_exist() {
    let help: BTreeMap<Vec<String>, HelpPage> =
        HelpPage::all().into_iter().map(|page| (page.path.clone(), page)).collect();

    let mut seen = 0;
    for page in pages() {
        for line in command_lines(&page) {
            assert_command_exists(&help, &page, &line);
            seen += 1;
        }
    }
    assert!(seen > 20, "only {seen} command lines were found");
}

/// The name GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    heading
        .chars()
        .filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'))
        .map(|c| if c == ' ' { '-' } else { c })
        .collect()
}

/// Whether an existing file is below a folder, after resolving `..`.
fn is_inside(file: &Path, folder: &Path) -> bool {
    file.canonicalize().unwrap().starts_with(folder.canonicalize().unwrap())
}

/// Whether a file exists and, if it is a page, has this section. An empty section is its top.
fn target_exists(file: &Path, section: &str) -> bool {
    if !file.exists() {
        return false;
    }
    if section.is_empty() || file.extension().is_none_or(|extension| extension != "md") {
        return true;
    }
    read(file).lines().any(|line| line.starts_with('#') && anchor(line) == section)
}

#[test]
fn links_lead_somewhere() {
    let link = Regex::new(r"\]\(([^)\s]+)\)").unwrap();
    let docs = root().join("docs");

    let mut broken = Vec::new();
    for page in pages() {
        for found in link.captures_iter(&read(&page)) {
            let target = &found[1];
            if target.contains("://") || target.starts_with("mailto:") {
                continue;
            }

            let folder = page.parent().unwrap();
            let (path, section) = target.split_once('#').unwrap_or((target, ""));
            let file = if path.is_empty() { page.clone() } else { folder.join(path) };
            if !target_exists(&file, section) {
                broken.push(format!("{}: {target}", page.display()));
            } else if folder.starts_with(&docs) && !is_inside(&file, &docs) {
                // The website contains only docs/.
                broken.push(format!("{}: name {target} in backticks instead", page.display()));
            }
        }
    }

    assert!(broken.is_empty(), "broken links: {broken:#?}");
}

#[test]
fn the_figures_of_the_readme_are_those_of_the_page_on_performance() {
    let number = Regex::new(r"\d+([,.]\d+)*").unwrap();
    let page = read(&root().join("docs/reference/performance.md"));
    let measured: BTreeSet<&str> = number.find_iter(&page).map(|found| found.as_str()).collect();

    let readme = read(&root().join("README.md"));
    let section = readme.split("\n## ").find(|section| section.starts_with("Performance")).unwrap();
    let rows = section.lines().filter(|line| line.starts_with('|'));
    let mut quoted: Vec<&str> =
        rows.flat_map(|row| number.find_iter(row)).map(|found| found.as_str()).collect();
    assert!(!quoted.is_empty());

    quoted.retain(|figure| !measured.contains(figure));
    assert!(quoted.is_empty(), "only the README has {quoted:?}");
}

#[test]
fn no_page_links_to_the_unpublished_repository() {
    let mut files = pages();
    files.push(root().join("docs/book.toml"));
    files.retain(|file| read(file).contains(UNPUBLISHED));
    assert!(files.is_empty(), "{UNPUBLISHED} does not exist, but is named in {files:#?}");
}

#[test]
fn every_page_is_in_the_summary_of_its_book() {
    let docs = root().join("docs");
    let manual = read(&docs.join("SUMMARY.md"));
    let contributors = read(&docs.join("development/SUMMARY.md"));

    let mut missing = Vec::new();
    for page in pages() {
        let Ok(name) = page.strip_prefix(&docs) else { continue };
        let name = name.to_str().unwrap();
        let is_listed = match name.strip_prefix("development/") {
            Some(name) => contributors.contains(&format!("]({name})")),
            None if name == "architecture.md" || name.starts_with("decisions/") => {
                contributors.contains(&format!("](../{name})"))
            }
            None => manual.contains(&format!("]({name})")),
        };
        if REDIRECTS.contains(&name) {
            assert_eq!(read(&page).lines().count(), 1, "docs/{name} is only a redirect");
        } else if !is_listed && !name.ends_with("SUMMARY.md") {
            missing.push(name.to_owned());
        }
    }

    assert!(missing.is_empty(), "no SUMMARY.md lists {missing:?}");
}

/// Asserts that the output of the first block with this command matches the pattern, and returns
/// the pattern's first group.
fn find_in(steps: &[Step], command: &str, pattern: &str) -> String {
    let step = steps.iter().find(|step| step.commands.contains(command)).expect(command);
    let output = &step.stdout;
    let found = Regex::new(pattern).unwrap().captures(output);
    let found = found.unwrap_or_else(|| panic!("no {pattern} after `{command}`:\n{output}"));
    found[1].to_owned()
}

#[test]
fn the_cluster_guide_works_as_typed() {
    let options = ["--until", "## Choose the shard key"];
    let Some(steps) = run_page("docs/guides/cluster.md", &options) else { return };
    let find = |command: &str, pattern: &str| find_in(&steps, command, pattern);
    let number = r"(?m)^ *(\d+) *$";

    // One recorder has the rows, and then three replicas do.
    assert_eq!(find("-d n1", number), "100");
    find("-d n2", r"(?s)(leads.*follows.*follows|follows.*leads.*follows|follows.*follows.*leads)");
    assert_eq!(find("-d n2", number), "100");

    // A second group takes half of the slots, and a drain loses nothing.
    assert_eq!(find("-d n4", number), "200");
    find("-d n4", r"(?ms)(^a +active +50.*^b +active +50)");
    find("EXPLAIN", r"(groups=\[a\]|groups=\[b\])");
    assert_eq!(find("cluster drain", number), "200");
}

#[test]
fn the_tutorial_works_as_typed() {
    let Some(steps) = run_page("docs/tutorial.md", &["--whole"]) else { return };
    let find = |command: &str, pattern: &str| find_in(&steps, command, pattern);

    let recorded = find("tidewire demo", r"(?m)^plant +temperature +([\d,]+)");
    find("tidewire info", "(vibration)");
    assert_eq!(find("ORDER BY rms DESC", r"(plant/pump\d)"), "plant/pump1");
    find("--influxql", "(plant/pump3)");
    // Charts are drawn in Braille patterns.
    find("\\chart", r"([\x{2801}-\x{28ff}])");
    assert_eq!(find("curl", r#""pumps": *(\d+)"#), "3");
    find("--topic current", "(plant/pump2 .*stuck)");
    find("vibration.twm", r"(plant/pump1 .* vibration\.[xyz])");
    find("FROM truth", "(plant/pump1 +bearing)");

    let replayed = find("tidewire replay", r"(?m)^ *(\d+) *$");
    assert_eq!(replayed, recorded.replace(',', ""));
}

#[test]
fn the_script_that_builds_ddsperf_finds_the_sources_of_the_pinned_version() {
    let script = root().join("deploy/ddsperf.sh");
    let output = Command::new(&script).arg("--sources").output().unwrap();
    let folder = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);

    assert!(output.status.success(), "{stderr}");
    let program = Path::new(folder.trim()).join("src/tools/ddsperf/ddsperf.c");
    assert!(program.is_file(), "there is no {}: {stderr}", program.display());
}

/// Runs `have_libclang` of `deploy/setup.sh` on a system whose `ldconfig` prints `by_linker`, and
/// whose library folders have the file `in_folders`.
fn finds_libclang(by_linker: &str, in_folders: &str) -> bool {
    let script = r#"eval "$(sed -n '/^have_libclang()/,/^}/p' "$1")"; have_libclang"#;
    let stub_printing = |what: &str| format!("{{ [[ -n '{what}' ]] && echo '{what}'; }}");
    let linker = stub_printing(by_linker);
    let folders = stub_printing(in_folders);
    let functions =
        format!("set -euo pipefail; ldconfig() {linker}; compgen() {folders}; {script}");

    Command::new("bash")
        .args(["-c", &functions, "setup"])
        .arg(root().join("deploy/setup.sh"))
        .env_remove("LIBCLANG_PATH")
        .status()
        .unwrap()
        .success()
}

/// bindgen takes no other library of clang's for libclang, so the script that installs it must not
/// either.
#[test]
fn the_setup_script_knows_libclang_from_libraries_beside_it() {
    assert!(finds_libclang("libclang-14.so.1 (libc6,x86-64) => /lib/libclang-14.so.1", ""));
    assert!(finds_libclang("", "/usr/lib/llvm-14/lib/libclang.so.1"));

    assert!(!finds_libclang(
        "libclang-cpp.so.14 => /lib/libclang-cpp.so.14",
        "/x/lib/libclang-cpp.so.14"
    ));
    assert!(!finds_libclang("", "/usr/lib/llvm-14/lib/libclangTidy.a"));
}

#[test]
fn the_guide_to_training_works_as_typed() {
    let Some(steps) = run_page("docs/guides/train.md", &["--whole"]) else { return };
    find_in(&steps, "tidewire train", r"(power +wind +(?:99|100)\.\d %)");
    find_in(&steps, "tidewire detect", r"(power is \d+ below what wind predicts)");
}
