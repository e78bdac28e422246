//! `nova pool`, and pauses.

use reqwest::Method;
use serde_json::{Value, json};

use crate::args::{Format, Pause, Pool};
use crate::error::Failed;
use crate::moments::long;
use crate::print::{self, text};
use crate::rest::{Rest, segment};

/// `nova pool`.
pub async fn run(rest: &Rest, pool: Pool, format: Format) -> Result<(), Failed> {
    let namespace = rest.namespace();
    let (name, part, body) = match pool {
        Pool::List => return list(rest, None, format).await,
        Pool::Pause(change) => return pause(rest, "pool", change).await,
        Pool::Scale { name, size, .. } => (name, "size", size.map(|size| json!({ "size": size }))),
        Pool::Autoscale { name, min, max, backlog, cooldown } => {
            let rule = json!({ "min": min, "max": max, "backlogSeconds": backlog, "cooldownSeconds": cooldown });
            (name, "size", Some(json!({ "autoscale": rule })))
        }
        Pool::Weight { name, weight } => (name, "weight", Some(json!({ "namespace": namespace, "weight": weight }))),
        Pool::Limit { name, slots, workflow, .. } => {
            (name, "limit", Some(json!({ "namespace": namespace, "workflow": workflow, "slots": slots })))
        }
    };
    set(rest, &format!("/pools/{}/{part}", segment(&name)?), body).await?;
    list(rest, Some(&name), format).await
}

async fn set(rest: &Rest, path: &str, body: Option<Value>) -> Result<(), Failed> {
    let request = match body {
        Some(body) => rest.request(Method::POST, path).json(&body),
        None => rest.request(Method::DELETE, path),
    };
    rest.send(request).await.map(drop)
}

/// Pauses or resumes a `pool`, `namespace`, `workflow` or `trigger`.
pub async fn pause(rest: &Rest, kind: &str, change: Pause) -> Result<(), Failed> {
    let (name, body, state) = match change {
        Pause::Pause { name, reason } => (name, Some(json!({ "reason": reason })), "paused"),
        Pause::Resume { name } => (name, None, "resumed"),
    };
    match kind {
        "namespace" => set(&rest.in_namespace(&name)?, "/pause", body).await?,
        _ => set(rest, &format!("/{kind}s/{}/pause", segment(&name)?), body).await?,
    }
    println!("{kind} {name} is {state}");
    Ok(())
}

/// `nova list pauses`.
pub async fn pauses(rest: &Rest, format: Format) -> Result<(), Failed> {
    let (body, fields) = (rest.get("/pauses").await?, ["kind", "name", "since", "by", "reason"]);
    if !print::machine(&body, format)? {
        print::list(&fields, print::rows(&body["pauses"], &fields), format);
    }
    Ok(())
}

/// Prints the load of pools.
pub fn table(pools: &[Value], format: Format) {
    let row = |it: &Value| {
        let [name, workers, mut size, slots, busy, queued] =
            ["name", "workers", "size", "slots", "busy", "queued"].map(|field| text(it, field));
        if let Some(rule) = it["autoscale"].as_object() {
            size += &format!(" ({} to {})", rule["min"], rule["max"]);
        }
        let oldest = it["oldestMs"].as_u64().filter(|ms| *ms > 0).map(long).unwrap_or_default();
        vec![
            name,
            if it["pause"].is_null() { "open" } else { "paused" }.into(),
            workers,
            size,
            slots,
            busy,
            queued,
            oldest,
        ]
    };
    let headings = ["pool", "state", "workers", "wanted", "slots", "busy", "queued", "oldest"];
    print::list(&headings, pools.iter().map(row).collect(), format);
}

async fn list(rest: &Rest, only: Option<&str>, format: Format) -> Result<(), Failed> {
    let mut pools =
        rest.with_list(rest.get("/pools").await?, "pools")?["pools"].as_array().cloned().unwrap_or_default();
    pools.retain(|it| only.is_none_or(|name| it["name"] == name));
    if print::machine(&json!({ "pools": pools }), format)? {
        return Ok(());
    }
    table(&pools, format);
    let mut shares = Vec::new();
    for pool in &pools {
        for (namespace, share) in pool["shares"].as_object().into_iter().flatten() {
            let limits = share["limits"].as_object().into_iter().flatten();
            let limits =
                limits.map(|(of, most)| if of == "*" { format!("{most} in all") } else { format!("{most} for {of}") });
            let weight = share["weight"].as_u64().unwrap_or(1).to_string();
            shares.push(vec![
                text(pool, "name"),
                namespace.clone(),
                text(share, "busy"),
                weight,
                limits.collect::<Vec<_>>().join(", "),
            ]);
        }
    }
    if !shares.is_empty() {
        print!("\n");
        print::table(&["pool", "namespace", "busy", "weight", "limits"], shares);
    }
    Ok(())
}
