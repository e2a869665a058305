//! Formulas of algebraic conversions, such as `2 * sin(X / 100)`.

/// Of nested parentheses and signs.
const MAX_DEPTH: usize = 64;

/// A step of a calculation on a stack of numbers.
#[derive(Clone, Copy)]
enum Step {
    Number(f64),
    Value,
    Of(fn(f64) -> f64),
    OfTwo(fn(f64, f64) -> f64),
}

pub struct Formula(Vec<Step>);

impl Formula {
    /// `None` if it is not a formula of one variable.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase().replace("**", "^");
        let mut parser = Parser { rest: &text, steps: Vec::new() };
        parser.sum(0)?;
        parser.rest.trim().is_empty().then_some(Self(parser.steps))
    }

    pub fn of(&self, value: f64) -> f64 {
        let mut stack = Vec::new();
        for step in &self.0 {
            let mut pop = || stack.pop().unwrap_or(f64::NAN);
            let result = match *step {
                Step::Number(number) => number,
                Step::Value => value,
                Step::Of(function) => function(pop()),
                Step::OfTwo(function) => {
                    let second = pop();
                    function(pop(), second)
                }
            };
            stack.push(result);
        }
        stack.pop().unwrap_or(f64::NAN)
    }
}

struct Parser<'t> {
    rest: &'t str,
    steps: Vec<Step>,
}

impl<'t> Parser<'t> {
    fn takes(&mut self, sign: char) -> bool {
        self.rest.trim_start().strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    fn run(&mut self, fits: impl Fn(char) -> bool) -> &'t str {
        let (run, rest) =
            self.rest.split_at(self.rest.find(|c| !fits(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        run
    }

    fn sum(&mut self, depth: usize) -> Option<()> {
        self.product(depth)?;
        loop {
            let step = match () {
                () if self.takes('+') => Step::OfTwo(|a, b| a + b),
                () if self.takes('-') => Step::OfTwo(|a, b| a - b),
                () => return Some(()),
            };
            self.product(depth)?;
            self.steps.push(step);
        }
    }

    fn product(&mut self, depth: usize) -> Option<()> {
        self.power(depth)?;
        loop {
            let step = match () {
                () if self.takes('*') => Step::OfTwo(|a, b| a * b),
                () if self.takes('/') => Step::OfTwo(|a, b| a / b),
                () => return Some(()),
            };
            self.power(depth)?;
            self.steps.push(step);
        }
    }

    fn power(&mut self, depth: usize) -> Option<()> {
        if depth > MAX_DEPTH {
            return None;
        }
        if self.takes('-') {
            self.power(depth + 1)?;
            self.steps.push(Step::Of(|a| -a));
            return Some(());
        }
        self.takes('+');
        self.single(depth)?;
        if self.takes('^') {
            self.power(depth + 1)?;
            self.steps.push(Step::OfTwo(f64::powf));
        }
        Some(())
    }

    /// A number, the variable, a function call, or an expression in parentheses.
    fn single(&mut self, depth: usize) -> Option<()> {
        if self.takes('(') {
            self.sum(depth + 1)?;
            return self.takes(')').then_some(());
        }
        self.rest = self.rest.trim_start();
        let step = if self.rest.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
            let all = self.rest;
            self.run(|c| c.is_ascii_digit() || c == '.');
            if self.takes('e') {
                let _ = self.takes('-') || self.takes('+');
                self.run(|c| c.is_ascii_digit());
            }
            Step::Number(all[..all.len() - self.rest.len()].parse().ok()?)
        } else {
            match self.run(|c| c.is_ascii_alphanumeric()) {
                "x" | "x1" => Step::Value,
                "pi" => Step::Number(std::f64::consts::PI),
                name => {
                    let step = function(name)?;
                    self.takes('(').then_some(())?;
                    self.sum(depth + 1)?;
                    if let Step::OfTwo(_) = step {
                        self.takes(',').then_some(())?;
                        self.sum(depth + 1)?;
                    }
                    self.takes(')').then_some(step)?
                }
            }
        };
        self.steps.push(step);
        Some(())
    }
}

fn function(name: &str) -> Option<Step> {
    Some(Step::Of(match name {
        "pow" => return Some(Step::OfTwo(f64::powf)),
        "min" => return Some(Step::OfTwo(f64::min)),
        "max" => return Some(Step::OfTwo(f64::max)),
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
            assert_eq!(Formula::parse(text).map(|it| it.of(3.0)), Some(of_three), "{text}");
        }
        for text in ["", "X +", "X X", "X2", "sin X", "pow(X)", "X & 1", "1..2", &"(".repeat(4000)]
        {
            assert!(Formula::parse(text).is_none(), "{text}");
        }
    }
}
