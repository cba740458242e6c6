//! Regular expressions in the syntax of I-Regexp (RFC 9485).
//!
//! They are compiled into a complete DFA, so matching costs one table lookup per byte. An engine that falls back to an NFA
//! costs the size of the expression per byte, which no useful limit keeps small. In return, expressions with too many states,
//! such as `.*a.{20}`, are refused.
//!
//! `^` and `$` are anchors, as in the mappings of §5, because stored conditions use them so. RFC 9485 has them as ordinary characters.

use std::str::Chars;

use regex_automata::Input;
use regex_automata::dfa::{Automaton, StartKind, dense};
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;

/// Bounds the memory of a compiled expression.
const DFA_BYTES_MAX: usize = 512 * 1024;
/// Bounds the NFA, the sets of its states, and thereby the time to compile.
const COMPILER_BYTES_MAX: usize = 64 * 1024;
/// Bounds the recursion of the compiler.
const DEPTH_MAX: u32 = 32;

/// The general categories of Unicode that `\p{…}` accepts (§3).
const CATEGORIES: &str =
    "L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps Z Zl Zp Zs S Sc Sk Sm So C Cc Cf Cn Co";

pub(super) struct Regexp(Box<dense::DFA<Vec<u32>>>);

/// The part of a string that must match.
#[derive(Clone, Copy)]
pub(super) enum Extent {
    Whole,
    Substring,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum RegexpError {
    #[error(
        "the regular expression is malformed or nested too deeply: check brackets, ranges and repetitions (RFC 9485)"
    )]
    Malformed,
    #[error(r"invalid escape `\{0}` in the regular expression: write a class such as `[0-9]` or `\\p{{L}}`")]
    Escape(char),
    #[error("the regular expression is too complex: use smaller counts in `{{}}` and fewer Unicode categories")]
    TooComplex,
}

impl Regexp {
    pub fn compile(source: &str, extent: Extent) -> Result<Self, RegexpError> {
        let source = match extent {
            Extent::Whole => format!("^(?:{})$", translate(source)?),
            Extent::Substring => translate(source)?,
        };
        let tree = syntax::parse_with(&source, &syntax::Config::new().nest_limit(DEPTH_MAX))
            .map_err(|_| RegexpError::Malformed)?;
        let nfa_config = thompson::Config::new()
            .which_captures(thompson::WhichCaptures::None)
            .nfa_size_limit(Some(COMPILER_BYTES_MAX));
        let nfa = thompson::Compiler::new()
            .configure(nfa_config)
            .build_from_hir(&tree)
            .map_err(|_| RegexpError::TooComplex)?;
        let dfa_config = dense::Config::new()
            .start_kind(StartKind::Unanchored)
            .accelerate(false)
            .determinize_size_limit(Some(COMPILER_BYTES_MAX))
            .dfa_size_limit(Some(DFA_BYTES_MAX));
        let dfa = dense::Builder::new()
            .configure(dfa_config)
            .build_from_nfa(&nfa)
            .map_err(|_| RegexpError::TooComplex)?;
        Ok(Self(Box::new(dfa)))
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&*self.0) + self.0.memory_usage()
    }

    pub fn is_match(&self, text: &str) -> bool {
        // An unanchored search fails only at quit bytes, and this DFA has none.
        matches!(self.0.try_search_fwd(&Input::new(text).earliest(true)), Ok(Some(_)))
    }
}

/// Rewrites I-Regexp in the syntax of the engine, without giving access to its flags, escapes and set operations.
fn translate(source: &str) -> Result<String, RegexpError> {
    let mut output = String::new();
    let mut chars = source.chars();
    let mut depth = 0_usize;
    while let Some(c) = chars.next() {
        match c {
            '.' => output.push_str(r"[^\n\r]"),
            '\\' => translate_escape(&mut chars, &mut output)?,
            '[' => translate_class(&mut chars, &mut output)?,
            '(' => {
                depth += 1;
                output.push_str("(?:");
            }
            ')' => {
                // Otherwise `a)(b` would be valid inside the group of `Extent::Whole`.
                depth = depth.checked_sub(1).ok_or(RegexpError::Malformed)?;
                output.push(c);
            }
            _ => output.push(c),
        }
    }
    Ok(output)
}

fn translate_class(chars: &mut Chars<'_>, output: &mut String) -> Result<(), RegexpError> {
    if chars.as_str().starts_with(']') || chars.as_str().starts_with("^]") {
        return Err(RegexpError::Malformed);
    }
    output.push('[');
    loop {
        match chars.next() {
            None | Some('[') => return Err(RegexpError::Malformed),
            Some('-') if chars.as_str().starts_with('-') => return Err(RegexpError::Malformed),
            Some(']') => break,
            Some('\\') => translate_escape(chars, output)?,
            Some(c @ ('&' | '~')) => output.extend(['\\', c]),
            Some(c) => output.push(c),
        }
    }
    output.push(']');
    Ok(())
}

fn translate_escape(chars: &mut Chars<'_>, output: &mut String) -> Result<(), RegexpError> {
    let c = chars.next().ok_or(RegexpError::Malformed)?;
    let is_valid = match c {
        'p' | 'P' => {
            let braced = chars.as_str().strip_prefix('{').and_then(|rest| rest.split_once('}'));
            braced.is_some_and(|(name, _)| CATEGORIES.split(' ').any(|category| category == name))
        }
        _ => r"nrt()*+-.?[\]^{|}$".contains(c),
    };
    if !is_valid {
        return Err(RegexpError::Escape(c));
    }
    output.extend(['\\', c]);
    Ok(())
}
