//! `nova dev`.

use std::io::{ErrorKind, IsTerminal};
use std::net::TcpListener;
use std::time::{Duration, Instant};

use nova_all_in_one::{AllInOne, Options};
use nova_client::{Coordinators, Repeat};
use nova_service_kit::config::load;
use nova_telemetry::{LogFormat, Telemetry, TraceSettings};
use nova_wire::v1;

use crate::args::{DEFAULT_NAMESPACE, Dev};
use crate::error::{Failed, chain};
use crate::rest::Rest;
use crate::serve;

/// Longest wait for a new cluster to become ready.
const PATIENCE: Duration = Duration::from_secs(30);
/// Difference between the port of the api and that of the coordinator, as `nova_all_in_one` chooses it.
const COORDINATOR: u16 = 10;
/// Longest wait for an answer from the process that uses the port.
const LOOK: Duration = Duration::from_secs(1);

pub async fn run(dev: Dev) -> Result<(), Failed> {
    let begun = Instant::now();
    let trace = TraceSettings { otlp: dev.otlp.clone().unwrap_or_default(), ..TraceSettings::default() };
    let mut problems = trace.problems();
    if !(0.0..=1.0).contains(&dev.trace_ratio) {
        problems.push("trace-ratio: must be 0.0 to 1.0".into());
    }
    if !problems.is_empty() {
        return Err(Failed::Usage(problems.join("; ")));
    }
    // Variables such as NOVA_API_LISTEN belong to the services of a cluster.
    let environment = std::iter::empty();
    let api = load(dev.api_config.as_deref(), "NOVA_API_", environment, &[], nova_api::Config::problems);
    let mut api: nova_api::Config = api.map_err(serve::wrong_config)?;
    api.auth.required |= dev.auth;
    free(&dev).await?;
    let trace_ratio = if trace.has_receiver() { dev.trace_ratio } else { 0.0 };
    let telemetry = Telemetry::start(&nova_telemetry::Options {
        service: "nova",
        format: LogFormat::Text,
        default_filter: "warn",
        trace,
    });
    let telemetry = telemetry.map_err(|error| Failed::Usage(chain(&error)))?;
    let stop = nova_service_kit::stop_on_signal();
    let options = Options {
        data: dev.data.clone(),
        port: dev.port,
        slots: dev.slots,
        api,
        allow_private: dev.allow_private,
        smtp_url: dev.smtp_url.clone(),
        smtp_from: dev.smtp_from.clone(),
        llm_prices: dev.llm_prices.clone(),
        trace_ratio,
        ledger: dev.ledger.clone(),
        cluster: dev.cluster.clone(),
        coordinators: dev.coordinators.clone(),
    };
    let failed = |error: nova_all_in_one::RunError| Failed::Unreachable(chain(&error));
    let cluster = AllInOne::start(options, telemetry.metrics(), stop.clone()).await.map_err(failed)?;
    let (url, addresses) = (cluster.url(), cluster.coordinators().to_vec());
    let coordinator = addresses.join(", ");
    let mut running = tokio::spawn(cluster.run());
    tokio::select! {
        ready = ready(&url, addresses) => ready?,
        // If a service has ended, the cluster never becomes ready. The error of the service says why.
        ended = &mut running => return ended.map_err(|error| Failed::unreachable(&error))?.map_err(failed),
    }
    let took = begun.elapsed().as_millis();
    if dev.announce {
        println!("ready {url}");
    }
    if std::io::stderr().is_terminal() || !dev.announce {
        eprintln!("NovaFlow is ready after {took} ms.\n");
        eprintln!("  console      {url}");
        eprintln!("  api          {url}/api/v1   (OpenAPI: {url}/api/v1/openapi.json)");
        eprintln!("  metrics      {url}/metrics");
        eprintln!("  coordinator  {coordinator}");
        eprintln!("  data         {}\n", dev.data.display());
        eprintln!(
            "Try:  {}\nStop: Ctrl-C; accepted executions continue at the next start.",
            Rest::new(&url, DEFAULT_NAMESPACE)?.command("run examples/hello.yaml")
        );
    }
    let result = running.await.map_err(|error| Failed::unreachable(&error))?;
    telemetry.shutdown();
    result.map_err(failed)
}

/// Checks that the ports are free, before anything is opened or written.
async fn free(dev: &Dev) -> Result<(), Failed> {
    if dev.port == 0 {
        return Ok(());
    }
    let (api, coordinator) = (dev.port, dev.port.saturating_add(COORDINATOR));
    if api == coordinator {
        return Err(Failed::Usage(format!("--port {api} leaves no port above it for the coordinator")));
    }
    let wanted = if dev.coordinators.is_empty() { vec![api, coordinator] } else { vec![api] };
    for port in wanted {
        let Err(error) = TcpListener::bind(("127.0.0.1", port)) else { continue };
        let why = match error.kind() {
            ErrorKind::AddrInUse => "is taken".to_owned(),
            _ => format!("cannot be opened ({error})"),
        };
        let url = format!("http://127.0.0.1:{api}");
        let rest = Rest::new(&url, DEFAULT_NAMESPACE)?;
        let hint = match tokio::time::timeout(LOOK, rest.service()).await {
            Ok(Some(_)) => format!("a cluster already answers at {url}"),
            _ => "choose another port with --port".to_owned(),
        };
        return Err(Failed::Unreachable(format!(
            "port {port} {why}: `nova dev --port {api}` needs {api} for its api and {coordinator} for its coordinator; {hint}"
        )));
    }
    Ok(())
}

/// Waits until a worker is connected and the api reports that it is ready.
async fn ready(url: &str, coordinators: Vec<String>) -> Result<(), Failed> {
    let rest = Rest::unverified(url)?;
    let coordinators = Coordinators::new(coordinators);
    let end = Instant::now() + PATIENCE;
    loop {
        // The api may require a credential for this list.
        let asking = coordinators
            .call(LOOK, Repeat::Read, |mut member| async move { member.list_workers(v1::ListWorkersRequest {}).await });
        let connected = asking.await.is_ok_and(|it| it.workers.iter().any(|worker| worker.session.is_some()));
        if connected && rest.is_ready().await {
            return Ok(());
        }
        if Instant::now() > end {
            return Err(Failed::Unreachable("the cluster was not ready in time; set NOVA_LOG=info to see why".into()));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
