//! The migrations of the database, in `migrations/`.
//!
//! `sqlx::migrate!` would do the same, but it compiles SQLite and the runtime a second time for the compiler.

use std::borrow::Cow;

use sqlx::SqlSafeStr;
use sqlx::migrate::{Migration, MigrationType, Migrator};

/// SQL of all versions, each with its description. SQLx compares version, description and SQL with those that it has
/// applied, so released ones never change.
pub(crate) const SQLITE: &[(&str, &str)] = &[
    ("first", include_str!("../migrations/0001_first.sql")),
    ("partitions", include_str!("../migrations/0002_partitions.sql")),
    ("triggers", include_str!("../migrations/0003_triggers.sql")),
    ("lists", include_str!("../migrations/0004_lists.sql")),
    ("reruns", include_str!("../migrations/0005_reruns.sql")),
    ("usage", include_str!("../migrations/0006_usage.sql")),
];

/// The same for PostgreSQL. The columns of each table have the same order in both.
pub(crate) const POSTGRES: &[(&str, &str)] = &[("first", include_str!("../migrations/postgres/0001_first.sql"))];

/// The migrations up to the version of this build.
pub(crate) fn of(all: &[(&'static str, &'static str)]) -> Migrator {
    let each = (1..).zip(all).map(|(version, &(description, sql))| {
        Migration::new(version, Cow::Borrowed(description), MigrationType::Simple, sql.into_sql_str(), false)
    });
    Migrator::with_migrations(each.collect())
}
