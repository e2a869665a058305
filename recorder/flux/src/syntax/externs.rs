//! `extern`: variables that a client sends beside the query, as an AST in JSON.

use std::sync::Arc;

use serde_json::Value as Json;
use tidewire_influxql::Value;

use super::{Expr, Kind, Literal, Statement};
use crate::error::{Failure, Offset, Result};
use crate::time::Duration;

/// Reads the statements of a file.
pub(crate) fn parse_extern(file: &Json) -> Result<Vec<Statement>> {
    let mut statements = Vec::new();
    for statement in items(&file["body"]) {
        let assignment = match &statement["assignment"] {
            Json::Null => statement,
            assignment => assignment,
        };
        // Others set options of packages, such as profilers.
        if kind(assignment) == "VariableAssignment" {
            let name = text(&assignment["id"]["name"])?;
            let value = expression(&assignment["init"])?;
            statements.push(match (kind(statement), &*name) {
                ("OptionStatement", "location") => Statement::Location(value),
                _ => Statement::Assign(name, value),
            });
        }
    }
    Ok(statements)
}

fn items(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn kind(node: &Json) -> &str {
    node["type"].as_str().unwrap_or_default()
}

fn invalid(node: &Json) -> Failure {
    let what = match kind(node) {
        "" => {
            format!(
                "`{}` is not an expression",
                node.to_string().chars().take(40).collect::<String>()
            )
        }
        kind => format!("a {kind} cannot be given"),
    };
    Failure::new(Offset::EXTERN, what)
        .help("give strings, numbers, times, durations, arrays and objects")
}

fn text(json: &Json) -> Result<Arc<str>> {
    json.as_str().map(Into::into).ok_or_else(|| invalid(json))
}

/// An identifier, or a string literal that stands for one.
fn name(node: &Json) -> Result<Arc<str>> {
    text(if node["name"].is_string() { &node["name"] } else { &node["value"] })
}

fn expression(node: &Json) -> Result<Expr> {
    let value = |value: Value| Ok(Kind::Literal(Literal::Value(value)));
    // 64-bit numbers may also be strings.
    let number = || match &node["value"] {
        Json::String(text) => text.clone(),
        other => other.to_string(),
    };
    let kind = match kind(node) {
        "StringLiteral" => value(Value::Text(text(&node["value"])?)),
        "BooleanLiteral" => value(Value::Boolean(node["value"] == Json::Bool(true))),
        "IntegerLiteral" => value(Value::Integer(number().parse().map_err(|_| invalid(node))?)),
        "UnsignedIntegerLiteral" => {
            value(Value::Unsigned(number().parse().map_err(|_| invalid(node))?))
        }
        "FloatLiteral" => value(Value::Float(number().parse().map_err(|_| invalid(node))?)),
        "DateTimeLiteral" => {
            let time = number().parse::<jiff::Timestamp>().ok();
            let time = time.and_then(|time| i64::try_from(time.as_nanosecond()).ok());
            value(Value::Time(time.ok_or_else(|| invalid(node))?))
        }
        "DurationLiteral" => {
            let mut sum = Duration::default();
            for part in items(&node["values"]) {
                let unit = part["unit"].as_str().unwrap_or_default();
                let count = part["magnitude"].as_i64();
                let more = count.and_then(|count| sum.plus(count, unit));
                sum = more.ok_or_else(|| invalid(node))?;
            }
            Ok(Kind::Literal(Literal::Duration(sum)))
        }
        "UnaryExpression" if node["operator"] == "-" => {
            Ok(Kind::Negate(Box::new(expression(&node["argument"])?)))
        }
        "Identifier" => Ok(Kind::Name(name(node)?)),
        "MemberExpression" => {
            let object = Box::new(expression(&node["object"])?);
            Ok(Kind::Member(object, name(&node["property"])?))
        }
        "CallExpression" => {
            let mut arguments = Vec::new();
            for argument in items(&node["arguments"]) {
                arguments.extend(members(argument)?);
            }
            Ok(Kind::Call(Box::new(expression(&node["callee"])?), arguments))
        }
        "ArrayExpression" => {
            items(&node["elements"]).iter().map(expression).collect::<Result<_>>().map(Kind::Array)
        }
        "ObjectExpression" => Ok(Kind::Record { with: None, members: members(node)? }),
        _ => Err(invalid(node)),
    };
    Expr::new(Offset::EXTERN, kind?)
}

fn members(object: &Json) -> Result<Vec<(Arc<str>, Expr)>> {
    let member = |member: &Json| Ok((name(&member["key"])?, expression(&member["value"])?));
    items(&object["properties"]).iter().map(member).collect()
}
