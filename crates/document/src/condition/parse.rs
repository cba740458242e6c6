//! From text to [`Expression`], by recursive descent.
//!
//! ```text
//! any     = all *("||" all)
//! all     = basic *("&&" basic)
//! basic   = ["!"] ("(" any ")" / path / ("match(" / "search(") operand "," string ")") / operand operator operand
//! operand = string / number / "true" / "false" / "null" / path / "length(" operand ")" / "age(" path ")" / ":" name
//! ```

use super::expression::{Expression, Operand, Operator};
use super::regexp::{Extent, Regexp};
use crate::object::Members;
use crate::path::{SingularPath, skip_wildcard};
use crate::scanner::Scanner;
use crate::{SyntaxError, Value};

/// Parentheses inside each other; bounds the recursion.
const DEPTH_MAX: usize = 32;
/// Each path may search all members of a large object.
const PATH_COUNT_MAX: usize = 64;
/// Each regular expression is compiled, and may read the whole payload.
const REGEXP_COUNT_MAX: usize = 4;
/// Each comparison of two paths into the payload may visit all its values.
const PATH_COMPARISON_COUNT_MAX: usize = 4;

/// Longer tokens precede their prefixes.
const OPERATORS: [(&str, Operator); 6] = [
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<=", Operator::LessOrEqual),
    (">=", Operator::GreaterOrEqual),
    ("<", Operator::Less),
    (">", Operator::Greater),
];

/// A parsed condition, and what it needs besides a record.
pub(super) struct Parsed {
    pub expression: Expression,
    pub needs: Needs,
}

#[derive(Default)]
pub(super) struct Needs {
    pub members: Members,
    pub parameters: Vec<Box<str>>,
    pub has_age: bool,
    /// The error of this condition outside a query.
    pub outside_queries: Option<SyntaxError>,
}

pub(super) fn parse(text: &str) -> Result<Parsed, SyntaxError> {
    let mut parser = Parser {
        scanner: Scanner::new(text)?,
        depth: Budget::new(DEPTH_MAX, "levels of parentheses"),
        paths: Budget::new(PATH_COUNT_MAX, "paths"),
        regexps: Budget::new(REGEXP_COUNT_MAX, "regular expressions"),
        path_comparisons: Budget::new(PATH_COMPARISON_COUNT_MAX, "comparisons of two paths"),
        needs: Needs::default(),
    };
    let expression = parser.any()?;
    parser.scanner.skip_blanks();
    if parser.scanner.peek().is_some() {
        return Err(parser
            .scanner
            .unexpected("comparisons such as `$.a == 1`, joined by `&&` or `||`"));
    }
    let needs = parser.needs;
    Ok(Parsed { expression, needs })
}

struct Parser<'a> {
    scanner: Scanner<'a>,
    depth: Budget,
    paths: Budget,
    regexps: Budget,
    path_comparisons: Budget,
    needs: Needs,
}

impl Parser<'_> {
    fn any(&mut self) -> Result<Expression, SyntaxError> {
        let mut parts = vec![self.all()?];
        while self.scanner.accept_after_blanks("||") {
            parts.push(self.all()?);
        }
        Ok(Expression::Any(parts))
    }

    fn all(&mut self) -> Result<Expression, SyntaxError> {
        let mut parts = vec![self.basic()?];
        while self.scanner.accept_after_blanks("&&") {
            parts.push(self.basic()?);
        }
        Ok(Expression::All(parts))
    }

    fn basic(&mut self) -> Result<Expression, SyntaxError> {
        self.scanner.skip_blanks();
        let start = self.scanner;
        if !self.scanner.accept("!") {
            return self.test();
        }
        match self.test()? {
            Expression::Compare(..) => {
                Err(start.error("`!` precedes a comparison: add parentheses, as in `!($.a == 1)`"))
            }
            test => Ok(Expression::Not(Box::new(test))),
        }
    }

    fn test(&mut self) -> Result<Expression, SyntaxError> {
        self.scanner.skip_blanks();
        if self.scanner.accept("(") {
            self.enclosed(Self::any)
        } else if self.scanner.accept("match(") {
            self.enclosed(|parser| parser.regexp_arguments(Extent::Whole))
        } else if self.scanner.accept("search(") {
            self.enclosed(|parser| parser.regexp_arguments(Extent::Substring))
        } else {
            self.comparison_or_path()
        }
    }

    fn comparison_or_path(&mut self) -> Result<Expression, SyntaxError> {
        let start = self.scanner;
        let left = self.operand()?;
        self.scanner.skip_blanks();
        let Some((_, operator)) = OPERATORS.into_iter().find(|(token, _)| self.scanner.accept(token)) else {
            return match left {
                Operand::Path(path) => Ok(Expression::Exists(path)),
                _ => Err(self.scanner.unexpected("`==`, `!=`, `<`, `<=`, `>` or `>=`")),
            };
        };
        let right = self.operand()?;
        if let (Operand::Path(SingularPath::Payload(_)), Operand::Path(SingularPath::Payload(_))) = (&left, &right) {
            self.path_comparisons.spend(start)?;
        }
        Ok(Expression::Compare(left, operator, right))
    }

    fn regexp_arguments(&mut self, extent: Extent) -> Result<Expression, SyntaxError> {
        let subject = self.operand()?;
        self.scanner.require(",")?;
        self.scanner.skip_blanks();
        let start = self.scanner;
        self.regexps.spend(start)?;
        let regexp =
            Regexp::compile(&self.scanner.string()?, extent).map_err(|error| start.error(error.to_string()))?;
        Ok(Expression::Matches(subject, regexp))
    }

    fn operand(&mut self) -> Result<Operand, SyntaxError> {
        self.scanner.skip_blanks();
        let start = self.scanner;
        let literal = match (self.scanner.name(), self.scanner.peek()) {
            ("", Some('\'' | '"')) => Value::String(self.scanner.string()?),
            ("", Some('-' | '0'..='9')) => return self.number(),
            ("", Some(':')) => return self.parameter(),
            ("", next) if next != Some('$') => return Err(start.unexpected("a path such as `$.name`, or a value")),
            ("true", _) => Value::Bool(true),
            ("false", _) => Value::Bool(false),
            ("null", _) => Value::Null,
            ("length", _) if self.scanner.accept("(") => {
                return Ok(Operand::Length(Box::new(self.enclosed(Self::operand)?)));
            }
            ("age", _) if self.scanner.accept("(") => {
                self.require_query(start, "`age()`");
                self.needs.has_age = true;
                self.scanner.skip_blanks();
                return match self.enclosed(Self::path)? {
                    SingularPath::Payload(selectors) => Ok(Operand::Age(selectors)),
                    _ => Err(start.error("`age()` takes a path into the object: write `age($)` or `age($.state)`")),
                };
            }
            (name, Some('(')) => {
                let remedy = "write `length()` as a value, `match()` or `search()` as a test";
                return Err(start.error(format!("`{name}()` is not available here: {remedy}")));
            }
            _ => {
                self.scanner = start;
                return self.path().map(Operand::Path);
            }
        };
        Ok(Operand::Literal(literal))
    }

    fn path(&mut self) -> Result<SingularPath, SyntaxError> {
        self.paths.spend(self.scanner)?;
        let path = SingularPath::scan(&mut self.scanner)?;
        if skip_wildcard(self.scanner).is_some() {
            return Err(self
                .scanner
                .error("a condition cannot contain a wildcard: write a name or an index"));
        }
        self.needs.members.add(&path);
        Ok(path)
    }

    fn parameter(&mut self) -> Result<Operand, SyntaxError> {
        self.require_query(self.scanner, "a parameter");
        self.scanner.accept(":");
        match self.scanner.name() {
            "" => Err(self.scanner.unexpected("the name of a parameter, as in `:limit`")),
            name => {
                self.needs.parameters.push(name.into());
                Ok(Operand::Parameter(name.into()))
            }
        }
    }

    fn require_query(&mut self, position: Scanner<'_>, construct: &str) {
        let error = || {
            position.error(format!(
                "{construct} is not available here: write it in a query of objects"
            ))
        };
        self.needs.outside_queries.get_or_insert_with(error);
    }

    /// Numbers have the grammar of JSON.
    fn number(&mut self) -> Result<Operand, SyntaxError> {
        let start = self.scanner;
        let text = self
            .scanner
            .take_while(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
        Value::parse(text)
            .map(|rounded| Operand::Number(rounded, text.into()))
            .map_err(|_| start.error(format!("`{text}` is not a number: write 30, -0.5 or 1e6")))
    }

    /// Parses the text after an opening parenthesis, including the closing one.
    fn enclosed<T>(&mut self, content: impl FnOnce(&mut Self) -> Result<T, SyntaxError>) -> Result<T, SyntaxError> {
        self.depth.spend(self.scanner)?;
        let content = content(self)?;
        self.depth.used -= 1;
        self.scanner.require(")")?;
        Ok(content)
    }
}

/// Counts a construct against its limit.
struct Budget {
    used: usize,
    max: usize,
    unit: &'static str,
}

impl Budget {
    fn new(max: usize, unit: &'static str) -> Self {
        Self { used: 0, max, unit }
    }

    fn spend(&mut self, position: Scanner<'_>) -> Result<(), SyntaxError> {
        if self.used == self.max {
            return Err(position.error(format!("too many {}: write at most {}", self.unit, self.max)));
        }
        self.used += 1;
        Ok(())
    }
}
