//! The tables that a subscriber of some publications must have.
//!
//! `pg_publication_tables` has the same list, but from PostgreSQL 16 on it locks each table. It
//! would wait for every migration, so this module reads the catalogs.

use std::collections::{BTreeSet, HashMap, HashSet};

use health_lag::SourceError;

use crate::connection::{ConnectionSource, Target, TextRow};
use crate::lag::{boolean, query, text, unexpected_answer};

/// Selects each publication, and whether it publishes partitions under the name of their root.
const PUBLICATIONS_SQL: &str = "SELECT 'publication', p.pubname::text, '', \
    coalesce(pg_catalog.to_jsonb(p) ->> 'pubviaroot' = 'true', false) \
    FROM pg_catalog.pg_publication p";

/// Selects the kind of a membership, the publication or the parent, and the member. `prexcept` is
/// read as JSON, as PostgreSQL has it from 19 on.
const MEMBERS_SQL: &str = concat!(
    "SELECT CASE WHEN pg_catalog.to_jsonb(r) ->> 'prexcept' = 'true' THEN 'exception' \
    ELSE 'table' END, p.pubname::text, r.prrelid \
    FROM pg_catalog.pg_publication p JOIN pg_catalog.pg_publication_rel r ON r.prpubid = p.oid \
    UNION ALL SELECT 'table', p.pubname::text, c.oid \
    FROM pg_catalog.pg_publication p, pg_catalog.pg_class c \
    WHERE p.puballtables AND c.relkind IN ('r', 'p') \
    UNION ALL SELECT 'partition', ",
    table_name_sql!(),
    ", i.inhrelid \
    FROM pg_catalog.pg_inherits i JOIN pg_catalog.pg_class c ON c.oid = i.inhparent \
    JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'p'"
);

/// Continues [`MEMBERS_SQL`] with the publications of whole schemas.
const SCHEMAS_SQL: &str = "UNION ALL SELECT 'table', p.pubname::text, c.oid \
    FROM pg_catalog.pg_publication p \
    JOIN pg_catalog.pg_publication_namespace s ON s.pnpubid = p.oid \
    JOIN pg_catalog.pg_class c ON c.relnamespace = s.pnnspid WHERE c.relkind IN ('r', 'p')";
const SCHEMAS_SINCE: u32 = 150_000;

/// The publications of a database. Tables have their qualified names.
#[derive(Debug, Default)]
pub(super) struct Publications {
    by_name: HashMap<String, Publication>,
    /// The direct partitions of each partitioned table.
    partitions: HashMap<String, Vec<String>>,
    partitioned: HashSet<String>,
}

#[derive(Debug, Default)]
struct Publication {
    is_via_root: bool,
    tables: Vec<String>,
    /// The tables of `FOR ALL TABLES EXCEPT`. Their partitions are excluded too.
    exceptions: Vec<String>,
}

impl Publications {
    /// `version` is the server's `server_version_num`.
    pub(super) async fn query(
        source: &ConnectionSource,
        version: u32,
    ) -> Result<Self, SourceError> {
        let schemas = if version >= SCHEMAS_SINCE {
            SCHEMAS_SQL
        } else {
            ""
        };
        let table_name = table_name_sql!();
        let sql = format!(
            "{PUBLICATIONS_SQL} UNION ALL \
             SELECT m.kind, m.owner, {table_name}, \
             c.relkind = 'p' FROM ({MEMBERS_SQL} {schemas}) AS m (kind, owner, member) \
             JOIN pg_catalog.pg_class c ON c.oid = m.member \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE pg_catalog.pg_relation_is_publishable(c.oid)"
        );
        Self::read(&query(source, &sql, Target::Primary).await?)
    }

    fn read(rows: &[TextRow]) -> Result<Self, SourceError> {
        let mut all = Self::default();
        for row in rows {
            let kind = text(row, 0)?;
            let owner = text(row, 1)?.ok_or_else(unexpected_answer)?.to_owned();
            if kind == Some("publication") {
                all.by_name.entry(owner).or_default().is_via_root = boolean(row, 3)?;
                continue;
            }

            let table = text(row, 2)?.ok_or_else(unexpected_answer)?;
            if boolean(row, 3)? {
                all.partitioned.insert(table.to_owned());
            }
            let members = match kind {
                Some("table") => &mut all.by_name.entry(owner).or_default().tables,
                Some("exception") => &mut all.by_name.entry(owner).or_default().exceptions,
                _ => all.partitions.entry(owner).or_default(),
            };
            members.push(table.to_owned());
        }
        Ok(all)
    }

    /// The tables under whose names the publications with these `names` send their rows.
    pub(super) fn tables(&self, names: &[&str]) -> Result<BTreeSet<&str>, SourceError> {
        let mut tables = BTreeSet::new();
        let mut sent_via_root = BTreeSet::new();
        for name in names {
            let missing = || SourceError::new(format!("the primary has no publication `{name}`"));
            let publication = self.by_name.get(*name).ok_or_else(missing)?;
            let mut excluded = HashSet::new();
            for table in &publication.exceptions {
                excluded.insert(table.as_str());
                excluded.extend(self.partitions_of(table));
            }

            let published = publication.tables.iter();
            for table in published.filter(|table| !excluded.contains(table.as_str())) {
                let partitions = self.partitions_of(table);
                if publication.is_via_root {
                    tables.insert(table.as_str());
                    sent_via_root.extend(partitions);
                } else {
                    let tree = partitions.into_iter().chain([table.as_str()]);
                    tables.extend(tree.filter(|table| !self.partitioned.contains(*table)));
                }
            }
        }
        Ok(&tables - &sent_via_root)
    }

    /// The partitions of `table` on all levels.
    fn partitions_of(&self, table: &str) -> Vec<&str> {
        let mut all = Vec::new();
        for partition in self.partitions.get(table).into_iter().flatten() {
            all.push(partition.as_str());
            all.extend(self.partitions_of(partition));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lag::tests::row;

    #[test]
    fn a_partition_is_sent_under_its_own_name_unless_a_publication_sends_an_ancestor() {
        let rows = [
            ["publication", "leaves", "", "f"],
            ["table", "leaves", "root", "t"],
            ["table", "leaves", "plain", "f"],
            ["publication", "roots", "", "t"],
            ["table", "roots", "middle", "t"],
            ["table", "roots", "deep", "f"],
            ["publication", "empty", "", "f"],
            ["partition", "root", "shallow", "f"],
            ["partition", "root", "middle", "t"],
            ["partition", "middle", "deep", "f"],
        ];
        let publications = Publications::read(&rows.map(|columns| row(&columns))).unwrap();

        for (names, expected) in [
            (&["leaves"][..], &["deep", "plain", "shallow"][..]),
            (&["roots"], &["middle"]),
            (&["leaves", "roots"], &["middle", "plain", "shallow"]),
            (&["empty"], &[]),
        ] {
            let tables = publications.tables(names).unwrap();
            assert!(tables.iter().eq(expected), "{names:?}: {tables:?}");
        }
        assert!(publications.tables(&["leaves", "dropped"]).is_err());
    }

    #[test]
    fn an_exception_excludes_a_table_with_its_partitions_from_its_own_publication() {
        for (is_via_root, tree) in [("f", "leaf"), ("t", "root")] {
            let rows = [
                ["publication", "most", "", is_via_root],
                ["table", "most", "kept", "f"],
                ["table", "most", "plain", "f"],
                ["table", "most", "root", "t"],
                ["table", "most", "middle", "t"],
                ["table", "most", "leaf", "f"],
                ["exception", "most", "plain", "f"],
                ["exception", "most", "root", "t"],
                ["publication", "tree", "", is_via_root],
                ["table", "tree", "root", "t"],
                ["partition", "root", "middle", "t"],
                ["partition", "middle", "leaf", "f"],
            ];
            let publications = Publications::read(&rows.map(|columns| row(&columns))).unwrap();

            let tables = |names| Vec::from_iter(publications.tables(names).unwrap());
            assert_eq!(tables(&["most"]), ["kept"]);
            assert_eq!(tables(&["most", "tree"]), ["kept", tree]);
        }
    }
}
