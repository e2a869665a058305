//! Parses and evaluates the formulas of MDF's algebraic conversions, such as `2 * sin(X / 100)`.
//!
//! The parser has a method for each rule of this grammar, and emits steps in postfix order:
//!
//! ```text
//! sum     = product { ("+" | "-") product }
//! product = power { ("*" | "/") power }
//! power   = "-" power | ["+"] operand ["^" power]
//! operand = "(" sum ")" | number | "x" | "x1" | "pi" | function "(" sum ["," sum] ")"
//! ```

/// The parser recurses for each parenthesis and sign, so deeper nesting could overflow the stack.
const MAX_NESTING: usize = 64;

/// A step of a calculation on a stack of numbers.
#[derive(Clone, Copy)]
enum FormulaStep {
    Number(f64),
    Variable,
    Unary(fn(f64) -> f64),
    Binary(fn(f64, f64) -> f64),
}

pub struct Formula(Vec<FormulaStep>);

impl Formula {
    /// Returns `None` if the text is not a formula of one variable.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase().replace("**", "^");
        let mut parser = FormulaParser { rest: &text, steps: Vec::new() };
        parser.sum(0)?;
        parser.rest.trim().is_empty().then_some(Self(parser.steps))
    }

    pub fn evaluate(&self, value: f64) -> f64 {
        let mut stack = Vec::new();
        for step in &self.0 {
            let mut pop = || stack.pop().unwrap_or(f64::NAN);
            let result = match *step {
                FormulaStep::Number(number) => number,
                FormulaStep::Variable => value,
                FormulaStep::Unary(function) => function(pop()),
                FormulaStep::Binary(function) => {
                    let second = pop();
                    function(pop(), second)
                }
            };
            stack.push(result);
        }
        stack.pop().unwrap_or(f64::NAN)
    }
}

/// The methods return `None` for a syntax error.
struct FormulaParser<'t> {
    rest: &'t str,
    steps: Vec<FormulaStep>,
}

impl<'t> FormulaParser<'t> {
    /// Skips a character if it comes next, and returns whether it did.
    fn accept(&mut self, sign: char) -> bool {
        let Some(rest) = self.rest.trim_start().strip_prefix(sign) else { return false };
        self.rest = rest;
        true
    }

    fn expect(&mut self, sign: char) -> Option<()> {
        self.accept(sign).then_some(())
    }

    fn take_while(&mut self, fits: impl Fn(char) -> bool) -> &'t str {
        let end = self.rest.find(|c| !fits(c)).unwrap_or(self.rest.len());
        let (taken, rest) = self.rest.split_at(end);
        self.rest = rest;
        taken
    }

    fn sum(&mut self, depth: usize) -> Option<()> {
        self.product(depth)?;
        loop {
            let step = if self.accept('+') {
                FormulaStep::Binary(|a, b| a + b)
            } else if self.accept('-') {
                FormulaStep::Binary(|a, b| a - b)
            } else {
                return Some(());
            };
            self.product(depth)?;
            self.steps.push(step);
        }
    }

    fn product(&mut self, depth: usize) -> Option<()> {
        self.power(depth)?;
        loop {
            let step = if self.accept('*') {
                FormulaStep::Binary(|a, b| a * b)
            } else if self.accept('/') {
                FormulaStep::Binary(|a, b| a / b)
            } else {
                return Some(());
            };
            self.power(depth)?;
            self.steps.push(step);
        }
    }

    fn power(&mut self, depth: usize) -> Option<()> {
        if depth > MAX_NESTING {
            return None;
        }
        if self.accept('-') {
            self.power(depth + 1)?;
            self.steps.push(FormulaStep::Unary(|a| -a));
            return Some(());
        }
        self.accept('+');
        self.operand(depth)?;
        if self.accept('^') {
            self.power(depth + 1)?;
            self.steps.push(FormulaStep::Binary(f64::powf));
        }
        Some(())
    }

    fn operand(&mut self, depth: usize) -> Option<()> {
        if self.accept('(') {
            self.sum(depth + 1)?;
            return self.expect(')');
        }

        self.rest = self.rest.trim_start();
        let step = if self.rest.starts_with(is_mantissa_char) {
            FormulaStep::Number(self.number()?)
        } else {
            match self.take_while(|c| c.is_ascii_alphanumeric()) {
                "x" | "x1" => FormulaStep::Variable,
                "pi" => FormulaStep::Number(std::f64::consts::PI),
                name => self.call(name, depth)?,
            }
        };
        self.steps.push(step);
        Some(())
    }

    fn number(&mut self) -> Option<f64> {
        let start = self.rest;
        self.take_while(is_mantissa_char);
        if self.accept('e') {
            if !self.accept('-') {
                self.accept('+');
            }
            self.take_while(|c| c.is_ascii_digit());
        }
        let length = start.len() - self.rest.len();
        start[..length].parse().ok()
    }

    /// Emits the arguments of a function, and returns the step that applies it.
    #[inline]
    fn call(&mut self, name: &str, depth: usize) -> Option<FormulaStep> {
        let step = function(name)?;
        self.expect('(')?;
        self.sum(depth + 1)?;
        if let FormulaStep::Binary(_) = step {
            self.expect(',')?;
            self.sum(depth + 1)?;
        }
        self.expect(')')?;
        Some(step)
    }
}

fn is_mantissa_char(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

fn function(name: &str) -> Option<FormulaStep> {
    Some(FormulaStep::Unary(match name {
        "pow" => return Some(FormulaStep::Binary(f64::powf)),
        "min" => return Some(FormulaStep::Binary(f64::min)),
        "max" => return Some(FormulaStep::Binary(f64::max)),
        "abs" => f64::abs,
        "sqrt" => f64::sqrt,
        "exp" => f64::exp,
        "ln" | "log" => f64::ln,
        "log10" => f64::log10,
        "sin" => f64::sin,
        "cos" => f64::cos,
        "tan" => f64::tan,
        "asin" | "arcsin" => f64::asin,
        "acos" | "arccos" => f64::acos,
        "atan" | "arctan" => f64::atan,
        "sinh" => f64::sinh,
        "cosh" => f64::cosh,
        "tanh" => f64::tanh,
        "floor" => f64::floor,
        "ceil" => f64::ceil,
        _ => return None,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signs_bind_as_in_school() {
        for (text, of_three) in [
            ("1 + 2*X - 4", 3.0),
            ("-x^2", -9.0),
            ("2 ** X1 ** 2", 512.0),
            ("12 / X / 2", 2.0),
            ("(1.5e+1 - X) * 2.5E-1", 3.0),
            ("pow(X, 2) + sqrt(X + 1)", 11.0),
        ] {
            assert_eq!(
                Formula::parse(text).map(|formula| formula.evaluate(3.0)),
                Some(of_three),
                "{text}"
            );
        }
        for text in ["", "X +", "X X", "X2", "sin X", "pow(X)", "X & 1", "1..2", &"(".repeat(4000)]
        {
            assert!(Formula::parse(text).is_none(), "{text}");
        }
    }
}
