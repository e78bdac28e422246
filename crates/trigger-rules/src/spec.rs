//! The document of a trigger.

use serde_json::{Map, Value, json};

use crate::limits;
use crate::problem::{Problem, codes};
use crate::schedule::{Schedule, ScheduleError};
use crate::webhook::{self, Webhook};

/// The parsed document of a trigger.
#[derive(Clone, Debug, PartialEq)]
pub struct TriggerSpec {
    /// The id of the trigger, unique within its namespace.
    pub id: String,
    /// The name of the workflow that the trigger starts.
    pub workflow: String,
    /// The version of the workflow. `None` means the newest version at the time of each start.
    pub version: Option<u32>,
    /// Whether it starts nothing for now. A document without this field leaves a stored trigger as it is.
    pub paused: Option<bool>,
    /// The type of the trigger, with its own fields.
    pub kind: Kind,
}

/// The type of a trigger.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    /// Starts executions on a schedule.
    Cron(Box<Cron>),
    /// Starts an execution for each record of a topic.
    Kafka(Kafka),
    /// Starts an execution, or sends a signal, for each HTTP request.
    Webhook(Box<Webhook>),
}

/// A trigger with a schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct Cron {
    /// The schedule.
    pub schedule: Schedule,
    /// The input of each execution. `None` means an object that contains the trigger and the slot.
    pub input: Option<Value>,
    /// The handling of missed slots.
    pub catch_up: CatchUp,
}

impl Cron {
    /// The input of the execution of a slot, as JSON.
    #[must_use]
    pub fn input_at(&self, trigger: &str, slot_ms: u64) -> String {
        let usual = || json!({ "trigger": trigger, "slot": crate::time_of(slot_ms), "slotMs": slot_ms }).to_string();
        self.input.as_ref().map_or_else(usual, Value::to_string)
    }
}

/// The handling of slots that were missed because no trigger service ran or no execution could be started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CatchUp {
    /// No missed slot is started.
    None,
    /// The newest missed slot is started, unless a slot that was not missed has come in the meantime.
    #[default]
    Last,
    /// All missed slots are started in order, but at most the newest [`limits::MAX_MISSED`].
    All,
}

impl CatchUp {
    /// The word that documents use.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Last => "last",
            Self::All => "all",
        }
    }
}

/// A trigger for the records of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kafka {
    /// The topic. All of its partitions are read.
    pub topic: String,
    /// Where the trigger begins if it has no stored position.
    pub from: From,
    /// The form of the input.
    pub input: RecordInput,
}

/// Where a trigger on a topic begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum From {
    /// At the first available record.
    Earliest,
    /// After the last record that exists when a trigger service first finds the trigger.
    #[default]
    Latest,
}

/// The part of a record that becomes the input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RecordInput {
    /// The value of the record, which must be JSON.
    #[default]
    Value,
    /// An object with the whole record.
    Record,
}

fn read(document: &[u8]) -> Result<Value, Vec<Problem>> {
    let unreadable = |message: String| vec![Problem { path: String::new(), code: codes::UNREADABLE, message }];
    if document.len() > limits::MAX_DOCUMENT {
        let most = limits::MAX_DOCUMENT;
        return Err(unreadable(format!("the document has {} bytes, at most {most} are read", document.len())));
    }
    let document = document.strip_prefix(b"\xef\xbb\xbf").unwrap_or(document);
    serde_json::from_slice(document).map_err(|error| unreadable(format!("not JSON: {error}")))
}

const SHARED: [&str; 6] = ["id", "workflow", "version", "type", "input", "paused"];

impl TriggerSpec {
    /// Parses a document.
    ///
    /// # Errors
    /// All problems of the document, sorted by path, but at most [`limits::MAX_PROBLEMS`].
    pub fn parse(document: &[u8]) -> Result<Self, Vec<Problem>> {
        Self::from_value(&read(document)?)
    }

    /// Parses a document from the catalogue, which stores the id and the workflow of the trigger separately. The
    /// document may omit both, but must not contradict them.
    ///
    /// # Errors
    /// As [`TriggerSpec::parse`].
    pub fn parse_stored(id: &str, workflow: &str, document: &[u8]) -> Result<Self, Vec<Problem>> {
        let mut value: Value = read(document)?;
        if let Value::Object(fields) = &mut value {
            fields.entry("id").or_insert_with(|| json!(id));
            // A webhook that sends a signal has none.
            if !workflow.is_empty() {
                fields.entry("workflow").or_insert_with(|| json!(workflow));
            }
        }
        let spec = Self::from_value(&value)?;
        let pairs = [("id", spec.id.as_str(), id), ("workflow", spec.workflow.as_str(), workflow)];
        let differ = pairs.into_iter().filter(|(_, says, is)| says != is).map(|(name, _, is)| Problem {
            path: format!("/{name}"),
            code: codes::BAD_VALUE,
            message: format!("{name} differs from {is:?}, under which the trigger is stored"),
        });
        let differ: Vec<Problem> = differ.collect();
        if differ.is_empty() { Ok(spec) } else { Err(differ) }
    }

    /// Parses a document that is already a JSON value.
    ///
    /// # Errors
    /// As [`TriggerSpec::parse`].
    pub fn from_value(value: &Value) -> Result<Self, Vec<Problem>> {
        let mut reader = Reader { problems: Vec::new() };
        let spec = match value {
            Value::Object(fields) => reader.trigger(fields),
            other => {
                reader.tell("", codes::WRONG_TYPE, format!("a trigger is an object, not {}", kind_name(other)));
                None
            }
        };
        match spec.filter(|_| reader.problems.is_empty()) {
            Some(spec) => Ok(spec),
            None => {
                reader.problems.sort();
                reader.problems.truncate(limits::MAX_PROBLEMS);
                Err(reader.problems)
            }
        }
    }

    /// The document with all defaults and sorted keys. Parsing it gives the same trigger.
    #[must_use]
    pub fn to_value(&self) -> Value {
        let mut fields = Map::new();
        fields.insert("id".into(), json!(self.id));
        if !self.workflow.is_empty() {
            fields.insert("workflow".into(), json!(self.workflow));
        }
        if self.paused == Some(true) {
            fields.insert("paused".into(), json!(true));
        }
        if let Some(version) = self.version {
            fields.insert("version".into(), json!(version));
        }
        match &self.kind {
            Kind::Cron(cron) => {
                fields.insert("type".into(), json!("cron"));
                fields.insert("schedule".into(), json!(cron.schedule.pattern()));
                fields.insert("timezone".into(), json!(cron.schedule.timezone()));
                fields.insert("catchUp".into(), json!(cron.catch_up.word()));
                if let Some(input) = &cron.input {
                    fields.insert("input".into(), input.clone());
                }
            }
            Kind::Webhook(webhook) => {
                fields.insert("type".into(), json!("webhook"));
                webhook.write(&mut fields);
            }
            Kind::Kafka(kafka) => {
                fields.insert("type".into(), json!("kafka"));
                fields.insert("topic".into(), json!(kafka.topic));
                let from = match kafka.from {
                    From::Earliest => "earliest",
                    From::Latest => "latest",
                };
                fields.insert("from".into(), json!(from));
                let input = match kafka.input {
                    RecordInput::Value => "value",
                    RecordInput::Record => "record",
                };
                fields.insert("input".into(), json!(input));
            }
        }
        Value::Object(fields)
    }

    /// `cron`, `kafka` or `webhook`.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        match self.kind {
            Kind::Cron(_) => "cron",
            Kind::Kafka(_) => "kafka",
            Kind::Webhook(_) => "webhook",
        }
    }
}

pub(crate) struct Reader {
    problems: Vec<Problem>,
}

impl Reader {
    pub(crate) fn tell(&mut self, path: &str, code: &'static str, message: String) {
        // The list is sorted and truncated later. This limit keeps it small for hostile documents.
        if self.problems.len() < limits::MAX_PROBLEMS * 4 {
            self.problems.push(Problem { path: path.to_owned(), code, message });
        }
    }

    /// Parses a trigger. If it returns `None`, it has reported the problems.
    fn trigger(&mut self, fields: &Map<String, Value>) -> Option<TriggerSpec> {
        let id = self.text(fields, "id").filter(|id| self.check_id(id));
        let workflow = match fields.contains_key("signal") && !fields.contains_key("workflow") {
            true => Some(String::new()),
            false => self.text(fields, "workflow").filter(|name| self.check_workflow(name)),
        };
        let version = self.version(fields);
        let kind = match self.text(fields, "type").as_deref() {
            Some("cron") => {
                self.only(fields, "cron", &["schedule", "timezone", "catchUp"]);
                self.cron(fields)
            }
            Some("kafka") => {
                self.only(fields, "kafka", &["topic", "from"]);
                self.kafka(fields)
            }
            Some("webhook") => {
                self.only(fields, "webhook", &webhook::FIELDS);
                self.webhook(fields)
            }
            Some(other) => {
                let message =
                    format!("unknown type {:?}; triggers have the type cron, kafka or webhook", shorten(other));
                self.tell("/type", codes::UNKNOWN_TYPE, message);
                None
            }
            None => None,
        };
        let paused = fields.get("paused").map(Value::as_bool);
        if paused == Some(None) {
            self.tell("/paused", codes::WRONG_TYPE, "must be true or false".to_owned());
        }
        Some(TriggerSpec { paused: paused.flatten(), id: id?, workflow: workflow?, version: version?, kind: kind? })
    }

    fn only(&mut self, fields: &Map<String, Value>, kind: &str, own: &[&str]) {
        for name in fields.keys() {
            if !SHARED.contains(&name.as_str()) && !own.contains(&name.as_str()) {
                let path = format!("/{}", shorten(name).replace('~', "~0").replace('/', "~1"));
                let known = [&SHARED, own].concat().join(", ");
                self.tell(&path, codes::UNKNOWN_FIELD, format!("unknown field; a {kind} trigger has {known}"));
            }
        }
    }

    /// Returns the text of a required field.
    fn text(&mut self, fields: &Map<String, Value>, name: &'static str) -> Option<String> {
        if fields.contains_key(name) {
            return self.optional_text(fields, name).flatten();
        }
        self.tell(&format!("/{name}"), codes::MISSING, format!("{name} is missing"));
        None
    }

    /// Returns the text of an optional field. The outer `None` means that the field has the wrong type.
    #[allow(clippy::option_option)]
    pub(crate) fn optional_text(&mut self, fields: &Map<String, Value>, name: &'static str) -> Option<Option<String>> {
        match fields.get(name) {
            None => Some(None),
            Some(Value::String(text)) => Some(Some(text.clone())),
            Some(other) => {
                let message = format!("{name} must be text, not {}", kind_name(other));
                self.tell(&format!("/{name}"), codes::WRONG_TYPE, message);
                None
            }
        }
    }

    fn check_id(&mut self, id: &str) -> bool {
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        let good = (1..=limits::MAX_ID).contains(&id.len()) && id.chars().all(plain);
        if !good {
            let message = format!("id must be 1 to {} letters, digits, - _ or .", limits::MAX_ID);
            self.tell("/id", codes::BAD_VALUE, message);
        }
        good
    }

    fn check_workflow(&mut self, name: &str) -> bool {
        let good = (1..=limits::MAX_WORKFLOW).contains(&name.len());
        if !good {
            let message = format!("workflow must be 1 to {} bytes", limits::MAX_WORKFLOW);
            self.tell("/workflow", codes::BAD_VALUE, message);
        }
        good
    }

    #[allow(clippy::option_option)]
    fn version(&mut self, fields: &Map<String, Value>) -> Option<Option<u32>> {
        let Some(value) = fields.get("version") else { return Some(None) };
        let number = value.as_u64().and_then(|number| u32::try_from(number).ok()).filter(|number| *number > 0);
        if number.is_none() {
            let (code, message) = match value {
                Value::Number(_) => (codes::BAD_VALUE, "version must be a whole number from 1".to_owned()),
                other => (codes::WRONG_TYPE, format!("version must be a number, not {}", kind_name(other))),
            };
            self.tell("/version", code, message);
        }
        number.map(Some)
    }

    fn cron(&mut self, fields: &Map<String, Value>) -> Option<Kind> {
        let pattern = self.text(fields, "schedule");
        let timezone = self.optional_text(fields, "timezone").map(|zone| zone.unwrap_or_else(|| "UTC".to_owned()));
        // If the time zone is invalid, the schedule is still checked, and vice versa.
        let schedule = pattern.and_then(|pattern| {
            let zone = timezone.as_deref().unwrap_or("UTC");
            let made = Schedule::new(&pattern, zone);
            if let Err(error) = &made {
                self.tell_schedule(error);
                if matches!(error, ScheduleError::UnknownTimezone(_))
                    && let Err(error) = Schedule::new(&pattern, "UTC")
                {
                    self.tell_schedule(&error);
                }
            }
            made.ok()
        });
        let catch_up =
            self.word(fields, "catchUp", &[("none", CatchUp::None), ("last", CatchUp::Last), ("all", CatchUp::All)]);
        let input = fields.get("input").cloned();
        let size = input.as_ref().map_or(0, |input| input.to_string().len());
        if size > nova_engine::payload::MAX_INLINE_BYTES {
            let most = nova_engine::payload::MAX_INLINE_BYTES;
            self.tell("/input", codes::INPUT_TOO_LARGE, format!("input has {size} bytes, at most {most} are allowed"));
        }
        timezone?;
        Some(Kind::Cron(Box::new(Cron { schedule: schedule?, input, catch_up: catch_up? })))
    }

    fn tell_schedule(&mut self, error: &ScheduleError) {
        let (path, code) = match error {
            ScheduleError::BadPattern(_) => ("/schedule", codes::BAD_SCHEDULE),
            ScheduleError::NeverDue => ("/schedule", codes::NEVER_DUE),
            ScheduleError::UnknownTimezone(_) => ("/timezone", codes::UNKNOWN_TIMEZONE),
        };
        self.tell(path, code, error.to_string());
    }

    fn kafka(&mut self, fields: &Map<String, Value>) -> Option<Kind> {
        let topic = self.text(fields, "topic").filter(|topic| self.check_topic(topic));
        let from = self.word(fields, "from", &[("earliest", From::Earliest), ("latest", From::Latest)]);
        let forms = [("value", RecordInput::Value), ("record", RecordInput::Record)];
        let input = self.word(fields, "input", &forms);
        Some(Kind::Kafka(Kafka { topic: topic?, from: from?, input: input? }))
    }

    fn check_topic(&mut self, topic: &str) -> bool {
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        let good =
            (1..=limits::MAX_TOPIC).contains(&topic.len()) && topic.chars().all(plain) && !matches!(topic, "." | "..");
        if !good {
            let message = format!("topic must be 1 to {} letters, digits, - _ or .", limits::MAX_TOPIC);
            self.tell("/topic", codes::BAD_VALUE, message);
            return false;
        }
        // A trigger on the cluster's own topics would start executions for its own executions, without end.
        if topic.starts_with("nova.") {
            self.tell("/topic", codes::RESERVED_TOPIC, "topics that begin with nova. belong to the cluster".into());
            return false;
        }
        true
    }

    /// Parses a field with a fixed set of words. If the field is missing, the default is returned.
    pub(crate) fn word<T: Copy + Default>(
        &mut self,
        fields: &Map<String, Value>,
        name: &'static str,
        words: &[(&str, T)],
    ) -> Option<T> {
        let Some(text) = self.optional_text(fields, name)? else { return Some(T::default()) };
        let found = words.iter().find(|(word, _)| *word == text).map(|(_, meaning)| *meaning);
        if found.is_none() {
            let all: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            let message = format!("{name} must be one of {}", all.join(", "));
            self.tell(&format!("/{name}"), codes::BAD_VALUE, message);
        }
        found
    }
}

fn kind_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "text",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}

fn shorten(text: &str) -> String {
    text.chars().take(64).collect()
}
