//! Reads the CC blocks of an MDF file, which say how raw values become physical ones.
//!
//! A block has a type, a list of numbers, and a list of *references*, which lead to texts or to
//! further conversions. The type decides what both lists mean.

use std::collections::HashMap;
use std::rc::Rc;

use super::block::{BlockField, BlockReader, MetadataBlock};
use super::conversion::{ConversionRule, TableEntry, ValueConversion};
use super::error::MdfError;
use super::formula::Formula;

/// This ends a cycle of conversions that refer to each other.
const MAX_REFERENCE_DEPTH: usize = 8;

const UNIT_LINK: usize = 1;
const FIRST_REFERENCE_LINK: usize = 4;

const CONVERSION_TYPE: BlockField = BlockField { offset: 0, bytes: 1 };
const REFERENCE_COUNT: BlockField = BlockField { offset: 4, bytes: 2 };
const NUMBER_COUNT: BlockField = BlockField { offset: 6, bytes: 2 };
const NUMBERS: BlockField = BlockField { offset: 24, bytes: 8 };

// These are the conversion types.
const IDENTITY: u64 = 0;
const LINEAR: u64 = 1;
const RATIONAL: u64 = 2;
const ALGEBRAIC: u64 = 3;
const INTERPOLATED_TABLE: u64 = 4;
const TABLE: u64 = 5;
const RANGE_TO_NUMBER: u64 = 6;
const NUMBER_TO_TEXT: u64 = 7;
const RANGE_TO_TEXT: u64 = 8;
const TEXT_TO_NUMBER: u64 = 9;
const TEXT_TO_TEXT: u64 = 10;
const BITFIELD_TO_TEXT: u64 = 11;

/// Many channels share a conversion, so each is read only once.
#[derive(Default)]
pub struct ConversionCache {
    by_link: HashMap<u64, Rc<ValueConversion>>,
}

impl ConversionCache {
    /// The link 0 gives the conversion that changes nothing.
    pub fn get(
        &mut self,
        blocks: &BlockReader,
        link: u64,
    ) -> Result<Rc<ValueConversion>, MdfError> {
        self.get_nested(blocks, link, 0)
    }

    fn get_nested(
        &mut self,
        blocks: &BlockReader,
        link: u64,
        depth: usize,
    ) -> Result<Rc<ValueConversion>, MdfError> {
        if let Some(known) = self.by_link.get(&link) {
            return Ok(known.clone());
        }
        let conversion = Rc::new(match link {
            0 => ValueConversion { rule: ConversionRule::Identity, unit: String::new() },
            _ => self.read(blocks, link, depth)?,
        });
        self.by_link.insert(link, conversion.clone());
        Ok(conversion)
    }

    fn read(
        &mut self,
        blocks: &BlockReader,
        offset: u64,
        depth: usize,
    ) -> Result<ValueConversion, MdfError> {
        if depth > MAX_REFERENCE_DEPTH {
            return Err(MdfError::InvalidConversion { offset });
        }
        let block = blocks.block(offset, b"CC")?;
        let numbers = (0..block.number(NUMBER_COUNT)?)
            .map(|index| block.number(NUMBERS.element(index)).map(f64::from_bits))
            .collect::<Result<Vec<f64>, _>>()?;
        let (pairs, _) = numbers.as_chunks::<2>();
        let mut references = |count| self.read_references(blocks, &block, count, depth);

        // The patterns also ensure that there are enough numbers.
        let rule = match (block.number(CONVERSION_TYPE)?, &numbers[..]) {
            // A linear rule that changes nothing would still turn integers into floats.
            (IDENTITY, _) | (LINEAR, [0.0, 1.0, ..]) => ConversionRule::Identity,
            (LINEAR, &[offset, factor, ..]) => ConversionRule::Linear { offset, factor },
            (RATIONAL, &[a, b, c, d, e, f, ..]) => ConversionRule::Rational([a, b, c, d, e, f]),
            (ALGEBRAIC, _) => formula_rule(&blocks.text(block.link(FIRST_REFERENCE_LINK))?),
            (kind @ (TABLE | INTERPOLATED_TABLE), [_, _, ..]) => ConversionRule::Table {
                pairs: pairs.to_vec(),
                interpolates: kind == INTERPOLATED_TABLE,
            },
            (RANGE_TO_NUMBER, [ranges @ .., default]) => {
                let (ranges, _) = ranges.as_chunks();
                ConversionRule::RangeToNumber { ranges: ranges.to_vec(), default: *default }
            }
            (NUMBER_TO_TEXT, keys) => ConversionRule::NumberToText {
                keys: keys.to_vec(),
                results: references(keys.len() + 1)?,
            },
            (RANGE_TO_TEXT, _) => ConversionRule::RangeToText {
                ranges: pairs.to_vec(),
                results: references(pairs.len() + 1)?,
            },
            (TEXT_TO_NUMBER, [results @ .., default]) => ConversionRule::TextToNumber {
                keys: references(results.len())?,
                results: results.to_vec(),
                default: *default,
            },
            (TEXT_TO_TEXT, _) => {
                ConversionRule::TextToText(references(block.number(REFERENCE_COUNT)? as usize)?)
            }
            (BITFIELD_TO_TEXT, _) => ConversionRule::Unsupported("names for its bits".to_owned()),
            _ => return Err(MdfError::InvalidConversion { offset }),
        };
        Ok(ValueConversion { rule, unit: blocks.text(block.link(UNIT_LINK))? })
    }

    fn read_references(
        &mut self,
        blocks: &BlockReader,
        block: &MetadataBlock,
        count: usize,
        depth: usize,
    ) -> Result<Vec<TableEntry>, MdfError> {
        let mut entries = Vec::new();
        for index in 0..count {
            let link = block.link(FIRST_REFERENCE_LINK + index);
            entries.push(if link == 0 {
                TableEntry::Unchanged
            } else if blocks.has_kind(link, b"CC")? {
                TableEntry::Converted(self.get_nested(blocks, link, depth + 1)?)
            } else {
                TableEntry::Text(blocks.text(link)?.into())
            });
        }
        Ok(entries)
    }
}

fn formula_rule(text: &str) -> ConversionRule {
    match Formula::parse(text) {
        Some(formula) => ConversionRule::Formula(formula),
        None => ConversionRule::Unsupported(format!("the formula `{text}`")),
    }
}
