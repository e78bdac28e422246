//! Names of the metrics of a host of machines.

/// Machines that run here.
pub(crate) const RUNNING: &str = "nova_machines_running";
/// Ended migrations by `outcome`: `arrived` at this host, `aborted` by this host.
pub(crate) const MIGRATIONS: &str = "nova_machines_migrations_total";
/// Time until the lease of this host ends.
pub(crate) const LEASE: &str = "nova_machines_lease_seconds";
