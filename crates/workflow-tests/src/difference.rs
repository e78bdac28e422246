//! Finds where two JSON values differ.

use std::collections::BTreeSet;

use serde_json::Value;

/// Adds a sentence for each place at which the values differ. Numbers are equal if their values are: `67` and `67.0`.
pub fn find(place: &str, wanted: &Value, found: &Value, problems: &mut Vec<String>) {
    match (wanted, found) {
        (Value::Object(wanted), Value::Object(found)) => {
            for key in wanted.keys().chain(found.keys()).collect::<BTreeSet<_>>() {
                let place = format!("{place}.{key}");
                match (wanted.get(key), found.get(key)) {
                    (Some(wanted), Some(found)) => find(&place, wanted, found, problems),
                    (Some(wanted), None) => problems.push(format!("{place}: expected {wanted}, but it is missing")),
                    (None, Some(found)) => problems.push(format!("{place}: not expected, found {found}")),
                    (None, None) => {}
                }
            }
        }
        (Value::Array(wanted), Value::Array(found)) if wanted.len() == found.len() => {
            for (index, (wanted, found)) in wanted.iter().zip(found).enumerate() {
                find(&format!("{place}[{index}]"), wanted, found, problems);
            }
        }
        // Whole numbers are compared exactly: two large ones may be the same as floating-point numbers.
        (Value::Number(wanted), Value::Number(found))
            if (wanted.is_f64() || found.is_f64()) && wanted.as_f64() == found.as_f64() => {}
        _ if wanted == found => {}
        _ => problems.push(format!("{place}: expected {wanted}, found {found}")),
    }
}
