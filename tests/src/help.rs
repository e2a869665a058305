//! The commands and options of `tidewire`, as its `--help` pages show them.

use crate::cli;

/// The `--help` page of one command.
#[derive(Clone, Debug)]
pub struct HelpPage {
    /// The words that call it, such as `["topic", "list"]`; empty for `tidewire` itself.
    pub path: Vec<String>,
    /// What `--help` prints.
    pub text: String,
    /// Names of its subcommands.
    pub subcommands: Vec<String>,
}

impl HelpPage {
    /// Every visible command, `tidewire` itself first.
    ///
    /// # Panics
    /// A `--help` fails.
    pub fn all() -> Vec<Self> {
        let mut pages = vec![Self::of(&[])];
        let mut next = 0;
        while next < pages.len() {
            let page = pages[next].clone();
            for name in &page.subcommands {
                pages.push(Self::of(&[&page.path[..], std::slice::from_ref(name)].concat()));
            }
            next += 1;
        }
        pages
    }

    fn of(path: &[String]) -> Self {
        let mut args: Vec<&str> = path.iter().map(String::as_str).collect();
        args.push("--help");
        let text = cli(&args).succeeds().out;

        // The first page groups its commands under several headings.
        let (start, end) =
            if path.is_empty() { ("\nUsage:", "\nOptions:") } else { ("\nCommands:\n", "\n\n") };
        let section = text.split(start).nth(1).and_then(|rest| rest.split(end).next());
        let subcommands = section
            .unwrap_or_default()
            .lines()
            // A deeper indent is the continuation of a long description.
            .filter_map(|line| line.strip_prefix("  ").filter(|rest| !rest.starts_with(' ')))
            .filter_map(|line| line.split_whitespace().next())
            .map(str::to_owned)
            .collect();
        Self { path: path.to_vec(), text, subcommands }
    }

    /// The command as it is typed, such as `tidewire topic list`.
    pub fn command(&self) -> String {
        [&["tidewire".to_owned()], &self.path[..]].concat().join(" ")
    }

    /// Whether it also runs without a subcommand, as `tidewire bridge` does.
    pub fn does_work(&self) -> bool {
        let usage = self.text.lines().find(|line| line.starts_with("Usage:"));
        self.subcommands.is_empty() || usage.is_some_and(|line| !line.contains("COMMAND"))
    }

    /// Whether it takes this option, such as `--domain` or `-n`.
    pub fn takes(&self, option: &str) -> bool {
        // An option's line begins as in `-o, --out <DIR>`. Its description may name other options.
        let mut option_lines =
            self.text.lines().map(str::trim_start).filter(|line| line.starts_with('-'));
        option_lines.any(|line| {
            line.split([' ', ',', '=', '[', '.'])
                .take_while(|word| word.is_empty() || word.starts_with(['-', '<']))
                .any(|word| word == option)
        })
    }
}
