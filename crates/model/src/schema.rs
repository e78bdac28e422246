//! The structure of documents as Rust types, from which the JSON Schema for editors is generated.
//!
//! The schema describes fields and their types. Checks that need the whole document, such as names, cycles and
//! expressions, are only done by the compiler. A test makes sure that these types match the words of the reader.
#![expect(dead_code, reason = "only their shape is read")]

mod actions;
mod approval;
mod arguments;
mod handlers;
mod limits;
mod loops;
mod low_code;
mod messages;
mod policies;

use std::collections::BTreeMap;

use schemars::{JsonSchema, SchemaGenerator, generate::SchemaSettings};
use serde_json::Value;

use actions::ActionList;
use approval::Approval;
use handlers::{Clause, End, Leave, Raise, Stop};
use limits::{Circuit, Concurrency, Rate};
use loops::{Finish, Foreach, Race, Repeat, RestOfGroup};
use low_code::LowCode;
use messages::{Call, Receive, Send};
use policies::{RetryForm, TotalTimeout, WorkTimeout};

/// Returns the JSON Schema (2020-12) of a document.
#[must_use]
pub fn schema() -> Value {
    let mut schema = SchemaGenerator::from(SchemaSettings::draft2020_12()).into_root_schema_for::<Document>();
    schema.insert("$id".to_owned(), "urn:novaflow:schema:nova-v1:workflow".into());
    let mut schema = schema.to_value();
    without_null(&mut schema);
    arguments::insert(&mut schema);
    schema
}

/// Removes null from optional fields: a field can be missing, but the reader does not accept null for it.
fn without_null(schema: &mut Value) {
    match schema {
        Value::Array(items) => items.iter_mut().for_each(without_null),
        Value::Object(object) => {
            if let Some(Value::Array(types)) = object.get_mut("type") {
                types.retain(|name| name != "null");
                if let [only] = types.as_slice() {
                    let only = only.clone();
                    object.insert("type".to_owned(), only);
                }
            }
            if let Some(Value::Array(forms)) = object.get_mut("anyOf") {
                forms.retain(|form| form.get("type").is_none_or(|name| name != "null"));
                if let [Value::Object(only)] = forms.as_slice() {
                    let only = only.clone();
                    object.remove("anyOf");
                    object.extend(only);
                }
            }
            object.values_mut().for_each(without_null);
        }
        _ => {}
    }
}

/// A NovaFlow workflow.
#[derive(JsonSchema)]
#[schemars(untagged, title = "NovaFlow workflow")]
enum Document {
    /// A document in the workflow language.
    Workflow(Box<Workflow>),
    /// A low-code document.
    LowCode(LowCode),
    /// A list of actions.
    Actions(ActionList),
}

#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", deny_unknown_fields)]
struct Workflow {
    /// Version of the language.
    api_version: ApiVersion,
    /// What the document describes.
    kind: WorkflowKind,
    metadata: Metadata,
    spec: Spec,
}

#[derive(JsonSchema)]
enum ApiVersion {
    #[schemars(rename = "nova/v1")]
    V1,
}

#[derive(JsonSchema)]
enum WorkflowKind {
    Workflow,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Metadata {
    /// Namespace (tenant). Default: `default`.
    namespace: Option<Name>,
    /// Name of the workflow.
    name: Name,
    /// Labels for searching.
    labels: Option<Labels>,
    /// Information for readers.
    annotations: Option<Labels>,
}

/// The workflow itself, which is also its outermost scope.
#[derive(JsonSchema)]
#[schemars(rename_all = "camelCase", deny_unknown_fields)]
struct Spec {
    /// JSON Schema (2020-12) of the input.
    input: Option<Value>,
    /// Variables with their initial values.
    vars: Option<Vars>,
    /// List of nodes that run one after the other.
    r#do: Option<Nodes>,
    /// Graph of nodes that run as soon as the nodes that they need have ended.
    nodes: Option<Nodes>,
    /// Paths of the graph, in addition to `needs`.
    edges: Option<Vec<Edge>>,
    /// Output of the execution.
    output: Option<Value>,
    /// Maximum number of nodes of this scope that run at the same time. Only with `nodes`.
    parallel: Option<Parallel>,
    max_steps: Option<MaxSteps>,
    /// Clauses that handle a failure of the execution. The first clause that fits runs.
    #[schemars(length(min = 1, max = 16))]
    catch: Option<Vec<Clause>>,
    /// Steps that run at the end of the execution, whatever its outcome. Expressions read it as `outcome`.
    finally: Option<Nodes>,
    /// How many executions with the same key run at the same time.
    concurrency: Option<Concurrency>,
    /// How fast executions with the same key begin.
    rate: Option<Rate>,
    /// Maximum duration of the whole execution.
    timeout: Option<TotalTimeout>,
    /// Priority, from 0 (last) to 9 (first). Default: 5.
    #[schemars(range(min = 0, max = 9))]
    priority: Option<u8>,
    /// Default values for fields of nodes, by node type.
    defaults: Option<BTreeMap<NodeType, Defaults>>,
    /// Features that the cluster must support.
    requires: Option<Vec<String>>,
    history: Option<History>,
}

/// How the history treats the executions.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct History {
    keep: Option<Keep>,
    /// Fields of the input that become labels, by which lists find executions: `{ customer: customer.id }`.
    labels: Option<BTreeMap<String, String>>,
}

/// How long executions are kept after their end. Default: the setting of the cluster.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Keep {
    completed: Option<Duration>,
    failed: Option<Duration>,
    cancelled: Option<Duration>,
}

#[derive(JsonSchema, PartialEq, Eq, PartialOrd, Ord)]
#[schemars(rename_all = "lowercase")]
enum NodeType {
    Group,
    If,
    Switch,
    Set,
    Merge,
    Transform,
    Wait,
    Http,
    Task,
    Foreach,
    Repeat,
    Race,
    Break,
    Continue,
    End,
    Raise,
    Workflow,
    Receive,
    Send,
    Approval,
    Stop,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Defaults {
    retry: Option<RetryForm>,
    timeout: Option<WorkTimeout>,
    fallback: Option<Value>,
    pool: Option<Name>,
    with: Option<Value>,
    output: Option<Value>,
    labels: Option<Labels>,
}

/// The nodes of a body.
#[derive(JsonSchema)]
#[schemars(transparent)]
struct Nodes(#[schemars(length(min = 1))] Vec<Node>);

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Edge {
    /// Id of the node where the path starts.
    source: Id,
    /// `ok` (the default), `error`, `timeout`, `ended`, or the name of a case.
    port: Option<PortName>,
    /// Id of the node that the path leads to.
    target: Id,
}

#[derive(JsonSchema)]
#[schemars(untagged)]
enum PortName {
    Name(String),
    Case(bool),
}

#[derive(JsonSchema)]
#[schemars(untagged)]
enum Node {
    Typed(Box<Typed>),
    /// A node that has a body but no type is a group.
    Group(Box<Untyped>),
}

#[derive(JsonSchema)]
#[schemars(tag = "type", rename_all = "lowercase")]
enum Typed {
    /// Sends an HTTP request.
    Http(Work),
    /// Runs a command on the machine of a worker, without a shell.
    Process(Work),
    /// Sends an email.
    Email(Work),
    /// Asks a language model.
    Llm(Work),
    /// Runs statements of a database.
    Sql(Work),
    /// Writes records to a topic of Kafka.
    Kafka(Work),
    /// Runs a virtual machine.
    Vm(Work),
    /// Runs a kind of task that workers offer.
    Task(Task),
    /// Returns the value of `with` as output.
    Transform(Transform),
    /// Chooses between two branches by a condition.
    If(If),
    /// Chooses one or more of several cases.
    Switch(Switch),
    /// Assigns variables.
    Set(Plain),
    /// Returns an object with the outputs of the nodes whose paths are active.
    Merge(Plain),
    /// Waits for a duration or until a point in time.
    Wait(Wait),
    /// Combines nodes into a scope.
    Group(Untyped),
    /// Runs its body once for each item.
    Foreach(Foreach),
    /// Runs its body round after round.
    Repeat(Repeat),
    /// Runs its nodes at the same time until the first one completes, and cancels the others.
    Race(Race),
    /// Ends the loop around it.
    Break(Leave),
    /// Ends the current iteration or round of the loop around it.
    Continue(Leave),
    /// Ends the execution.
    End(End),
    /// Fails with an error of its own.
    Raise(Raise),
    /// Runs another workflow.
    Workflow(Call),
    /// Waits for a signal.
    Receive(Receive),
    /// Sends a signal.
    Send(Send),
    /// Waits for the decision of people.
    Approval(Approval),
    /// Stops other nodes.
    Stop(Stop),
}

/// Fields that every node may have.
#[derive(JsonSchema)]
struct Common {
    /// Id of the node, unique in the whole document.
    id: Id,
    /// Title for readers.
    name: Option<String>,
    /// Description for readers.
    description: Option<String>,
    /// Labels for searching.
    labels: Option<Labels>,
    /// In a graph: the nodes that this node needs, optionally with a port: `a`, `b.error`.
    needs: Option<Vec<String>>,
    /// In a graph: how many of the paths must be active before the node runs.
    join: Option<Join>,
    /// In a list: id of the step of the same list to continue with, or `end`.
    next: Option<String>,
    /// Condition that is evaluated before the node starts. If it is false, the node is skipped.
    when: Option<Condition>,
    /// Replaces the output of the node. Expressions read the original result as `output`.
    output: Option<Value>,
    /// Variables to assign after the node has succeeded. Expressions read the result of the node as `output`.
    set: Option<Vars>,
    /// Maximum duration.
    timeout: Option<WorkTimeout>,
    /// Output that replaces the error when the node has finally failed. Expressions read the error as `error`.
    fallback: Option<Value>,
    /// Clauses that handle an error when the node has finally failed. The first clause that fits runs.
    #[schemars(length(min = 1, max = 16))]
    catch: Option<Vec<Clause>>,
    /// Steps that run after the node, whatever its outcome. Expressions read it as `outcome`.
    finally: Option<Nodes>,
    /// Steps that undo the node if it has completed, and a scope around it fails or is cancelled. Expressions read the
    /// output of the node as `output`.
    compensate: Option<Nodes>,
    /// How many nodes with the same key run at the same time.
    concurrency: Option<Concurrency>,
    /// How fast nodes with the same key begin.
    rate: Option<Rate>,
    /// Prevents that nodes with the same key begin after repeated failures.
    circuit: Option<Circuit>,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Work {
    #[schemars(flatten)]
    common: Common,
    /// Argument of the task.
    with: Value,
    retry: Option<RetryForm>,
    /// Pool of workers that run the node.
    pool: Option<Name>,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Task {
    #[schemars(flatten)]
    common: Common,
    /// Kind of task: `noop`, `echo`, `sleep`, `fail`, `http`, `process`, `email`, `llm`, `sql`, or one that your workers offer.
    kind: Name,
    /// Argument of the task.
    with: Option<Value>,
    retry: Option<RetryForm>,
    /// Pool of workers that run the node.
    pool: Option<Name>,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Transform {
    #[schemars(flatten)]
    common: Common,
    /// Output of the node. With `engine`, the query, its data and its arguments.
    with: Value,
    /// Language of a query that a worker runs, for transformations that are too long for expressions.
    engine: Option<Engine>,
    /// How the query is repeated if its worker is lost. Only with `engine`.
    retry: Option<RetryForm>,
    /// Pool of the worker. Only with `engine`.
    pool: Option<Name>,
}

#[derive(JsonSchema)]
#[schemars(rename_all = "lowercase")]
enum Engine {
    Jq,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct If {
    #[schemars(flatten)]
    common: Common,
    test: Condition,
    then: Option<Nodes>,
    r#else: Option<Nodes>,
    vars: Option<Vars>,
    retry: Option<RetryForm>,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Switch {
    #[schemars(flatten)]
    common: Common,
    /// `first` (the default) chooses the first case that is true, `all` chooses every case that is true.
    mode: Option<SwitchMode>,
    #[schemars(length(min = 1, max = 63))]
    cases: Vec<Case>,
    /// Name of the port that is used if no case is true.
    default: Option<Id>,
    r#else: Option<Nodes>,
    vars: Option<Vars>,
    retry: Option<RetryForm>,
}

#[derive(JsonSchema)]
#[schemars(rename_all = "lowercase")]
enum SwitchMode {
    First,
    All,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Case {
    /// Name of the case, which is also its port.
    name: Id,
    when: Condition,
    r#do: Option<Nodes>,
    nodes: Option<Nodes>,
    edges: Option<Vec<Edge>>,
    vars: Option<Vars>,
    output: Option<Value>,
    parallel: Option<Parallel>,
    #[schemars(rename = "maxSteps")]
    max_steps: Option<MaxSteps>,
    /// In a list: the step to continue with, or `end`.
    next: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Plain {
    #[schemars(flatten)]
    common: Common,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Wait {
    #[schemars(flatten)]
    common: Common,
    /// Duration of the wait, such as `10m`.
    r#for: Option<String>,
    /// End of the wait: a time in RFC 3339, or a local time with `zone`.
    at: Option<String>,
    /// IANA time zone for `at`, such as `Europe/Berlin`.
    zone: Option<String>,
    /// Condition that ends the wait. It can read the states of all nodes around it, and variables.
    until: Option<Condition>,
}

// Also the form of a group with a type: `Typed` adds the field `type` to it.
/// A group without a type.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Untyped {
    #[schemars(flatten)]
    common: Common,
    r#do: Option<Nodes>,
    nodes: Option<Nodes>,
    edges: Option<Vec<Edge>>,
    vars: Option<Vars>,
    /// Maximum number of nodes of this scope that run at the same time. Only with `nodes`.
    parallel: Option<Parallel>,
    #[schemars(rename = "maxSteps")]
    max_steps: Option<MaxSteps>,
    /// Ends the group early. Only with `nodes`.
    finish: Option<Finish>,
    /// What an early end does with the nodes that still run: `cancel` (the default) cancels them, and `wait` waits until
    /// they have ended.
    rest: Option<RestOfGroup>,
    retry: Option<RetryForm>,
}

#[derive(JsonSchema)]
#[schemars(untagged)]
enum Join {
    Word(JoinWord),
    Count(JoinCount),
    When(JoinWhen),
}

#[derive(JsonSchema)]
#[schemars(rename_all = "lowercase")]
enum JoinWord {
    /// When all paths are decided and at least one is active.
    All,
    /// When all paths are active.
    Every,
    /// When the first path becomes active.
    Any,
    /// Only for a `foreach` without `items`: it runs its body once for each active path.
    Each,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct JoinCount {
    /// The node runs when this number of paths is active.
    #[schemars(range(min = 1, max = 1000))]
    count: u16,
}

#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct JoinWhen {
    /// Condition that is evaluated after each decided path. The node runs as soon as it is true.
    when: Condition,
}

/// A duration with units: `500ms`, `10s`, `1h30m`, `7d`.
#[derive(JsonSchema)]
#[schemars(transparent)]
struct Duration(#[schemars(regex(pattern = r"^([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+$"))] String);

/// A CEL expression that returns true or false, with or without `${ }` around it.
#[derive(JsonSchema)]
#[schemars(untagged)]
enum Condition {
    Expression(String),
    Fixed(bool),
}

/// Id of a node or name of a case.
#[derive(JsonSchema)]
#[schemars(transparent)]
struct Id(#[schemars(regex(pattern = r"^[A-Za-z][A-Za-z0-9_-]{0,62}$"))] String);

/// A name of lower-case letters and digits, with `-`, `.` and `_` between them.
#[derive(JsonSchema)]
#[schemars(transparent)]
struct Name(#[schemars(regex(pattern = r"^[a-z0-9]([a-z0-9._-]{0,61}[a-z0-9])?$"))] String);

#[derive(JsonSchema)]
#[schemars(transparent)]
struct Parallel(#[schemars(range(min = 1, max = 10000))] u32);

/// Maximum number of steps that a list with jumps back begins. Default: 10,000. Only with `do`.
#[derive(JsonSchema)]
#[schemars(transparent)]
struct MaxSteps(#[schemars(range(min = 1, max = 1_000_000))] u32);

type Labels = BTreeMap<String, Label>;
type Vars = BTreeMap<String, Value>;

#[derive(JsonSchema)]
#[schemars(untagged)]
enum Label {
    Text(String),
    Number(i64),
    Bool(bool),
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use crate::words;

    /// Returns the names of the fields of a type.
    fn properties(schema: &Value) -> BTreeSet<&str> {
        let own = schema["properties"].as_object().into_iter().flatten();
        own.map(|(name, _)| name.as_str()).collect()
    }

    #[test]
    fn types_and_words_agree() {
        let schema = super::schema();
        let with =
            |own: &[&'static str]| -> BTreeSet<&str> { words::NODE.into_iter().chain(own.iter().copied()).collect() };
        let typed = schema["$defs"]["Typed"]["oneOf"].as_array().expect("the types of nodes");
        let names: BTreeSet<&str> =
            typed.iter().filter_map(|form| form["properties"]["type"]["const"].as_str()).collect();
        assert_eq!(names, words::TYPES.into_iter().collect());
        for form in typed {
            let kind = form["properties"]["type"]["const"].as_str().expect("a type");
            assert_eq!(properties(form), with(words::fields_of(kind)), "{kind}");
        }
        let mut untyped = with(words::fields_of("group"));
        untyped.remove("type");
        assert_eq!(properties(&schema["$defs"]["Untyped"]), untyped);
        assert_eq!(properties(&schema["$defs"]["Spec"]), words::SPEC.into_iter().collect());
    }
}
