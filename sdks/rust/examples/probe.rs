//! The program that sdks/tests runs.

use std::time::Duration;

use futures::TryStreamExt;
use novaflow::{Client, Error, Task, TaskError, Worker};
use serde_json::{Value, json};

async fn probe(mut argument: Value, task: Task) -> Result<Value, TaskError> {
    let value = argument["value"].take();
    match argument["do"].as_str() {
        Some("fail") => Err(TaskError { detail: value, ..TaskError::new("card.declined", "no funds") }),
        Some("crash") => panic!("broken"),
        Some("huge") => Ok("x".repeat(100_000_000).into()),
        Some("hang") => {
            if let Some(saved) = task.restore::<String>().await? {
                return Ok(json!([saved, task.attempt]));
            }
            task.checkpoint("halfway").await?;
            task.heartbeat("alive");
            task.log("hanging");
            task.stop.cancelled().await;
            println!("cancelled {}", task.execution);
            Ok(value)
        }
        _ => Ok(value),
    }
}

async fn use_client(client: Client) -> Result<Value, Error> {
    let first = client.submit("waits", json!({ "n": 1 }), None).await?;
    let second = client.submit("waits", json!({ "n": 2 }), None).await?;
    let (mut watching, mut events) = (client.watch(&first), Vec::new());
    while let Some(event) = watching.try_next().await? {
        events.push(event["type"].clone());
        if event["type"] == "accepted" {
            client.signal(&first, "go", "привіт").await?;
        }
    }
    client.cancel(&second).await?;
    let Err(Error::Ended { state, .. }) = client.wait::<Value>(&second).await else { panic!("not cancelled") };
    let many = client.submit_many("counts", (-1..1100).map(|n| json!({ "n": n }))).await;
    let (output, last): (String, u32) = (client.wait(&first).await?, client.wait(&many[1100].clone()?).await?);
    Ok(json!([
        events,
        output,
        client.get(&first).await?["workflow"],
        state,
        many[0].as_ref().err().map(Error::code),
        last
    ]))
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<(), Error> {
    if std::env::args().any(|it| it == "worker") {
        let worker = Worker::new("rust").slots(256).task("probe", probe).task("beating", probe);
        return worker.heartbeat("beating", Duration::from_secs(2)).run().await;
    }
    println!("{}", tokio::spawn(use_client(Client::from_env()?)).await.expect("no panic")?);
    Ok(())
}
