//! Runs a function of a test file in a child process, which the test can then stop or kill.
//!
//! A test binary can only be asked to run tests. So the child is started on the very test that
//! spawns it, and [`ChildProgram::new`], the first statement of that test, diverts it to the
//! function. The function itself is not a test, and needs no binary of its own.

use std::process::Command;

/// This variable is set in child processes only.
const IS_CHILD: &str = "TIDEWIRE_TEST_IS_CHILD";

/// A function that the current test can start as a process. It gets its arguments from the
/// environment.
pub struct ChildProgram {
    test_name: String,
}

impl ChildProgram {
    /// Makes `main` the program of the current test's child processes. In such a child, this call
    /// runs `main` and exits.
    ///
    /// Call it first in a test, because each child repeats whatever comes before it. For the same
    /// reason a test has only one program.
    ///
    /// # Panics
    /// It is called on another thread than the test's own.
    pub fn new(main: fn()) -> Self {
        if std::env::var_os(IS_CHILD).is_some() {
            // The harness may have printed the test's name without ending the line.
            println!();
            main();
            std::process::exit(0);
        }

        // The harness names each test's thread after the test.
        let thread = std::thread::current();
        let test_name = thread.name().filter(|name| *name != "main");
        Self { test_name: test_name.expect("this is the thread of a test").to_owned() }
    }

    /// Returns a command that runs the program. Its output begins with a few lines of the test
    /// harness, and it fails if the program panics.
    pub fn command(&self) -> Command {
        let mut command = Command::new(std::env::current_exe().expect("a test knows its own path"));
        self.append_to(&mut command);
        command
    }

    /// Makes a command that ends with the path of this test binary run the program. This is for
    /// wrappers such as `unshare`.
    pub fn append_to<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.args(["--exact", &self.test_name, "--nocapture"]).env(IS_CHILD, "1")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_runs_its_program_and_not_the_rest_of_the_test() {
        let program = ChildProgram::new(|| println!("from the child"));
        let output = program.command().arg("--test-threads=1").output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert!(output.stdout.ends_with(b"\nfrom the child\n"), "{output:?}");
    }
}
