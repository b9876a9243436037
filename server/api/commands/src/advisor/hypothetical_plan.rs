//! What-if analysis: runs the query planner on indexes that need not exist.
//!
//! The planner receives only index descriptions, so it uses neither storage nor the plan cache.

use quire_bson::shell_text;
use quire_documents::{Collection, Layout};
use quire_errors::Result;
use quire_execution::{COLLECTION_SCAN, NOTHING};
use quire_query::filter::Filter;
use quire_query::plan::{
    AccessPath, IndexDescription, IndexScan, PlanOptions, VisitedBounds, choose,
};
use quire_query::sort::SortPattern;
use std::collections::BTreeSet;

#[derive(Default)]
pub struct HypotheticalPlan {
    scans: BTreeSet<String>,
    /// The fields that have index bounds.
    bounded: BTreeSet<String>,
    /// The bounded fields that follow no unbounded field, and so narrow the scanned key range.
    leading: BTreeSet<String>,
    pub provides_sort: bool,
}

impl HypotheticalPlan {
    /// Plans a query as if the collection also had the `added` indexes.
    pub fn of(
        collection: &Collection,
        filter: &Filter,
        sort: &SortPattern,
        wanted: Option<u64>,
        added: &[IndexDescription],
    ) -> Result<HypotheticalPlan> {
        let clustered = collection.layout == Layout::ById;
        let indexes: Vec<IndexDescription> = collection
            .indexes
            .iter()
            .filter(|index| index.is_usable() && !(clustered && index.is_on_id()))
            .filter_map(|index| IndexDescription::new(index.spec.clone(), index.multikey).ok())
            .chain(added.iter().cloned())
            .collect();
        let namespace = collection.namespace.to_string();
        let options = PlanOptions {
            namespace: &namespace,
            clustered,
            id_lookups: collection.has_binary_id_keys(),
            near_without_index: false,
            hint: None,
            min: None,
            max: None,
            wanted,
            needed: None,
            ignores_order: false,
            numbers: None,
            sort_order: sort.order(),
        };
        let chosen = choose(filter, Some(sort.fields()), &indexes, &options)?;
        let provides_sort = chosen.provides_sort && !sort.is_empty();
        let mut plan = HypotheticalPlan { provides_sort, ..HypotheticalPlan::default() };
        plan.add_access(&chosen.access, &indexes);
        Ok(plan)
    }

    pub fn is_as_good_as(&self, other: &HypotheticalPlan) -> bool {
        (self.provides_sort || !other.provides_sort)
            && self.bounded.is_superset(&other.bounded)
            && self.leading.is_superset(&other.leading)
    }

    pub fn is_bounded(&self) -> bool {
        !self.bounded.is_empty()
    }

    pub fn summary(&self) -> String {
        Vec::from_iter(self.scans.iter().map(String::as_str)).join(", ")
    }

    fn add_access(&mut self, access: &AccessPath, indexes: &[IndexDescription]) {
        match access {
            AccessPath::Nothing => _ = self.scans.insert(NOTHING.to_owned()),
            AccessPath::Rows { .. } => _ = self.scans.insert(COLLECTION_SCAN.to_owned()),
            AccessPath::RowLookups { .. } | AccessPath::RowRanges { .. } => {
                self.scans.insert("IXSCAN { _id: 1 }".to_owned());
                self.bounded.insert("_id".to_owned());
                self.leading.insert("_id".to_owned());
            }
            AccessPath::Index(scan) => self.add_scan(scan, indexes),
            AccessPath::Merged(parts) | AccessPath::Intersection(parts) => {
                parts.iter().for_each(|part| self.add_scan(&part.scan, indexes));
            }
            AccessPath::Union(parts) => {
                parts.iter().for_each(|part| self.add_access(part, indexes))
            }
        }
    }

    fn add_scan(&mut self, scan: &IndexScan, indexes: &[IndexDescription]) {
        if let Some(index) = indexes.get(scan.index) {
            self.scans.insert(format!("IXSCAN {}", shell_text(index.spec.key())));
        }
        self.add_bounds(&scan.bounds);
    }

    fn add_bounds(&mut self, bounds: &VisitedBounds) {
        let bounds = bounds.to_bson();
        let mut is_leading = true;
        for field in bounds.as_raw() {
            let first = field.value().as_array().and_then(|list| list.nth(0)?.value().as_str());
            if matches!(first, Some("[MinKey, MaxKey]" | "[MaxKey, MinKey]")) {
                is_leading = false;
                continue;
            }
            self.bounded.insert(field.key().to_owned());
            if is_leading {
                self.leading.insert(field.key().to_owned());
            }
        }
    }
}
