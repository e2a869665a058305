//! Reads a request's `extern`: variables that a client defines beside the query.
//!
//! They arrive as Flux's own syntax tree in JSON, where each node names its `type`. This file
//! converts that to statements, which run before those of the query. A missing member of a node
//! reads as null.

use std::str::FromStr;
use std::sync::Arc;

use serde_json::Value as Json;
use tidewire_influxql::Value;

use super::{Expr, ExprKind, Literal, Statement};
use crate::error::{Failure, QueryOffset, Result};
use crate::time::{Duration, parse_time};

/// An error quotes at most this much JSON.
const MAX_QUOTED_CHARS: usize = 40;

/// Converts the assignments of a `File` node.
pub(crate) fn parse_extern(file: &Json) -> Result<Vec<Statement>> {
    let mut statements = Vec::new();
    for statement in items(&file["body"]) {
        // An `option` statement wraps its assignment.
        let assignment = match &statement["assignment"] {
            Json::Null => statement,
            assignment => assignment,
        };
        // Other assignments set options of packages, such as profilers.
        if node_type(assignment) != "VariableAssignment" {
            continue;
        }

        let name = string(&assignment["id"]["name"])?;
        let value = expression(&assignment["init"])?;
        statements.push(match (node_type(statement), &*name) {
            ("OptionStatement", "location") => Statement::Location(value),
            _ => Statement::Assign(name, value),
        });
    }
    Ok(statements)
}

fn expression(node: &Json) -> Result<Expr> {
    let kind = match node_type(node) {
        "UnaryExpression" if node["operator"] == "-" => {
            ExprKind::Negate(Box::new(expression(&node["argument"])?))
        }
        "Identifier" => ExprKind::Name(name(node)?),
        "MemberExpression" => {
            let object = Box::new(expression(&node["object"])?);
            ExprKind::Member(object, name(&node["property"])?)
        }
        "CallExpression" => {
            // The named arguments of a call are the members of an object.
            let mut arguments = Vec::new();
            for object in items(&node["arguments"]) {
                arguments.extend(members(object)?);
            }
            ExprKind::Call(Box::new(expression(&node["callee"])?), arguments)
        }
        "ArrayExpression" => {
            let elements = items(&node["elements"]).iter().map(expression);
            ExprKind::Array(elements.collect::<Result<_>>()?)
        }
        "ObjectExpression" => ExprKind::Record { base: None, members: members(node)? },
        _ => ExprKind::Literal(literal(node)?),
    };
    Expr::new(QueryOffset::EXTERN, kind)
}

fn literal(node: &Json) -> Result<Literal> {
    let value = match node_type(node) {
        "StringLiteral" => Value::Text(string(&node["value"])?),
        "BooleanLiteral" => Value::Boolean(node["value"] == Json::Bool(true)),
        "IntegerLiteral" => Value::Integer(number(node)?),
        "UnsignedIntegerLiteral" => Value::Unsigned(number(node)?),
        "FloatLiteral" => Value::Float(number(node)?),
        "DateTimeLiteral" => {
            Value::Time(parse_time(&value_text(node)).ok_or_else(|| unsupported(node))?)
        }
        "DurationLiteral" => {
            return duration(node).map(Literal::Duration).ok_or_else(|| unsupported(node));
        }
        _ => return Err(unsupported(node)),
    };
    Ok(Literal::Value(value))
}

/// Parses a number from its text, since clients may send 64-bit numbers as strings.
fn number<T: FromStr>(node: &Json) -> Result<T> {
    value_text(node).parse().map_err(|_| unsupported(node))
}

fn value_text(node: &Json) -> String {
    match &node["value"] {
        Json::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn duration(node: &Json) -> Option<Duration> {
    let mut sum = Duration::default();
    for part in items(&node["values"]) {
        sum = sum.plus(part["magnitude"].as_i64()?, part["unit"].as_str()?)?;
    }
    Some(sum)
}

fn members(object: &Json) -> Result<Vec<(Arc<str>, Expr)>> {
    let convert = |member: &Json| Ok((name(&member["key"])?, expression(&member["value"])?));
    items(&object["properties"]).iter().map(convert).collect()
}

/// An identifier, or a string literal that stands for one.
fn name(node: &Json) -> Result<Arc<str>> {
    string(if node["name"].is_string() { &node["name"] } else { &node["value"] })
}

fn string(json: &Json) -> Result<Arc<str>> {
    json.as_str().map(Into::into).ok_or_else(|| unsupported(json))
}

/// The items of an array. Anything else has none.
fn items(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn node_type(node: &Json) -> &str {
    node["type"].as_str().unwrap_or_default()
}

fn unsupported(node: &Json) -> Failure {
    let message = match node_type(node) {
        "" => {
            let quoted: String = node.to_string().chars().take(MAX_QUOTED_CHARS).collect();
            format!("`{quoted}` is not an expression")
        }
        type_name => format!("a {type_name} cannot be given"),
    };
    Failure::new(QueryOffset::EXTERN, message)
        .help("give strings, numbers, times, durations, arrays and objects")
}
