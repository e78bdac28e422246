//! `nova admin rebuild-history` and `move-history`.

use std::path::Path;

use indicatif::ProgressBar;
use nova_api::Config;
use nova_history::{History, HistoryError};
use nova_wire::ClusterId;

use crate::ask::confirm;
use crate::error::{Failed, chain};

fn load(file: &Path) -> Result<(ClusterId, Config), Failed> {
    let config = nova_service_kit::config::load(Some(file), "NOVA_API_", std::env::vars(), &[], Config::problems);
    config.map(|it| (ClusterId::of_name(&it.cluster), it)).map_err(|error| Failed::Usage(chain(&error)))
}

impl From<HistoryError> for Failed {
    fn from(error: HistoryError) -> Self {
        if matches!(error, HistoryError::NotEmpty) {
            Self::Refused(error.to_string())
        } else {
            Self::unreachable(&error)
        }
    }
}

pub async fn rebuild(config: &Path, yes: bool) -> Result<(), Failed> {
    let (cluster, Config { history, history_url, .. }) = load(config)?;
    let name = if history_url.is_empty() { history.display().to_string() } else { "database".into() };
    confirm(&format!("Delete the history {name} and read all events again?"), yes)?;
    let history =
        if history_url.is_empty() { History::open(&history, cluster).await? } else { History::at(&history_url)? };
    history.prepare(cluster).await?;
    history.clear().await?;
    println!("{name} is empty; the api fills it at its next start");
    Ok(())
}

pub async fn move_to_postgres(config: &Path) -> Result<(), Failed> {
    let (cluster, Config { history, history_url, .. }) = load(config)?;
    if history_url.is_empty() {
        return Err(Failed::Usage("set history_url in the config, or NOVA_API_HISTORY_URL".into()));
    } else if !history.is_file() {
        return Err(Failed::Usage(format!("there is no history at {}", history.display())));
    }
    let (from, to, progress) =
        (History::open(&history, cluster).await?, History::at(&history_url)?, ProgressBar::new_spinner());
    to.prepare(cluster).await?;
    from.copy_to(&to, &|table, rows| progress.set_message(format!("{table}: {rows} rows"))).await?;
    progress.finish_and_clear();
    println!("{} is copied; restart the apis with history_url, and then delete it", history.display());
    Ok(())
}
