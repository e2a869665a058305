//! Parses `ALTER TABLE` and `UPDATE`, which correct stored rows. InfluxDB has neither, so their
//! syntax is that of PostgreSQL.

use crate::FieldType;
use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::statement::{Alteration, Expr, Literal, Measurement, Statement, Which};

/// The types of fields, by InfluxDB's names and by those of SQL.
const TYPE_NAMES: [(&str, FieldType); 11] = [
    ("FLOAT", FieldType::Float),
    ("DOUBLE", FieldType::Float),
    ("INTEGER", FieldType::Integer),
    ("INT", FieldType::Integer),
    ("BIGINT", FieldType::Integer),
    ("UNSIGNED", FieldType::Unsigned),
    ("BOOLEAN", FieldType::Boolean),
    ("BOOL", FieldType::Boolean),
    ("STRING", FieldType::String),
    ("TEXT", FieldType::String),
    ("VARCHAR", FieldType::String),
];

impl Parser<'_> {
    /// Parses what follows ALTER TABLE.
    pub(super) fn alter_table(&mut self) -> Result<Statement, SyntaxError> {
        let if_exists = self.if_exists()?;
        let table = self.corrected_table()?;
        let alteration = if self.accept("RENAME")? {
            self.rename()?
        } else if self.is_next("DROP") {
            self.drop_columns()?
        } else if self.accept("ALTER")? {
            self.change_type()?
        } else if self.accept("MERGE")? {
            self.merge_column()?
        } else if self.accept("SET")? {
            self.set_machine()?
        } else {
            return Err(self
                .expected("`DROP COLUMN`, `RENAME COLUMN` or `RENAME TO`")
                .help("there are also ALTER COLUMN … TYPE, MERGE COLUMN … INTO and SET MACHINE"));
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

    /// Parses what follows ALTER: `[COLUMN] field [SET DATA] TYPE type`.
    fn change_type(&mut self) -> Result<Alteration, SyntaxError> {
        self.accept("COLUMN")?;
        let name = self.name("a field")?;
        if self.accept("SET")? {
            self.expect("DATA")?;
        }
        self.expect("TYPE")?;

        for (word, to) in TYPE_NAMES {
            if self.accept(word)? {
                self.accept("PRECISION")?;
                return Ok(Alteration::ChangeType { name, to });
            }
        }
        Err(self.expected("`float`, `integer`, `unsigned`, `boolean` or `string`"))
    }

    /// Parses what follows MERGE: `[COLUMN] field INTO field`.
    fn merge_column(&mut self) -> Result<Alteration, SyntaxError> {
        self.accept("COLUMN")?;
        let from = self.name("a field")?;
        self.expect("INTO")?;
        Ok(Alteration::MergeColumn { from, into: self.name("a field")? })
    }

    /// Parses what follows SET: `MACHINE (column, …)` or `MACHINE DEFAULT`.
    fn set_machine(&mut self) -> Result<Alteration, SyntaxError> {
        self.expect("MACHINE")?;
        if self.accept("DEFAULT")? {
            return Ok(Alteration::SetMachine(None));
        }
        self.expect("(")?;
        let mut columns = Vec::new();
        if !self.is_next(")") {
            columns = self.comma_separated(|parser| parser.name("a column"))?;
        }
        self.expect(")")?;
        Ok(Alteration::SetMachine(Some(columns)))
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
