//! Parses the statements about databases and retention policies, and those that delete: `CREATE`,
//! `ALTER`, `DROP` and `DELETE`.

use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::parse::lexer::Token;
use crate::statement::{Delete, Literal, NewPolicy, Statement};

impl Parser<'_> {
    /// Parses what follows CREATE.
    pub(super) fn create(&mut self) -> Result<Statement, SyntaxError> {
        if self.accept("DATABASE")? {
            return self.create_database();
        }
        if !self.accept("RETENTION")? {
            return Err(self.expected("`DATABASE` or `RETENTION POLICY`"));
        }

        let (name, database) = self.policy_on_database()?;
        if !self.is_next("DURATION") {
            return Err(self.expected("`DURATION`"));
        }
        Ok(Statement::CreatePolicy { database, policy: self.policy_clauses(name)? })
    }

    fn create_database(&mut self) -> Result<Statement, SyntaxError> {
        let name = self.name("a database")?;
        if !self.accept("WITH")? {
            return Ok(Statement::CreateDatabase { name, policy: None });
        }

        let policy = self.policy_clauses(String::new())?;
        if policy == NewPolicy::default() {
            return Err(self.expected("`DURATION`, `REPLICATION`, `SHARD` or `NAME`"));
        }
        Ok(Statement::CreateDatabase { name, policy: Some(policy) })
    }

    /// Parses what follows ALTER.
    pub(super) fn alter(&mut self) -> Result<Statement, SyntaxError> {
        if self.accept("TABLE")? {
            return self.alter_table();
        }
        if !self.accept("RETENTION")? {
            return Err(self.expected("`TABLE` or `RETENTION POLICY`"));
        }

        let (name, database) = self.policy_on_database()?;
        if !self.is_at_policy_clause() {
            return Err(self.expected("`DURATION`, `REPLICATION`, `SHARD` or `DEFAULT`"));
        }

        // The clauses come in any order here, so each round takes those that are in the usual one.
        let mut policy = NewPolicy { name, ..NewPolicy::default() };
        while self.is_at_policy_clause() {
            let clauses = self.policy_clauses(policy.name.clone())?;
            policy.duration = clauses.duration.or(policy.duration);
            policy.shard_duration = clauses.shard_duration.or(policy.shard_duration);
            policy.default |= clauses.default;
        }
        Ok(Statement::AlterPolicy { database, policy })
    }

    /// Parses `POLICY name ON database`, and returns both names in that order.
    fn policy_on_database(&mut self) -> Result<(String, String), SyntaxError> {
        self.expect("POLICY")?;
        let name = self.name("a retention policy")?;
        self.expect("ON")?;
        let database = self.name("a database")?;
        Ok((name, database))
    }

    fn is_at_policy_clause(&self) -> bool {
        ["DURATION", "REPLICATION", "SHARD", "DEFAULT"].iter().any(|keyword| self.is_next(keyword))
    }

    /// Parses `DURATION … REPLICATION … SHARD DURATION … NAME … DEFAULT`, in this order and each
    /// optional. `NAME` is accepted only if `name` is empty.
    fn policy_clauses(&mut self, name: String) -> Result<NewPolicy, SyntaxError> {
        let mut policy = NewPolicy { name, ..NewPolicy::default() };
        if self.accept("DURATION")? {
            policy.duration = Some(self.retention()?);
        }
        // The replication factor is ignored.
        self.count_clause("REPLICATION")?;
        if self.accept("SHARD")? {
            self.expect("DURATION")?;
            policy.shard_duration = Some(self.retention()?);
        }
        if policy.name.is_empty() && self.accept("NAME")? {
            policy.name = self.name("a retention policy")?;
        }
        policy.default = self.accept("DEFAULT")?;
        Ok(policy)
    }

    /// Parses a duration into nanoseconds. `INF`, which means for ever, is 0.
    fn retention(&mut self) -> Result<i64, SyntaxError> {
        if self.accept("INF")? {
            return Ok(0);
        }
        let (Token::Duration(ns) | Token::Value(Literal::Duration(ns))) = self.token else {
            return Err(self.expected("a duration").help("write 30d, or INF for ever"));
        };
        self.advance()?;
        Ok(ns)
    }

    /// Parses what follows DROP.
    pub(super) fn drop(&mut self) -> Result<Statement, SyntaxError> {
        if self.accept("DATABASE")? {
            return self.name("a database").map(Statement::DropDatabase);
        }
        if self.accept("MEASUREMENT")? {
            return self.name("a measurement").map(Statement::DropMeasurement);
        }
        if self.accept("SERIES")? {
            return self.delete().map(Statement::DropSeries);
        }
        if self.accept("RETENTION")? {
            let (name, database) = self.policy_on_database()?;
            return Ok(Statement::DropPolicy { database, name });
        }
        Err(self.expected("`DATABASE`, `MEASUREMENT`, `SERIES` or `RETENTION POLICY`"))
    }

    /// Parses `FROM … WHERE …` after DELETE or DROP SERIES. One of the two may be missing.
    pub(super) fn delete(&mut self) -> Result<Delete, SyntaxError> {
        let span = self.span.clone();
        if !self.is_next("FROM") && !self.is_next("WHERE") {
            return Err(self.expected("`FROM` or `WHERE`"));
        }
        let from = self.measurements()?;
        if from.iter().any(|from| from.database.is_some()) {
            return Err(SyntaxError::new(span, "a deletion cannot name a database")
                .help("omit it: the request's database is used"));
        }
        Ok(Delete { from, condition: self.condition()? })
    }
}
