//! `SHOW`.

use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::statement::{Keys, Listing, Measurement, Show};

impl Parser<'_> {
    /// Parses what follows SHOW.
    pub(super) fn show(&mut self) -> Result<Show, SyntaxError> {
        let what = self.listing()?;
        let database = if self.accept("ON")? { Some(self.name("a database")?) } else { None };
        let mut show =
            Show { what, database, from: Vec::new(), condition: None, limit: 0, offset: 0 };
        match &mut show.what {
            Listing::Databases | Listing::Policies => return Ok(show),
            Listing::Measurements => {
                if self.accept("WITH")? {
                    self.expect("MEASUREMENT")?;
                    show.from = vec![self.like()?];
                }
            }
            what => {
                show.from = self.measurements()?;
                if let Listing::TagValues(keys) = what {
                    *keys = self.keys()?;
                }
            }
        }
        if show.what != Listing::FieldKeys {
            show.condition = self.condition()?;
        }
        // Listings are always in the order of their names.
        self.order()?;
        show.limit = self.count("LIMIT")?;
        show.offset = self.count("OFFSET")?;
        Ok(show)
    }

    fn listing(&mut self) -> Result<Listing, SyntaxError> {
        const HELP: &str = "there are SHOW DATABASES, RETENTION POLICIES, MEASUREMENTS, TAG KEYS, TAG \
             VALUES, FIELD KEYS and SERIES";
        if self.accept("DATABASES")? {
            return Ok(Listing::Databases);
        }
        if self.accept("MEASUREMENTS")? {
            return Ok(Listing::Measurements);
        }
        if self.accept("RETENTION")? {
            self.expect("POLICIES")?;
            return Ok(Listing::Policies);
        }
        if self.accept("FIELD")? {
            self.expect("KEYS")?;
            return Ok(Listing::FieldKeys);
        }
        if self.accept("TAG")? {
            if self.accept("KEYS")? {
                return Ok(Listing::TagKeys);
            }
            self.expect("VALUES")?;
            return Ok(Listing::TagValues(Keys::In(Vec::new())));
        }
        if self.accept("SERIES")? {
            if self.is("CARDINALITY") || self.is("EXACT") {
                return Err(self.expected("`FROM`").help("count the rows of SHOW SERIES"));
            }
            return Ok(Listing::Series);
        }
        Err(self.expected("what to show").help(HELP))
    }

    /// `= name` or `=~ /…/`
    fn like(&mut self) -> Result<Measurement, SyntaxError> {
        if self.accept("=~")? {
            if !self.is("/") && !matches!(self.token, crate::parse::lexer::Token::Pattern(_)) {
                return Err(self.expected("a regular expression"));
            }
        } else {
            self.expect("=")?;
        }
        self.measurement()
    }

    /// `WITH KEY …`
    fn keys(&mut self) -> Result<Keys, SyntaxError> {
        if !self.is("WITH") {
            return Err(self.expected("`WITH KEY`").help("write SHOW TAG VALUES … WITH KEY = tag"));
        }
        self.next()?;
        self.expect("KEY")?;
        if self.accept("IN")? {
            self.expect("(")?;
            let mut keys = vec![self.name("a tag")?];
            while self.accept(",")? {
                keys.push(self.name("a tag")?);
            }
            self.expect(")")?;
            return Ok(Keys::In(keys));
        }
        if self.accept("=")? {
            return Ok(Keys::In(vec![self.name("a tag")?]));
        }
        if self.accept("!=")? || self.accept("<>")? {
            return self.name("a tag").map(Keys::Not);
        }
        let like = self.is("=~");
        if !like && !self.is("!~") {
            return Err(self.expected("`=`, `!=`, `=~`, `!~` or `IN`"));
        }
        self.next()?;
        match self.pattern()? {
            Some(pattern) if like => Ok(Keys::Like(pattern)),
            Some(pattern) => Ok(Keys::Unlike(pattern)),
            None => Err(self.expected("a regular expression")),
        }
    }
}
