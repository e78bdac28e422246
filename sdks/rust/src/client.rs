//! Starts and follows executions.

use std::collections::BTreeMap;

use futures::{Stream, TryStreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json, to_value};
use tokio::io::AsyncBufReadExt;
use tokio_util::io::StreamReader;

use crate::http::{Backoff, Error, Http, PAUSE, address, open, read, retry, variable};

/// A client for one namespace. Its clones share their connections.
#[derive(Clone)]
pub struct Client(Http);

type Results = Vec<Result<String, Error>>;

fn segment(text: &str) -> String {
    text.bytes()
        .map(|it| if it.is_ascii_alphanumeric() || it == b'-' { char::from(it).into() } else { format!("%{it:02X}") })
        .collect()
}

fn path(id: &str, rest: &str) -> String {
    format!("/executions/{}{rest}", segment(id))
}

fn submission(workflow: &str, input: impl Serialize, key: Option<&str>) -> Result<String, Error> {
    let key = key.map_or_else(|| format!("{:x}", rand::random::<u128>()), Into::into);
    Ok(format!("{}\n", json!({ "workflow": workflow, "input": to_value(input)?, "idempotencyKey": key })))
}

fn started(mut answer: Value) -> Result<String, Error> {
    match answer["problem"]["status"].as_u64() {
        Some(status) => {
            Err(Error::Refused { status: status as u16, problem: answer["problem"].take(), retry_after: PAUSE })
        }
        None => Ok(serde_json::from_value(answer["id"].take())?),
    }
}

impl Client {
    /// A client of the API server at `url`.
    pub fn new(url: &str, token: Option<String>, namespace: &str) -> Result<Self, Error> {
        Http::new(url, &format!("/api/v1/namespaces/{}", segment(namespace)), token).map(Self)
    }

    /// A client with `NOVA_URL`, `NOVA_TOKEN` and `NOVA_NAMESPACE`.
    pub fn from_env() -> Result<Self, Error> {
        Self::new(&address(), variable("NOVA_TOKEN"), variable("NOVA_NAMESPACE").as_deref().unwrap_or("default"))
    }

    /// Starts an execution once for each key, and returns its id.
    pub async fn submit(&self, workflow: &str, input: impl Serialize, key: Option<&str>) -> Result<String, Error> {
        started(self.0.call("/executions", &submission(workflow, input, key)?).await?)
    }

    /// Returns an id or an error for each input. It slows down while the cluster is busy.
    pub async fn submit_many(&self, workflow: &str, inputs: impl IntoIterator<Item: Serialize>) -> Results {
        let (mut results, mut lines, mut size) = (Vec::new(), BTreeMap::new(), 0);
        for line in inputs.into_iter().map(|input| submission(workflow, input, None)) {
            let length = line.as_ref().map_or(0, String::len);
            if lines.len() == 1_000 || size + length > 1_000_000 {
                self.flush(std::mem::take(&mut lines), &mut results).await;
                size = 0;
            }
            size += length;
            results.push(line.map(|line| lines.insert(results.len(), line).unwrap_or_default()));
        }
        self.flush(lines, &mut results).await;
        results
    }

    async fn flush(&self, mut lines: BTreeMap<usize, String>, results: &mut Results) {
        let mut backoff = Backoff::new();
        while !lines.is_empty() {
            let body: String = lines.values().map(String::as_str).collect();
            let text: Result<_, Error> =
                async { Ok(open(self.0.request("/executions/batch", &body)).await?.text().await?) }.await;
            let mut answers = text.as_deref().map(str::lines);
            for index in lines.keys() {
                let answer = answers.as_mut().map(|it| it.next().unwrap_or_default()).map_err(|it| Error::clone(it));
                results[*index] = answer.and_then(|it| started(it.parse()?));
            }
            lines.retain(|index, _| results[*index].as_ref().is_err_and(Error::is_transient));
            let busy = lines.keys().find_map(|index| results[*index].clone().err());
            if let Some(error) = busy
                && backoff.after(error).await.is_err()
            {
                return;
            }
        }
    }

    /// The execution with the states of its nodes.
    pub async fn get(&self, id: &str) -> Result<Value, Error> {
        self.0.call(&path(id, ""), "").await
    }

    /// Returns its output, or [`Error::Ended`].
    pub async fn wait<T: DeserializeOwned>(&self, id: &str) -> Result<T, Error> {
        loop {
            let result: Value =
                retry(|| read(self.0.request(&path(id, "/result"), "").header("prefer", "wait=20"))).await?;
            match result["state"].as_str().unwrap_or_default() {
                "COMPLETED" => return Ok(T::deserialize(&result["output"])?),
                state @ ("FAILED" | "CANCELLED" | "REJECTED") => {
                    return Err(Error::Ended { state: state.into(), error: result["error"].clone() });
                }
                _ => tokio::time::sleep(PAUSE).await,
            }
        }
    }

    /// Each of its events once, also across lost connections, until it has ended.
    pub fn watch<'a>(&'a self, id: &'a str) -> impl Stream<Item = Result<Value, Error>> + Send + Unpin + 'a {
        Box::pin(futures::stream::try_unfold((0_u64, None), move |(after, mut known)| async move {
            loop {
                let mut lines = match known.take() {
                    Some(lines) => lines,
                    None => {
                        match retry(|| open(self.0.request(&path(id, "/watch"), "").header("last-event-id", after)))
                            .await?
                        {
                            response if response.status() == 204 => return Ok(None),
                            response => {
                                StreamReader::new(response.bytes_stream().map_err(std::io::Error::other)).lines()
                            }
                        }
                    }
                };
                while let Ok(Some(line)) = tokio::io::Lines::next_line(&mut lines).await {
                    let event: Value = line.strip_prefix("data:").and_then(|it| it.parse().ok()).unwrap_or_default();
                    if let Some(number) = event["number"].as_u64() {
                        return Ok(Some((event, (number, Some(lines)))));
                    }
                }
                tokio::time::sleep(PAUSE).await;
            }
        }))
    }

    /// Sends a signal. It is not repeated, because the execution would get it twice.
    pub async fn signal(&self, id: &str, name: &str, value: impl Serialize) -> Result<(), Error> {
        let body = json!({ "execution": id, "signal": name, "value": to_value(value)? });
        read::<Value>(self.0.request("/signals", &body.to_string())).await.map(drop)
    }

    /// Cancels the execution, unless it has ended.
    pub async fn cancel(&self, id: &str) -> Result<(), Error> {
        match self.0.call(&path(id, "/cancel"), "{}").await {
            Err(error) if error.code() != "execution.ended" => Err(error),
            _ => Ok(()),
        }
    }
}
