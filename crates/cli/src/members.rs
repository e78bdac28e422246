//! Requests the status of members of the coordinator.

use std::error::Error;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use nova_client::Coordinators;
use nova_host::Dialer;
use nova_service_kit::TlsSettings;
use nova_wire::v1;

use crate::error::{chain, root};

const PATIENCE: Duration = Duration::from_secs(10);

/// A member and its answer.
pub struct Asked {
    /// Address of the member.
    pub address: String,
    /// Number of the member, if it or another member reported it.
    pub member: Option<u64>,
    /// Its status, or why it did not answer.
    pub answer: Result<v1::DescribeResponse, String>,
}

/// Opens connections to coordinators. If `NOVA_CERTS` names a folder, they are encrypted with its certificates.
fn dialer() -> Result<Dialer, String> {
    static DIALER: OnceLock<Result<Dialer, String>> = OnceLock::new();
    let open = || {
        let Some(dir) = std::env::var_os("NOVA_CERTS").filter(|dir| !dir.is_empty()).map(PathBuf::from) else {
            return Ok(Dialer::Tcp);
        };
        let (certificate, key, ca) = (dir.join("operator.pem"), dir.join("operator-key.pem"), dir.join("ca.pem"));
        let settings = TlsSettings { certificate, key, ca, ..TlsSettings::default() };
        settings.open().map(|tls| tls.dialer()).map_err(|error| format!("NOVA_CERTS: {}", chain(&error)))
    };
    DIALER.get_or_init(open).clone()
}

/// A client of the coordinators.
pub fn client(addresses: Vec<String>) -> Coordinators {
    let dialer = dialer().unwrap_or_else(|why| {
        eprintln!("error: {why}");
        std::process::exit(2);
    });
    Coordinators::dialing(addresses, dialer)
}

/// A client of one member.
pub fn member(address: &str) -> Result<nova_client::Member, String> {
    Coordinators::member_by(address, &dialer()?).map_err(|error| chain(&error))
}

/// Requests the status of one member, without the hash of its state.
pub async fn ask(address: &str) -> Result<v1::DescribeResponse, String> {
    describe(address, true).await
}

async fn describe(address: &str, without_hash: bool) -> Result<v1::DescribeResponse, String> {
    let mut member = member(address)?;
    let answer = tokio::time::timeout(PATIENCE, member.describe(v1::DescribeRequest { without_hash })).await;
    let answer = answer.map_err(|_| "no answer in time".to_owned())?;
    answer.map(tonic::Response::into_inner).map_err(|status| match status.source() {
        Some(cause) => format!("{} ({})", status.message(), root(cause)),
        None => status.message().to_owned(),
    })
}

/// Requests the status of these members and of all members that they name.
pub async fn ask_all(addresses: &[String]) -> Vec<Asked> {
    let mut all: Vec<Asked> = Vec::new();
    let mut next: Vec<(Option<u64>, String)> = addresses.iter().map(|address| (None, address.clone())).collect();
    while !next.is_empty() {
        let asking = next.iter().map(|(_, address)| describe(address, false));
        let answers = futures::future::join_all(asking).await;
        for ((member, address), answer) in std::mem::take(&mut next).into_iter().zip(answers) {
            let member = answer.as_ref().ok().map(|answer| answer.member).or(member);
            all.push(Asked { address, member, answer });
        }
        let named = all.iter().filter_map(|it| it.answer.as_ref().ok()).flat_map(|answer| &answer.members);
        for member in named {
            let known = all.iter().any(|it| it.address == member.address);
            if !known && next.iter().all(|(_, address)| *address != member.address) {
                next.push((Some(member.id), member.address.clone()));
            }
        }
    }
    // The same member may have been reached at two addresses.
    let mut seen = std::collections::BTreeSet::new();
    all.retain(|it| it.answer.as_ref().map_or(true, |answer| seen.insert((answer.cluster.clone(), answer.member))));
    all
}

/// Why a service with this version and highest feature level must not start yet.
fn obstacle(answers: &[Result<v1::DescribeResponse, String>], version: &str, level: u32) -> Option<String> {
    let numbers = |version: &str| version.split(['.', '-']).map_while(|it| it.parse().ok()).collect::<Vec<u64>>();
    let members = || answers.iter().flatten();
    if let Some(old) = members().find(|it| numbers(&it.version) < numbers(version) || it.highest_level < level) {
        return Some(format!(
            "member {} runs {}, which knows feature level {}",
            old.member, old.version, old.highest_level
        ));
    }
    let cause = answers.iter().find_map(|it| it.as_ref().err()).map(|why| format!(": {why}")).unwrap_or_default();
    members().all(|it| it.leader.is_none()).then(|| format!("no leader is known{cause}"))
}

/// `nova admin wait`.
pub async fn wait_for_upgrade(addresses: &[String]) -> Result<(), String> {
    dialer()?;
    let mut last = String::new();
    loop {
        let answers = futures::future::join_all(addresses.iter().map(|address| ask(address))).await;
        let Some(why) = obstacle(&answers, env!("CARGO_PKG_VERSION"), nova_coordinator::highest_level()) else {
            return Ok(());
        };
        if why != last {
            eprintln!("waiting: {why}");
        }
        last = why;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_wait_for_a_leader_and_for_older_members_but_not_for_newer_or_missing_ones() {
        let member = |version: &str, leader| {
            Ok(v1::DescribeResponse { version: version.into(), highest_level: 5, leader, ..Default::default() })
        };
        let answers = [member("0.9.0", Some(1)), member("0.10.0", None), Err("refused".into())];
        assert_eq!(obstacle(&answers, "0.9.0", 5), None);
        assert!(obstacle(&answers, "0.10.0", 5).unwrap().contains("runs 0.9.0"));
        assert!(obstacle(&answers, "0.9.0", 6).unwrap().contains("level 5"));
        assert_eq!(obstacle(&answers[1..], "0.9.0", 5).unwrap(), "no leader is known: refused");
    }
}
