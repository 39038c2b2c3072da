//! A map from ids to few things, in the order of the ids. Each `BTreeMap` of another type is a
//! kilobyte of the page, and a sorted list is as quick for nodes or for messages in flight.

/// Its methods do what those of `BTreeMap` do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table<V>(Vec<(u64, V)>);

impl<V> Default for Table<V> {
    fn default() -> Table<V> {
        Table(Vec::new())
    }
}

impl<V> Table<V> {
    fn find(&self, id: u64) -> Result<usize, usize> {
        self.0.binary_search_by_key(&id, |(id, _)| *id)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains_key(&self, id: &u64) -> bool {
        self.find(*id).is_ok()
    }

    pub fn get(&self, id: &u64) -> Option<&V> {
        Some(&self.0[self.find(*id).ok()?].1)
    }

    pub fn get_mut(&mut self, id: &u64) -> Option<&mut V> {
        let at = self.find(*id).ok()?;
        Some(&mut self.0[at].1)
    }

    pub fn insert(&mut self, id: u64, value: V) {
        match self.find(id) {
            Ok(at) => self.0[at].1 = value,
            Err(at) => self.0.insert(at, (id, value)),
        }
    }

    /// The value of an id; one is made if there is none.
    pub fn get_or_insert_with(&mut self, id: u64, new: fn() -> V) -> &mut V {
        let at = self.find(id).unwrap_or_else(|at| {
            self.0.insert(at, (id, new()));
            at
        });
        &mut self.0[at].1
    }

    pub fn remove(&mut self, id: &u64) -> Option<V> {
        let at = self.find(*id).ok()?;
        Some(self.0.remove(at).1)
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn iter(&self) -> impl Iterator<Item = (&u64, &V)> + Clone {
        self.0.iter().map(|(id, value)| (id, value))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&u64, &mut V)> {
        self.0.iter_mut().map(|(id, value)| (&*id, value))
    }

    pub fn keys(&self) -> impl Iterator<Item = &u64> + Clone {
        self.0.iter().map(|(id, _)| id)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.0.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }
}

impl<V> IntoIterator for Table<V> {
    type Item = (u64, V);
    type IntoIter = std::vec::IntoIter<(u64, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::Table;

    #[test]
    fn each_id_has_one_value_and_ids_stay_in_order() {
        let mut table = Table::default();
        for (id, value) in [(7, 1), (2, 2), (7, 3), (5, 4)] {
            table.insert(id, value);
        }
        *table.get_or_insert_with(3, || 5) += 1;
        assert_eq!((table.remove(&5), table.get(&5)), (Some(4), None));
        assert_eq!(Vec::from_iter(table), [(2, 2), (3, 6), (7, 3)]);
    }
}
