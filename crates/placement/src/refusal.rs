//! Why hosts are refused.

use std::fmt;

/// Number of hosts that a message names.
const NAMED: usize = 5;

/// Why a host cannot take a machine. Nothing is formatted until somebody reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason<'a> {
    Source,
    Tried,
    Closed(&'static str),
    Platform { has: &'a str, needs: &'a str },
    Label(&'a str, &'a str),
    Bridge,
    Room { unit: &'static str, free: u64, of: u64, needs: u64 },
    Affinity(&'a str),
    AntiAffinity(&'a str),
}

impl fmt::Display for Reason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Source => f.write_str("the machine is already there"),
            Self::Tried => f.write_str("it has failed to receive the machine"),
            Self::Closed(why) => f.write_str(why),
            Self::Platform { has, needs } => write!(f, "it has {has}, and the machine needs {needs}"),
            Self::Label(name, value) => write!(f, "it does not have the label {name}={value}"),
            Self::Bridge => f.write_str("it has no network bridge"),
            Self::Room { unit, free, of, needs } => {
                write!(f, "{free} of {of} {unit} are free, and the machine needs {needs}")
            }
            Self::Affinity(group) => write!(f, "the machines with the affinity '{group}' are on another host"),
            Self::AntiAffinity(group) => write!(f, "it has another machine with the anti-affinity '{group}'"),
        }
    }
}

/// A host that cannot take a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Name of the host.
    pub host: String,
    /// The reason, with its numbers.
    pub reason: String,
}

/// Why no host can take a machine. The hosts with the most free memory come first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoHost(pub Vec<Refusal>);

impl fmt::Display for NoHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("there is no host of machines: start `nova serve machines`");
        }
        for (index, Refusal { host, reason }) in self.0.iter().take(NAMED).enumerate() {
            write!(f, "{}{host}: {reason}", if index == 0 { "" } else { "; " })?;
        }
        match self.0.len().saturating_sub(NAMED) {
            0 => Ok(()),
            more => write!(f, "; and {more} more"),
        }
    }
}
