//! Runs `DELETE`, `UPDATE` and `ALTER TABLE` on a server, for `tidewire query` and `tidewire sql`.
//!
//! The server first says what the statement would change. It runs only after the user has agreed.

use std::io::{self, IsTerminal, Write};
use std::sync::LazyLock;

use anyhow::{Context, anyhow, bail};
use regex::Regex;
use serde_json::{Value, json};
use tidewire_client::{Client, QueryResult};
use tidewire_edge::base::{Remedy, Usage, output};
use tidewire_influxql::{Statement, parse};

/// How a command runs corrections.
#[derive(Clone, Copy, Debug)]
pub struct CorrectionOptions<'a> {
    /// The user has agreed beforehand, with `--yes`.
    pub is_agreed: bool,
    /// `None` stands for the server's default.
    pub database: Option<&'a str>,
    pub is_json: bool,
}

/// Whether the first words of a statement, after any comments, are those of a correction.
pub fn is_correction(text: &str) -> bool {
    static FIRST_WORDS: LazyLock<Regex> = LazyLock::new(|| {
        let comments = r"(\s|--[^\n]*\n|/\*([^*]|\*+[^*/])*\*+/)*";
        Regex::new(&format!(r"(?i)^{comments}(delete|update|alter\s+table)\b"))
            .expect("the pattern is valid")
    });
    FIRST_WORDS.is_match(text)
}

/// Shows what a statement will change, and runs it if the user agrees.
pub fn run(client: &Client, text: &str, options: CorrectionOptions<'_>) -> anyhow::Result<()> {
    check(text)?;
    let parameters = Vec::from_iter(options.database.map(|database| ("db", database)));

    let dry_run = statement_result(client.dry_run(text, &parameters)?)?;
    let effect = dry_run["messages"][0]["text"].as_str();
    let effect = effect.context("the server does not say what the statement would change")?;
    match options.database {
        Some(database) => output::note(&format!("in the database `{database}`, {effect}")),
        None => output::note(effect),
    }
    if !options.is_agreed {
        require_agreement()?;
    }

    let mut response = client
        .influxql(text, &parameters)
        .remedy("the statement may still have been applied: run it again to see what is left")?;
    let outcome = response.notes.take().unwrap_or_else(|| "done".to_owned());
    statement_result(response)?;
    if options.is_json {
        return output::json(&json!({ "effect": effect, "outcome": outcome }));
    }
    output::say(&output::plain(&outcome));
    Ok(())
}

/// Refuses what the server would read otherwise than a user of SQL means it.
fn check(text: &str) -> anyhow::Result<()> {
    let statements = match parse(text) {
        Err(error) if text.to_lowercase().contains("where") => {
            Err(error).remedy("write its condition as in InfluxQL, such as time < now() - 30d")?
        }
        parsed => parsed?,
    };
    let tables = match &statements[..] {
        [Statement::Delete(delete)] => &delete.from[..],
        [Statement::Update { table, .. } | Statement::AlterTable { table, .. }] => {
            std::slice::from_ref(table)
        }
        _ => return Err(Usage("give one statement at a time".into()).into()),
    };
    // In SQL this part is a database, and in InfluxQL a retention policy.
    match tables.iter().find_map(|table| table.policy.as_deref()) {
        Some(prefix) => Err(Usage(format!(
            "`{prefix}.` is not allowed before a table here: for a table of that database, run \
             `tidewire query --db {prefix}` with the table's name alone"
        ))
        .into()),
        None => Ok(()),
    }
}

/// The result of the one statement in a response of `/query`, which reports a failure in its body.
fn statement_result(response: QueryResult) -> anyhow::Result<Value> {
    let body: Value =
        serde_json::from_reader(response).context("cannot read the server's response")?;
    let result = &body["results"][0];
    match result["error"].as_str() {
        Some(error) => Err(anyhow!("{error}")),
        None => Ok(result.clone()),
    }
}

fn require_agreement() -> anyhow::Result<()> {
    // With its output in a pipe, the shell reads a script, and keeps standard input locked.
    let is_interactive =
        io::stdin().is_terminal() && io::stdout().is_terminal() && io::stderr().is_terminal();
    if !is_interactive {
        return Err(Usage("nothing was changed: add --yes to run the statement".into()).into());
    }
    write!(io::stderr(), "This cannot be undone. Go on? [y/N] ")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    if !["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
        bail!("nothing was changed");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::is_correction;

    #[test]
    fn only_the_first_words_outside_comments_count() {
        for text in ["delete from t", "-- why\n /* a * b */ UPDATE t SET", "ALTER\nTABLE t"] {
            assert!(is_correction(text), "{text}");
        }
        for text in ["-- delete\nSELECT 1", "/* a */ SELECT 1 /* b */ delete", "deleted", "ALTER x"]
        {
            assert!(!is_correction(text), "{text}");
        }
    }
}
