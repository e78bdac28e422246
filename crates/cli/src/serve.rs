//! `nova serve <service>`: one service as its own process.

use std::io::IsTerminal;
use std::sync::Arc;

use nova_client::Coordinators;
use nova_payloads::Payloads;
use nova_service_kit::config::{ConfigError, load, print};
use nova_service_kit::{EncryptionSettings, TlsSettings, encryption, observe, stop_on_signal};
use nova_telemetry::{LogFormat, Telemetry, TraceSettings};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

use crate::args::{self, Serve, Service};
use crate::error::{Failed, chain};

/// The error for a config that cannot be used.
pub fn wrong_config(error: ConfigError) -> Failed {
    match error {
        ConfigError::Invalid { problems } => {
            Failed::Usage(format!("the config is not valid:\n  {}", problems.join("\n  ")))
        }
        other => Failed::Usage(chain(&other)),
    }
}

fn config<C: Serialize + DeserializeOwned>(
    serve: &Serve,
    prefix: &str,
    problems: impl Fn(&C) -> Vec<String>,
) -> Result<Option<C>, Failed> {
    // The standard variable of OpenTelemetry. The service's own variable, `…_TRACE__OTLP`, comes later and takes
    // precedence.
    let otlp = std::env::var("OTEL_EXPORTER_OTLP_ENDPOINT").ok().map(|url| (format!("{prefix}TRACE__OTLP"), url));
    let environment = otlp.into_iter().chain(std::env::vars());
    let config: C =
        load(serve.config.as_deref(), prefix, environment, &serve.overrides, problems).map_err(wrong_config)?;
    if serve.print_config {
        print!("{}", print(&config).map_err(|error| Failed::Usage(error.to_string()))?);
        return Ok(None);
    }
    Ok(Some(config))
}

/// The requested format. By default text on a terminal, and JSON elsewhere.
fn log_format(asked: Option<args::LogFormat>, set: Option<&str>, terminal: bool) -> LogFormat {
    match (asked, set) {
        (Some(args::LogFormat::Text), _) | (None, Some("text")) => LogFormat::Text,
        (None, None | Some("")) if terminal => LogFormat::Text,
        _ => LogFormat::Json,
    }
}

fn telemetry(service: &'static str, serve: &Serve, trace: &TraceSettings) -> Result<Telemetry, Failed> {
    let set = std::env::var("NOVA_LOG_FORMAT").ok();
    let format = log_format(serve.log_format, set.as_deref(), std::io::stderr().is_terminal());
    let options = nova_telemetry::Options { service, format, default_filter: "info", trace: trace.clone() };
    Telemetry::start(&options).map_err(|error| Failed::Usage(chain(&error)))
}

fn observed(
    address: String,
    service: &'static str,
    telemetry: &Telemetry,
    ready: observe::Ready,
    stop: &CancellationToken,
) {
    let (metrics, stop) = (telemetry.metrics(), stop.clone());
    tokio::spawn(async move {
        if let Err(error) = observe::serve(&address, service, metrics, ready, stop.clone()).await {
            eprintln!("error: cannot listen on {address}: {error}");
            stop.cancel();
        }
    });
}

/// A client of the coordinators, with encrypted connections if the settings say so.
fn coordinators(addresses: &[String], tls: &TlsSettings, stop: &CancellationToken) -> Result<Coordinators, Failed> {
    let tls = tls.open().map_err(|error| Failed::Usage(chain(&error)))?;
    if let Some(certificates) = tls.certificates() {
        encryption::watch(certificates.clone(), "cluster", stop.clone());
    }
    Ok(Coordinators::dialing(addresses.to_vec(), tls.dialer()))
}

fn stopped(error: impl std::error::Error + 'static) -> Failed {
    Failed::Unreachable(chain(&error))
}

pub async fn run(serve: Serve) -> Result<(), Failed> {
    match serve.service {
        Service::Coordinator => coordinator(&serve).await,
        Service::Scheduler => scheduler(&serve).await,
        Service::Worker => worker(&serve).await,
        Service::Api => api(&serve).await,
        Service::Trigger => trigger(&serve).await,
        Service::Machines => machines(&serve).await,
        #[cfg(feature = "kubernetes")]
        Service::Operator => operator(&serve).await,
        #[cfg(not(feature = "kubernetes"))]
        Service::Operator => Err(Failed::Usage("this build lacks the feature `kubernetes`: use `make build`".into())),
    }
}

async fn coordinator(serve: &Serve) -> Result<(), Failed> {
    let Some(config) = config(serve, "NOVA_COORDINATOR_", nova_coordinator::Config::problems)? else { return Ok(()) };
    let telemetry = telemetry("coordinator", serve, &config.trace)?;
    let stop = stop_on_signal();
    let address = config.observe.clone();
    encryption::report("coordinator", &config.listen, config.tls.accepts_plain());
    let coordinator = nova_coordinator::Coordinator::start(config, stop.clone()).await.map_err(stopped)?;
    if let Some(certificates) = coordinator.certificates() {
        encryption::watch(certificates.clone(), "cluster", stop.clone());
    }
    let own = Coordinators::here(coordinator.server());
    let ready: observe::Ready = Arc::new(move || {
        let own = own.clone();
        Box::pin(async move {
            let (_, mut member) = own.leader().map_err(|error| error.to_string())?;
            let asked = member.describe(nova_wire::v1::DescribeRequest { without_hash: true }).await;
            let answer = asked.map_err(|status| status.to_string())?;
            answer.into_inner().leader.map(drop).ok_or_else(|| "no leader is known".into())
        })
    });
    observed(address, "coordinator", &telemetry, ready, &stop);
    coordinator.run().await.map_err(stopped)?;
    telemetry.shutdown();
    Ok(())
}

fn bus_ready(bus: &nova_bus::SharedBus) -> observe::Ready {
    let bus = Arc::clone(bus);
    Arc::new(move || {
        let bus = Arc::clone(&bus);
        Box::pin(async move { bus.health().await.map_err(|error| error.to_string()) })
    })
}

/// Opens the object store, with the keys of its objects.
fn payloads(place: &str, encryption: &EncryptionSettings) -> Result<Payloads, Failed> {
    let keys = encryption.open().map_err(stopped)?;
    Ok(Payloads::open(place).map_err(stopped)?.with_keys(keys, encryption.payloads))
}

async fn scheduler(serve: &Serve) -> Result<(), Failed> {
    let Some(config) = config(serve, "NOVA_SCHEDULER_", nova_scheduler::Config::problems)? else { return Ok(()) };
    let telemetry = telemetry("scheduler", serve, &config.trace)?;
    let stop = stop_on_signal();
    let bus = config.bus.connect().map_err(stopped)?;
    observed(config.observe.clone(), "scheduler", &telemetry, bus_ready(&bus), &stop);
    let coordinators = coordinators(&config.coordinators, &config.tls, &stop)?;
    let payloads = payloads(&config.object_store, &config.encryption)?;
    nova_scheduler::Scheduler::new(&config, coordinators, bus).with_payloads(payloads).run(stop).await;
    telemetry.shutdown();
    Ok(())
}

async fn worker(serve: &Serve) -> Result<(), Failed> {
    let Some(config) = config(serve, "NOVA_WORKER_", nova_worker::Config::problems)? else { return Ok(()) };
    let telemetry = telemetry("worker", serve, &config.trace)?;
    let stop = stop_on_signal();
    let bus = config.bus.connect().map_err(stopped)?;
    observed(config.observe.clone(), "worker", &telemetry, bus_ready(&bus), &stop);
    let coordinators = coordinators(&config.coordinators, &config.tls, &stop)?;
    nova_worker::Worker::new(config, coordinators, bus).map_err(stopped)?.run(stop).await.map_err(stopped)?;
    telemetry.shutdown();
    Ok(())
}

async fn trigger(serve: &Serve) -> Result<(), Failed> {
    let Some(config) = config(serve, "NOVA_TRIGGER_", nova_trigger::Config::problems)? else { return Ok(()) };
    let telemetry = telemetry("trigger", serve, &config.trace)?;
    let stop = stop_on_signal();
    let bus = config.bus.connect().map_err(stopped)?;
    observed(config.observe.clone(), "trigger", &telemetry, bus_ready(&bus), &stop);
    let coordinators = coordinators(&config.coordinators, &config.tls, &stop)?;
    let payloads = payloads(&config.object_store, &config.encryption)?;
    nova_trigger::Trigger::new(&config, coordinators, bus).with_payloads(payloads).run(stop).await;
    telemetry.shutdown();
    Ok(())
}

async fn machines(serve: &Serve) -> Result<(), Failed> {
    let Some(config) = config(serve, "NOVA_MACHINES_", nova_machines::Config::problems)? else { return Ok(()) };
    let telemetry = telemetry("machines", serve, &config.trace)?;
    let stop = stop_on_signal();
    let coordinators = coordinators(&config.coordinators, &config.tls, &stop)?;
    let payloads = payloads(&config.object_store, &config.encryption)?;
    let ready: observe::Ready = Arc::new(|| Box::pin(async { Ok(()) }));
    let address = config.observe.clone();
    let agent = nova_machines::Agent::start(config, coordinators, payloads).await.map_err(stopped)?;
    observed(address, "machines", &telemetry, ready, &stop);
    agent.run(stop).await;
    telemetry.shutdown();
    Ok(())
}

#[cfg(feature = "kubernetes")]
async fn operator(serve: &Serve) -> Result<(), Failed> {
    let Some(config) = config(serve, "NOVA_OPERATOR_", nova_operator::Config::problems)? else { return Ok(()) };
    let telemetry = telemetry("operator", serve, &config.trace)?;
    let stop = stop_on_signal();
    let coordinators = coordinators(&config.coordinators, &config.tls, &stop)?;
    let operator = nova_operator::Operator::new(&config, coordinators).await.map_err(stopped)?;
    let health = operator.health();
    let ready: observe::Ready = Arc::new(move || Box::pin(std::future::ready(health.borrow().clone())));
    observed(config.observe, "operator", &telemetry, ready, &stop);
    stop.run_until_cancelled(operator.run()).await;
    telemetry.shutdown();
    Ok(())
}

async fn api(serve: &Serve) -> Result<(), Failed> {
    let Some(config) = config(serve, "NOVA_API_", nova_api::Config::problems)? else { return Ok(()) };
    let telemetry = telemetry("api", serve, &config.trace)?;
    let stop = stop_on_signal();
    let bus = config.bus.connect().map_err(stopped)?;
    let coordinators = coordinators(&config.coordinators, &config.tls, &stop)?;
    let api = nova_api::Api::start(config, coordinators, bus, telemetry.metrics(), stop).await.map_err(stopped)?;
    api.run().await.map_err(stopped)?;
    telemetry.shutdown();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_are_for_who_reads_them() {
        let text = Some(args::LogFormat::Text);
        let json = Some(args::LogFormat::Json);
        assert_eq!(log_format(None, None, true), LogFormat::Text);
        assert_eq!(log_format(None, None, false), LogFormat::Json);
        assert_eq!(log_format(None, Some("json"), true), LogFormat::Json);
        assert_eq!(log_format(None, Some("text"), false), LogFormat::Text);
        assert_eq!(log_format(text, Some("json"), false), LogFormat::Text);
        assert_eq!(log_format(json, Some("text"), true), LogFormat::Json);
    }
}
