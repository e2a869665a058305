//! `SELECT`, clause by clause.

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
        let mut selected = vec![self.selected()?];
        while self.accept(",")? {
            selected.push(self.selected()?);
        }
        if self.is("INTO") {
            return Err(SyntaxError::new(self.span.clone(), "SELECT … INTO is not supported")
                .help("write the result's points back yourself"));
        }
        if !self.is("FROM") {
            return Err(self.expected("`FROM`").help("write SELECT … FROM measurement"));
        }
        self.next()?;
        let mut from = vec![self.origin()?];
        while self.accept(",")? {
            from.push(self.origin()?);
        }
        Ok(Select {
            selected,
            from,
            condition: self.condition()?,
            group: self.group()?,
            fill: self.fill()?,
            order: self.order()?,
            limit: self.count("LIMIT")?,
            offset: self.count("OFFSET")?,
            slimit: self.count("SLIMIT")?,
            soffset: self.count("SOFFSET")?,
            zone: self.zone()?,
        })
    }

    fn selected(&mut self) -> Result<Selected, SyntaxError> {
        let span = self.span.clone();
        let expr = match self.pattern()? {
            Some(pattern) => Expr::Pattern(pattern),
            None => self.expr()?,
        };
        if expr.any(|expr| matches!(expr, Expr::Binary(op, ..) if op.is_condition())) {
            return Err(SyntaxError::new(span, format!("`{expr}` is a condition, not a column"))
                .help("conditions belong after WHERE"));
        }
        let alias = if self.accept("AS")? { Some(self.name("a name")?) } else { None };
        Ok(Selected { expr, alias })
    }

    fn origin(&mut self) -> Result<Origin, SyntaxError> {
        if self.accept("(")? {
            self.expect("SELECT")?;
            let select = self.deeper(Self::select)?;
            self.expect(")")?;
            return Ok(Origin::Select(Box::new(select)));
        }
        self.measurement().map(Origin::Measurement)
    }

    /// `measurement`, `policy.measurement`, `database.policy.measurement` or
    /// `database..measurement`; the last part may be a regular expression.
    pub(super) fn measurement(&mut self) -> Result<Measurement, SyntaxError> {
        let span = self.span.clone();
        let mut before: Vec<String> = Vec::new();
        let which = loop {
            if let Some(pattern) = self.pattern()? {
                break Which::Pattern(pattern);
            }
            // database..measurement
            let part = match self.is(".") && before.len() == 1 {
                true => String::new(),
                false => self.name("a measurement")?,
            };
            if !self.accept(".")? {
                break Which::Name(part);
            }
            before.push(part);
        };
        if before.len() > 2 {
            return Err(SyntaxError::new(span, "too many parts in the name of a measurement")
                .help("write database.policy.measurement; a name with a dot needs double quotes"));
        }
        let mut before = before.into_iter().rev().map(|part| Some(part).filter(|p| !p.is_empty()));
        let policy = before.next().flatten();
        Ok(Measurement { database: before.next().flatten(), policy, which })
    }

    /// The measurements after an optional FROM.
    pub(super) fn measurements(&mut self) -> Result<Vec<Measurement>, SyntaxError> {
        let mut from = Vec::new();
        if self.accept("FROM")? {
            from.push(self.measurement()?);
            while self.accept(",")? {
                from.push(self.measurement()?);
            }
        }
        Ok(from)
    }

    pub(super) fn condition(&mut self) -> Result<Option<Expr>, SyntaxError> {
        if self.accept("WHERE")? { self.expr().map(Some) } else { Ok(None) }
    }

    fn group(&mut self) -> Result<Vec<Expr>, SyntaxError> {
        let mut group = Vec::new();
        if self.accept("GROUP")? {
            self.expect("BY")?;
            loop {
                group.push(match self.pattern()? {
                    Some(pattern) => Expr::Pattern(pattern),
                    None => self.expr()?,
                });
                if !self.accept(",")? {
                    break;
                }
            }
        }
        Ok(group)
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

    /// `ORDER BY time`; nothing else can be ordered by.
    pub(super) fn order(&mut self) -> Result<Option<Order>, SyntaxError> {
        if !self.accept("ORDER")? {
            return Ok(None);
        }
        self.expect("BY")?;
        if !self.is("ASC") && !self.is("DESC") {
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
        self.next()?;
        self.expect(")")?;
        Ok(Some(zone))
    }
}
