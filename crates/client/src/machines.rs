//! The records of virtual machines and their hosts.

use std::time::{SystemTime, UNIX_EPOCH};

use nova_vm_lifecycle::{Host, Machine};

use crate::records::{Key, Record};

/// The time of events and snapshots, in milliseconds since 1970. No decision depends on it being right.
#[must_use]
pub fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// The key of a host, which belongs to no namespace.
#[must_use]
pub fn host_key(name: &str) -> Key {
    (String::new(), name.to_owned())
}

/// The id under which the object store has the console of a machine.
#[must_use]
pub fn console_id(machine: &Machine) -> [u8; 16] {
    u128::from_str_radix(&machine.id, 16).unwrap_or(0).to_be_bytes()
}

impl Record for Machine {
    const KIND: &str = "machine";

    fn complete(&mut self) {
        self.stamp(wall_ms());
    }
}

impl Record for Host {
    const KIND: &str = "machine-host";
}
