//! Caches a stream's previous batch, so that a stat's position in the batch replaces a hash lookup.
//!
//! Consecutive batches mostly list the same revisions and reporters in the same order. The cache has one row per
//! entry, and the reader walks the new entries and the old rows in step. If an entry has the names of the next row,
//! only the row's numbers are updated. If it matches a row a little further on, the rows in between are removed.
//! Otherwise the entry gets a new row.

use super::names::Interner;
use crate::scaler::deciders::CachedIndex;
use model::revision::RevisionId;
use model::stat::Stat;
use proto::borrowed::Entry;

/// The number of rows that are searched for an entry, starting at its position.
const LOOKAHEAD: usize = 8;
/// The most rows inserted per batch. Each insertion shifts all later rows, so further new entries overwrite a row.
const INSERTIONS_MAX: usize = 32;

/// One entry of a batch.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) revision: RevisionId,
    /// The latest stat.
    pub(crate) stat: Stat,
    /// The index at which the scaler last found the revision's decider.
    pub(crate) found: CachedIndex,
    /// The reporter's cached index in the revision's decider.
    pub(crate) reporter: Option<u32>,
    /// The offset of the row's names in [`Rows::names`].
    names_offset: usize,
}

/// A stream's last batch.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    rows: Vec<Row>,
    /// Each row's namespace, revision name and pod name, concatenated so that comparisons read contiguous memory.
    names: Vec<u8>,
}

/// Decodes a batch into the previous batch's rows.
pub(crate) struct BatchReader {
    cache: Rows,
    /// The index of the row for the next entry.
    position: usize,
    /// The number of entries that have matched no row.
    new_entries: usize,
    /// Whether any row has been added or removed.
    has_changed: bool,
}

impl Rows {
    pub(crate) fn as_mut_slice(&mut self) -> &mut [Row] {
        &mut self.rows
    }

    /// Shrinks `rows` if it is less than a quarter full, and rebuilds `names` if more than half of it is unused.
    fn compact(&mut self) {
        if self.rows.capacity() > 4 * self.rows.len() {
            self.rows.shrink_to(2 * self.rows.len());
        }
        let used_bytes: usize = self.rows.iter().map(Row::names_length).sum();
        if self.names.len() <= 2 * used_bytes {
            return;
        }
        self.names = Vec::with_capacity(used_bytes);
        for row in &mut self.rows {
            row.names_offset = self.names.len();
            for name in [&row.revision.namespace, &row.revision.name, &row.stat.pod_name] {
                self.names.extend_from_slice(name.as_bytes());
            }
        }
    }
}

impl BatchReader {
    pub(crate) fn new(cache: Rows) -> BatchReader {
        BatchReader { cache, position: 0, new_entries: 0, has_changed: false }
    }

    /// Copies the batch's next entry into its row. An entry without a stat is skipped.
    pub(crate) fn read(&mut self, entry: &Entry<'_>, interner: &mut Interner) {
        let Some(numbers) = entry.stat else { return };
        self.align(entry, interner);
        let stat = &mut self.cache.rows[self.position].stat;
        stat.average_concurrency = numbers.average_concurrency;
        stat.average_proxied_concurrency = numbers.average_proxied_concurrency;
        stat.request_count = numbers.request_count;
        stat.proxied_request_count = numbers.proxied_request_count;
        self.position += 1;
    }

    /// Returns the rows of this batch, without the old rows that it did not list.
    pub(crate) fn finish(self) -> Rows {
        let BatchReader { mut cache, position, has_changed, .. } = self;
        if has_changed || cache.rows.len() > position {
            cache.rows.truncate(position);
            cache.compact();
        }
        cache
    }

    /// Removes or adds rows so that the entry's row is at the current position.
    fn align(&mut self, entry: &Entry<'_>, interner: &mut Interner) {
        let Rows { rows, names } = &mut self.cache;
        let rows_to_skip = rows[self.position..].iter().take(LOOKAHEAD).position(|row| row.matches(entry, names));
        if rows_to_skip == Some(0) {
            return;
        }
        self.has_changed = true;
        match rows_to_skip {
            Some(count) => {
                rows.drain(self.position..self.position + count);
            }
            None => self.add_row(entry, interner),
        }
    }

    /// Puts a new row for `entry` at the current position.
    fn add_row(&mut self, entry: &Entry<'_>, interner: &mut Interner) {
        let Rows { rows, names } = &mut self.cache;
        let Some((revision, stat)) = interner.convert(entry) else { return };
        let row = Row { revision, stat, found: CachedIndex::default(), reporter: None, names_offset: names.len() };
        for name in [entry.namespace, entry.name, entry.pod_name] {
            names.extend_from_slice(name);
        }
        self.new_entries += 1;
        if self.new_entries > INSERTIONS_MAX && self.position < rows.len() {
            rows[self.position] = row;
        } else {
            rows.insert(self.position, row);
        }
    }
}

impl Row {
    fn names_length(&self) -> usize {
        self.revision.namespace.len() + self.revision.name.len() + self.stat.pod_name.len()
    }

    /// Returns whether `entry` has this row's revision and pod. `all_names` is [`Rows::names`].
    fn matches(&self, entry: &Entry<'_>, all_names: &[u8]) -> bool {
        let has_same_lengths = self.revision.namespace.len() == entry.namespace.len()
            && self.revision.name.len() == entry.name.len()
            && self.stat.pod_name.len() == entry.pod_name.len();
        if !has_same_lengths {
            return false;
        }
        let range = self.names_offset..self.names_offset + self.names_length();
        let Some(names) = all_names.get(range) else { return false };
        let (namespace, name_and_pod) = names.split_at(entry.namespace.len());
        let (name, pod_name) = name_and_pod.split_at(entry.name.len());
        pod_name == entry.pod_name && name == entry.name && namespace == entry.namespace
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::borrowed::Numbers;

    /// Reads a batch of these pods, each reporting its index as its concurrency.
    fn read(rows: Rows, pods: &[u32], interner: &mut Interner) -> Rows {
        let names: Vec<[String; 2]> =
            pods.iter().map(|pod| [format!("rev-{}", pod / 3), format!("pod-{pod}")]).collect();
        let mut reading = BatchReader::new(rows);
        for (index, [revision, pod]) in names.iter().enumerate() {
            let numbers = Numbers { average_concurrency: index as f64, ..Numbers::default() };
            let name = revision.as_bytes();
            let pod_name = pod.as_bytes();
            reading.read(&Entry { namespace: b"ns", name, pod_name, stat: None }, interner);
            reading.read(&Entry { namespace: b"ns", name, pod_name, stat: Some(numbers) }, interner);
        }
        let rows = reading.finish();
        assert_eq!(rows.rows.len(), pods.len());
        assert!(rows.names.len() <= 2 * rows.rows.iter().map(Row::names_length).sum::<usize>());
        for (index, (row, [revision, pod])) in rows.rows.iter().zip(&names).enumerate() {
            assert_eq!(
                (&*row.revision.namespace, &*row.revision.name, &*row.stat.pod_name),
                ("ns", &**revision, &**pod)
            );
            assert_eq!(row.stat.average_concurrency, index as f64);
        }
        rows
    }

    #[test]
    fn any_batch_is_read_right_after_any_other() {
        let mut interner = Interner::default();
        let mut rows = Rows::default();
        let mut pods: Vec<u32> = (0..200).collect();
        let mut seed = 0x2545_f491_u32;
        let mut random = |below: usize| {
            seed ^= seed << 13;
            seed ^= seed >> 17;
            seed ^= seed << 5;
            seed as usize % below
        };
        for _ in 0..500 {
            for _ in 0..random(40) {
                match random(4) {
                    0 if pods.len() > 20 => _ = pods.remove(random(pods.len())),
                    1 => pods.insert(random(pods.len()), random(300) as u32),
                    2 => pods.rotate_left(random(12)),
                    _ => {
                        let one = random(pods.len());
                        let other = random(pods.len());
                        pods.swap(one, other);
                    }
                }
            }
            rows = read(rows, &pods, &mut interner);
        }
        rows = read(rows, &[7], &mut interner);
        assert!(rows.rows.capacity() < 8);
        assert!(read(rows, &[], &mut interner).rows.is_empty());
    }

    #[test]
    fn cached_indexes_survive_insertions_and_removals() {
        let mut interner = Interner::default();
        let mut rows = Rows::default();
        rows = read(rows, &(0..100).collect::<Vec<_>>(), &mut interner);
        rows.rows.iter_mut().zip(0..).for_each(|(row, n)| row.reporter = Some(n));
        // Remove some pods and add others.
        let pods: Vec<u32> = (0..200).filter(|pod| !(40..45).contains(pod) && (*pod < 100 || pod % 9 == 0)).collect();
        let mixed: Vec<u32> = pods
            .iter()
            .filter(|pod| **pod < 50)
            .chain(&[500, 501])
            .chain(pods.iter().filter(|pod| **pod >= 50))
            .copied()
            .collect();
        for (row, pod) in read(rows, &mixed, &mut interner).rows.iter().zip(&mixed) {
            assert_eq!(row.reporter, Some(*pod).filter(|pod| *pod < 100));
        }
    }
}
