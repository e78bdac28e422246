//! An external scaler for KEDA. Its metric is the wanted size of a pool, with a target of 1 for each pod.

use nova_client::pools::pool_key;
use nova_wire::keda::external_scaler_server::{ExternalScaler, ExternalScalerServer};
use nova_wire::keda::{self, ScaledObjectRef};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use crate::state::App;

pub(crate) async fn serve(app: App, listener: TcpListener) {
    let service = ExternalScalerServer::new(Scaler(app)).max_decoding_message_size(64 << 10);
    if let Err(error) =
        tonic::transport::Server::builder().serve_with_incoming(service, TcpListenerStream::new(listener)).await
    {
        tracing::error!(%error, "the port for KEDA has failed");
    }
}

struct Scaler(App);

impl Scaler {
    async fn size(&self, object: ScaledObjectRef) -> Result<u32, Status> {
        let name =
            object.scaler_metadata.get("pool").ok_or_else(|| Status::invalid_argument("metadata.pool is missing"))?;
        let sizes = &self.0.pools.sizes;
        sizes.refresh().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let unknown = || Status::not_found(format!("the pool '{name}' has no wanted size: run `nova pool autoscale`"));
        sizes.get(&pool_key(name)).map(|pool| pool.size).ok_or_else(unknown)
    }
}

#[deny(clippy::missing_trait_methods)]
#[tonic::async_trait]
impl ExternalScaler for Scaler {
    async fn is_active(&self, request: Request<ScaledObjectRef>) -> Result<Response<keda::IsActiveResponse>, Status> {
        Ok(keda::IsActiveResponse { result: self.size(request.into_inner()).await? > 0 }.into())
    }

    async fn get_metric_spec(
        &self,
        _: Request<ScaledObjectRef>,
    ) -> Result<Response<keda::GetMetricSpecResponse>, Status> {
        let spec = keda::MetricSpec { metric_name: "workers".into(), target_size: 1, target_size_float: 1.0 };
        Ok(keda::GetMetricSpecResponse { metric_specs: vec![spec] }.into())
    }

    async fn get_metrics(
        &self,
        request: Request<keda::GetMetricsRequest>,
    ) -> Result<Response<keda::GetMetricsResponse>, Status> {
        let keda::GetMetricsRequest { scaled_object_ref, metric_name } = request.into_inner();
        let size = self.size(scaled_object_ref.unwrap_or_default()).await?;
        let value = keda::MetricValue { metric_name, metric_value: size.into(), metric_value_float: size.into() };
        Ok(keda::GetMetricsResponse { metric_values: vec![value] }.into())
    }
}
