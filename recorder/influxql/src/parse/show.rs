//! Parses `SHOW`: first what to list, and then the clauses that this listing allows.

use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::parse::lexer::Token;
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
                    show.from = vec![self.with_measurement()?];
                }
            }
            Listing::TagValues(keys) => {
                show.from = self.measurements()?;
                *keys = self.with_key()?;
            }
            _ => show.from = self.measurements()?,
        }
        if show.what != Listing::FieldKeys {
            show.condition = self.condition()?;
        }

        // ORDER BY is accepted and ignored: listings are always in the order of their names.
        self.order()?;
        show.limit = self.count_clause("LIMIT")?;
        show.offset = self.count_clause("OFFSET")?;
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

            // The keys come after FROM, so `show` fills them in.
            return Ok(Listing::TagValues(Keys::In(Vec::new())));
        }
        if self.accept("SERIES")? {
            if self.is_next("CARDINALITY") || self.is_next("EXACT") {
                return Err(self.expected("`FROM`").help("count the rows of SHOW SERIES"));
            }
            return Ok(Listing::Series);
        }
        Err(self.expected("what to show").help(HELP))
    }

    /// Parses what follows WITH MEASUREMENT: `= name` or `=~ /…/`.
    fn with_measurement(&mut self) -> Result<Measurement, SyntaxError> {
        if self.accept("=~")? {
            if !self.is_next("/") && !matches!(self.token, Token::Pattern(_)) {
                return Err(self.expected("a regular expression"));
            }
        } else {
            self.expect("=")?;
        }
        self.measurement()
    }

    /// Parses `WITH KEY …`, which selects the tags of SHOW TAG VALUES.
    fn with_key(&mut self) -> Result<Keys, SyntaxError> {
        if !self.is_next("WITH") {
            return Err(self.expected("`WITH KEY`").help("write SHOW TAG VALUES … WITH KEY = tag"));
        }
        self.advance()?;
        self.expect("KEY")?;

        if self.accept("IN")? {
            self.expect("(")?;
            let keys = self.comma_separated(|parser| parser.name("a tag"))?;
            self.expect(")")?;
            return Ok(Keys::In(keys));
        }
        if self.accept("=")? {
            return Ok(Keys::In(vec![self.name("a tag")?]));
        }
        if self.accept("!=")? || self.accept("<>")? {
            return self.name("a tag").map(Keys::Not);
        }

        let must_match = self.is_next("=~");
        if !must_match && !self.is_next("!~") {
            return Err(self.expected("`=`, `!=`, `=~`, `!~` or `IN`"));
        }
        self.advance()?;
        match self.pattern()? {
            Some(pattern) if must_match => Ok(Keys::Like(pattern)),
            Some(pattern) => Ok(Keys::Unlike(pattern)),
            None => Err(self.expected("a regular expression")),
        }
    }
}
