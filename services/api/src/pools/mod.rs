//! Pools of workers: their sizes, and the shares that namespaces have of them.

pub(crate) mod autoscaler;
pub(crate) mod handlers;
pub(crate) mod keda;

use nova_client::Coordinators;
use nova_client::records::{Record, Records};
use nova_engine::policies;
use nova_scaling::Pool;
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Weight(u32);

impl Record for Weight {
    const KIND: &str = policies::WEIGHT;
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Limit(u32);

impl Record for Limit {
    const KIND: &str = policies::LIMIT;
}

pub(crate) struct Pools {
    pub sizes: Records<Pool>,
    weights: Records<Weight>,
    limits: Records<Limit>,
}

impl Pools {
    pub(crate) fn new(at: &Coordinators) -> Self {
        Self { sizes: Records::new(at.clone()), weights: Records::new(at.clone()), limits: Records::new(at.clone()) }
    }
}

/// How other systems learn the wanted sizes of pools.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ScalingSettings {
    /// Address that gets a POST request when the wanted size of a pool changes.
    #[serde(serialize_with = "crate::config::redacted")]
    pub webhook: String,
    /// Address of the gRPC port for KEDA, `host:port`. If it is empty, there is none.
    pub keda: String,
}
