//! The apps' recent output, for `zeroscale logs`. Readers poll, so one that stalls holds nothing up.

use runtime::clock;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use supervisor::{Line, Stream};

/// For all services together. The service with the most loses its oldest lines first.
const BYTES_MAX: usize = 4 << 20;
/// Counted for each line beside its text.
const OVERHEAD: usize = 96;

#[derive(Debug, Default)]
pub(crate) struct Logs {
    services: BTreeMap<Arc<str>, Lines>,
    /// The number of the last line; the first is 1.
    last: u64,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Lines {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The number of the newest line that was dropped.
    dropped: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    #[serde(skip)]
    number: u64,
    pub(crate) unix_millis: i64,
    pub(crate) pod: Arc<str>,
    pub(crate) stderr: bool,
    pub(crate) text: Box<str>,
}

/// The response to `GET /logs`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Page {
    pub(crate) lines: Vec<Entry>,
    /// What to pass as `after` next time.
    pub(crate) last: u64,
    /// Some of the lines asked for were dropped.
    pub(crate) incomplete: bool,
}

impl Logs {
    pub(crate) fn push(&mut self, service: Arc<str>, line: Line<'_>) {
        self.last += 1;
        let lines = self.services.entry(service).or_default();
        lines.entries.push_back(Entry {
            number: self.last,
            unix_millis: clock::to_wall(clock::now()).unix_millis(),
            pod: line.pod.clone(),
            stderr: line.stream != Stream::Stdout,
            text: line.text.into(),
        });
        lines.bytes += line.text.len() + OVERHEAD;
        self.bytes += line.text.len() + OVERHEAD;
        while self.bytes > BYTES_MAX
            && let Some(largest) = self.services.values_mut().max_by_key(|lines| lines.bytes)
        {
            // Several at a time, to spread the cost of the search.
            for entry in largest.entries.drain(..largest.entries.len().div_ceil(8)) {
                largest.dropped = entry.number;
                largest.bytes -= entry.text.len() + OVERHEAD;
                self.bytes -= entry.text.len() + OVERHEAD;
            }
            largest.entries.shrink_to(largest.entries.len() * 2);
            if largest.entries.is_empty() {
                self.services.retain(|_, lines| !lines.entries.is_empty());
            }
        }
    }

    pub(crate) fn has(&self, service: &str) -> bool {
        self.services.contains_key(service)
    }

    /// What the dashboard shows of a service's output: enough for a stack trace, and at most 50 kB.
    pub(crate) fn last_lines(&self, service: &str) -> Vec<String> {
        const LINES_MAX: usize = 50;
        const LINE_MAX: usize = 1000;
        let cut = |text: &str| match text.len() > LINE_MAX {
            true => format!("{}…", &text[..text.floor_char_boundary(LINE_MAX)]),
            false => text.to_owned(),
        };
        self.page(Some(service), 0, LINES_MAX).lines.iter().map(|entry| cut(&entry.text)).collect()
    }

    /// The last `tail` lines after the line numbered `after`, of one service or of all.
    pub(crate) fn page(&self, service: Option<&str>, after: u64, tail: usize) -> Page {
        let chosen = self.services.iter().filter(|(name, _)| service.is_none_or(|service| service == &***name));
        let mut lines = Vec::new();
        let mut incomplete = false;
        for (_, own) in chosen {
            lines.extend(own.entries.iter().rev().take_while(|entry| entry.number > after).take(tail));
            incomplete |= own.dropped > after;
        }
        lines.sort_by_key(|entry| entry.number);
        let skipped = lines.len().saturating_sub(tail);
        Page { lines: lines.into_iter().skip(skipped).cloned().collect(), last: self.last, incomplete }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::revision::RevisionId;

    #[test]
    fn a_chatty_service_loses_only_its_own_oldest_lines() {
        let mut logs = Logs::default();
        let pod = "pod".into();
        let revision = RevisionId::new("default", "r");
        let line = |text| Line { pod: &pod, revision: &revision, stream: Stream::Stdout, text };
        logs.push("quiet".into(), line("once"));
        let long = "x".repeat(8000);
        (0..2000).for_each(|_| logs.push("chatty".into(), line(&long)));
        logs.push("chatty".into(), line("last"));

        let all = logs.page(None, 0, usize::MAX);
        assert!(all.incomplete && all.lines.iter().map(|entry| entry.text.len()).sum::<usize>() <= BYTES_MAX);
        assert_eq!((&*all.lines[0].text, all.last), ("once", 2002));
        assert!(!logs.page(Some("quiet"), 0, 9).incomplete);
        assert_eq!(&*logs.page(None, 0, 1).lines[0].text, "last");
        assert!(logs.page(None, all.last, 9).lines.is_empty());
    }
}
