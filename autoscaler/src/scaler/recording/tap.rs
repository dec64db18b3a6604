//! Copies the deciders' inputs to active recordings. Without one, it costs a single flag check.

use super::decided::Decided;
use super::line::{Gap, Gone, Head, InputLine, Line, RecordedInput, RevisionLine};
use super::stream::{self, Lines, Recording};
use super::view::View;
use super::{Ask, RECORDINGS_MAX, Refused};
use crate::scaler::config::Config;
use crate::scaler::decider::{Decider, Effect, Input};
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::ServiceView;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

/// A new decider has no state yet, so it needs no checkpoint.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IsNew {
    Yes,
    No,
}

/// Callers hold the deciders' lock, which orders the inputs.
#[derive(Default)]
pub(crate) struct Tap {
    is_on: AtomicBool,
    recorders: Mutex<Recorders>,
}

#[derive(Default)]
struct Recorders {
    all: Vec<Recorder>,
    ended: bool,
}

struct Recorder {
    lines: Lines,
    head: Head,
    file_bytes: u64,
    /// Bytes written to the current file; `None` until its head is written.
    written: Option<u64>,
    /// The number of each revision that the current file has introduced.
    numbers: HashMap<RevisionId, u32>,
    next: u32,
    /// Inputs dropped since the last gap line.
    lost: u64,
}

impl Tap {
    pub(crate) fn attach(&self, config: &Config, ask: Ask, now: Moment) -> Result<Recording, Refused> {
        let mut recorders = self.recorders.lock();
        recorders.all.retain(|recorder| !recorder.lines.is_closed());
        if recorders.ended {
            return Err(Refused::Ending);
        }
        if recorders.all.len() == RECORDINGS_MAX {
            return Err(Refused::TooMany);
        }
        let (lines, recording) = stream::pair();
        let head = Head::of(config, ask.services, now);
        let file_bytes = ask.file_bytes;
        let numbers = HashMap::new();
        let mut recorder = Recorder { lines, head, file_bytes, written: None, numbers, next: 0, lost: 0 };
        recorder.write_preamble(now);
        recorders.all.push(recorder);
        self.is_on.store(true, Ordering::Relaxed);
        Ok(recording)
    }

    /// Ends all recordings and rejects new ones.
    pub(crate) fn end(&self, now: Moment) {
        let mut recorders = self.recorders.lock();
        recorders.all.iter_mut().for_each(|recorder| _ = recorder.write_preamble(now));
        *recorders = Recorders { all: Vec::new(), ended: true };
        self.is_on.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Applies an input to a decider and records it.
    pub(crate) fn pass(&self, decider: &mut Decider, input: &Input<'_>, now: Moment) -> Effect {
        if !self.is_on() {
            return decider.apply(input, now);
        }
        let mut recorders = self.recorders.lock();
        recorders.all.retain(|recorder| !recorder.lines.is_closed());
        self.is_on.store(!recorders.all.is_empty(), Ordering::Relaxed);
        let mut matching: Vec<&mut Recorder> =
            recorders.all.iter_mut().filter(|of| of.wants(&decider.view, &decider.id)).collect();
        matching.iter_mut().for_each(|recorder| recorder.introduce(decider, IsNew::No, now));
        let got = (!matching.is_empty()).then(|| RecordedInput::of(input, decider));
        let effect = decider.apply(input, now);
        if let Some(got) = got {
            let decided = effect.decided().map(Decided::of);
            let mut line = Line::Input(InputLine { n: 0, now: now.unix_nanos(), got, decided }.into());
            matching.into_iter().for_each(|recorder| recorder.write_input(&decider.id, &mut line));
        }
        effect
    }

    /// Records the creation of a decider.
    pub(crate) fn begun(&self, decider: &Decider, now: Moment) {
        if self.is_on() {
            let mut recorders = self.recorders.lock();
            let matching = recorders.all.iter_mut().filter(|of| of.wants(&decider.view, &decider.id));
            matching.for_each(|recorder| recorder.introduce(decider, IsNew::Yes, now));
        }
    }

    /// Records the removal of a decider.
    pub(crate) fn gone(&self, id: &RevisionId, now: Moment) {
        if self.is_on() {
            self.recorders.lock().all.iter_mut().for_each(|recorder| recorder.forget(id, now));
        }
    }
}

impl Recorder {
    fn wants(&self, view: &ServiceView, id: &RevisionId) -> bool {
        let matches = |name: &String| {
            *name == *view.spec.service || *name == *id.name || name.split_once('/') == Some((&id.namespace, &id.name))
        };
        self.head.services.is_empty() || self.head.services.iter().any(matches)
    }

    /// Writes a line. Returns false if the buffer is full.
    fn put(&mut self, line: &Line) -> bool {
        let Ok(text) = serde_json::to_vec(line) else { return false };
        let put = self.lines.put(&text);
        if put && let Some(written) = &mut self.written {
            *written += text.len() as u64 + 1;
        }
        put
    }

    /// Writes a head and a gap line if they are due. Returns false if the buffer is full.
    fn write_preamble(&mut self, now: Moment) -> bool {
        if self.written.is_some_and(|written| written >= self.file_bytes) {
            // Each file must be readable on its own.
            self.numbers.clear();
            self.written = None;
            self.next = 0;
            self.head.part += 1;
        }
        if self.written.is_none() {
            self.head.at = now.unix_nanos();
            if !self.put(&Line::Head(self.head.clone())) {
                return false;
            }
            self.written = Some(0);
        }
        if self.lost > 0 && self.put(&Line::Gap(Gap { now: now.unix_nanos(), lost: self.lost })) {
            self.lost = 0;
        }
        self.lost == 0
    }

    /// Writes a revision line, unless the current file has one.
    fn introduce(&mut self, decider: &Decider, is_new: IsNew, now: Moment) {
        if !self.write_preamble(now) || self.numbers.contains_key(&decider.id) {
            return;
        }
        let begun = RevisionLine {
            n: self.next,
            now: now.unix_nanos(),
            id: decider.id.to_string(),
            view: View::whole(&decider.view),
            state: (is_new == IsNew::No).then(|| decider.checkpoint()),
        };
        if self.put(&Line::Revision(begun.into())) {
            self.numbers.insert(decider.id.clone(), self.next);
            self.next = self.next.wrapping_add(1);
        }
    }

    /// Writes an input line. After a dropped input, the revision must be introduced again.
    fn write_input(&mut self, id: &RevisionId, line: &mut Line) {
        let Some(&n) = self.numbers.get(id) else {
            self.lost += 1;
            return;
        };
        if let Line::Input(input) = line {
            input.n = n;
        }
        if !self.put(line) {
            self.numbers.remove(id);
            self.lost += 1;
        }
    }

    fn forget(&mut self, id: &RevisionId, now: Moment) {
        let Some(n) = self.numbers.remove(id) else { return };
        if !self.put(&Line::Gone(Gone { n, now: now.unix_nanos() })) {
            self.lost += 1;
        }
    }
}
