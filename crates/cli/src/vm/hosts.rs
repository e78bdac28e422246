//! `nova vm hosts`, `drain` and `remove-host`.

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::{Value, json};

use super::LOOK;
use crate::args::{DrainHost, Format};
use crate::error::Failed;
use crate::print::{self, text};
use crate::rest::{Rest, segment};

pub async fn list(rest: &Rest, format: Format) -> Result<(), Failed> {
    let body = rest.with_list(rest.get("/machine-hosts").await?, "hosts")?;
    let row = |host: &Value| {
        let [name, state, count, zone, platform] =
            ["name", "state", "machines", "zone", "platform"].map(|it| text(host, it));
        let share = |of| format!("{}/{}", text(&host["used"], of), text(&host["capacity"], of));
        vec![name, state, count, share("memory"), share("cpus"), share("disk"), zone, platform]
    };
    if !print::machine(&body, format)? {
        let headings = ["name", "state", "machines", "memory", "cpus", "disk", "zone", "platform"];
        print::list(&headings, body["hosts"].as_array().into_iter().flatten().map(row).collect(), format);
    }
    Ok(())
}

pub async fn remove(rest: &Rest, host: &str) -> Result<(), Failed> {
    rest.send(rest.request(Method::DELETE, &format!("/machine-hosts/{}", segment(host)?))).await?;
    println!("{host} is removed");
    Ok(())
}

/// The names of all machines in a plan, and a sentence for each that cannot move.
fn read(plan: &Value) -> (BTreeSet<String>, Vec<String>) {
    let machines = plan["machines"].as_array().into_iter().flatten();
    let name = |it: &Value| format!("{}/{}", text(it, "namespace"), text(it, "name"));
    let stays = |it: &Value| Some(format!("{} cannot move: {}", name(it), it["stays"].as_str()?));
    (machines.clone().map(name).collect(), machines.filter_map(stays).collect())
}

pub async fn drain(rest: &Rest, drain: &DrainHost, format: Format) -> Result<(), Failed> {
    let DrainHost { host, dry_run, is_off, undo } = drain;
    let path = format!("/machine-hosts/{}", segment(host)?);
    let plan = async || rest.with_list(rest.get(&format!("{path}/drain")).await?, "machines");
    let first = plan().await?;
    if *dry_run {
        if !print::machine(&first, format)? {
            let fields = ["namespace", "name", "to", "stays"];
            print::table(&fields, print::rows(&first["machines"], &fields));
        }
        return Ok(());
    }
    let ((mut here, staying), mut left) = (read(&first), 0);
    staying.iter().filter(|_| !undo && !is_off).for_each(|why| println!("{why}"));
    rest.send(rest.request(Method::POST, &path).json(&json!({ "open": undo, "isOff": is_off }))).await?;
    if *undo {
        println!("{host} takes machines again");
        return Ok(());
    }
    loop {
        let plan = plan().await?;
        let (now, staying) = read(&plan);
        for name in here.difference(&now) {
            left += 1;
            println!("{name} has left");
        }
        here = now;
        if plan["open"] == true {
            return Err(Failed::Refused(format!("the drain of {host} was called off")));
        } else if here.is_empty() {
            println!("{host} is empty; machines that have left: {left}");
            return Ok(());
        } else if here.len() == staying.len() {
            let undo = rest.command(&format!("vm drain {host} --undo"));
            let all = staying.join("\n  ");
            return Err(Failed::Refused(format!("{host} is not empty, and stays drained until `{undo}`:\n  {all}")));
        }
        tokio::time::sleep(LOOK * 3).await;
    }
}
