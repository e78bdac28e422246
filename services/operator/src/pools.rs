//! `WorkerPool` ─▶ the wanted size in the cluster, which an autoscaler may change ─▶ StatefulSet ─▶ status.

use kube::ResourceExt;
use kube::api::{DynamicObject, ListParams, Patch, PatchParams};
use nova_client::machines::wall_ms;
use nova_client::pools::{load, pool_key};
use nova_scaling::{Autoscale, Pool};
use nova_wire::v1;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{Operator, RunError};

const GROUP: &str = "novaflow.dev";

#[derive(Deserialize)]
struct Spec {
    template: String,
    replicas: u32,
    autoscale: Option<Autoscale>,
}

/// The record after a generation of the resource. Each is applied once, so that `nova pool` can change the pool in between.
fn applied(old: Option<Pool>, spec: &Spec, uid: &str, generation: i64) -> Pool {
    let mut pool = old.unwrap_or(Pool { size: spec.replicas, ..Pool::default() });
    if pool.resource.as_ref().is_none_or(|known| known.0 != uid || known.1 < generation) {
        (pool.autoscale, pool.resource) = (spec.autoscale, Some((uid.into(), generation)));
        pool.resize(if spec.autoscale.is_some() { pool.size } else { spec.replicas }, wall_ms());
    }
    pool
}

/// The StatefulSet of a pool, from that of its template.
fn stateful_set(name: &str, pool: &DynamicObject, template: &Value, size: u32) -> Value {
    let (own, mut spec) = (&pool.data["spec"], template["spec"].clone());
    let component = format!("pool-{}", pool.name_any());
    spec["selector"]["matchLabels"]["app.kubernetes.io/component"] = json!(component);
    spec["template"]["metadata"]["labels"]["app.kubernetes.io/component"] = json!(component);
    (spec["replicas"], spec["serviceName"]) = (json!(size), json!(name));
    let (selector, pod) = (spec["selector"].clone(), &mut spec["template"]["spec"]);
    for constraint in pod["topologySpreadConstraints"].as_array_mut().into_iter().flatten() {
        constraint["labelSelector"] = selector.clone();
    }
    let replace = |place: &mut Value, field| own.get(field).into_iter().for_each(|value| place[field] = value.clone());
    replace(pod, "nodeSelector");
    replace(pod, "tolerations");
    replace(&mut pod["containers"][0], "resources");
    if let Some(arguments) = pod["containers"][0]["args"].as_array_mut() {
        arguments.push(json!(format!("--set=pool=\"{}\"", pool.name_any())));
        arguments.extend(own.get("slots").map(|slots| json!(format!("--set=slots={slots}"))));
    }
    let owner = json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": "WorkerPool", "name": pool.name_any(), "uid": pool.uid(), "controller": true,
    });
    let metadata = json!({ "name": name, "labels": selector["matchLabels"], "ownerReferences": [owner] });
    json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec })
}

impl Operator {
    pub(crate) async fn reconcile_pools(&self, workers: &v1::ListWorkersResponse) -> Result<(), RunError> {
        // Records are read before resources, so that the record of a new resource is not taken for a leftover.
        self.pools.refresh().await?;
        let resources = self.objects(GROUP, "WorkerPool");
        let mut all = resources.list(&ListParams::default()).await?.items;
        all.retain(|it| it.data["spec"]["release"] == self.release && it.metadata.deletion_timestamp.is_none());
        for (key, pool) in self.pools.all() {
            if pool.resource.is_some() && all.iter().all(|it| it.name_any() != key.1) {
                self.pools.swap(&key, Some(&pool), None).await?;
            }
        }
        for pool in &all {
            let connected = load(workers, &pool.name_any()).workers;
            let mut status = self.apply(pool).await.unwrap_or_else(|error| json!({ "problem": error.to_string() }));
            (status["workers"], status["observedGeneration"]) = (json!(connected), json!(pool.metadata.generation));
            if status.as_object().into_iter().flatten().any(|(field, value)| pool.data["status"][field] != *value) {
                let patch = Patch::Merge(json!({ "status": status }));
                resources.patch_status(&pool.name_any(), &PatchParams::default(), &patch).await?;
            }
        }
        Ok(())
    }

    /// Returns the status.
    async fn apply(&self, pool: &DynamicObject) -> Result<Value, RunError> {
        let spec = Spec::deserialize(&pool.data["spec"]).map_err(|error| RunError::Invalid(error.to_string()))?;
        let (release, key, sets) = (&self.release, pool_key(&pool.name_any()), self.objects("apps", "StatefulSet"));
        let unknown = || RunError::Invalid(format!("template: the chart has no workers.{}", spec.template));
        let template = sets.get_opt(&format!("{release}-worker-{}", spec.template)).await?.ok_or_else(unknown)?;
        let name = format!("{release}-pool-{}", key.1);
        // Read before the size, so that an operator that is slower than another one cannot bring back an older size.
        let version = sets.get_opt(&name).await?.and_then(|set| set.resource_version());
        let new = |old| applied(old, &spec, &pool.uid().unwrap_or_default(), pool.metadata.generation.unwrap_or(0));
        let size = new(self.pools.update(&key, |old| Some(new(old))).await?).size;
        let mut set = stateful_set(&name, pool, &template.data, size);
        set["metadata"]["resourceVersion"] = json!(version.unwrap_or_default());
        let set = match sets.patch(&name, &PatchParams::apply("nova-operator").force(), &Patch::Apply(set)).await {
            Err(kube::Error::Api(error)) if error.code == 409 => return Ok(json!({})),
            set => set?,
        };
        let selector = format!("app.kubernetes.io/instance={release},app.kubernetes.io/component=pool-{}", key.1);
        Ok(json!({ "wanted": size, "replicas": set.data["status"]["replicas"], "selector": selector, "problem": null }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_generation_is_applied_once_and_an_older_one_never() {
        let spec = |replicas| Spec { template: "default".into(), replicas, autoscale: None };
        let scaled = Pool { size: 7, ..applied(None, &spec(1), "a", 2) };
        let sizes = [("a", 1), ("a", 2), ("a", 3), ("b", 1)]
            .map(|(uid, at)| applied(Some(scaled.clone()), &spec(3), uid, at).size);
        assert_eq!(sizes, [7, 7, 3, 3]);
    }
}
