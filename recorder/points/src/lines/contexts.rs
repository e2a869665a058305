//! Keeps the databases of an `influx_inspect export` from being merged.
//!
//! Such an export is line protocol in which `# CONTEXT-…` comments name the database and the
//! retention policy of the lines below them. A write has one destination, so it accepts the points
//! of only one context.

use tidewire_line::export::Context;

/// Follows the `# CONTEXT-…` comments. The first context with points is the one that the write is
/// for.
#[derive(Debug, Default)]
pub struct ExportContexts {
    current: Context,
    /// The context of the accepted points. It is recorded at the first comment or blank line after
    /// them.
    accepted: Option<Context>,
}

impl ExportContexts {
    /// Reads a line without a point. `taken` points were accepted before it.
    pub fn read_comment(&mut self, line: &[u8], taken: u64) {
        if taken > 0 && self.accepted.is_none() {
            self.accepted = Some(self.current.clone());
        }
        self.current.update(line);
    }

    /// Whether the next points belong to another database or retention policy than the first.
    pub fn is_foreign(&self) -> bool {
        self.accepted.as_ref().is_some_and(|accepted| *accepted != self.current)
    }

    pub fn refusal_reason(&self) -> String {
        let Context { database, policy } = &self.current;
        format!(
            "the export continues with database {database:?}, retention policy {policy:?}, and a request writes to \
             one: send the file with `tidewire write`, or to /api/v1/import"
        )
    }
}
