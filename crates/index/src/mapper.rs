//! From a record to its rows. The result depends on the definition and the record alone.

use banyan_core::keyspace::TopicRecord;
use banyan_core::metadata::Metadata;
use banyan_core::sync::Content;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_couch::{id, mapping};
use banyan_document::exact::LongIntegers;
use banyan_document::{Condition, Document, Fields, Value, key};
use banyan_function::limits::{KEY_BYTES_MAX, ROWS_BYTES_MAX, ROWS_MAX, VALUE_BYTES_MAX};
use banyan_function::{Engine, EngineError, Fault, Function, Input, Purpose};
use bytes::Bytes;

use crate::definition::{Definition, Mapping, fault};
use crate::format::Emitted;

/// One call of [`Mapper::map`] takes no further record once its rows have this many bytes.
const MAPPED_BYTES_MAX: usize = 1024 * 1024;

/// The rows of a record, or why it has none.
pub(crate) type Mapped = Result<Vec<Emitted>, Fault>;

/// A definition, with its running function if it has one.
pub struct Mapper {
    definition: Definition,
    function: Option<Box<dyn Function>>,
    /// The lines that the function has logged in a trial.
    pub(crate) log: Vec<String>,
    /// The failures of the function in the last calls, as long as it has failed for most records of each.
    pub(crate) fault_streak: usize,
}

/// Whether the record is a document that meets `condition`.
#[must_use]
pub fn meets(condition: &Condition, topic: &TopicName, record: &TopicRecord) -> bool {
    condition.is_met_by(fields(topic, record, &record.metadata()), record.payload_bytes())
}

/// The fields of `record` for paths and conditions; `metadata` is its own.
#[must_use]
pub fn fields<'a>(topic: &'a TopicName, record: &'a TopicRecord, metadata: &'a Metadata) -> Fields<'a> {
    Fields {
        topic: topic.as_str(),
        timestamp_us: record.timestamp_us(),
        publisher: record.publisher(),
        content_type: metadata.content_type(),
    }
}

/// The JSON of the record as a document of `database`; `None` if it has no id there, or is a design document.
fn couch_document(database: &TopicName, topic: &TopicName, record: &TopicRecord) -> Option<String> {
    let id = id::id_of(database, topic).filter(|id| !id::is_design(id))?;
    let members = mapping::members_of(&Content::of_record(record));
    let comma = if members == "{}" { "" } else { "," };
    Some(format!(
        r#"{{"_id":{}{comma}{}"#,
        Value::String(id),
        members.strip_prefix('{')?
    ))
}

impl Mapper {
    /// Starts the function of `definition`, if it has one.
    ///
    /// # Errors
    /// The function is invalid, or cannot be run.
    pub fn start(definition: Definition, engine: &dyn Engine, purpose: Purpose) -> Result<Self, EngineError> {
        let function = match &definition.mapping {
            Mapping::Function(source) => Some(engine.start(source, purpose)?),
            Mapping::Declared { .. } => None,
        };
        Ok(Self {
            definition,
            function,
            log: Vec::new(),
            fault_streak: 0,
        })
    }

    pub(crate) const fn filter(&self) -> &TopicFilter {
        &self.definition.filter
    }

    /// Maps the first of `records`: at least one, and all unless they are slow or have many rows.
    pub(crate) fn map<'a>(
        &mut self,
        records: impl Iterator<Item = (&'a TopicName, &'a TopicRecord)>,
    ) -> Result<Vec<Mapped>, EngineError> {
        // `None` stands for the next output of the function.
        let mut results: Vec<Option<Mapped>> = Vec::new();
        let (mut inputs, mut longs, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (topic, record) in records {
            let metadata = record.metadata();
            let fields = fields(topic, record, &metadata);
            let json;
            let parsed = match &self.definition.database {
                Some(database) => {
                    json = couch_document(database, topic, record);
                    json.as_ref().map(|json| Document::parse_text(fields, json)).transpose()
                }
                None => Document::parse(fields, record.payload_bytes()).map(Some),
            };
            let result = match parsed {
                Ok(Some(document)) => {
                    let document = document.exact();
                    let mapped = self.map_or_defer(&document, &mut inputs);
                    longs.extend(mapped.is_none().then(|| LongIntegers::of(&document.payload)));
                    mapped
                }
                Ok(None) => Some(Ok(Vec::new())),
                Err(error) => Some(Err(fault(error))),
            };
            bytes += result.iter().flatten().flatten().map(Emitted::bytes).sum::<usize>();
            results.push(result);
            if bytes >= MAPPED_BYTES_MAX {
                break;
            }
        }
        let function = self.function.as_mut().filter(|_| !inputs.is_empty());
        let outputs = function
            .map(|function| function.map(&inputs))
            .transpose()?
            .unwrap_or_default();
        let faults = outputs.iter().filter(|output| output.rows.is_err()).count();
        self.fault_streak = if 2 * faults > outputs.len() {
            self.fault_streak + faults
        } else {
            0
        };
        let mut outputs = outputs.into_iter().zip(longs).map(|(output, longs)| {
            self.log.extend(output.log);
            let parse = |json| {
                let parsed = Value::parse(json);
                let mut value =
                    parsed.map_err(|error| fault(format_args!("an emitted value cannot be stored: {error}")))?;
                longs.restore(&mut value).map(|()| value).map_err(fault)
            };
            let rows = output.rows?;
            encode(rows.iter().map(|(key, value)| Ok((parse(key)?, parse(value)?))))
        });
        Ok(results
            .into_iter()
            .map_while(|result| result.or_else(|| outputs.next()))
            .collect())
    }

    /// The rows of `document`; `None` if it was added to the `inputs` of the function.
    fn map_or_defer(&self, document: &Document<'_>, inputs: &mut Vec<Input>) -> Option<Mapped> {
        if self
            .definition
            .condition
            .as_ref()
            .is_some_and(|condition| !condition.is_met(document))
        {
            return Some(Ok(Vec::new()));
        }
        if let Mapping::Declared { key, value } = &self.definition.mapping {
            let value = || value.as_ref().map_or(Value::Null, |value| value.value(document));
            return Some(encode(key.keys(document).map(|key| Ok((key, value())))));
        }
        let fields = &document.fields;
        inputs.push(Input {
            topic: fields.topic.to_owned(),
            json: document.payload.to_string(),
            timestamp_us: fields.timestamp_us,
            publisher: fields.publisher.to_owned(),
            content_type: fields.content_type.map(str::to_owned),
        });
        None
    }
}

fn json(value: &Value) -> Vec<u8> {
    serde_json::to_vec(value).expect("every value has a text")
}

/// Encodes the keys and values of one record, within the limits.
fn encode(pairs: impl Iterator<Item = Result<(Value, Value), Fault>>) -> Mapped {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    for pair in pairs {
        let (key, value) = pair?;
        let (key_bytes, value) = (json(&key).len(), json(&value));
        bytes += key_bytes + value.len();
        let limits = [
            (key_bytes, KEY_BYTES_MAX, "bytes in a key"),
            (value.len(), VALUE_BYTES_MAX, "bytes in a value"),
            (rows.len() + 1, ROWS_MAX, "rows"),
            (bytes, ROWS_BYTES_MAX, "bytes in its rows"),
        ];
        if let Some((_, max, unit)) = limits.iter().find(|(count, max, _)| count > max) {
            return Err(fault(format_args!("the record has more than {max} {unit}")));
        }
        rows.push(Emitted {
            key: Bytes::copy_from_slice(&key::encode(&key)),
            value: Bytes::copy_from_slice(&value),
        });
    }
    Ok(rows)
}
