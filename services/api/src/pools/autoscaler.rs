//! Changes the sizes of pools by their rules, and reports them to the webhook.
//!
//! Every API server does this. A decision only replaces the record from which it was made.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use nova_client::pools::load;
use nova_client::records::{Key, RecordError};
use nova_scaling::{Pool, Scaler};
use serde_json::json;

use crate::access::keys::now_ms;
use crate::state::{App, Shared};
use crate::view::moment;

const INTERVAL: Duration = Duration::from_secs(1);
/// Time limit of a request to the webhook, and delay after a failed one.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(app: App) {
    tokio::join!(app.pools.sizes.follow(), scale(&app), notify(&app));
}

async fn until_any(app: &Shared, is_wanted: impl Fn(&Pool) -> bool) {
    let sizes = &app.pools.sizes;
    let _ = sizes.changes().wait_for(|()| sizes.all().iter().any(|(_, pool)| is_wanted(pool))).await;
}

async fn scale(app: &Shared) {
    let mut scalers = BTreeMap::new();
    loop {
        until_any(app, |pool| pool.autoscale.is_some()).await;
        if let Err(error) = decide(app, &mut scalers).await {
            tracing::debug!(%error, "pools cannot be scaled now");
            // The time without measurements must not count as idle time.
            scalers.clear();
        }
        tokio::time::sleep(INTERVAL).await;
        scalers.retain(|key, _| app.pools.sizes.get(key).is_some_and(|pool| pool.autoscale.is_some()));
    }
}

async fn decide(app: &Shared, scalers: &mut BTreeMap<Key, Scaler>) -> Result<(), RecordError> {
    let workers = app.coordinators.workers().await?;
    for (key, old) in app.pools.sizes.all() {
        let (load, now, mut new) = (load(&workers, &key.1), now_ms(), Pool::clone(&old));
        let size = scalers.entry(key.clone()).or_default().decide(&old, load, now);
        new.resize(size, now);
        if size != old.size && app.pools.sizes.swap(&key, Some(&old), Some(new)).await? {
            tracing::info!(pool = key.1, from = old.size, to = size, ?load, "the size of a pool has changed");
        }
    }
    Ok(())
}

async fn notify(app: &Shared) {
    if app.config.scaling.webhook.is_empty() {
        return;
    }
    let is_new = |pool: &Pool| pool.notified_ms != pool.changed_ms;
    loop {
        until_any(app, is_new).await;
        let mut delay = INTERVAL;
        for (key, _) in app.pools.sizes.all() {
            let Some(pool) = app.pools.sizes.get(&key).filter(|pool| is_new(pool)) else { continue };
            if let Err(error) = send(app, &key, &pool).await {
                tracing::warn!(
                    pool = key.1,
                    error = &*error as &dyn Error,
                    "scaling.webhook has failed, and is called again"
                );
                delay = WEBHOOK_TIMEOUT;
            }
        }
        tokio::time::sleep(delay).await;
    }
}

async fn send(app: &Shared, key: &Key, pool: &Pool) -> Result<(), Box<dyn Error + Send + Sync>> {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let body = json!({ "cluster": app.config.cluster, "pool": key.1, "size": pool.size, "changedAt": moment(pool.changed_ms) });
    let client =
        reqwest::Client::builder().timeout(WEBHOOK_TIMEOUT).redirect(reqwest::redirect::Policy::none()).build()?;
    let sent = client.post(&app.config.scaling.webhook).json(&body).send().await;
    let status = sent.map_err(reqwest::Error::without_url)?.status();
    if !status.is_success() {
        return Err(format!("the answer is {status}").into());
    }
    app.pools.sizes.swap(key, Some(pool), Some(Pool { notified_ms: pool.changed_ms, ..pool.clone() })).await?;
    Ok(())
}
