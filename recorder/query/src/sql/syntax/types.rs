//! Executes or refuses the modifiers of data types that the planner would ignore, as in
//! `VARCHAR(8)` and `FLOAT(53)`.
//!
//! The match lists every type that the parser knows, so that a new one fails to compile.

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, CharLengthUnits, CharacterLength, DataType, ExactNumberInfo, Expr, Ident,
    StructField,
};

use super::nodes::{call, number};
use super::refusal::{Checked, LEAVE_OUT, refuse, refuse_if};

/// The bits of the mantissa of a 32-bit float.
const MAX_REAL_PRECISION: u64 = 24;

/// Checks a type, and removes the length of a string type, which the planner would ignore. The
/// caller must [`truncate`] to it.
#[expect(clippy::too_many_lines, reason = "one flat match names every data type")]
pub(super) fn take_length(data_type: &mut DataType) -> Checked<Option<u64>> {
    use DataType as Type;
    match data_type {
        Type::Char(length)
        | Type::Character(length)
        | Type::CharacterVarying(length)
        | Type::CharVarying(length)
        | Type::Varchar(length) => {
            let length = length_in_characters(*length)?;
            *data_type = Type::Varchar(None);
            return Ok(length);
        }
        Type::String(length) => return Ok(length.take()),
        Type::Float(ExactNumberInfo::None) => {}
        Type::Float(ExactNumberInfo::Precision(bits)) => {
            if *bits > MAX_REAL_PRECISION {
                *data_type = Type::Double(ExactNumberInfo::None);
            }
        }
        Type::Float(ExactNumberInfo::PrecisionAndScale(_, _)) => {
            return refuse("FLOAT with a scale", "write DECIMAL(10, 2), or round(x, 2)");
        }
        Type::Numeric(digits) | Type::Decimal(digits) => match digits {
            ExactNumberInfo::None | ExactNumberInfo::Precision(_) => {}
            ExactNumberInfo::PrecisionAndScale(_, scale) => {
                refuse_if(*scale < 0, "DECIMAL with a negative scale", "write round(x, -1)")?
            }
        },
        Type::Array(ArrayElemTypeDef::None) => {}
        Type::Array(
            ArrayElemTypeDef::AngleBracket(element)
            | ArrayElemTypeDef::SquareBracket(element, _)
            | ArrayElemTypeDef::Parenthesis(element),
        ) => check_nested(element)?,
        Type::Struct(fields, _) => {
            for StructField { field_name: _, field_type, options } in fields {
                refuse_if(options.is_some(), "OPTIONS in a struct type", LEAVE_OUT)?;
                check_nested(field_type)?;
            }
        }
        // The planner executes a precision or refuses it by name. The number after an integer type
        // is only a width for display.
        Type::TinyInt(_)
        | Type::TinyIntUnsigned(_)
        | Type::Int2(_)
        | Type::Int2Unsigned(_)
        | Type::SmallInt(_)
        | Type::SmallIntUnsigned(_)
        | Type::Int(_)
        | Type::Int4(_)
        | Type::Int8(_)
        | Type::Integer(_)
        | Type::IntUnsigned(_)
        | Type::Int4Unsigned(_)
        | Type::IntegerUnsigned(_)
        | Type::BigInt(_)
        | Type::BigIntUnsigned(_)
        | Type::Int8Unsigned(_)
        | Type::Float4
        | Type::Real
        | Type::Float8
        | Type::Double(_)
        | Type::DoublePrecision
        | Type::Bool
        | Type::Boolean
        | Type::Date
        | Type::Time(_, _)
        | Type::Timestamp(_, _)
        | Type::Interval { fields: _, precision: _ }
        | Type::Text
        | Type::Bytea => {}
        // The planner refuses these by name.
        Type::Table(..)
        | Type::NamedTable { .. }
        | Type::Nvarchar(..)
        | Type::Uuid
        | Type::CharacterLargeObject(..)
        | Type::CharLargeObject(..)
        | Type::Clob(..)
        | Type::Binary(..)
        | Type::Varbinary(..)
        | Type::Blob(..)
        | Type::TinyBlob
        | Type::MediumBlob
        | Type::LongBlob
        | Type::Bytes(..)
        | Type::DecimalUnsigned(..)
        | Type::BigNumeric(..)
        | Type::BigDecimal(..)
        | Type::Dec(..)
        | Type::DecUnsigned(..)
        | Type::FloatUnsigned(..)
        | Type::UTinyInt
        | Type::USmallInt
        | Type::MediumInt(..)
        | Type::MediumIntUnsigned(..)
        | Type::Int16
        | Type::Int32
        | Type::Int64
        | Type::Int128
        | Type::Int256
        | Type::HugeInt
        | Type::UHugeInt
        | Type::UInt8
        | Type::UInt16
        | Type::UInt32
        | Type::UInt64
        | Type::UInt128
        | Type::UInt256
        | Type::UBigInt
        | Type::Signed
        | Type::SignedInteger
        | Type::Unsigned
        | Type::UnsignedInteger
        | Type::Float32
        | Type::Float64
        | Type::RealUnsigned
        | Type::DoubleUnsigned(..)
        | Type::DoublePrecisionUnsigned
        | Type::Date32
        | Type::Datetime(..)
        | Type::Datetime64(..)
        | Type::TimestampNtz(..)
        | Type::JSON
        | Type::JSONB
        | Type::Regclass
        | Type::TinyText
        | Type::MediumText
        | Type::LongText
        | Type::FixedString(..)
        | Type::Bit(..)
        | Type::BitVarying(..)
        | Type::VarBit(..)
        | Type::Custom(..)
        | Type::Map(..)
        | Type::Tuple(..)
        | Type::Nested(..)
        | Type::Enum(..)
        | Type::Set(..)
        | Type::Union(..)
        | Type::Nullable(..)
        | Type::LowCardinality(..)
        | Type::Unspecified
        | Type::Trigger
        | Type::AnyType
        | Type::GeometricType(..)
        | Type::TsVector
        | Type::TsQuery => {}
    }
    Ok(None)
}

fn length_in_characters(length: Option<CharacterLength>) -> Checked<Option<u64>> {
    match length {
        None | Some(CharacterLength::Max) => Ok(None),
        Some(CharacterLength::IntegerLength { length, unit }) => match unit {
            None | Some(CharLengthUnits::Characters) => Ok(Some(length)),
            Some(CharLengthUnits::Octets) => refuse("a length in OCTETS", "give it in characters"),
        },
    }
}

fn check_nested(data_type: &mut DataType) -> Checked {
    let has_length = take_length(data_type)?.is_some();
    refuse_if(has_length, "a length of the strings in a list or struct", "write VARCHAR")
}

pub(super) fn truncate(text: Expr, length: u64) -> Expr {
    Expr::Function(call("left", [text, number(length)]))
}

/// The column of `CAST(column AS VARCHAR(8))`. A result has its name, as it has after any other
/// cast.
pub(super) fn truncated_column(expr: &Expr) -> Option<Ident> {
    let Expr::Cast { expr: operand, data_type, .. } = expr else { return None };
    let has_length = matches!(take_length(&mut data_type.clone()), Ok(Some(_)));
    if !has_length {
        return None;
    }
    match &**operand {
        Expr::Identifier(column) => Some(column.clone()),
        Expr::CompoundIdentifier(parts) => parts.last().cloned(),
        _ => None,
    }
}
