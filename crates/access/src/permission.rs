//! Permissions, and the roles that bundle them.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The name is neither a role nor a permission.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is neither a role (viewer, operator, editor, admin) nor a permission")]
pub struct UnknownPermission(pub String);

macro_rules! permissions {
    ($($(#[doc = $doc:literal])+ $variant:ident = $name:literal,)+) => {
        /// Permission for a group of operations.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Permission {
            $($(#[doc = $doc])+ $variant,)+
        }

        impl Permission {
            /// All permissions.
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            /// The name in grants and in the documentation.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            /// What the permission allows.
            #[must_use]
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!($($doc),+),)+
                }
            }
        }
    };
}

permissions! {
    /// Read workflows.
    WorkflowsRead = "workflows.read",
    /// Store and delete workflows.
    WorkflowsWrite = "workflows.write",
    /// Read executions, their events, logs, payloads and files.
    ExecutionsRead = "executions.read",
    /// Start executions.
    ExecutionsStart = "executions.start",
    /// Cancel, suspend, resume and rerun executions, pause workflows and namespaces, and send signals.
    ExecutionsControl = "executions.control",
    /// Erase the data of executions.
    ExecutionsErase = "executions.erase",
    /// Read triggers.
    TriggersRead = "triggers.read",
    /// Store and delete triggers.
    TriggersWrite = "triggers.write",
    /// Read virtual machines, and the output of their consoles.
    MachinesRead = "machines.read",
    /// Start, stop and migrate virtual machines.
    MachinesControl = "machines.control",
    /// Create and delete virtual machines.
    MachinesWrite = "machines.write",
    /// List workers.
    WorkersRead = "workers.read",
    /// Drain workers.
    WorkersDrain = "workers.drain",
    /// Scale and pause pools, and set their weights and limits.
    PoolsWrite = "pools.write",
    /// Read the metrics of the API server.
    MetricsRead = "metrics.read",
    /// Create, change and delete namespaces, and set their quotas.
    NamespacesWrite = "namespaces.write",
    /// List API keys.
    KeysRead = "keys.read",
    /// Create and revoke API keys.
    KeysWrite = "keys.write",
    /// List the names of secrets. Nobody can read their values.
    SecretsRead = "secrets.read",
    /// Set and delete secrets.
    SecretsWrite = "secrets.write",
    /// Read the audit log.
    AuditRead = "audit.read",
}

impl FromStr for Permission {
    type Err = UnknownPermission;

    fn from_str(name: &str) -> Result<Self, UnknownPermission> {
        Self::ALL.iter().copied().find(|it| it.name() == name).ok_or_else(|| UnknownPermission(name.into()))
    }
}

/// A set of permissions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Permissions(u32);

impl Permissions {
    /// All permissions.
    #[must_use]
    pub fn all() -> Self {
        Permission::ALL.iter().copied().collect()
    }

    /// Whether the permission belongs to the set.
    #[must_use]
    pub fn contains(self, permission: Permission) -> bool {
        self.0 & (1 << permission as u32) != 0
    }

    /// The permissions of both sets.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether the other set has no permission that this one lacks.
    #[must_use]
    pub fn includes(self, other: Self) -> bool {
        other.0 & !self.0 == 0
    }
}

impl FromIterator<Permission> for Permissions {
    fn from_iter<T: IntoIterator<Item = Permission>>(all: T) -> Self {
        Self(all.into_iter().fold(0, |set, permission| set | 1 << permission as u32))
    }
}

/// A named set of permissions. Each role has all permissions of the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Reads, but changes nothing.
    Viewer,
    /// Also starts and controls executions.
    Operator,
    /// Also changes workflows and triggers.
    Editor,
    /// Has all permissions.
    Admin,
}

impl Role {
    /// All roles, from the weakest to the strongest.
    pub const ALL: [Self; 4] = [Self::Viewer, Self::Operator, Self::Editor, Self::Admin];

    /// The name in grants.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Editor => "editor",
            Self::Admin => "admin",
        }
    }

    /// The permissions of the role.
    #[must_use]
    pub fn permissions(self) -> Permissions {
        Permission::ALL.iter().copied().filter(|permission| self >= weakest(*permission)).collect()
    }
}

/// The weakest role that has the permission.
fn weakest(permission: Permission) -> Role {
    match permission {
        Permission::WorkflowsRead
        | Permission::ExecutionsRead
        | Permission::TriggersRead
        | Permission::MachinesRead
        | Permission::WorkersRead
        | Permission::MetricsRead => Role::Viewer,
        Permission::ExecutionsStart | Permission::ExecutionsControl | Permission::MachinesControl => Role::Operator,
        Permission::WorkflowsWrite
        | Permission::TriggersWrite
        | Permission::SecretsRead
        | Permission::MachinesWrite => Role::Editor,
        Permission::WorkersDrain
        | Permission::PoolsWrite
        | Permission::NamespacesWrite
        | Permission::KeysRead
        | Permission::KeysWrite
        | Permission::SecretsWrite
        | Permission::ExecutionsErase
        | Permission::AuditRead => Role::Admin,
    }
}

impl FromStr for Role {
    type Err = UnknownPermission;

    fn from_str(name: &str) -> Result<Self, UnknownPermission> {
        Self::ALL.into_iter().find(|it| it.name() == name).ok_or_else(|| UnknownPermission(name.into()))
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_role_has_the_permissions_of_the_previous_one_and_more() {
        for pair in Role::ALL.windows(2) {
            let (less, more) = (pair[0].permissions(), pair[1].permissions());
            assert!(more.includes(less) && !less.includes(more), "{pair:?}");
        }
        assert_eq!(Role::Admin.permissions(), Permissions::all());
        assert!(Permission::ALL.len() <= 32, "a set has 32 bits");
    }

    #[test]
    fn names_are_read_as_they_are_written() {
        for permission in Permission::ALL {
            assert_eq!(permission.name().parse(), Ok(*permission));
        }
        assert!("workflows".parse::<Permission>().is_err() && "Admin".parse::<Role>().is_err());
    }
}
