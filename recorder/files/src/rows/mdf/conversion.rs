//! Converts raw values to physical values (CC blocks).

use std::collections::HashMap;
use std::rc::Rc;

use super::block::{Blocks, FormatError};
use super::formula::Formula;

const MAX_DEPTH: usize = 8;

/// A channel's value in one record.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    None,
    Unsigned(u64),
    Integer(i64),
    Float(f64),
    Text(Rc<str>),
}

impl Cell {
    pub fn number(&self) -> Option<f64> {
        match *self {
            Self::Unsigned(number) => Some(number as f64),
            Self::Integer(number) => Some(number as f64),
            Self::Float(number) => Some(number),
            Self::None | Self::Text(_) => None,
        }
    }
}

/// What an entry of a table stands for.
enum Meaning {
    /// The value as it is.
    Same,
    Text(Rc<str>),
    Converted(Rc<Conversion>),
}

enum Rule {
    Same,
    Linear {
        offset: f64,
        factor: f64,
    },
    Rational([f64; 6]),
    Formula(Formula),
    /// Pairs of key and value, sorted by key.
    Table {
        pairs: Vec<[f64; 2]>,
        interpolates: bool,
    },
    /// Minimum, maximum and value of each range; and the default.
    Ranges(Vec<[f64; 3]>, f64),
    /// A meaning for each key, and a default.
    Keys(Vec<f64>, Vec<Meaning>),
    KeyRanges(Vec<[f64; 2]>, Vec<Meaning>),
    TextToNumber(Vec<Meaning>, Vec<f64>),
    TextToText(Vec<Meaning>),
    /// An unsupported conversion, and its description.
    Unknown(String),
}

pub struct Conversion {
    rule: Rule,
    pub unit: String,
}

/// The conversions of a file: many channels share one.
#[derive(Default)]
pub struct Conversions(HashMap<u64, Rc<Conversion>>);

impl Conversions {
    pub fn get(
        &mut self,
        blocks: &Blocks,
        at: u64,
        depth: usize,
    ) -> Result<Rc<Conversion>, FormatError> {
        if let Some(known) = self.0.get(&at) {
            return Ok(known.clone());
        }
        let own = match at {
            0 => Conversion { rule: Rule::Same, unit: String::new() },
            _ => self.read(blocks, at, depth)?,
        };
        Ok(self.0.entry(at).or_insert(Rc::new(own)).clone())
    }

    fn read(&mut self, blocks: &Blocks, at: u64, depth: usize) -> Result<Conversion, FormatError> {
        let invalid = || FormatError(format!("the conversion at byte {at} is invalid"));
        if depth > MAX_DEPTH {
            return Err(invalid());
        }
        let block = blocks.block(at, b"CC")?;
        let value = |index| block.number(24 + 8 * index as usize, 8).map(f64::from_bits);
        let values = (0..block.number(6, 2)?).map(value).collect::<Result<Vec<f64>, _>>()?;
        let mut meanings = |count: usize| {
            let meaning = |index| {
                Ok(match block.link(4 + index) {
                    0 => Meaning::Same,
                    link if blocks.head(link)?.kind == *b"CC" => {
                        Meaning::Converted(self.get(blocks, link, depth + 1)?)
                    }
                    link => Meaning::Text(blocks.text(link)?.into()),
                })
            };
            (0..count).map(meaning).collect::<Result<Vec<_>, FormatError>>()
        };
        let pairs = values.as_chunks::<2>().0.to_vec();
        let rule = match (block.number(0, 1)?, &values[..]) {
            (0, _) => Rule::Same,
            (1, &[offset, factor, ..]) if (offset, factor) == (0.0, 1.0) => Rule::Same,
            (1, &[offset, factor, ..]) => Rule::Linear { offset, factor },
            (2, _) => Rule::Rational(*values.first_chunk().ok_or_else(invalid)?),
            (3, _) => {
                let text = blocks.text(block.link(4))?;
                let unknown = || Rule::Unknown(format!("the formula `{text}`"));
                Formula::parse(&text).map_or_else(unknown, Rule::Formula)
            }
            (kind @ (4 | 5), [_, _, ..]) => Rule::Table { pairs, interpolates: kind == 4 },
            (6, [ranges @ .., other]) => Rule::Ranges(ranges.as_chunks().0.to_vec(), *other),
            (7, _) => Rule::Keys(values.clone(), meanings(values.len() + 1)?),
            (8, _) => Rule::KeyRanges(pairs.clone(), meanings(pairs.len() + 1)?),
            (9, [keys @ .., _]) => Rule::TextToNumber(meanings(keys.len())?, values.clone()),
            (10, _) => Rule::TextToText(meanings(block.number(4, 2)? as usize)?),
            (11, _) => Rule::Unknown("names for its bits".to_owned()),
            _ => return Err(invalid()),
        };
        Ok(Conversion { rule, unit: blocks.text(block.link(1))? })
    }
}

impl Conversion {
    /// The description of an unsupported conversion, whose values stay raw.
    pub fn unknown(&self) -> Option<&str> {
        if let Rule::Unknown(what) = &self.rule { Some(what) } else { None }
    }

    /// Whether some numbers become strings and others stay numbers.
    pub fn is_mixed(&self) -> bool {
        let (Rule::Keys(_, meanings) | Rule::KeyRanges(_, meanings)) = &self.rule else {
            return false;
        };
        meanings.iter().any(|meaning| matches!(meaning, Meaning::Converted(_)))
    }

    /// Whether numbers become strings.
    pub fn is_naming(&self) -> bool {
        matches!(self.rule, Rule::Keys(..) | Rule::KeyRanges(..))
    }

    pub fn apply(&self, cell: Cell) -> Cell {
        let Some(x) = cell.number() else { return self.apply_to_text(cell) };
        // A range of integers includes its upper end; one of floats does not.
        let is_whole = !matches!(cell, Cell::Float(_));
        let within = |least: f64, max: f64| least <= x && (x < max || is_whole && x == max);
        let mean = |meanings: &[Meaning], at: Option<usize>| match at
            .map_or(meanings.last(), |at| meanings.get(at))
        {
            Some(Meaning::Text(text)) if !text.is_empty() => Cell::Text(text.clone()),
            Some(Meaning::Converted(inner)) => inner.apply(cell.clone()),
            _ => cell.clone(),
        };
        Cell::Float(match &self.rule {
            Rule::Linear { offset, factor } => x * factor + offset,
            Rule::Rational([a, b, c, d, e, f]) => (a * x * x + b * x + c) / (d * x * x + e * x + f),
            Rule::Formula(formula) => formula.of(x),
            Rule::Table { pairs, interpolates } => look_up(pairs, x, *interpolates),
            Rule::Ranges(ranges, other) => {
                ranges.iter().find(|it| within(it[0], it[1])).map_or(*other, |it| it[2])
            }
            Rule::Keys(keys, all) => return mean(all, keys.iter().position(|key| *key == x)),
            Rule::KeyRanges(ranges, all) => {
                return mean(all, ranges.iter().position(|it| within(it[0], it[1])));
            }
            _ => return cell,
        })
    }

    fn apply_to_text(&self, cell: Cell) -> Cell {
        let Cell::Text(text) = &cell else { return cell };
        let is_it = |key: &Meaning| matches!(key, Meaning::Text(key) if key == text);
        match &self.rule {
            Rule::TextToNumber(keys, values) => {
                Cell::Float(values[keys.iter().position(is_it).unwrap_or(keys.len())])
            }
            Rule::TextToText(all) => {
                let found = all.chunks_exact(2).find(|pair| is_it(&pair[0])).map(|pair| &pair[1]);
                match found.or(all.last()) {
                    Some(Meaning::Text(text)) => Cell::Text(text.clone()),
                    _ => cell,
                }
            }
            _ => cell,
        }
    }
}

/// Beyond the ends of the table their values apply. Without interpolation the nearer key wins, in a tie the lower.
fn look_up(pairs: &[[f64; 2]], x: f64, interpolates: bool) -> f64 {
    let above = pairs.partition_point(|[key, _]| *key <= x);
    let ([x0, y0], [x1, y1]) = (pairs[above.saturating_sub(1)], pairs[above.min(pairs.len() - 1)]);
    match () {
        () if x.is_nan() => x,
        () if x0 == x1 => y0,
        () if interpolates => y0 + (y1 - y0) * (x - x0) / (x1 - x0),
        () if x - x0 <= x1 - x => y0,
        () => y1,
    }
}
