//! JSON schemas of texts with a syntax. The types exist only to be named in schemas.

use schemars::JsonSchema;

/// Up to 32 levels, separated by `/`, in up to 1,024 bytes; without `+`, `#` and control characters.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("examples" = ["plants/fern"]))]
pub struct TopicName(#[schemars(length(min = 1, max = 1024), pattern(r"^[^+#\x00-\x1f\x7f-\x9f]+$"))] pub String);

/// A topic in which `+` stands for one level, and a last `#` for any number of levels.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("examples" = ["plants/#"]))]
pub struct TopicFilter(
    #[schemars(length(min = 1, max = 1024), pattern(r"^(([^+#/]*|\+)/)*([^+#/]*|\+|#)$"))] pub String,
);

/// Up to 64 lowercase letters, digits, `_` and `-`.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("examples" = ["by-room"]))]
pub struct ViewName(#[schemars(pattern(r"^[a-z0-9][a-z0-9_-]{0,63}$"))] pub String);
