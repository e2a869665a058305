//! `CREATE`, `ALTER`, `DROP` and `DELETE`.

use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::parse::lexer::Token;
use crate::statement::{Delete, Literal, NewPolicy, Statement};

impl Parser<'_> {
    /// Parses what follows CREATE.
    pub(super) fn create(&mut self) -> Result<Statement, SyntaxError> {
        if self.accept("DATABASE")? {
            let name = self.name("a database")?;
            let policy = if self.accept("WITH")? {
                let policy = self.policy(String::new())?;
                if policy == NewPolicy::default() {
                    return Err(self.expected("`DURATION`, `REPLICATION`, `SHARD` or `NAME`"));
                }
                Some(policy)
            } else {
                None
            };
            return Ok(Statement::CreateDatabase { name, policy });
        }
        if !self.is("RETENTION") {
            return Err(self.expected("`DATABASE` or `RETENTION POLICY`"));
        }
        self.next()?;
        self.expect("POLICY")?;
        let name = self.name("a retention policy")?;
        self.expect("ON")?;
        let database = self.name("a database")?;
        if !self.is("DURATION") {
            return Err(self.expected("`DURATION`"));
        }
        Ok(Statement::CreatePolicy { database, policy: self.policy(name)? })
    }

    /// Parses what follows ALTER. Its clauses come in any order.
    pub(super) fn alter(&mut self) -> Result<Statement, SyntaxError> {
        if self.accept("TABLE")? {
            return self.alter_table();
        }
        if !self.accept("RETENTION")? {
            return Err(self.expected("`TABLE` or `RETENTION POLICY`"));
        }
        self.expect("POLICY")?;
        let name = self.name("a retention policy")?;
        self.expect("ON")?;
        let database = self.name("a database")?;
        let is_clause = |parser: &Self| {
            ["DURATION", "REPLICATION", "SHARD", "DEFAULT"].iter().any(|it| parser.is(it))
        };
        if !is_clause(self) {
            return Err(self.expected("`DURATION`, `REPLICATION`, `SHARD` or `DEFAULT`"));
        }
        let mut policy = NewPolicy { name, ..NewPolicy::default() };
        while is_clause(self) {
            let more = self.policy(policy.name.clone())?;
            policy.duration = more.duration.or(policy.duration);
            policy.shard_duration = more.shard_duration.or(policy.shard_duration);
            policy.default |= more.default;
        }
        Ok(Statement::AlterPolicy { database, policy })
    }

    /// `DURATION … REPLICATION … SHARD DURATION … NAME … DEFAULT`
    fn policy(&mut self, name: String) -> Result<NewPolicy, SyntaxError> {
        let mut policy = NewPolicy { name, ..NewPolicy::default() };
        if self.accept("DURATION")? {
            policy.duration = Some(self.retention()?);
        }
        // The replication factor is ignored.
        self.count("REPLICATION")?;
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

    /// A duration; `INF` is 0.
    fn retention(&mut self) -> Result<i64, SyntaxError> {
        if self.accept("INF")? {
            return Ok(0);
        }
        let (Token::Duration(ns) | Token::Value(Literal::Duration(ns))) = self.token else {
            return Err(self.expected("a duration").help("write 30d, or INF for ever"));
        };
        self.next()?;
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
            self.expect("POLICY")?;
            let name = self.name("a retention policy")?;
            self.expect("ON")?;
            return Ok(Statement::DropPolicy { database: self.name("a database")?, name });
        }
        Err(self.expected("`DATABASE`, `MEASUREMENT`, `SERIES` or `RETENTION POLICY`"))
    }

    /// `FROM … WHERE …`, at least one of them.
    pub(super) fn delete(&mut self) -> Result<Delete, SyntaxError> {
        let span = self.span.clone();
        if !self.is("FROM") && !self.is("WHERE") {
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
