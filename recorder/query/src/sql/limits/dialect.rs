//! DataFusion's default dialect of SQL, with PostgreSQL's precedence and a limit on the parser's
//! steps.
//!
//! When `CAST(…)` or `CASE …` fails to parse, the parser reads the same text again as a call or a
//! name. So an error below 40 of them takes 2⁴⁰ steps.

use std::any::TypeId;
use std::cell::Cell;

use datafusion::sql::sqlparser::ast::Expr;
use datafusion::sql::sqlparser::dialect::{Dialect, GenericDialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::sql::syntax::precedence;

/// A step is an attempt to parse an operand. A statement gets this many for each of its bytes, in
/// addition to [`MIN_STEPS`].
const STEPS_PER_BYTE: usize = 2;
const MIN_STEPS: usize = 10_000;

#[derive(Debug)]
pub(super) struct BoundedDialect {
    steps_left: Cell<usize>,
    /// The next expression is the right side of `IS DISTINCT FROM`.
    follows_distinct_from: Cell<bool>,
}

impl BoundedDialect {
    pub fn for_statement(sql: &str) -> Self {
        Self {
            steps_left: Cell::new(MIN_STEPS + STEPS_PER_BYTE * sql.len()),
            follows_distinct_from: Cell::new(false),
        }
    }

    pub fn is_exhausted(&self) -> bool {
        self.steps_left.get() == 0
    }
}

/// Implements these methods of [`Dialect`] by asking [`GenericDialect`].
macro_rules! as_generic {
    ($($name:ident)*) => {
        $(fn $name(&self) -> bool {
            GenericDialect.$name()
        })*
    };
}

impl Dialect for BoundedDialect {
    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        self.steps_left.set(self.steps_left.get().saturating_sub(1));
        if self.is_exhausted() {
            return Some(Err(ParserError::RecursionLimitExceeded));
        }
        precedence::parse_signed(parser)
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        precedence::of_token(&parser.peek_token_ref().token).map(Ok)
    }

    fn prec_value(&self, class: Precedence) -> u8 {
        precedence::of_class(class)
    }

    fn supports_order_by_all(&self) -> bool {
        true
    }

    fn supports_numeric_literal_underscores(&self) -> bool {
        true
    }

    /// Only notes whether `IS [NOT] DISTINCT FROM` comes next, and leaves the parsing to the
    /// parser.
    fn parse_infix(
        &self,
        parser: &mut Parser<'_>,
        _: &Expr,
        _: u8,
    ) -> Option<Result<Expr, ParserError>> {
        let keyword = |nth| match &parser.peek_nth_token_ref(nth).token {
            Token::Word(word) => word.keyword,
            _ => Keyword::NoKeyword,
        };
        if keyword(0) == Keyword::IS {
            let next = if keyword(1) == Keyword::NOT { 2 } else { 1 };
            let is_distinct_from =
                keyword(next) == Keyword::DISTINCT && keyword(next + 1) == Keyword::FROM;
            self.follows_distinct_from.set(is_distinct_from);
        }
        None
    }

    /// The parser reads a whole expression after `IS DISTINCT FROM`, and so would take a following
    /// `AND` into the operand. It asks here for the precedence at which that expression ends.
    fn prec_unknown(&self) -> u8 {
        if self.follows_distinct_from.take() {
            self.prec_value(Precedence::Is)
        } else {
            GenericDialect.prec_unknown()
        }
    }

    /// The parser also decides by the type of its dialect, so this one poses as the generic one.
    fn dialect(&self) -> TypeId {
        TypeId::of::<GenericDialect>()
    }

    fn is_delimited_identifier_start(&self, c: char) -> bool {
        GenericDialect.is_delimited_identifier_start(c)
    }

    fn is_identifier_start(&self, c: char) -> bool {
        GenericDialect.is_identifier_start(c)
    }

    fn is_identifier_part(&self, c: char) -> bool {
        GenericDialect.is_identifier_part(c)
    }

    // These are all that `GenericDialect` overrides in sqlparser 0.62. Compare when DataFusion is
    // upgraded.
    as_generic! {
        supports_unicode_string_literal supports_partition_by_after_order_by
        supports_array_join_syntax supports_group_by_expr supports_group_by_with_modifier
        supports_left_associative_joins_without_parens supports_connect_by supports_match_recognize
        supports_pipe_operator supports_start_transaction_modifier
        supports_window_function_null_treatment_arg supports_dictionary_syntax
        supports_window_clause_named_window_reference supports_parenthesized_set_variables
        supports_select_wildcard_except support_map_literal_syntax allow_extract_custom
        allow_extract_single_quotes supports_extract_comma_syntax
        supports_create_view_comment_syntax supports_parens_around_table_factor
        supports_values_as_table_factor supports_create_index_with_clause
        supports_explain_with_utility_options supports_limit_comma supports_update_order_by
        supports_from_first_select supports_projection_trailing_commas
        supports_asc_desc_in_column_definition supports_try_convert supports_bitwise_shift_operators
        supports_comment_on supports_load_extension supports_named_fn_args_with_assignment_operator
        supports_struct_literal supports_empty_projections supports_nested_comments
        supports_multiline_comment_hints supports_user_host_grantee supports_string_escape_constant
        supports_array_typedef_with_brackets supports_match_against supports_set_names
        supports_comma_separated_set_assignments supports_filter_during_aggregation
        supports_select_wildcard_exclude supports_data_type_signed_suffix supports_interval_options
        supports_quote_delimited_string supports_select_wildcard_replace
        supports_select_wildcard_ilike supports_select_wildcard_rename supports_optimize_table
        supports_install supports_detach supports_prewhere supports_with_fill supports_limit_by
        supports_interpolate supports_settings supports_select_format
        supports_comment_optimizer_hint supports_constraint_keyword_without_name
        supports_key_column_option supports_comma_separated_trim supports_cte_without_as
        supports_select_item_multi_column_alias supports_xml_expressions
    }
}
