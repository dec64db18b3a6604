//! Caches a stream's previous batch. Batches mostly list the same revisions and reporters in the
//! same order, so a stat's position replaces a hash lookup.

use super::names::Interner;
use crate::scaler::deciders::CachedIndex;
use model::revision::RevisionId;
use model::stat::Stat;
use proto::borrowed::Entry;

/// Rows searched for an entry that is not at its previous position. Skipped rows are removed.
const LOOKAHEAD: usize = 8;
/// Maximum insertions per batch. Further new entries overwrite rows, to avoid quadratic time.
const INSERTIONS_MAX: usize = 32;

/// One entry of a batch.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) revision: RevisionId,
    /// The latest stat.
    pub(crate) stat: Stat,
    pub(crate) found: CachedIndex,
    /// The reporter's cached index in the revision's decider.
    pub(crate) reporter: Option<u32>,
    /// The row's offset in [`Rows::names`].
    names: usize,
}

/// A stream's last batch.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    rows: Vec<Row>,
    /// The rows' names, concatenated so that comparisons read contiguous memory.
    names: Vec<u8>,
}

/// Decodes a batch into the previous batch's rows.
pub(crate) struct BatchReader {
    rows: Rows,
    read: usize,
    insertions: usize,
    changed: bool,
}

impl Rows {
    pub(crate) fn all(&mut self) -> &mut [Row] {
        &mut self.rows
    }

    /// Frees excess capacity and the names of removed rows.
    fn tidy(&mut self) {
        if self.rows.capacity() > 4 * self.rows.len() {
            self.rows.shrink_to(2 * self.rows.len());
        }
        let used: usize = self.rows.iter().map(Row::names_length).sum();
        if self.names.len() <= 2 * used {
            return;
        }
        self.names = Vec::with_capacity(used);
        for row in &mut self.rows {
            row.names = self.names.len();
            let RevisionId { namespace, name } = &row.revision;
            [namespace, name, &row.stat.pod_name]
                .into_iter()
                .for_each(|of| self.names.extend_from_slice(of.as_bytes()));
        }
    }
}

impl BatchReader {
    pub(crate) fn new(rows: Rows) -> BatchReader {
        BatchReader { rows, read: 0, insertions: 0, changed: false }
    }

    /// Reads the next entry, and skips one without a stat.
    pub(crate) fn read(&mut self, entry: &Entry<'_>, interner: &mut Interner) {
        let Some(numbers) = entry.stat else { return };
        self.find(entry, interner);
        let stat = &mut self.rows.rows[self.read].stat;
        stat.average_concurrency = numbers.average_concurrency;
        stat.average_proxied_concurrency = numbers.average_proxied_concurrency;
        stat.request_count = numbers.request_count;
        stat.proxied_request_count = numbers.proxied_request_count;
        self.read += 1;
    }

    /// Drops the rows that this batch did not list.
    pub(crate) fn finish(self) -> Rows {
        let BatchReader { mut rows, read, changed, .. } = self;
        if changed || rows.rows.len() > read {
            rows.rows.truncate(read);
            rows.tidy();
        }
        rows
    }

    /// Moves or inserts the entry's row at the read position.
    fn find(&mut self, entry: &Entry<'_>, interner: &mut Interner) {
        let Rows { rows, names } = &mut self.rows;
        let ahead = rows[self.read..].iter().take(LOOKAHEAD).position(|row| row.is_of(entry, names));
        self.changed |= ahead != Some(0);
        match ahead {
            Some(0) => {}
            Some(gone) => _ = rows.drain(self.read..self.read + gone),
            None => {
                let Some((revision, stat)) = interner.observed(entry) else { return };
                let row = Row { revision, stat, found: CachedIndex::default(), reporter: None, names: names.len() };
                [entry.namespace, entry.name, entry.pod_name].into_iter().for_each(|of| names.extend_from_slice(of));
                self.insertions += 1;
                match rows.get_mut(self.read) {
                    Some(other) if self.insertions > INSERTIONS_MAX => *other = row,
                    _ => rows.insert(self.read, row),
                }
            }
        }
    }
}

impl Row {
    fn names_length(&self) -> usize {
        self.revision.namespace.len() + self.revision.name.len() + self.stat.pod_name.len()
    }

    fn is_of(&self, entry: &Entry<'_>, names: &[u8]) -> bool {
        let [namespace, name, pod] = [entry.namespace, entry.name, entry.pod_name];
        let RevisionId { namespace: its_namespace, name: its_name } = &self.revision;
        let long = (its_namespace.len(), its_name.len(), self.stat.pod_name.len());
        if long != (namespace.len(), name.len(), pod.len()) {
            return false;
        }
        let Some(names) = names.get(self.names..self.names + self.names_length()) else { return false };
        let (first, rest) = names.split_at(namespace.len());
        let (second, third) = rest.split_at(name.len());
        third == pod && second == name && first == namespace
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
