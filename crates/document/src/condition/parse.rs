//! From text to [`Expression`], by recursive descent.
//!
//! ```text
//! any      = all *("||" all)
//! all      = basic *("&&" basic)
//! basic    = ["!"] ("(" any ")" / path ["[?" any "]"] / test) / operand (operator operand / "in" array)
//! test     = ("match(" / "search(") operand "," string ")" / "contains(" operand "," operand ")"
//!            / "includes(" path "," path ")"
//! operand  = literal / ":" name / path / function
//! array    = "[" [literal *("," literal)] "]" / ":" name / path
//! literal  = string / number / "true" / "false" / "null"
//! function = ("length(" / "number(" / "date(" / "bucket(") operand ")" / ("text(" / "time(") path ")"
//!            / "age(" (path / function) ")" / "distance(" operand 3("," operand) ")"
//! ```
//!
//! Within `[?…]`, each path begins with `@`.

use super::comparison::{Comparison, Operator};
use super::constant::Constant;
use super::expression::{Expression, Test};
use super::operand::{Call, Function, Operand};
use super::parameters::{Expected, Use};
use super::regexp::{Extent, Regexp};
use super::scope::excerpt;
use crate::input::{Input, Reading};
use crate::lookup::Shape;
use crate::path::{SingularPath, scan_selectors, skip_filter, skip_wildcard};
use crate::scanner::Scanner;
use crate::{SyntaxError, Value};

/// Parentheses inside each other; bounds the recursion.
const DEPTH_MAX: usize = 32;
/// Each path may search all fields of a large object.
const PATH_COUNT_MAX: usize = 64;
/// Each regular expression is compiled, and may read the whole payload.
const REGEXP_COUNT_MAX: usize = 4;
/// Each comparison of two paths into the payload may visit all its values.
const PATH_COMPARISON_COUNT_MAX: usize = 4;
/// Each test or function within `[?…]` runs for all elements, and each `contains()` may copy the whole payload.
const REPEATED_COUNT_MAX: usize = 16;
const CONTAINS_COUNT_MAX: usize = 8;

/// Longer tokens precede their prefixes.
const OPERATORS: [(&str, Operator); 6] = [
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<=", Operator::LessOrEqual),
    (">=", Operator::GreaterOrEqual),
    ("<", Operator::Less),
    (">", Operator::Greater),
];

/// A parsed condition or field, and what it needs besides a record.
pub(super) struct Parsed<T> {
    pub root: T,
    pub needs: Needs,
}

#[derive(Default)]
pub(super) struct Needs {
    pub inputs: Vec<Input>,
    pub parameters: Vec<Use>,
    pub has_age: bool,
    /// The error of this condition outside a query.
    pub outside_queries: Option<SyntaxError>,
    /// The error of a literal that should be a time or a duration.
    pub misfit: Option<SyntaxError>,
}

pub(super) fn condition(text: &str) -> Result<Parsed<Expression>, SyntaxError> {
    whole(
        text,
        Parser::any,
        "comparisons such as `$.a == 1`, joined by `&&` or `||`",
    )
}

pub(super) fn field(text: &str) -> Result<Parsed<Operand>, SyntaxError> {
    whole(
        text,
        |parser| parser.operand().map(|operand| parser.shaped(operand, Shape::Own)),
        "a single path or function, with unusual names in quotes as in `$['a-b']`",
    )
}

fn whole<'a, T>(
    text: &'a str,
    parse: impl FnOnce(&mut Parser<'a>) -> Result<T, SyntaxError>,
    expected: &str,
) -> Result<Parsed<T>, SyntaxError> {
    let mut parser = Parser {
        scanner: Scanner::new(text)?,
        is_in_filter: false,
        depth: Budget::new(DEPTH_MAX, "levels of parentheses"),
        paths: Budget::new(PATH_COUNT_MAX, "paths"),
        regexps: Budget::new(REGEXP_COUNT_MAX, "regular expressions"),
        path_comparisons: Budget::new(PATH_COMPARISON_COUNT_MAX, "comparisons of two paths"),
        repeated: Budget::new(REPEATED_COUNT_MAX, "tests and functions within `[?…]`"),
        searches: Budget::new(CONTAINS_COUNT_MAX, "uses of `contains()`"),
        needs: Needs::default(),
    };
    let root = parse(&mut parser)?;
    parser.scanner.skip_blanks();
    if parser.scanner.peek().is_some() {
        return Err(parser.scanner.unexpected(expected));
    }
    let needs = parser.needs;
    Ok(Parsed { root, needs })
}

struct Parser<'a> {
    scanner: Scanner<'a>,
    is_in_filter: bool,
    depth: Budget,
    paths: Budget,
    regexps: Budget,
    path_comparisons: Budget,
    repeated: Budget,
    searches: Budget,
    needs: Needs,
}

/// Tests.
impl Parser<'_> {
    fn any(&mut self) -> Result<Expression, SyntaxError> {
        self.joined("||", Self::all, Expression::Any)
    }

    fn all(&mut self) -> Result<Expression, SyntaxError> {
        self.joined("&&", Self::basic, Expression::All)
    }

    fn joined(
        &mut self,
        token: &str,
        part: fn(&mut Self) -> Result<Expression, SyntaxError>,
        join: fn(Vec<Expression>) -> Expression,
    ) -> Result<Expression, SyntaxError> {
        let mut parts = vec![part(self)?];
        while self.scanner.accept_after_blanks(token) {
            parts.push(part(self)?);
        }
        Ok(<[_; 1]>::try_from(parts).map_or_else(join, |[only]| only))
    }

    fn basic(&mut self) -> Result<Expression, SyntaxError> {
        self.scanner.skip_blanks();
        let start = self.scanner;
        self.count_repeated()?;
        if !self.scanner.accept("!") {
            return self.test();
        }
        self.scanner.skip_blanks();
        let is_enclosed = self.scanner.peek() == Some('(');
        let test = self.test()?;
        let is_comparison = match &test {
            Expression::Test(_, test, _) => matches!(**test, Test::In(_)),
            test => matches!(test, Expression::Compare(_)),
        };
        if is_comparison && !is_enclosed {
            return Err(start.error("`!` precedes a comparison: add parentheses, as in `!($.a == 1)`"));
        }
        Ok(Expression::Not(Box::new(test)))
    }

    fn test(&mut self) -> Result<Expression, SyntaxError> {
        let start = self.scanner;
        let (subject, test) = if self.scanner.accept("(") {
            return self.enclosed(Self::any, ")");
        } else if self.scanner.accept("match(") {
            self.enclosed(|parser| parser.regexp_arguments(Extent::Whole), ")")?
        } else if self.scanner.accept("search(") {
            self.enclosed(|parser| parser.regexp_arguments(Extent::Substring), ")")?
        } else if self.scanner.accept("contains(") {
            self.enclosed(Self::contains_arguments, ")")?
        } else if self.scanner.accept("includes(") {
            self.path_comparisons.spend(start)?;
            self.enclosed(Self::includes_arguments, ")")?
        } else {
            let left = self.operand()?;
            match self.filter_or_list(&left, start)? {
                Some(test @ Test::HasChild(_)) => (self.shaped(left, Shape::Members), test),
                Some(Test::In(list)) if is_of_payload(&list) => (self.shaped(left, Shape::Own), Test::In(list)),
                Some(test) => (left, test),
                None => return self.comparison_or_path(left, start),
            }
        };
        Ok(Expression::Test(
            subject,
            Box::new(test),
            self.scanner.since(start).into(),
        ))
    }

    /// `[?…]` or `in …` after `left`, if one of them comes next.
    fn filter_or_list(&mut self, left: &Operand, start: Scanner<'_>) -> Result<Option<Test>, SyntaxError> {
        if let Some(rest) = skip_filter(self.scanner).filter(|_| is_of_payload(left)) {
            self.scanner = rest;
            let was_in_filter = std::mem::replace(&mut self.is_in_filter, true);
            let condition = self.enclosed(Self::any, "]")?;
            self.is_in_filter = was_in_filter;
            return Ok(Some(Test::HasChild(condition)));
        }
        let mut ahead = self.scanner;
        ahead.skip_blanks();
        if ahead.name() != "in" {
            return Ok(None);
        }
        ahead.skip_blanks();
        self.scanner = ahead;
        if left.is_time() || left.is_age() {
            return Err(start.error("`in` is not available for times and ages: write `<`, `>` or `==`"));
        }
        let list = self.operand_of(Expected::Array)?;
        match &list {
            Operand::Parameter(_) => {}
            Operand::Literal(literal) if matches!(literal.value, Value::Array(_)) => {}
            path if is_of_payload(path) => self.path_comparisons.spend(start)?,
            _ => return Err(ahead.unexpected("an array such as `['a', 'b']`, a parameter, or a path")),
        }
        Ok(Some(Test::In(self.shaped(list, Shape::Members))))
    }

    fn comparison_or_path(&mut self, mut left: Operand, start: Scanner<'_>) -> Result<Expression, SyntaxError> {
        let is_next = |(token, _): &(&str, Operator)| self.scanner.accept_after_blanks(token);
        let Some((_, operator)) = OPERATORS.into_iter().find(is_next) else {
            self.scanner.skip_blanks();
            return match left {
                Operand::Topic(_) | Operand::Relative(..) => Ok(Expression::Exists(left)),
                Operand::Input(input, _) if matches!(input.reading, Reading::Value(_)) => {
                    self.needs.inputs.pop();
                    Ok(Expression::Exists(self.input(Reading::Presence, input.path)))
                }
                _ => Err(self.scanner.unexpected("`==`, `!=`, `<`, `<=`, `>` or `>=`")),
            };
        };
        self.scanner.skip_blanks();
        let (right_start, mut right) = (self.scanner, self.operand()?);
        if is_of_payload(&left) && is_of_payload(&right) {
            self.path_comparisons.spend(start)?;
            if !operator.is_order() {
                left = self.shaped(left, Shape::Own);
                right = self.shaped(right, Shape::Own);
            }
        }
        for (operand, other, start) in [(&left, &right, start), (&right, &left, right_start)] {
            if other.is_time() {
                self.expect_constant(operand, Expected::Time, start);
            } else if other.is_age() {
                self.expect_constant(operand, Expected::Duration, start);
            }
        }
        let comparison = Comparison::new(left, operator, right, self.scanner.since(start));
        Ok(Expression::Compare(Box::new(comparison)))
    }

    fn regexp_arguments(&mut self, extent: Extent) -> Result<(Operand, Test), SyntaxError> {
        let subject = self.subject()?;
        let start = self.scanner;
        self.regexps.spend(start)?;
        let regexp =
            Regexp::compile(&self.scanner.string()?, extent).map_err(|error| start.error(error.to_string()))?;
        Ok((subject, Test::Matches(regexp)))
    }

    fn contains_arguments(&mut self) -> Result<(Operand, Test), SyntaxError> {
        self.searches.spend(self.scanner)?;
        let subject = self.subject()?;
        let start = self.scanner;
        match self.operand_of(Expected::String)? {
            Operand::Literal(literal) if !matches!(literal.value, Value::String(_)) => {}
            part if part.is_constant() => return Ok((subject, Test::Contains(part))),
            _ => {}
        }
        Err(start.unexpected("the text to search for, as a string or a parameter"))
    }

    fn includes_arguments(&mut self) -> Result<(Operand, Test), SyntaxError> {
        let start = self.scanner;
        let (whole, part) = (self.subject()?, self.operand()?);
        if !is_of_payload(&whole) || !is_of_payload(&part) {
            return Err(start
                .error("`includes()` takes two paths: write `includes($.reported, $.desired)`, or `in` for an array"));
        }
        Ok((
            self.shaped(whole, Shape::Members),
            Test::Includes(self.shaped(part, Shape::Members)),
        ))
    }

    /// The first argument of a search, and the comma after it.
    fn subject(&mut self) -> Result<Operand, SyntaxError> {
        let start = self.scanner;
        let subject = self.operand()?;
        if self.is_in_filter && subject.is_constant() {
            return Err(start.unexpected("`@`, or a path that begins with it"));
        }
        self.scanner.require(",")?;
        self.scanner.skip_blanks();
        Ok(subject)
    }
}

/// Operands.
impl Parser<'_> {
    fn operand(&mut self) -> Result<Operand, SyntaxError> {
        self.operand_of(Expected::Anything)
    }

    /// `expected` applies to a parameter.
    fn operand_of(&mut self, expected: Expected) -> Result<Operand, SyntaxError> {
        self.scanner.skip_blanks();
        if let Some(literal) = self.literal()? {
            return Ok(Operand::Literal(Box::new(literal)));
        }
        let start = self.scanner;
        match (self.scanner.name(), self.scanner.peek()) {
            ("", Some('[')) if matches!(expected, Expected::Array) => self.array(),
            ("", Some(':')) => self.parameter(expected),
            ("", Some('@')) if self.is_in_filter => {
                self.paths.spend(start)?;
                self.scanner.accept("@");
                let selectors = scan_selectors(&mut self.scanner)?;
                self.refuse_wildcard()
                    .map(|()| Operand::Relative(selectors, Shape::Own))
            }
            ("", next) if next != Some('$') => Err(start.unexpected("a path such as `$.name`, or a value")),
            (name, Some('(')) => self.function(name, start),
            _ => {
                self.scanner = start;
                Ok(match self.path()? {
                    SingularPath::Topic => Operand::Topic(None),
                    SingularPath::TopicLevel(index) => Operand::Topic(Some(index)),
                    path => self.input(Reading::Value(Shape::Simple), path),
                })
            }
        }
    }

    fn literal(&mut self) -> Result<Option<Constant>, SyntaxError> {
        let start = self.scanner;
        let mut text = "";
        let value = match (self.scanner.name(), self.scanner.peek()) {
            ("", Some('\'' | '"')) => Value::String(self.scanner.string()?),
            // Numbers have the grammar of JSON.
            ("", Some('-' | '0'..='9')) => {
                text = self
                    .scanner
                    .take_while(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
                Value::parse(text)
                    .map_err(|_| start.error(format!("`{text}` is not a number: write 30, -0.5 or 1e6")))?
            }
            ("true", _) => Value::Bool(true),
            ("false", _) => Value::Bool(false),
            ("null", _) => Value::Null,
            _ => {
                self.scanner = start;
                return Ok(None);
            }
        };
        Ok(Some(Constant::new(value, text)))
    }

    fn array(&mut self) -> Result<Operand, SyntaxError> {
        self.scanner.accept("[");
        let mut elements = Vec::new();
        while !self.scanner.accept_after_blanks("]") {
            if !elements.is_empty() && !self.scanner.accept_after_blanks(",") {
                return Err(self.scanner.unexpected("`,` or `]`"));
            }
            self.scanner.skip_blanks();
            let element = self.literal()?;
            elements.push(element.ok_or_else(|| self.scanner.unexpected("a string, a number, true, false or null"))?);
        }
        Ok(Operand::Literal(Box::new(Constant::list(elements))))
    }

    /// `name` begins at `start`, and its parenthesis comes next.
    fn function(&mut self, name: &str, start: Scanner<'_>) -> Result<Operand, SyntaxError> {
        self.count_repeated()?;
        self.scanner.accept("(");
        let (function, count) = match name {
            "length" => (Function::Length, 1),
            "number" => (Function::Number, 1),
            "date" => (Function::Date, 1),
            "bucket" => (Function::Bucket, 1),
            "distance" => (Function::Distance, 4),
            "text" | "time" => return self.function_of_path(name, start),
            "age" => return self.age(start),
            _ => {
                let remedy = "write `length()`, `number()`, `text()`, `date()`, `distance()` or `bucket()` as a value, \
                              and `contains()`, `includes()`, `match()` or `search()` as a test";
                return Err(start.error(format!("`{name}()` is not available here: {remedy}")));
            }
        };
        let argument = |parser: &mut Self, place| {
            if place > 0 {
                parser.scanner.require(",")?;
            }
            match (parser.scanner, parser.operand()?) {
                // A live result would not follow it.
                (start, Operand::Age(..)) if name != "length" => {
                    Err(start.error("write `age()` outside of other functions"))
                }
                (start, constant) if parser.is_in_filter && count == 1 && constant.is_constant() => {
                    Err(start.unexpected("`@`, or a path that begins with it"))
                }
                (_, operand) if name == "length" => Ok(parser.shaped(operand, Shape::Members)),
                (start, operand) if name == "date" => {
                    parser.expect_constant(&operand, Expected::Time, start);
                    Ok(operand)
                }
                (_, operand) => Ok(operand),
            }
        };
        let arguments = self.enclosed(|parser| (0..count).map(|place| argument(parser, place)).collect(), ")")?;
        Ok(Operand::Call(Box::new(Call {
            function,
            arguments,
            text: self.scanner.since(start).into(),
        })))
    }

    fn function_of_path(&mut self, name: &str, start: Scanner<'_>) -> Result<Operand, SyntaxError> {
        self.scanner.skip_blanks();
        let path = self.enclosed(Self::path, ")")?;
        if !matches!(path, SingularPath::Payload(_)) {
            let remedy = format!("write `{name}($)` or `{name}($.state)`");
            return Err(start.error(format!("`{name}()` takes a path into the object: {remedy}")));
        }
        if name == "text" {
            return Ok(self.input(Reading::Text, path));
        }
        self.require_query(start, "`time()`");
        Ok(self.input(Reading::Time, path))
    }

    /// The age of a time, or of the write at a path.
    fn age(&mut self, start: Scanner<'_>) -> Result<Operand, SyntaxError> {
        self.require_query(start, "`age()`");
        self.needs.has_age = true;
        match self.enclosed(Self::operand, ")")? {
            time if time.is_time() => Ok(Operand::Age(Box::new(time), None)),
            Operand::Input(
                Input {
                    reading: Reading::Value(_),
                    path: SingularPath::Payload(selectors),
                },
                _,
            ) => {
                self.needs.inputs.pop();
                let mut input = |reading| Box::new(self.input(reading, SingularPath::Payload(selectors.clone())));
                Ok(Operand::Age(
                    input(Reading::Time),
                    (!selectors.is_empty()).then(|| input(Reading::HoldsDate)),
                ))
            }
            _ => Err(start.error(
                "`age()` takes a path into the object, or a date: write `age($.state)` or `age(date($.state.seen))`",
            )),
        }
    }

    /// `operand` for a test that needs more than a simple value.
    fn shaped(&mut self, operand: Operand, shape: Shape) -> Operand {
        match operand {
            Operand::Relative(selectors, _) => Operand::Relative(selectors, shape),
            Operand::Input(mut input, place) if is_of_payload(&operand) => {
                input.reading = Reading::Value(shape);
                self.needs.inputs.splice(place..=place, [input.clone()]);
                Operand::Input(input, place)
            }
            other => other,
        }
    }

    /// Demands that `operand`, which begins at `start`, is as `expected` if it is a constant.
    fn expect_constant(&mut self, operand: &Operand, expected: Expected, start: Scanner<'_>) {
        match operand {
            Operand::Literal(literal) if let Some(remedy) = expected.remedy(&literal.value) => {
                let error = start.error(format!(
                    "{} cannot stand here: write it {remedy}",
                    excerpt(&literal.value.to_string())
                ));
                self.needs.misfit.get_or_insert(error);
            }
            Operand::Parameter(place) if let Some(used) = self.needs.parameters.get_mut(*place) => {
                used.expected = expected;
            }
            _ => {}
        }
    }

    fn path(&mut self) -> Result<SingularPath, SyntaxError> {
        if self.is_in_filter {
            let remedy = "write `@` or `@.name` for the element, and test other paths outside the brackets";
            return Err(self
                .scanner
                .error(format!("this is not available within `[?…]`: {remedy}")));
        }
        self.paths.spend(self.scanner)?;
        let path = SingularPath::scan(&mut self.scanner)?;
        self.refuse_wildcard().map(|()| path)
    }

    fn refuse_wildcard(&self) -> Result<(), SyntaxError> {
        let remedy = "write a path without a wildcard, or test the elements as in `$.tags[?@ == 'a']`";
        match skip_wildcard(self.scanner) {
            Some(_) => Err(self
                .scanner
                .error(format!("only one value can be selected here: {remedy}"))),
            None => Ok(()),
        }
    }

    fn input(&mut self, reading: Reading, path: SingularPath) -> Operand {
        let input = Input { reading, path };
        self.needs.inputs.push(input.clone());
        Operand::Input(input, self.needs.inputs.len() - 1)
    }

    fn parameter(&mut self, expected: Expected) -> Result<Operand, SyntaxError> {
        self.require_query(self.scanner, "a parameter");
        self.scanner.accept(":");
        match self.scanner.name() {
            "" => Err(self.scanner.unexpected("the name of a parameter, as in `:limit`")),
            name => {
                let name = name.into();
                self.needs.parameters.push(Use { name, expected });
                Ok(Operand::Parameter(self.needs.parameters.len() - 1))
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

    fn count_repeated(&mut self) -> Result<(), SyntaxError> {
        match self.is_in_filter {
            true => self.repeated.spend(self.scanner),
            false => Ok(()),
        }
    }

    /// Parses the text after an opening parenthesis or bracket, including its `end`.
    fn enclosed<T>(
        &mut self,
        content: impl FnOnce(&mut Self) -> Result<T, SyntaxError>,
        end: &str,
    ) -> Result<T, SyntaxError> {
        self.depth.spend(self.scanner)?;
        let content = content(self)?;
        self.depth.used -= 1;
        self.scanner.require(end)?;
        Ok(content)
    }
}

/// Whether it is a path that can select an array or an object.
fn is_of_payload(operand: &Operand) -> bool {
    match operand {
        Operand::Input(Input { reading, path }, _) => {
            matches!(reading, Reading::Value(_)) && matches!(path, SingularPath::Payload(_))
        }
        other => matches!(other, Operand::Relative(..)),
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
