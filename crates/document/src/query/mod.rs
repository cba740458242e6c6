//! Queries of objects, and the incremental refresh of their results.
//!
//! | file | concept |
//! |---|---|
//! | `share` | the part that one object has in a result |
//! | `evaluation` | the result, as objects are added and removed |
//! | `answer` | the finished result, as JSON |
//! | `pass` | adds the objects of a table of columns |
//! | `step` | replaces the objects that differ between two tables |
//! | `sieve` | the short way of a pass for the usual conditions |
//! | `firsts` | the least elements of a large set |
//! | `groups` | counts and totals |
//! | `mixture` | the fields that are numbers in some objects, and strings in others |
//! | `order` | the order of a result, and positions in it |
//! | `copy` | the changes that a client of a live result needs |
//! | `select` | the paths and functions that are returned |
//! | this one | the question |

mod answer;
mod copy;
mod evaluation;
mod firsts;
mod groups;
mod mixture;
mod order;
mod pass;
mod select;
mod share;
mod sieve;
mod step;

use banyan_api::object::{GROUPS_MAX, OBJECT_BYTES_MAX, RESULT_BYTES_MAX};
use serde_json::value::RawValue;

pub use self::answer::Answer;
pub use self::copy::ClientCopy;
pub use self::evaluation::Evaluation;
pub use self::order::Order;
pub use self::pass::Pass;
pub use self::select::Selection;
pub(crate) use self::select::selected_at;
pub use self::step::{Side, Step};
use crate::columns::{Table, View};
use crate::condition::Binding;
pub use crate::condition::Field;
use crate::{Condition, Input, Parameters, Reach};

/// The form of a result.
#[derive(Debug)]
pub enum Goal {
    /// The first objects by topic.
    Page {
        /// The greatest number of objects.
        limit: usize,
    },
    /// The first objects in an order, and the number of all.
    Ordered {
        /// The order of the objects.
        order: Order,
        /// The greatest number of objects.
        limit: usize,
    },
    /// Only the number of objects.
    Count,
    /// The number of objects and their totals, for each value of a field.
    Groups {
        /// Without it, all objects are one group.
        by: Option<Field>,
        /// The numbers to add up.
        total: Option<Field>,
    },
}

/// A question about objects.
pub struct Query {
    /// Without it, every object matches.
    condition: Option<Condition>,
    selection: Selection,
    goal: Goal,
    /// The bindings of the condition, of each of the [fields](Goal::fields), and of each selected function.
    of_condition: Binding,
    of_fields: Vec<Binding>,
    of_computed: Vec<Binding>,
    /// The inputs that decide whether an object is in the result, and where. Then those of the selected functions, and the selected paths.
    inputs: Vec<Input>,
    deciding_count: usize,
    /// What the former read, and what the latter read.
    deciding: Reach,
    returned: Reach,
}

/// A result exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TooLarge {
    /// See [`RESULT_BYTES_MAX`].
    #[error("the result exceeds {} MiB; lower the limit, or select fewer paths", RESULT_BYTES_MAX >> 20)]
    Items,
    /// See [`OBJECT_BYTES_MAX`]. Only a request for this one object fails; a query counts it among its doubts.
    #[error("the query needs more than {mib} MiB of the object `{0}`; select fewer paths, or use a filter with more levels", mib = OBJECT_BYTES_MAX >> 20)]
    Object(String),
    /// See [`GROUPS_MAX`].
    #[error("there are more than {GROUPS_MAX} groups, or their keys exceed {} MiB; group by a path with fewer values", RESULT_BYTES_MAX >> 20)]
    Groups,
}

impl Goal {
    fn fields(&self) -> Vec<&Field> {
        match self {
            Self::Page { .. } | Self::Count => Vec::new(),
            Self::Ordered { order, .. } => order.fields().collect(),
            Self::Groups { by, total } => by.iter().chain(total).collect(),
        }
    }
}

impl Query {
    /// # Errors
    /// The remedy for a parameter that is missing, or of the wrong type.
    pub fn new(
        condition: Option<Condition>,
        selection: Selection,
        goal: Goal,
        parameters: &Parameters,
    ) -> Result<Self, String> {
        let mut inputs = Vec::new();
        let of_condition = condition
            .as_ref()
            .map(|condition| condition.bind(parameters, &mut inputs));
        let fields = goal.fields().into_iter();
        let of_fields = (fields.map(|field| field.bind(parameters, &mut inputs))).collect::<Result<_, _>>();
        let deciding_count = inputs.len();
        let functions = selection.functions().iter();
        let of_computed = (functions.map(|field| field.bind(parameters, &mut inputs))).collect::<Result<_, _>>();
        inputs.extend(selection.inputs());
        if matches!(goal, Goal::Count | Goal::Groups { .. }) {
            inputs.truncate(deciding_count);
        }
        let (deciding, returned) = inputs.split_at(deciding_count);
        Ok(Self {
            of_condition: of_condition.transpose()?.unwrap_or_default(),
            of_fields: of_fields?,
            of_computed: of_computed?,
            deciding: Reach::of(deciding),
            returned: Reach::of(returned),
            deciding_count,
            inputs: inputs.into_iter().map(Input::into_column).collect(),
            condition,
            selection,
            goal,
        })
    }

    /// The condition in `where`.
    pub const fn condition(&self) -> Option<&Condition> {
        self.condition.as_ref()
    }

    /// What it returns of each object.
    pub const fn selection(&self) -> &Selection {
        &self.selection
    }

    /// The inputs that decide whether an object is in the result, and where. An input may occur several times.
    pub fn inputs(&self) -> &[Input] {
        self.inputs.get(..self.deciding_count).unwrap_or_default()
    }

    /// Its [`inputs`](Self::inputs), followed by those that it selects; `None` if it returns no objects, or whole ones.
    pub fn inputs_with_selected(&self) -> Option<&[Input]> {
        (self.limit() > 0 && !self.selection.is_whole()).then_some(&self.inputs)
    }

    /// Whether it returns whole objects, and no functions of them.
    pub fn returns_whole(&self) -> bool {
        self.limit() > 0 && self.selection.is_whole() && self.selection.functions().is_empty()
    }

    /// What its [`inputs`](Self::inputs) read.
    pub const fn deciding(&self) -> &Reach {
        &self.deciding
    }

    /// What it reads of an object that it returns.
    pub const fn returned(&self) -> &Reach {
        &self.returned
    }

    /// The columns of `table` that it can use: its inputs, and the selected ones if all of those are there.
    fn view<'a>(&self, table: &'a Table) -> Option<(View<'a>, bool)> {
        match self.inputs_with_selected().and_then(|inputs| table.view(inputs)) {
            Some(view) => Some((view, true)),
            None => Some((table.view(self.inputs())?, false)),
        }
    }

    /// Lets a page by topic have at most `count` objects.
    pub fn shorten_to(&mut self, count: usize) {
        if let Goal::Page { limit } = &mut self.goal {
            *limit = count.min(*limit);
        }
    }

    /// The greatest number of objects in the result.
    pub const fn limit(&self) -> usize {
        match self.goal {
            Goal::Page { limit } | Goal::Ordered { limit, .. } => limit,
            Goal::Count | Goal::Groups { .. } => 0,
        }
    }
}

/// `json` is valid, because it consists of parsed values.
fn raw(json: String) -> Box<RawValue> {
    RawValue::from_string(json).unwrap_or_default()
}
