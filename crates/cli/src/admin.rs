//! `nova admin`: administration of a cluster.

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::PathBuf;
use std::time::Duration;

use nova_access::Grant;
use nova_bus::Layout;
use nova_bus_kafka::BusSettings;
use nova_client::{Coordinators, Repeat};
use nova_wire::v1;
use serde_json::json;

use crate::args::{self, Admin, Format, Member};
use crate::ask::confirm;
use crate::error::{Failed, chain};
use crate::{certs, doctor, members, print, repair};

const PATIENCE: Duration = Duration::from_secs(10);
/// Longest wait for a snapshot or a change of the feature level. Writing the snapshot of a large state takes long.
const MEMBERSHIP: Duration = Duration::from_secs(120);

pub fn failed(error: nova_client::ClientError) -> Failed {
    match error {
        nova_client::ClientError::Refused(status) => Failed::Refused(status.message().to_owned()),
        other => Failed::Unreachable(chain(&other)),
    }
}

pub fn client(at: &args::Coordinators) -> Coordinators {
    members::client(at.addresses.clone())
}

fn print_members(members: &[v1::Member], format: Format) -> Result<(), Failed> {
    let all: Vec<_> = members.iter().map(|it| json!({ "id": it.id, "address": it.address })).collect();
    let all = json!(all);
    if !print::machine(&all, format)? {
        print::table(&["id", "address"], print::rows(&all, &["id", "address"]));
    }
    Ok(())
}

pub async fn run(admin: Admin, format: Format) -> Result<(), Failed> {
    match admin {
        Admin::Topics { config, bootstrap, shards, events, inboxes, replicas, prefix, properties } => {
            let mut settings = match config {
                Some(path) => doctor::bus_of(&path)?,
                None => {
                    BusSettings { bootstrap: bootstrap.unwrap_or_default(), prefix, replicas, ..BusSettings::default() }
                }
            };
            if let Some(table) = properties {
                // The message of the parser would show the password.
                let wrong =
                    |_| Failed::Usage("--properties must be a table such as { \"sasl.username\" = \"nova\" }".into());
                settings.properties =
                    toml::from_str::<BusSettings>(&format!("properties = {table}")).map_err(wrong)?.properties;
            }
            let problems = settings.problems();
            if !problems.is_empty() {
                return Err(Failed::Usage(problems.join("\n")));
            }
            let bus = settings.connect().map_err(|error| Failed::unreachable(&error))?;
            let topics = Layout { shards, events, inboxes, apis: 16 }.topics();
            bus.ensure_topics(&topics).await.map_err(|error| match error {
                nova_bus::BusError::WrongSettings { .. } => Failed::Refused(error.to_string()),
                other => Failed::unreachable(&other),
            })?;
            for topic in topics {
                println!("{:<24} {:>4} partitions", topic.topic.to_string(), topic.partitions);
            }
            Ok(())
        }
        Admin::Members(at) => describe(&at, format).await,
        Admin::AddMember { at, id, address } => {
            print_members(&repair::join::add(&at, &Member { id, address }).await?, format)
        }
        Admin::RemoveMember { at, id, yes } => {
            let (all, leader) = repair::join::group(&at).await?;
            repair::join::majority_stays(&all, &leader, id)?;
            confirm(&format!("Remove member {id}? Its number can never be used again."), yes)?;
            if !leader.members.iter().any(|it| it.id == id) {
                return Err(Failed::Refused(format!("there is no member {id}")));
            }
            print_members(&repair::join::take_out(&at, id).await?, format)
        }
        Admin::Replace { at, member, with, force, yes } => repair::replace(&at, member, &with, force, yes).await,
        Admin::Backup { at, to, encryption_keys } => repair::backup(&client(&at), to, encryption_keys, format).await,
        Admin::Verify { from } => repair::verify(from, format).await,
        Admin::Restore { from, cluster, data, members, log, encryption_keys } => {
            repair::restore(from, cluster, data, members, log, encryption_keys, format).await
        }
        Admin::Recover { data, member, cluster, i_accept_data_loss } => {
            repair::recover(data, member, cluster, i_accept_data_loss, format).await
        }
        Admin::Wait(at) => members::wait_for_upgrade(&at.addresses).await.map_err(Failed::Usage),
        Admin::Shards(at) => shards(&at, format).await,
        Admin::Snapshot(at) => {
            let asking = client(&at);
            let asking = asking.call_slow(MEMBERSHIP, Repeat::Harmless, |mut leader| async move {
                leader.take_snapshot(v1::TakeSnapshotRequest {}).await
            });
            println!("snapshot at log entry {}", asking.await.map_err(failed)?.applied);
            Ok(())
        }
        Admin::RaiseLevel { at, to, yes } => {
            confirm("Raise the feature level? This cannot be undone, and older builds can then no longer start.", yes)?;
            let asking = client(&at);
            let asking = asking.call_slow(MEMBERSHIP, Repeat::Harmless, |mut leader| async move {
                leader.raise_level(v1::RaiseLevelRequest { to }).await
            });
            println!("feature level {} is in force", asking.await.map_err(failed)?.level);
            Ok(())
        }
        Admin::Namespace { at, name, max_open_executions, max_keys } => {
            let namespace = v1::Namespace { name: name.clone(), max_open_executions, max_keys };
            let asking = client(&at);
            let asking = asking.call(PATIENCE, Repeat::Harmless, |mut leader| {
                let namespace = namespace.clone();
                async move { leader.put_namespace(namespace).await }
            });
            match asking.await.map_err(failed)?.result {
                Some(v1::put_response::Result::Refused(refusal)) => Err(Failed::Refused(refusal.what)),
                _ => {
                    println!("namespace {name} stored");
                    Ok(())
                }
            }
        }
        Admin::CreateKey { at, name, grants } => create_key(&at, name, grants).await,
        Admin::VerifyAudit { files } => verify_audit(&files),
        Admin::NewEncryptionKey => {
            let id = jiff::Timestamp::now().strftime("%Y-%m-%d-%H%M%S").to_string();
            println!("{}", nova_keyring::new_line(&id, rand::random()));
            Ok(())
        }
        Admin::Certs(certs) => certs::run(&certs),
        Admin::RebuildHistory { config, yes } => crate::history::rebuild(&config, yes).await,
        Admin::MoveHistory { config } => crate::history::move_to_postgres(&config).await,
    }
}

fn verify_audit(files: &[PathBuf]) -> Result<(), Failed> {
    let mut lines: Box<dyn Read> = Box::new(std::io::empty());
    for path in files {
        let file = File::open(path).map_err(|error| Failed::Usage(format!("{}: {error}", path.display())))?;
        lines = Box::new(lines.chain(file));
    }
    let found = nova_api::audit::chain::verify(BufReader::new(lines))
        .map_err(|(line, why)| Failed::Refused(format!("line {line} does not belong to the log: {why}")))?;
    println!(
        "{} lines, from number {}, are unchanged; the hash of the last one is {}",
        found.lines, found.first, found.last
    );
    Ok(())
}

async fn create_key(at: &args::Coordinators, name: String, grants: Vec<Grant>) -> Result<(), Failed> {
    let (token, key) = nova_api::new_key(name, grants, "operator".into(), None).map_err(Failed::Usage)?;
    let put = v1::PutSetting { setting: Some(key), only_new: true, replaces: None };
    let asking = client(at);
    let asking = asking.call(PATIENCE, Repeat::Never, |mut leader| {
        let put = put.clone();
        async move { leader.put_setting(put).await }
    });
    if let Some(v1::put_response::Result::Refused(refusal)) = asking.await.map_err(failed)?.result {
        return Err(Failed::Refused(refusal.what));
    }
    println!("{}", token.reveal());
    eprintln!("this is the only time that the key is shown; `nova login` stores it");
    Ok(())
}

async fn describe(at: &args::Coordinators, format: Format) -> Result<(), Failed> {
    let all = members::ask_all(&at.addresses).await;
    let reached = all.iter().any(|it| it.answer.is_ok());
    let row = |it: &members::Asked| match &it.answer {
        Ok(answer) => json!({
            "id": answer.member, "address": it.address, "leader": answer.leader, "term": answer.term,
            "committed": answer.committed, "applied": answer.applied, "last": answer.last, "version": answer.version,
            "votes": answer.voters.contains(&answer.member), "level": answer.level, "knowsLevel": answer.highest_level,
            "stateHash": format!("{:016x}", answer.state_hash), "error": "",
        }),
        Err(why) => json!({ "id": it.member, "address": it.address, "error": why }),
    };
    let all = json!(all.iter().map(row).collect::<Vec<_>>());
    if !print::machine(&all, format)? {
        let (columns, headings): (&[&str], &[&str]) = if format == Format::Wide {
            (
                &["id", "address", "leader", "term", "last", "committed", "applied", "votes", "level", "stateHash"],
                &["id", "address", "leader", "term", "last", "committed", "applied", "votes", "level", "state hash"],
            )
        } else {
            let columns = &["id", "address", "leader", "term", "committed", "applied", "votes", "level"];
            (columns, columns)
        };
        print::list(headings, print::rows(&all, columns), format);
        for it in all.as_array().into_iter().flatten().filter(|it| it["error"] != "") {
            eprintln!("{}: {}", print::text(it, "address"), print::text(it, "error"));
        }
    }
    if reached {
        Ok(())
    } else {
        Err(Failed::Unreachable("no coordinator answers; set --coordinator or NOVA_COORDINATORS".into()))
    }
}

async fn shards(at: &args::Coordinators, format: Format) -> Result<(), Failed> {
    let asking = client(at);
    let asking = asking
        .call(PATIENCE, Repeat::Read, |mut leader| async move { leader.get_shards(v1::GetShardsRequest {}).await });
    let row = |view: v1::ShardView| {
        let position = view.position.unwrap_or_default();
        json!({
            "shard": view.shard, "epoch": position.epoch,
            "owner": position.owner.map(|owner| format!("{owner:016x}")),
            "nextOffset": position.next_offset, "open": view.open_executions, "outboxBytes": view.outbox_bytes,
            "outboxWaiting": position.outbox_last - position.outbox_acked, "lag": view.read_lag,
        })
    };
    let all = json!(asking.await.map_err(failed)?.shards.into_iter().map(row).collect::<Vec<_>>());
    if !print::machine(&all, format)? {
        let columns = ["shard", "epoch", "owner", "nextOffset", "open", "lag", "outboxWaiting", "outboxBytes"];
        let headings = ["shard", "epoch", "owner", "next offset", "open", "lag", "unsent", "unsent bytes"];
        print::list(&headings, print::rows(&all, &columns), format);
    }
    Ok(())
}
