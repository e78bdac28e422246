//! Feature levels (decision 0031): the highest one that this build knows, the current one, and the file that prevents
//! older builds from starting.
//!
//! A level is the version of the log entries that may be written. An entry of the log raises it once the builds of all
//! members know the new level. It is never lowered. A build that does not know the current level cannot read the log.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use nova_host::Dialer;
use nova_replication::MemberInfo;

use crate::machine::View;
use crate::service::Service;
use crate::{RunError, joining};

/// The highest level that this build knows.
const KNOWN: u32 = nova_program::HIGHEST_LEVEL;
/// The level of a new group until it is raised.
pub(crate) const FIRST: u32 = 1;
/// The first level with the entries `Recover` and `RaiseLevel`.
pub(crate) const RECOVER: u32 = 2;

/// Interval between attempts to raise the level of a new group.
const RAISE_EVERY: Duration = Duration::from_millis(100);
/// Time in which it is tried.
const RAISE_WITHIN: Duration = Duration::from_secs(60);

/// Time for which a workflow that needs a higher level waits for it.
const REACHED_WITHIN: Duration = Duration::from_secs(3);

/// Name of the file with the highest level that was in force for this directory.
const FILE: &str = "level";

/// The highest level that this build knows. In a debug build, `NOVA_PRETEND_LEVEL` can simulate a later build, so that
/// upgrades can be tested before there is a newer level.
pub fn highest() -> u32 {
    static HIGHEST: OnceLock<u32> = OnceLock::new();
    *HIGHEST.get_or_init(|| {
        let pretended = if cfg!(debug_assertions) { std::env::var("NOVA_PRETEND_LEVEL").ok() } else { None };
        pretended.and_then(|level| level.parse().ok()).unwrap_or(KNOWN)
    })
}

/// Returns an error if a level was in force for the directory that this build does not know. Changes nothing.
pub(crate) fn check(dir: &Path) -> Result<(), RunError> {
    let path = dir.join(FILE);
    let text = match std::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(RunError::Level { path, source }),
    };
    let bad = || RunError::Level { path: path.clone(), source: io::ErrorKind::InvalidData.into() };
    let found: u32 = text.trim().parse().map_err(|_| bad())?;
    let known = highest();
    if found > known { Err(RunError::NewerLevel { path, found, known }) } else { Ok(()) }
}

/// Writes each new level to the file.
pub(crate) async fn keep(dir: PathBuf, view: Arc<View>) {
    let mut changes = view.changes();
    let mut kept = FIRST;
    loop {
        changes.borrow_and_update();
        let level = view.read().level;
        if level > kept {
            let path = dir.join(FILE);
            let writing = move || nova_journal::write_file(&path, format!("{level}\n").as_bytes());
            match nova_host::blocking::run(writing).await {
                Ok(Ok(())) => {
                    tracing::info!(
                        level,
                        "the feature level was raised; older builds can no longer start with this directory"
                    );
                    kept = level;
                }
                // Without the file, an older build fails later, when it reads the log.
                Ok(Err(error)) => tracing::error!(%error, level, "cannot write the file with the feature level"),
                Err(error) => tracing::error!(%error, level, "cannot write the file with the feature level"),
            }
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// The highest level that the build of a member knows.
async fn known_by(address: &str, dialer: &Dialer) -> Result<u32, String> {
    joining::ask(address, dialer).await.map(|it| it.highest_level.max(FIRST))
}

/// Raises the level of a group once, if the group is new or has a single member. Only the leader does it, and only in the
/// first minute: later, an operator decides.
pub(crate) async fn raise(own: &Service) {
    let deadline = tokio::time::Instant::now() + RAISE_WITHIN;
    while tokio::time::Instant::now() < deadline {
        let (leads, alone) = {
            let status = own.group.status();
            let status = status.borrow();
            (status.leads(), status.members.len() <= 1)
        };
        if leads {
            match own.raise_level_to(None).await {
                Ok(_) => return,
                Err(error) => tracing::debug!(%error, "the feature level is not raised yet"),
            }
        } else if !alone && own.view.read().level > FIRST {
            return;
        }
        tokio::time::sleep(RAISE_EVERY).await;
    }
}

/// Returns an error if the level is too low for a workflow that requires these features. Older members could not run it.
pub(crate) async fn has_features(features: &[String], view: &View) -> Result<(), String> {
    let mut needed = FIRST;
    for feature in features {
        let level = nova_program::level_of(feature);
        needed = needed.max(level.ok_or_else(|| format!("this build does not know the feature '{feature}'"))?);
    }
    reached(needed, view).await.map_err(|level| {
        format!("the workflow needs feature level {needed}, and the cluster has {level}: run `nova admin raise-level`")
    })
}

/// Returns an error with the current level if it stays below the needed one.
pub(crate) async fn reached(needed: u32, view: &View) -> Result<(), u32> {
    let mut changes = view.changes();
    // A new group raises its level right after it was founded.
    let raised = async {
        while view.read().level < needed && changes.changed().await.is_ok() {
            changes.borrow_and_update();
        }
    };
    if view.read().level >= needed || tokio::time::timeout(REACHED_WITHIN, raised).await.is_ok() {
        return Ok(());
    }
    Err(view.read().level)
}

/// Returns the level that all members know: the wanted one, or the highest one. Otherwise, the error names the members
/// that do not know it or do not answer.
pub(crate) async fn agreed(members: &[MemberInfo], wanted: Option<u32>, dialer: &Dialer) -> Result<u32, String> {
    let asking = members.iter().map(|it| async move { (it.id, known_by(&it.address, dialer).await) });
    let (mut lowest, mut unheard, mut older) = (u32::MAX, Vec::new(), Vec::new());
    for (member, known) in futures::future::join_all(asking).await {
        match known {
            Err(why) => unheard.push(format!("member {member} does not report its feature level: {why}")),
            Ok(known) => {
                lowest = lowest.min(known);
                if wanted.is_some_and(|wanted| known < wanted) {
                    older.push(format!(
                        "member {member} knows feature level {known} and no higher one: upgrade it first"
                    ));
                }
            }
        }
    }
    unheard.extend(older);
    if unheard.is_empty() { Ok(wanted.unwrap_or(lowest)) } else { Err(unheard.join("; ")) }
}
