//! The full program's `tidewire check`, which takes a launch file, a board of the dashboard, or a
//! file of rules.
//!
//! The keys in the file decide which of these it is. The errors of both kinds of rules are
//! converted to [`GraphError`], so that they are printed as those of a launch file are.

mod boards;

use std::path::Path;

use tidewire_alert::{Rules, RulesError};
use tidewire_edge::base::output::number;
use tidewire_edge::cli::launch::check::Findings;
use tidewire_edge::up::load;
use tidewire_graph::GraphError;

pub fn check(file: &Path, args: &[String]) -> Result<Findings, GraphError> {
    if Rules::are_in(file) {
        check_alert_rules(file)
    } else if tidewire_rules::Rules::are_in(file) {
        check_row_rules(file)
    } else if boards::is_board(file) {
        Ok(check_board(file))
    } else {
        check_launch_file(file, args)
    }
}

fn check_alert_rules(file: &Path) -> Result<Findings, GraphError> {
    match Rules::load(file) {
        Ok(rules) => {
            let count = number(rules.names().count() as u64, "alert rule");
            Ok(Findings::fine(format!("{count}; `tidewire alert --once` checks the columns too")))
        }
        Err(RulesError::Invalid { problems }) => Err(GraphError::Invalid { problems }),
        Err(RulesError::Read { path, source }) => Err(GraphError::Read { path, source }),
    }
}

fn check_row_rules(file: &Path) -> Result<Findings, GraphError> {
    use tidewire_rules::RulesError::{Invalid, Read};
    match tidewire_rules::Rules::load(file) {
        Ok(rules) => Ok(Findings::fine(number(rules.count() as u64, "rule") + " for rows")),
        Err(Invalid { problems }) => Err(GraphError::Invalid { problems }),
        Err(Read { path, source }) => Err(GraphError::Read { path, source }),
    }
}

fn check_board(file: &Path) -> Findings {
    match tidewire_server::check_board(file) {
        Ok(charts) => Findings::fine(format!("a board of {}", number(charts as u64, "chart"))),
        Err(problems) => Findings { problems: vec![problems], ..Findings::default() },
    }
}

fn check_launch_file(file: &Path, args: &[String]) -> Result<Findings, GraphError> {
    let deployment = load::load(file, args)?;
    let (board_count, problems) = boards::check_folders(&deployment);
    let mut findings = Findings { problems, ..Findings::of_deployment(&deployment) };
    if board_count > 0 {
        findings.contents += &format!(", {}", number(board_count, "board"));
    }
    Ok(findings)
}
