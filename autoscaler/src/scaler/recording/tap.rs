//! Copies the deciders' inputs to the running recordings. While there are none, an input costs a single flag check.

use super::decided::Decided;
use super::line::{Gap, Gone, Head, InputLine, Line, RecordedInput, RevisionLine};
use super::stream::{self, Lines, Recording};
use super::view::View;
use super::{Ask, RECORDINGS_MAX, Refused};
use crate::scaler::config::Config;
use crate::scaler::decider::{Decider, Effect, Input};
use model::moment::Moment;
use model::revision::RevisionId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

/// The running recordings. Callers hold the deciders' lock, which keeps the recorded inputs in order.
#[derive(Default)]
pub(crate) struct Tap {
    /// Whether there may be a recording. It saves locking `recorders` when there is none.
    is_on: AtomicBool,
    recorders: Mutex<Recorders>,
}

#[derive(Default)]
struct Recorders {
    all: Vec<Recorder>,
    /// Whether the autoscaler is shutting down.
    ended: bool,
}

/// Writes one recording, which is divided into files that can each be replayed on their own.
struct Recorder {
    lines: Lines,
    head: Head,
    /// The size after which a new file starts.
    file_bytes: u64,
    /// The bytes written to the current file; `None` until its head is written.
    bytes_written: Option<u64>,
    /// The revisions that the current file has introduced, each with the number by which later lines refer to it.
    numbers: HashMap<RevisionId, u32>,
    next_number: u32,
    /// The number of inputs dropped since the last gap line.
    lost: u64,
}

/// The state from which a replay starts a revision.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StartFrom {
    /// The decider has just been created, and has no state to record.
    Blank,
    Checkpoint,
}

impl Tap {
    /// Starts a recording.
    pub(crate) fn attach(&self, config: &Config, ask: Ask, now: Moment) -> Result<Recording, Refused> {
        let mut recorders = self.recorders.lock();
        recorders.remove_closed();
        if recorders.ended {
            return Err(Refused::Ending);
        }
        if recorders.all.len() == RECORDINGS_MAX {
            return Err(Refused::TooMany);
        }
        let (lines, recording) = stream::pair();
        let mut recorder = Recorder {
            lines,
            head: Head::of(config, ask.services, now),
            file_bytes: ask.file_bytes,
            bytes_written: None,
            numbers: HashMap::new(),
            next_number: 0,
            lost: 0,
        };
        recorder.write_preamble(now);
        recorders.all.push(recorder);
        self.is_on.store(true, Ordering::Relaxed);
        Ok(recording)
    }

    /// Ends all recordings and rejects new ones.
    pub(crate) fn end(&self, now: Moment) {
        let mut recorders = self.recorders.lock();
        for recorder in &mut recorders.all {
            // A recording that has lost its last inputs must end with a gap line.
            recorder.write_preamble(now);
        }
        *recorders = Recorders { all: Vec::new(), ended: true };
        self.is_on.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Applies an input to a decider, and records the input with the decision that it causes.
    pub(crate) fn apply(&self, decider: &mut Decider, input: &Input<'_>, now: Moment) -> Effect {
        if !self.is_on() {
            return decider.apply(input, now);
        }
        let mut recorders = self.recorders.lock();
        recorders.remove_closed();
        self.is_on.store(!recorders.all.is_empty(), Ordering::Relaxed);
        let mut matching: Vec<_> = recorders.all.iter_mut().filter(|recorder| recorder.wants(decider)).collect();
        if matching.is_empty() {
            return decider.apply(input, now);
        }
        // A checkpoint and a recorded input both refer to the decider's state before the input.
        for recorder in &mut matching {
            recorder.introduce(decider, StartFrom::Checkpoint, now);
        }
        let recorded_input = RecordedInput::of(input, decider);
        let effect = decider.apply(input, now);
        let decided = effect.decided().map(Decided::of);
        // Each recorder replaces `n` with its own number for the revision.
        let mut line = Line::Input(InputLine { n: 0, now: now.unix_nanos(), got: recorded_input, decided }.into());
        for recorder in matching {
            recorder.write_input(&decider.id, &mut line);
        }
        effect
    }

    /// Records the creation of a decider that has no state yet.
    pub(crate) fn record_creation(&self, decider: &Decider, now: Moment) {
        if !self.is_on() {
            return;
        }
        for recorder in &mut self.recorders.lock().all {
            if recorder.wants(decider) {
                recorder.introduce(decider, StartFrom::Blank, now);
            }
        }
    }

    pub(crate) fn record_removal(&self, id: &RevisionId, now: Moment) {
        if !self.is_on() {
            return;
        }
        for recorder in &mut self.recorders.lock().all {
            recorder.write_removal(id, now);
        }
    }
}

impl Recorders {
    /// Removes the recorders whose reader has gone.
    fn remove_closed(&mut self) {
        self.all.retain(|recorder| !recorder.lines.is_closed());
    }
}

/// Whether `name` is the name of the decider's service, of its revision, or the revision's `namespace/name`.
fn is_named(decider: &Decider, name: &str) -> bool {
    let id = &decider.id;
    *name == *decider.view.spec.service || *name == *id.name || name.split_once('/') == Some((&id.namespace, &id.name))
}

impl Recorder {
    /// Whether the recording includes the decider's revision.
    fn wants(&self, decider: &Decider) -> bool {
        self.head.services.is_empty() || self.head.services.iter().any(|name| is_named(decider, name))
    }

    /// Writes a line. Returns false if the buffer is full.
    fn put(&mut self, line: &Line) -> bool {
        let Ok(text) = serde_json::to_vec(line) else { return false };
        if !self.lines.put(&text) {
            return false;
        }
        if let Some(written) = &mut self.bytes_written {
            *written += text.len() as u64 + 1;
        }
        true
    }

    /// Writes the lines that must precede any other: the head of a new file, and a gap line if inputs were dropped.
    /// Returns false if the buffer is full.
    fn write_preamble(&mut self, now: Moment) -> bool {
        if self.bytes_written.is_some_and(|written| written >= self.file_bytes) {
            // Each file must be readable on its own, so the next one introduces all revisions again.
            self.numbers.clear();
            self.bytes_written = None;
            self.next_number = 0;
            self.head.part += 1;
        }
        if self.bytes_written.is_none() {
            self.head.at = now.unix_nanos();
            if !self.put(&Line::Head(self.head.clone())) {
                return false;
            }
            self.bytes_written = Some(0);
        }
        if self.lost > 0 {
            if !self.put(&Line::Gap(Gap { now: now.unix_nanos(), lost: self.lost })) {
                return false;
            }
            self.lost = 0;
        }
        true
    }

    /// Writes the line that introduces a revision, unless the current file has one.
    fn introduce(&mut self, decider: &Decider, start_from: StartFrom, now: Moment) {
        let has_room = self.write_preamble(now);
        if !has_room || self.numbers.contains_key(&decider.id) {
            return;
        }
        let line = RevisionLine {
            n: self.next_number,
            now: now.unix_nanos(),
            id: decider.id.to_string(),
            view: View::whole(&decider.view),
            state: match start_from {
                StartFrom::Blank => None,
                StartFrom::Checkpoint => Some(decider.checkpoint()),
            },
        };
        if self.put(&Line::Revision(line.into())) {
            self.numbers.insert(decider.id.clone(), self.next_number);
            self.next_number = self.next_number.wrapping_add(1);
        }
    }

    /// Writes an input line, with this recording's number for the revision. After a dropped input, the revision must be
    /// introduced again.
    fn write_input(&mut self, id: &RevisionId, line: &mut Line) {
        let Some(&n) = self.numbers.get(id) else {
            // The buffer had no room for the line that introduces the revision.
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

    fn write_removal(&mut self, id: &RevisionId, now: Moment) {
        let Some(n) = self.numbers.remove(id) else { return };
        if !self.put(&Line::Gone(Gone { n, now: now.unix_nanos() })) {
            self.lost += 1;
        }
    }
}
