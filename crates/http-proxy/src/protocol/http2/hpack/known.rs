//! A per-thread cache of decoded headers, keyed by their encoding. Most headers repeat across
//! connections, and then need no decoding, validation or allocation.

use super::line::Line;
use std::cell::RefCell;

/// The longest encoding that is cached.
const WRITTEN_BYTES_MAX: usize = 88;
const SLOTS: usize = 128;

#[derive(Default)]
pub(super) struct Lines {
    slots: Vec<Option<Box<Known>>>,
}

struct Known {
    written: [u8; WRITTEN_BYTES_MAX],
    length: usize,
    /// The name's static index, or 0 if the encoding includes the name.
    name: usize,
    line: Line,
    name_bytes: usize,
    value_bytes: usize,
}

thread_local! {
    static LINES: RefCell<Lines> = const { RefCell::new(Lines { slots: Vec::new() }) };
}

/// Lends this thread's cache, or an empty one if the thread is exiting.
pub(super) fn with<R>(read: impl FnOnce(&mut Lines) -> R) -> R {
    let mut lines = LINES.try_with(RefCell::take).unwrap_or_default();
    let done = read(&mut lines);
    let _ = LINES.try_with(|slot| slot.replace(lines));
    done
}

fn slot(name: usize, written: &[u8]) -> usize {
    (super::fold(name as u64, written) >> 40) as usize % SLOTS
}

impl Lines {
    /// The line, and the lengths of its name and value.
    pub(super) fn find(&self, name: usize, written: &[u8]) -> Option<(&Line, usize, usize)> {
        let known = self.slots.get(slot(name, written))?.as_deref()?;
        let same = known.name == name && known.written.get(..known.length)? == written;
        same.then_some((&known.line, known.name_bytes, known.value_bytes))
    }

    pub(super) fn keep(&mut self, name: usize, written: &[u8], line: &Line, name_bytes: usize, value_bytes: usize) {
        if written.len() > WRITTEN_BYTES_MAX {
            return;
        }
        if self.slots.is_empty() {
            self.slots.resize_with(SLOTS, || None);
        }
        let mut known = Known {
            written: [0; WRITTEN_BYTES_MAX],
            length: written.len(),
            name,
            line: line.clone(),
            name_bytes,
            value_bytes,
        };
        known.written[..written.len()].copy_from_slice(written);
        let slot = &mut self.slots[slot(name, written)];
        match slot {
            Some(kept) => **kept = known,
            None => *slot = Some(Box::new(known)),
        }
    }
}
