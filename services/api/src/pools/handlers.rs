//! Routes of pools.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use nova_client::pools::{load, pool_key};
use nova_engine::policies::ALL;
use nova_scaling::{Autoscale, MAX_SIZE, Pool};
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Limit, Weight};
use crate::access::keys::now_ms;
use crate::handlers::body;
use crate::handlers::pauses::Pause;
use crate::problem::Problem;
use crate::state::{App, Shared};

/// A pool of workers.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PoolBody {
    name: String,
    /// Workers that take tasks.
    workers: u32,
    /// Wanted number of workers.
    size: Option<u32>,
    autoscale: Option<AutoscaleBody>,
    pause: Option<Pause>,
    slots: u64,
    /// Running tasks.
    busy: u64,
    /// Waiting tasks.
    queued: u64,
    /// Age of the oldest waiting task that no limit holds back.
    oldest_ms: u64,
    /// Namespaces that use slots, or have a weight or a limit.
    shares: BTreeMap<String, ShareBody>,
}

/// The share that a namespace has of a pool.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct ShareBody {
    /// Running tasks.
    busy: u32,
    /// The default is 1.
    weight: Option<u32>,
    /// Maximum numbers of slots by workflow. `*` is the whole namespace.
    limits: BTreeMap<String, u32>,
}

/// The rule by which the size of a pool follows its backlog.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct AutoscaleBody {
    /// The default is 0.
    min: Option<u32>,
    max: u32,
    /// Age of the oldest waiting task above which the pool grows. The default is 10.
    backlog_seconds: Option<u32>,
    /// Time for which workers must have been unnecessary before the pool shrinks. The default is 300.
    cooldown_seconds: Option<u32>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct PoolList {
    pools: Vec<PoolBody>,
}

/// Either a fixed size or a rule.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScaleBody {
    size: Option<i64>,
    autoscale: Option<AutoscaleBody>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WeightBody {
    namespace: String,
    /// 1 to 1,000.
    weight: i64,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LimitBody {
    namespace: String,
    /// Without it, the limit is that of the whole namespace.
    workflow: Option<String>,
    /// Without it, the limit is removed.
    slots: Option<i64>,
}

fn within(field: &str, number: i64, least: u32, most: u32) -> Result<u32, Box<Problem>> {
    let found = u32::try_from(number).ok().filter(|it| (least..=most).contains(it));
    found.ok_or_else(|| Problem::invalid(format!("{field}: is {number}, and must be {least} to {most}")).into())
}

fn shares(app: &Shared, workers: &v1::ListWorkersResponse) -> BTreeMap<String, BTreeMap<String, ShareBody>> {
    let mut all: BTreeMap<String, BTreeMap<String, ShareBody>> = BTreeMap::new();
    for it in workers.shares.iter().filter(|it| it.slots > 0) {
        all.entry(it.pool.clone()).or_default().entry(it.namespace.clone()).or_default().busy = it.slots;
    }
    for ((namespace, pool), weight) in app.pools.weights.all() {
        all.entry(pool).or_default().entry(namespace).or_default().weight = Some(weight.0);
    }
    for ((namespace, name), limit) in app.pools.limits.all() {
        let (workflow, pool) = name.split_once('/').unwrap_or_default();
        all.entry(pool.into()).or_default().entry(namespace).or_default().limits.insert(workflow.into(), limit.0);
    }
    all
}

/// All pools that have workers, tasks or settings.
pub(crate) async fn all(app: &Shared) -> Result<BTreeMap<String, PoolBody>, Problem> {
    let super::Pools { sizes, weights, limits } = &app.pools;
    let (workers, ..) = tokio::try_join!(
        app.coordinators.workers(),
        sizes.refresh(),
        weights.refresh(),
        limits.refresh(),
        app.pauses.refresh()
    )?;
    let mut shares = shares(app, &workers);
    let mut names: BTreeSet<String> = shares.keys().cloned().collect();
    names.extend(workers.workers.iter().filter(|it| it.session.is_some()).map(|it| it.pool.clone()));
    names.extend(workers.queued.iter().map(|it| it.pool.clone()));
    names.extend(sizes.all().into_iter().map(|(key, _)| key.1));
    names.extend(app.pauses.all().into_iter().filter(|(key, _)| key.0.is_empty()).map(|(key, _)| key.1));
    let pools = names.into_iter().map(|name| {
        let (load, pool) = (load(&workers, &name), sizes.get(&pool_key(&name)));
        let queued = workers.queued.iter().filter(|it| it.pool == name);
        let body = PoolBody {
            name: name.clone(),
            workers: load.workers,
            size: pool.as_ref().map(|it| it.size),
            autoscale: pool.and_then(|it| it.autoscale).map(|it| AutoscaleBody {
                min: Some(it.min),
                max: it.max,
                backlog_seconds: Some(it.backlog_seconds),
                cooldown_seconds: Some(it.cooldown_seconds),
            }),
            pause: app.pauses.get(&pool_key(&name)).as_deref().cloned(),
            slots: load.slots,
            busy: load.busy,
            queued: queued.clone().map(|it| it.tasks).sum(),
            oldest_ms: queued.map(|it| it.oldest_ms).max().unwrap_or(0),
            shares: shares.remove(&name).unwrap_or_default(),
        };
        (name, body)
    });
    Ok(pools.collect())
}

/// Refuses the name of a pool that is probably mistyped.
pub(crate) async fn known(app: &Shared, name: &str) -> Result<(), Problem> {
    let unknown = || Problem::not_found(&format!("pool {name}: it has no workers, no tasks and no wanted size"));
    all(app).await?.get(name).map(drop).ok_or_else(unknown)
}

/// Pools with their load, wanted size, weights and limits.
#[utoipa::path(get, path = "/api/v1/pools", tag = "workers", operation_id = "pools", responses((status = 200, body = PoolList)))]
pub(crate) async fn list(State(app): State<App>) -> Result<Json<PoolList>, Problem> {
    Ok(Json(PoolList { pools: all(&app).await?.into_values().collect() }))
}

/// Set the wanted size of a pool, or let it follow the backlog.
#[utoipa::path(post, path = "/api/v1/pools/{name}/size", tag = "workers", operation_id = "scalePool",
    params(("name" = String, Path)), request_body = ScaleBody, responses((status = 204), (status = 422, body = Problem)))]
pub(crate) async fn scale(
    State(app): State<App>,
    Path(name): Path<String>,
    request: Bytes,
) -> Result<StatusCode, Problem> {
    let ScaleBody { size, autoscale } = body::read(&request)?;
    let size = size.map(|size| within("size", size, 0, MAX_SIZE)).transpose()?;
    let autoscale = autoscale.map(|it| Autoscale {
        min: it.min.unwrap_or(0),
        max: it.max,
        backlog_seconds: it.backlog_seconds.unwrap_or(10),
        cooldown_seconds: it.cooldown_seconds.unwrap_or(300),
    });
    let neither = (size.is_some() == autoscale.is_some()).then_some("give either size or autoscale");
    if let Some(problem) = neither.or_else(|| autoscale?.problem()) {
        return Err(Problem::invalid(problem));
    }
    let workers = load(&app.coordinators.workers().await?, &name).workers;
    let change = |old: Option<Pool>| {
        let mut pool = Pool { autoscale, ..old.unwrap_or(Pool { size: workers, ..Pool::default() }) };
        pool.resize(size.unwrap_or(pool.size), now_ms());
        Some(pool)
    };
    app.pools.sizes.update(&pool_key(&name), change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Remove the wanted size of a pool. Its workers stay.
#[utoipa::path(delete, path = "/api/v1/pools/{name}/size", tag = "workers", operation_id = "unscalePool",
    params(("name" = String, Path)), responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn unscale(State(app): State<App>, Path(name): Path<String>) -> Result<StatusCode, Problem> {
    known(&app, &name).await?;
    app.pools.sizes.update(&pool_key(&name), |_| None).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Set the weight of a namespace. Namespaces that compete for a pool get slots in proportion to their weights.
#[utoipa::path(post, path = "/api/v1/pools/{name}/weight", tag = "workers", operation_id = "setPoolWeight",
    params(("name" = String, Path)), request_body = WeightBody,
    responses((status = 204), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn weight(
    State(app): State<App>,
    Path(name): Path<String>,
    request: Bytes,
) -> Result<StatusCode, Problem> {
    let WeightBody { namespace, weight } = body::read(&request)?;
    let weight = within("weight", weight, 1, 1_000)?;
    tokio::try_join!(known(&app, &name), app.workflows.exists(&namespace, None))?;
    app.pools.weights.update(&(namespace, name), |_| (weight > 1).then_some(Weight(weight))).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Limit the slots of a namespace or workflow. Tasks that already run are not stopped.
#[utoipa::path(post, path = "/api/v1/pools/{name}/limit", tag = "workers", operation_id = "setPoolLimit",
    params(("name" = String, Path)), request_body = LimitBody,
    responses((status = 204), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn limit(
    State(app): State<App>,
    Path(name): Path<String>,
    request: Bytes,
) -> Result<StatusCode, Problem> {
    let LimitBody { namespace, workflow, slots } = body::read(&request)?;
    let slots = slots.map(|slots| within("slots", slots, 0, 100_000_000)).transpose()?;
    // The limit of a deleted workflow can be removed.
    tokio::try_join!(known(&app, &name), app.workflows.exists(&namespace, slots.and(workflow.as_deref())))?;
    let key = (namespace, format!("{}/{name}", workflow.as_deref().unwrap_or(ALL)));
    app.pools.limits.update(&key, |_| slots.map(Limit)).await?;
    Ok(StatusCode::NO_CONTENT)
}
