//! A per-thread cache of decoded headers, keyed by their encoding. Most headers repeat across
//! connections, and then need no decoding, validation or allocation.

use super::line::Line;
use std::cell::RefCell;

/// Longest that is kept, as written.
const WRITTEN_BYTES_MAX: usize = 88;
const PLACES: usize = 128;

#[derive(Default)]
pub(super) struct Lines {
    places: Vec<Option<Box<Known>>>,
}

struct Known {
    written: [u8; WRITTEN_BYTES_MAX],
    length: usize,
    /// Number of the name, 0 if that is part of what was written.
    name: usize,
    line: Line,
    name_bytes: usize,
    value_bytes: usize,
}

thread_local! {
    static LINES: RefCell<Lines> = const { RefCell::new(Lines { places: Vec::new() }) };
}

/// With those of this thread; with none on a thread that ends.
pub(super) fn with<R>(read: impl FnOnce(&mut Lines) -> R) -> R {
    let mut lines = LINES.try_with(RefCell::take).unwrap_or_default();
    let done = read(&mut lines);
    let _ = LINES.try_with(|place| place.replace(lines));
    done
}

fn place(name: usize, written: &[u8]) -> usize {
    (super::fold(name as u64, written) >> 40) as usize % PLACES
}

impl Lines {
    /// The line, and the lengths of its name and value.
    pub(super) fn find(&self, name: usize, written: &[u8]) -> Option<(&Line, usize, usize)> {
        let known = self.places.get(place(name, written))?.as_deref()?;
        let same = known.name == name && known.written.get(..known.length)? == written;
        same.then_some((&known.line, known.name_bytes, known.value_bytes))
    }

    pub(super) fn keep(&mut self, name: usize, written: &[u8], line: &Line, name_bytes: usize, value_bytes: usize) {
        if written.len() > WRITTEN_BYTES_MAX {
            return;
        }
        if self.places.is_empty() {
            self.places.resize_with(PLACES, || None);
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
        let place = &mut self.places[place(name, written)];
        match place {
            Some(kept) => **kept = known,
            None => *place = Some(Box::new(known)),
        }
    }
}
