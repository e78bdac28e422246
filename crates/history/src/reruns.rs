//! Finds out which executions have already run again.

use std::collections::BTreeMap;

use crate::sql::sql;
use crate::store::{History, HistoryError};

impl History {
    /// Returns the newest rerun of each of these executions that has one. All ids are written in hexadecimal digits.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn reruns(&self, namespace: &str, ids: &[String]) -> Result<BTreeMap<String, Vec<u8>>, HistoryError> {
        // The name of the caller may follow, after a `/`, which is the character before `0`.
        let condition = "started_by >= 'rerun:' || wanted.value AND started_by < 'rerun:' || wanted.value || '0' \
            AND started_by >= 'rerun:' AND started_by < 'rerun;'";
        self.newest_of_each(namespace, &serde_json::json!(ids), "INDEXED BY executions_by_rerun", condition).await
    }

    /// For each text of a list, the newest execution that meets a condition, which must repeat that of its index literally.
    pub(crate) async fn newest_of_each(
        &self,
        namespace: &str,
        wanted: &serde_json::Value,
        index: &'static str,
        condition: &'static str,
    ) -> Result<BTreeMap<String, Vec<u8>>, HistoryError> {
        let (index, list) = match self.is_shared() {
            true => ("", "json_array_elements_text(CAST(? AS JSON)) AS wanted (value)"),
            false => (index, "json_each(?) AS wanted"),
        };
        let wanted = wanted.to_string();
        let mut query = sql!("SELECT wanted.value, (SELECT id FROM executions");
        query.push(sql!(index)).push(sql!("WHERE namespace = ? AND", namespace)).push(sql!(condition));
        query.push(sql!("ORDER BY started_at DESC LIMIT 1) FROM")).push(sql!(list, &*wanted));
        let mut newest = BTreeMap::new();
        for row in self.lists.run(query).await? {
            if let Some(id) = row.get(1)? {
                newest.insert(row.get(0)?, id);
            }
        }
        Ok(newest)
    }
}

#[cfg(test)]
mod tests {
    use nova_wire::ClusterId;

    use super::*;
    use crate::rows::{Begun, Execution, Rows};

    #[tokio::test]
    async fn the_newest_rerun_of_an_execution_is_found() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let history = History::open(&folder.path().join("history.db"), ClusterId([1; 16])).await.expect("it opens");
        let mut rows = Rows::default();
        for (id, by) in [(1, "api"), (2, "rerun:01"), (3, "rerun:01"), (4, "execution:02"), (5, "rerun:03")] {
            let (workflow, by) = ("order".into(), by.into());
            let begun = Begun { workflow, version: 1, at_ms: id, by, labels: "{}".into(), input: Vec::new() };
            let execution =
                Execution { namespace: "default".into(), begun: Some(begun), events: 1, ..Execution::default() };
            rows.executions.insert(vec![id as u8; 16], execution);
        }
        history.write(&rows).await.expect("it is written");
        let ids = ["01", "02", "03"].map(str::to_owned);
        let found = history.reruns("default", &ids).await.expect("it is read");
        assert_eq!(found, [("01".to_owned(), vec![3; 16]), ("03".to_owned(), vec![5; 16])].into());
        assert!(history.reruns("other", &ids).await.expect("it is read").is_empty());
    }
}
