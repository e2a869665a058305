//! Parses `SELECT`, clause by clause. Other statements share its `FROM`, `WHERE` and `ORDER BY`.

use jiff::tz::TimeZone;

use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::parse::lexer::Token;
use crate::statement::{
    Expr, Fill, Literal, Measurement, Number, Order, Origin, Select, Selected, Which,
};

impl Parser<'_> {
    /// Parses what follows SELECT.
    pub(super) fn select(&mut self) -> Result<Select, SyntaxError> {
        let selected = self.comma_separated(Self::selected_column)?;
        if self.is_next("INTO") {
            return Err(SyntaxError::new(self.span.clone(), "SELECT … INTO is not supported")
                .help("write the result's points back yourself"));
        }
        if !self.is_next("FROM") {
            return Err(self.expected("`FROM`").help("write SELECT … FROM measurement"));
        }
        self.advance()?;
        let from = self.comma_separated(Self::origin)?;

        // The clauses are parsed in the order in which these fields are written.
        Ok(Select {
            selected,
            from,
            condition: self.condition()?,
            group: self.group_by()?,
            fill: self.fill()?,
            order: self.order()?,
            limit: self.count_clause("LIMIT")?,
            offset: self.count_clause("OFFSET")?,
            slimit: self.count_clause("SLIMIT")?,
            soffset: self.count_clause("SOFFSET")?,
            zone: self.zone()?,
        })
    }

    fn selected_column(&mut self) -> Result<Selected, SyntaxError> {
        let span = self.span.clone();
        let expr = self.pattern_or_expr()?;
        if expr.any(|expr| matches!(expr, Expr::Binary(op, ..) if op.is_condition())) {
            return Err(SyntaxError::new(span, format!("`{expr}` is a condition, not a column"))
                .help("conditions belong after WHERE"));
        }
        let alias = if self.accept("AS")? { Some(self.name("a name")?) } else { None };
        Ok(Selected { expr, alias })
    }

    /// Parses one item of FROM: a subquery in parentheses, or a measurement.
    fn origin(&mut self) -> Result<Origin, SyntaxError> {
        if self.accept("(")? {
            self.expect("SELECT")?;
            let select = self.nested(Self::select)?;
            self.expect(")")?;
            return Ok(Origin::Select(Box::new(select)));
        }
        self.measurement().map(Origin::Measurement)
    }

    /// `measurement`, `policy.measurement`, `database.policy.measurement` or
    /// `database..measurement`; the last part may be a regular expression.
    pub(super) fn measurement(&mut self) -> Result<Measurement, SyntaxError> {
        let span = self.span.clone();
        let mut qualifiers: Vec<String> = Vec::new();
        let which = loop {
            if let Some(pattern) = self.pattern()? {
                break Which::Pattern(pattern);
            }
            let is_policy_omitted = self.is_next(".") && qualifiers.len() == 1;
            let part = if is_policy_omitted { String::new() } else { self.name("a measurement")? };
            if !self.accept(".")? {
                break Which::Name(part);
            }
            qualifiers.push(part);
        };
        if qualifiers.len() > 2 {
            return Err(SyntaxError::new(span, "too many parts in the name of a measurement")
                .help("write database.policy.measurement; a name with a dot needs double quotes"));
        }

        let policy = qualifiers.pop().filter(|name| !name.is_empty());
        let database = qualifiers.pop().filter(|name| !name.is_empty());
        Ok(Measurement { database, policy, which })
    }

    /// The measurements after an optional FROM.
    pub(super) fn measurements(&mut self) -> Result<Vec<Measurement>, SyntaxError> {
        if !self.accept("FROM")? {
            return Ok(Vec::new());
        }
        self.comma_separated(Self::measurement)
    }

    pub(super) fn condition(&mut self) -> Result<Option<Expr>, SyntaxError> {
        if self.accept("WHERE")? { self.expr().map(Some) } else { Ok(None) }
    }

    fn group_by(&mut self) -> Result<Vec<Expr>, SyntaxError> {
        if !self.accept("GROUP")? {
            return Ok(Vec::new());
        }
        self.expect("BY")?;
        self.comma_separated(Self::pattern_or_expr)
    }

    fn fill(&mut self) -> Result<Fill, SyntaxError> {
        if !self.accept("fill")? {
            return Ok(Fill::Null);
        }
        self.expect("(")?;
        let span = self.span.clone();
        let fill = match self.expr()? {
            Expr::Literal(Literal::Integer(value)) => Fill::Number(Number::Integer(value)),
            Expr::Literal(Literal::Float(value)) => Fill::Number(Number::Float(value)),
            Expr::Name(name) if name.name == "null" => Fill::Null,
            Expr::Name(name) if name.name == "none" => Fill::None,
            Expr::Name(name) if name.name == "previous" => Fill::Previous,
            Expr::Name(name) if name.name == "linear" => Fill::Linear,
            other => {
                return Err(SyntaxError::new(span, format!("`{other}` is not a fill option")).help(
                    "there are fill(null), fill(none), fill(previous), fill(linear) and fill(0)",
                ));
            }
        };
        self.expect(")")?;
        Ok(fill)
    }

    /// Parses `ORDER BY [time] [ASC | DESC]`. Rows cannot be ordered by anything else.
    pub(super) fn order(&mut self) -> Result<Option<Order>, SyntaxError> {
        if !self.accept("ORDER")? {
            return Ok(None);
        }
        self.expect("BY")?;
        if !self.is_next("ASC") && !self.is_next("DESC") {
            let span = self.span.clone();
            if self.name("`time`")? != "time" {
                return Err(SyntaxError::new(span, "rows can only be ordered by time")
                    .help("write ORDER BY time DESC; for the greatest values there is top()"));
            }
        }
        if self.accept("DESC")? {
            return Ok(Some(Order::Descending));
        }
        self.accept("ASC")?;
        Ok(Some(Order::Ascending))
    }

    /// Parses `tz('name')`, if it comes next.
    fn zone(&mut self) -> Result<Option<TimeZone>, SyntaxError> {
        if !self.accept("tz")? {
            return Ok(None);
        }
        self.expect("(")?;
        let name = match &self.token {
            Token::Text(name) | Token::Value(Literal::Text(name)) => name.clone(),
            _ => {
                return Err(self
                    .expected("the name of a time zone")
                    .help("write tz('Europe/Berlin')"));
            }
        };
        let span = self.span.clone();
        let zone = if name == "UTC" { Ok(TimeZone::UTC) } else { TimeZone::get(&name) };
        let Ok(zone) = zone else {
            return Err(SyntaxError::new(span, format!("there is no time zone '{name}'")).help(
                "write a name such as 'Europe/Berlin'; this machine's are in /usr/share/zoneinfo",
            ));
        };
        self.advance()?;
        self.expect(")")?;
        Ok(Some(zone))
    }
}
