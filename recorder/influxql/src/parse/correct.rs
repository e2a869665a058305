//! Parses `ALTER TABLE` and `UPDATE`, which correct stored rows. InfluxDB has neither, so their
//! syntax is that of PostgreSQL.

use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::statement::{Alteration, Expr, Literal, Measurement, Statement, Which};

impl Parser<'_> {
    /// Parses what follows ALTER TABLE.
    pub(super) fn alter_table(&mut self) -> Result<Statement, SyntaxError> {
        let if_exists = self.if_exists()?;
        let table = self.corrected_table()?;
        let alteration = if self.accept("RENAME")? {
            self.rename()?
        } else if self.is_next("DROP") {
            self.drop_columns()?
        } else {
            return Err(self.expected("`DROP COLUMN`, `RENAME COLUMN` or `RENAME TO`"));
        };
        Ok(Statement::AlterTable { table, if_exists, alteration })
    }

    /// Parses what follows RENAME: `TO table` or `[COLUMN] field TO name`.
    fn rename(&mut self) -> Result<Alteration, SyntaxError> {
        if self.accept("TO")? {
            return self.name("the new name").map(Alteration::RenameTo);
        }
        self.accept("COLUMN")?;
        let from = self.name("a field")?;
        self.expect("TO")?;
        Ok(Alteration::RenameColumn { from, to: self.name("the new name")? })
    }

    /// Parses a list of `DROP [COLUMN] [IF EXISTS] field`.
    fn drop_columns(&mut self) -> Result<Alteration, SyntaxError> {
        let columns = self.comma_separated(|parser| {
            parser.expect("DROP")?;
            parser.accept("COLUMN")?;
            let if_exists = parser.if_exists()?;
            Ok((parser.name("a field")?, if_exists))
        })?;
        Ok(Alteration::DropColumns(columns))
    }

    fn if_exists(&mut self) -> Result<bool, SyntaxError> {
        let is_present = self.accept("IF")?;
        if is_present {
            self.expect("EXISTS")?;
        }
        Ok(is_present)
    }

    /// Parses what follows UPDATE.
    pub(super) fn update(&mut self) -> Result<Statement, SyntaxError> {
        let table = self.corrected_table()?;
        self.expect("SET")?;
        let tag = self.name("a tag")?;
        self.expect("=")?;

        let span = self.span.clone();
        let Expr::Literal(Literal::Text(value)) = self.expr()? else {
            return Err(SyntaxError::new(span, "UPDATE sets a tag to a string").help(
                "write SET host = 'new'; to change a field, write its row again with the same tags and time",
            ));
        };
        if self.is_next(",") {
            return Err(self.expected("`WHERE`").help("set one tag in each statement"));
        }
        Ok(Statement::Update { table, tag, value, condition: self.condition()? })
    }

    /// Parses the name of the one table that a statement corrects.
    fn corrected_table(&mut self) -> Result<Measurement, SyntaxError> {
        let span = self.span.clone();
        let table = self.measurement()?;
        if table.database.is_some() {
            return Err(SyntaxError::new(span, "this statement cannot name a database")
                .help("omit it: the request's database is used"));
        }
        if matches!(table.which, Which::Pattern(_)) {
            return Err(
                SyntaxError::new(span, "this statement changes one table").help("write its name")
            );
        }
        Ok(table)
    }
}
