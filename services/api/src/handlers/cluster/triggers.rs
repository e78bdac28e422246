//! State of triggers: when they are due, what they started last, and which slots and records started nothing.
//!
//! The next slot follows from the schedule. The past comes from the history of this process: executions, dead letters
//! of trigger services, and rejections. If the history knows nothing about a schedule, the cluster is asked for the
//! position.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use nova_bus::Topic;
use nova_engine::ids::ExecutionId;
use nova_history::{Filter, PROBLEMS, TriggerProblem};
use nova_trigger_rules::{Kind, Source, TriggerSpec, execution_id, is_of_record, shard_of, time_of_execution};
use nova_wire::v1;
use serde::Serialize;
use serde_json::{Map, Value};
use utoipa::ToSchema;

use super::anew::position;
use crate::problem::Problem;
use crate::state::{PATIENCE, Shared};
use crate::view::moment;

/// Number of the newest rejections of a namespace that are searched.
const REJECTIONS: u32 = 500;

/// A trigger, with its next slot and its latest result.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TriggerBody {
    /// The trigger document, as it was stored.
    #[serde(flatten)]
    #[schema(value_type = Object)]
    document: Map<String, Value>,
    /// Time zone of the schedule.
    #[serde(skip_serializing_if = "Option::is_none")]
    zone: Option<String>,
    /// Next slot, RFC 3339 with milliseconds like all times here.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_at: Option<String>,
    /// The next ten slots. Lists leave them out.
    #[serde(skip_serializing_if = "Option::is_none")]
    upcoming: Option<Vec<String>>,
    /// Time of the newest slot or record that was processed.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_at: Option<String>,
    /// Execution that this slot or record started, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_execution: Option<String>,
    /// The newest slot or record that did not start an execution.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<TriggerProblemBody>,
    /// The newest 50 slots and records that did not start an execution, newest first. Lists leave them out.
    #[serde(skip_serializing_if = "Option::is_none")]
    problems: Option<Vec<TriggerProblemBody>>,
}

/// A slot or record that did not start an execution.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TriggerProblemBody {
    /// Time of the slot or record.
    at: String,
    /// Stable code.
    code: String,
    /// Description for people.
    message: String,
}

/// A slot or record that did not start an execution, after its time in milliseconds.
type Failure = (u64, TriggerProblemBody);

fn failure(problem: TriggerProblem) -> Failure {
    let TriggerProblem { at_ms, code, message, .. } = problem;
    (at_ms, TriggerProblemBody { at: moment(at_ms), code, message })
}

/// A trigger of the catalogue.
struct Listed {
    id: String,
    document: Map<String, Value>,
    /// `None` if the document cannot be read. Such a trigger starts nothing.
    spec: Option<TriggerSpec>,
}

impl Listed {
    fn of(trigger: &v1::Trigger) -> Option<Self> {
        let document = serde_json::from_slice(&trigger.spec).ok()?;
        let spec = TriggerSpec::parse_stored(&trigger.id, &trigger.workflow, &trigger.spec).ok();
        Some(Self { id: trigger.id.clone(), document, spec })
    }
}

/// Returns the given triggers, each with its newest problem.
pub(super) async fn all(app: &Shared, namespace: &str, triggers: &[v1::Trigger]) -> Result<Vec<TriggerBody>, Problem> {
    let listed: Vec<Listed> = triggers.iter().filter_map(Listed::of).collect();
    let ids: Vec<&str> = listed.iter().map(|it| it.id.as_str()).collect();
    let mut begun = app.history.newest_executions(namespace, &ids).await?;
    let mut problems = app.history.newest_problems(namespace).await?;
    let rejections = Rejections::read(app, namespace).await?;
    let mut bodies = Vec::with_capacity(listed.len());
    for trigger in listed {
        let rejected = rejections.of(app, namespace, &trigger).await;
        let letter = problems.remove(&trigger.id).map(failure);
        let newest = rejected.into_iter().chain(letter).max_by_key(|(at_ms, _)| *at_ms);
        let begun = begun.remove(&trigger.id);
        bodies.push(body(app, namespace, trigger, begun.as_deref(), newest).await);
    }
    Ok(bodies)
}

/// Returns one trigger with all its problems.
pub(super) async fn one(app: &Shared, namespace: &str, trigger: &v1::Trigger) -> Result<TriggerBody, Problem> {
    let listed = Listed::of(trigger).ok_or_else(|| Problem::not_found("trigger"))?;
    let mut begun = app.history.newest_executions(namespace, &[&listed.id]).await?;
    let letters = app.history.problems(namespace, &listed.id).await?;
    let rejected = Rejections::read(app, namespace).await?.of(app, namespace, &listed).await;
    let mut all: Vec<Failure> = letters.into_iter().map(failure).chain(rejected).collect();
    all.sort_by_key(|(at_ms, _)| std::cmp::Reverse(*at_ms));
    let begun = begun.remove(&listed.id);
    let upcoming = match listed.spec.as_ref().map(|it| &it.kind) {
        Some(Kind::Cron(cron)) => Some(cron.schedule.upcoming(crate::access::keys::now_ms(), 10)),
        _ => None,
    };
    let mut body = body(app, namespace, listed, begun.as_deref(), all.first().cloned()).await;
    body.upcoming = upcoming.map(|all| all.into_iter().map(moment).collect());
    body.problems = Some(all.into_iter().take(PROBLEMS).map(|(_, problem)| problem).collect());
    Ok(body)
}

async fn body(
    app: &Shared,
    namespace: &str,
    trigger: Listed,
    begun: Option<&[u8]>,
    failure: Option<Failure>,
) -> TriggerBody {
    let begun = begun.and_then(|bytes| nova_wire::execution_id(bytes).ok());
    let began_ms = begun.map(time_of_execution);
    let failed_ms = failure.as_ref().map(|(at_ms, _)| *at_ms);
    let cron = trigger.spec.as_ref().and_then(|spec| match &spec.kind {
        Kind::Cron(cron) => Some((spec, cron)),
        Kind::Kafka(_) | Kind::Webhook(_) => None,
    });
    let last_ms = match (began_ms.max(failed_ms), cron) {
        (None, Some((spec, cron))) => {
            let source = Source::of_cron(&spec.id, cron);
            // If the position cannot be read, the response lacks this time until the next slot.
            let position = position(app, namespace, &source).await.ok().flatten();
            position.filter(|at_ms| cron.schedule.is_slot(*at_ms))
        }
        (last, _) => last,
    };
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
    TriggerBody {
        document: trigger.document,
        zone: cron.map(|(_, cron)| cron.schedule.timezone().to_owned()),
        upcoming: None,
        next_at: cron
            .filter(|(spec, _)| spec.paused != Some(true))
            .and_then(|(_, cron)| cron.schedule.next_after(now_ms))
            .map(moment),
        last_at: last_ms.map(moment),
        last_execution: begun.filter(|_| began_ms >= failed_ms).map(|id| id.to_string()),
        problem: failure.map(|(_, problem)| problem),
        problems: None,
    }
}

/// Submissions of triggers that the engine rejected, for example because the namespace has reached its limit of open
/// executions. A rejection does not name its trigger, but its execution id can be derived from the trigger.
struct Rejections(Vec<(ExecutionId, Failure)>);

impl Rejections {
    async fn read(app: &Shared, namespace: &str) -> Result<Self, Problem> {
        let states = vec!["REJECTED".to_owned()];
        let filter = Filter { namespace: namespace.to_owned(), states, limit: REJECTIONS, ..Filter::default() };
        let rows = app.history.list(&filter).await?;
        let rejected = rows.iter().filter_map(|row| {
            let id = nova_wire::execution_id(&row.id).ok()?;
            let why = Problem::rejected("", row.rejection.as_ref()?);
            let at_ms = time_of_execution(id);
            Some((id, (at_ms, TriggerProblemBody { at: moment(at_ms), code: why.code, message: why.title })))
        });
        Ok(Self(rejected.collect()))
    }

    async fn of(&self, app: &Shared, namespace: &str, trigger: &Listed) -> Vec<Failure> {
        let Some(spec) = trigger.spec.as_ref().filter(|_| !self.0.is_empty()) else { return Vec::new() };
        let shard = |source: &Source| shard_of(namespace, source, app.submitter.shards());
        let own: Box<dyn Fn(ExecutionId) -> bool + Send> = match &spec.kind {
            Kind::Cron(cron) => {
                let source = Source::of_cron(&spec.id, cron);
                let shard = shard(&source);
                Box::new(move |id| {
                    let slot = time_of_execution(id);
                    execution_id(shard, namespace, &source, slot, slot) == id
                })
            }
            // The sender gets the problem as response.
            Kind::Webhook(_) => return Vec::new(),
            Kind::Kafka(kafka) => {
                let topic = Topic::Named(kafka.topic.as_str().into());
                let asking = tokio::time::timeout(PATIENCE, app.bus.partitions(&topic));
                let count = asking.await.ok().and_then(Result::ok).flatten().unwrap_or(0);
                let mut by_shard: BTreeMap<u16, Vec<Source>> = BTreeMap::new();
                for source in (0..count).map(|partition| Source::of_kafka(&spec.id, kafka, partition)) {
                    by_shard.entry(shard(&source).0).or_default().push(source);
                }
                Box::new(move |id| {
                    let there = by_shard.get(&id.shard().0).into_iter().flatten();
                    there.into_iter().any(|source| is_of_record(id, namespace, source))
                })
            }
        };
        self.0.iter().filter(|(id, _)| own(*id)).map(|(_, failure)| failure.clone()).collect()
    }
}
