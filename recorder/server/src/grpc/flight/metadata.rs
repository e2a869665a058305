//! What Flight SQL's metadata calls say of the server, its types and its keys.

use std::sync::{Arc, LazyLock};

use arrow_flight::sql::metadata::{
    SqlInfoData, SqlInfoDataBuilder, XdbcTypeInfo, XdbcTypeInfoData, XdbcTypeInfoDataBuilder,
};
use arrow_flight::sql::{Nullable, Searchable, SqlInfo, XdbcDataType};
use tidewire_query::arrow::datatypes::{DataType, Field, Schema, SchemaRef};

pub(super) static SQL_INFO: LazyLock<SqlInfoData> = LazyLock::new(|| {
    let mut info = SqlInfoDataBuilder::new();
    info.append(SqlInfo::FlightSqlServerName, "Tidewire");
    info.append(SqlInfo::FlightSqlServerVersion, env!("CARGO_PKG_VERSION"));
    info.append(SqlInfo::FlightSqlServerArrowVersion, "1.3");
    info.append(SqlInfo::FlightSqlServerReadOnly, true);
    info.append(SqlInfo::FlightSqlServerSql, true);
    info.append(SqlInfo::FlightSqlServerSubstrait, false);
    info.append(SqlInfo::SqlIdentifierQuoteChar, "\"");
    info.build().expect("each value has the type of its name")
});

/// The types under the names that `CAST` takes.
pub(super) static TYPE_INFO: LazyLock<XdbcTypeInfoData> = LazyLock::new(|| {
    let mut types = XdbcTypeInfoDataBuilder::new();
    types.append(plain_type("BOOLEAN", XdbcDataType::XdbcBit));
    types.append(number_type("TINYINT", XdbcDataType::XdbcTinyint, 3));
    types.append(number_type("SMALLINT", XdbcDataType::XdbcSmallint, 5));
    types.append(number_type("INTEGER", XdbcDataType::XdbcInteger, 10));
    types.append(number_type("BIGINT", XdbcDataType::XdbcBigint, 19));
    types.append(number_type("REAL", XdbcDataType::XdbcReal, 7));
    types.append(number_type("DOUBLE", XdbcDataType::XdbcDouble, 15));
    types.append(XdbcTypeInfo {
        create_params: Some(vec!["precision".into(), "scale".into()]),
        minimum_scale: Some(0),
        maximum_scale: Some(DECIMAL_DIGITS),
        ..number_type("DECIMAL", XdbcDataType::XdbcDecimal, DECIMAL_DIGITS)
    });
    types.append(XdbcTypeInfo {
        case_sensitive: true,
        searchable: Searchable::Full,
        ..quoted_type("VARCHAR", XdbcDataType::XdbcVarchar, "'")
    });
    types.append(quoted_type("BYTEA", XdbcDataType::XdbcVarbinary, "X'"));
    types.append(quoted_type("DATE", XdbcDataType::XdbcDate, "DATE '"));
    types.append(quoted_type("TIME", XdbcDataType::XdbcTime, "TIME '"));
    types.append(quoted_type("TIMESTAMP", XdbcDataType::XdbcTimestamp, "TIMESTAMP '"));
    types.append(quoted_type("INTERVAL", XdbcDataType::XdbcInterval, "INTERVAL '"));
    types.build().expect("each column has a value for each type")
});

const DECIMAL_DIGITS: i32 = 38;

fn plain_type(name: &str, data_type: XdbcDataType) -> XdbcTypeInfo {
    XdbcTypeInfo {
        type_name: name.to_owned(),
        data_type,
        sql_data_type: data_type,
        nullable: Nullable::NullabilityNullable,
        searchable: Searchable::Basic,
        ..XdbcTypeInfo::default()
    }
}

fn number_type(name: &str, data_type: XdbcDataType, digits: i32) -> XdbcTypeInfo {
    XdbcTypeInfo {
        column_size: Some(digits),
        num_prec_radix: Some(10),
        unsigned_attribute: Some(false),
        ..plain_type(name, data_type)
    }
}

fn quoted_type(name: &str, data_type: XdbcDataType, prefix: &str) -> XdbcTypeInfo {
    XdbcTypeInfo {
        literal_prefix: Some(prefix.to_owned()),
        literal_suffix: Some("'".to_owned()),
        ..plain_type(name, data_type)
    }
}

/// The columns of `GetPrimaryKeys`. It has no rows: tags can be NULL, and rows of topics and event
/// tables can have equal times.
pub(super) fn primary_keys() -> SchemaRef {
    Arc::new(Schema::new(vec![
        Field::new("catalog_name", DataType::Utf8, true),
        Field::new("db_schema_name", DataType::Utf8, true),
        Field::new("table_name", DataType::Utf8, false),
        Field::new("column_name", DataType::Utf8, false),
        Field::new("key_name", DataType::Utf8, true),
        Field::new("key_sequence", DataType::Int32, false),
    ]))
}

/// The columns of the three calls for foreign keys, of which there are none.
pub(super) fn foreign_keys() -> SchemaRef {
    Arc::new(Schema::new(vec![
        Field::new("pk_catalog_name", DataType::Utf8, true),
        Field::new("pk_db_schema_name", DataType::Utf8, true),
        Field::new("pk_table_name", DataType::Utf8, false),
        Field::new("pk_column_name", DataType::Utf8, false),
        Field::new("fk_catalog_name", DataType::Utf8, true),
        Field::new("fk_db_schema_name", DataType::Utf8, true),
        Field::new("fk_table_name", DataType::Utf8, false),
        Field::new("fk_column_name", DataType::Utf8, false),
        Field::new("key_sequence", DataType::Int32, false),
        Field::new("fk_key_name", DataType::Utf8, true),
        Field::new("pk_key_name", DataType::Utf8, true),
        Field::new("update_rule", DataType::UInt8, false),
        Field::new("delete_rule", DataType::UInt8, false),
    ]))
}
