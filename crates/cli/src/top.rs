//! `nova top`.

use std::cmp::Reverse;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::args::Format;
use crate::error::Failed;
use crate::moments::long;
use crate::print::{self, text};
use crate::rest::Rest;
use crate::{pools, terminal};

const INTERVAL: Duration = Duration::from_secs(2);
/// The period of the table of workflows.
const RECENT: Duration = Duration::from_secs(15 * 60);
const RATES: [&str; 4] = ["started", "completed", "failed", "attempts"];

fn number(row: &Value, field: &str) -> u64 {
    row[field].as_u64().unwrap_or(0)
}

fn mean_ms(row: &Value) -> Option<u64> {
    number(row, "wallMs").checked_div(["completed", "failed", "cancelled"].iter().map(|it| number(row, it)).sum())
}

/// Observes the cluster for one interval.
async fn measure(rest: &Rest) -> Result<Value, Failed> {
    let path = format!("/usage?from={}", Timestamp::now() - RECENT);
    let usage = async || Ok::<_, Failed>(rest.get(&path).await?["usage"].as_array().cloned().unwrap_or_default());
    let (before, begun) = (usage().await?, Instant::now());
    tokio::time::sleep(INTERVAL).await;
    let mut workflows = usage().await?;
    let sum = |rows: &[Value], field| rows.iter().map(|row| number(row, field)).sum::<u64>();
    let rate =
        |field| sum(&workflows, field).saturating_sub(sum(&before, field)) as f64 / begun.elapsed().as_secs_f64();
    let rates: Value = RATES.into_iter().map(|field| (field, rate(field))).collect();
    workflows.sort_by_key(|row| Reverse(mean_ms(row)));
    let pools = match rest.get("/pools").await {
        Err(failed) if failed.is("auth.forbidden") => Value::Null,
        pools => pools?["pools"].take(),
    };
    Ok(json!({ "perSecond": rates, "pools": pools, "workflows": workflows }))
}

fn show(rest: &Rest, state: &Value, format: Format) {
    let rates = RATES.map(|field| format!("{:.1} {field}", state["perSecond"][field].as_f64().unwrap_or(0.0)));
    println!("namespace {}, per second: {}\n", rest.namespace(), rates.join(", "));
    if let Some(all) = state["pools"].as_array() {
        pools::table(all, format);
    }
    println!("\nslowest workflows of the last 15 minutes");
    let row = |it: &Value| {
        [[text(it, "workflow"), mean_ms(it).map(long).unwrap_or_default()].as_slice(), &RATES.map(|of| text(it, of))]
            .concat()
    };
    let rows = state["workflows"].as_array().into_iter().flatten().take(10).map(row).collect();
    print::list(&[&["workflow", "mean"][..], &RATES].concat(), rows, format);
}

/// Shows the state until it is interrupted, or once if no person watches.
pub async fn run(rest: &Rest, format: Format) -> Result<(), Failed> {
    let first = measure(rest).await?;
    if print::machine(&first, format)? {
        return Ok(());
    } else if !std::io::stdout().is_terminal() {
        show(rest, &first, format);
        return Ok(());
    }
    let mut state = Ok(first);
    loop {
        terminal::out("\x1b[H\x1b[J");
        match state {
            Ok(state) => show(rest, &state, format),
            Err(failed) => {
                println!("{failed}\ntrying again");
                tokio::time::sleep(INTERVAL).await;
            }
        }
        state = measure(rest).await;
    }
}
