//! The headers of a message: one pooled buffer, and an index into it.
//!
//! Each header is a line in the form that HTTP/1 sends, `Name: value\r\n`. A change never moves bytes. It appends a
//! line, or takes an entry out of the index.

use super::host::table;
use super::name::{Name, Names};
use super::spelling;
use std::cell::RefCell;
use std::fmt;
use std::ops::Range;

/// Bounds on the number and the size of the buffers that a thread keeps.
const BUFFERS_KEPT: usize = 128;
const KEPT_BYTES_MAX: usize = 16 << 10;
const KEPT_ENTRIES_MAX: usize = 128;

/// Headers in the order and the spelling in which they came.
#[derive(Default)]
pub struct Fields(Option<Box<Buffer>>);

#[derive(Default)]
struct Buffer {
    bytes: Vec<u8>,
    index: Vec<Entry>,
    /// The names in `index`.
    names: Names,
}

#[derive(Clone, Copy)]
struct Entry {
    line: Span,
    name_bytes: u16,
    name: Name,
    is_sensitive: bool,
}

/// A range of a buffer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    start: u32,
    end: u32,
}

/// One header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Field<'f> {
    pub name: Name,
    /// The name in the case in which it is sent over HTTP/1.
    pub spelled: &'f [u8],
    pub value: &'f [u8],
    /// HPACK must never index it.
    pub(crate) is_sensitive: bool,
}

thread_local! {
    #[expect(clippy::vec_box, reason = "the boxes are what is reused")]
    static KEPT: RefCell<Vec<Box<Buffer>>> = const { RefCell::new(Vec::new()) };
}

/// The bytes of a header's name, and of a method.
pub(crate) const TOKEN_BYTES: [bool; 256] = table(b"!#$%&'*+-.^_`|~");

static EMPTY: Buffer = Buffer { bytes: Vec::new(), index: Vec::new(), names: Names::NONE };

impl Span {
    #[inline]
    pub(crate) fn of(range: Range<usize>) -> Span {
        Span { start: range.start as u32, end: range.end as u32 }
    }

    #[inline]
    pub(crate) fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }

    #[inline]
    pub(crate) fn is_empty(self) -> bool {
        self.start == self.end
    }
}

impl Entry {
    #[inline]
    fn spelled(&self) -> Range<usize> {
        self.line.start as usize..self.line.start as usize + usize::from(self.name_bytes)
    }

    #[inline]
    fn value(&self) -> Range<usize> {
        self.spelled().end + ": ".len()..self.line.end as usize - "\r\n".len()
    }

    #[inline]
    fn field<'f>(&self, bytes: &'f [u8]) -> Field<'f> {
        let Entry { name, is_sensitive, .. } = *self;
        Field { name, spelled: &bytes[self.spelled()], value: &bytes[self.value()], is_sensitive }
    }
}

impl Buffer {
    /// Indexes the line that begins at `start` and ends the buffer.
    #[inline]
    fn end_line(&mut self, start: usize, name: Name, name_bytes: usize, is_sensitive: bool) {
        self.bytes.extend_from_slice(b"\r\n");
        self.add(Entry { line: Span::of(start..self.bytes.len()), name_bytes: name_bytes as u16, name, is_sensitive });
    }

    #[inline]
    fn add(&mut self, entry: Entry) {
        self.names = self.names.with(entry.name);
        self.index.push(entry);
    }

    /// Appends a line of a known name, whose value `write` appends.
    #[inline]
    fn append(&mut self, name: Name, write: impl FnOnce(&mut Buffer)) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(name.line_start());
        write(self);
        // A nonce would evict the headers that repeat from HPACK's table.
        self.end_line(start, name, name.as_str().len(), matches!(name, Name::Offer | Name::Secret));
    }

    #[inline]
    fn retain(&mut self, mut is_kept: impl FnMut(&Entry, &[u8]) -> bool) {
        let mut names = Names::NONE;
        self.index.retain(|entry| {
            let is_kept = is_kept(entry, &self.bytes);
            if is_kept {
                names = names.with(entry.name);
            }
            is_kept
        });
        self.names = names;
    }
}

/// Reading.
impl Fields {
    #[inline]
    fn buffer(&self) -> &Buffer {
        self.0.as_deref().unwrap_or(&EMPTY)
    }

    /// The names that are present.
    #[inline]
    pub(crate) fn names(&self) -> Names {
        self.buffer().names
    }

    /// True if any of `these` is present.
    #[inline]
    pub fn has(&self, these: impl Into<Names>) -> bool {
        self.names().has(these)
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.buffer().index.len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes that the headers and their index take.
    #[inline]
    pub fn memory(&self) -> usize {
        self.buffer().bytes.len() + self.len() * size_of::<Entry>()
    }

    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = Field<'_>> {
        let Buffer { bytes, index, .. } = self.buffer();
        index.iter().map(|entry| entry.field(bytes))
    }

    /// The entries of a name. An absent one costs no search.
    #[inline]
    fn entries(&self, name: Name) -> impl Iterator<Item = &Entry> {
        let index = if self.has(name) { &self.buffer().index[..] } else { &[] };
        index.iter().filter(move |entry| entry.name == name)
    }

    /// The first value of a header.
    #[inline]
    pub fn get(&self, name: Name) -> Option<&[u8]> {
        self.span_of(name).map(|value| self.at(value))
    }

    #[inline]
    pub fn get_all(&self, name: Name) -> impl Iterator<Item = &[u8]> {
        self.entries(name).map(|entry| &self.buffer().bytes[entry.value()])
    }

    /// [`Fields::get`] for any name.
    pub(crate) fn header(&self, name: &str) -> Option<&[u8]> {
        self.header_values(name).next()
    }

    /// [`Fields::get_all`] for any name.
    pub fn header_values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let bytes = &self.buffer().bytes;
        let is_named = move |entry: &&Entry| {
            usize::from(entry.name_bytes) == name.len() && bytes[entry.spelled()].eq_ignore_ascii_case(name.as_bytes())
        };
        self.entries(Name::of(name.as_bytes())).filter(is_named).map(|entry| &bytes[entry.value()])
    }

    /// Writes the lines as HTTP/1 sends them. Lines that lie together are copied together.
    #[inline]
    pub(crate) fn write_lines(&self, left_out: Names, out: &mut Vec<u8>) {
        let Buffer { bytes, index, .. } = self.buffer();
        let mut run = Span::default();
        for Entry { line, .. } in index.iter().filter(|entry| !left_out.has(entry.name)) {
            if line.start != run.end {
                if !run.is_empty() {
                    out.extend_from_slice(&bytes[run.range()]);
                }
                run.start = line.start;
            }
            run.end = line.end;
        }
        out.extend_from_slice(&bytes[run.range()]);
    }
}

/// Changing.
impl Fields {
    #[inline]
    fn buffer_mut(&mut self) -> &mut Buffer {
        self.0.get_or_insert_with(take_buffer)
    }

    /// Appends a header whose value is valid.
    pub fn append(&mut self, name: Name, value: &[u8]) {
        debug_assert!(is_value(value) && !name.as_str().is_empty());
        self.buffer_mut().append(name, |buffer| buffer.bytes.extend_from_slice(value));
    }

    /// Replaces all values of a header by one that is valid.
    #[inline]
    pub fn set(&mut self, name: Name, value: &[u8]) {
        self.remove(name);
        self.append(name, value);
    }

    #[inline]
    pub fn remove(&mut self, these: impl Into<Names>) {
        let these = these.into();
        if self.has(these) {
            self.remove_present(these);
        }
    }

    fn remove_present(&mut self, these: Names) {
        let buffer = self.buffer_mut();
        buffer.index.retain(|entry| !these.has(entry.name));
        buffer.names = buffer.names.without(these);
    }

    /// Removes the headers for which `is_removed` holds.
    #[inline]
    pub fn remove_if(&mut self, mut is_removed: impl FnMut(Field<'_>) -> bool) {
        self.buffer_mut().retain(|entry, bytes| !is_removed(entry.field(bytes)));
    }

    /// Appends a header with any name, spelled `Like-This`. One that is invalid is left out.
    pub fn append_header(&mut self, name: &str, value: &[u8]) {
        let spelled = name.as_bytes();
        if is_name(spelled) && is_value(value) {
            self.push_capitalized(Field { name: Name::of(spelled), spelled, value, is_sensitive: false });
        }
    }

    /// [`Fields::set`] for any name.
    pub fn set_header(&mut self, name: &str, value: &[u8]) {
        self.remove_header(name);
        self.append_header(name, value);
    }

    /// [`Fields::remove`] for any name.
    pub fn remove_header(&mut self, name: &str) {
        self.remove_if(|field| field.spelled.eq_ignore_ascii_case(name.as_bytes()));
    }

    /// Replaces each value for which `replacement` returns another, where it stands. An empty or invalid replacement
    /// removes the line.
    pub fn replace_values(&mut self, name: &str, mut replacement: impl FnMut(&[u8]) -> Option<Vec<u8>>) {
        let Buffer { bytes, index, names } = self.buffer_mut();
        index.retain_mut(|entry| {
            let is_named = bytes[entry.spelled()].eq_ignore_ascii_case(name.as_bytes());
            let Some(value) = is_named.then(|| replacement(&bytes[entry.value()])).flatten() else { return true };
            let start = bytes.len();
            bytes.extend_from_within(entry.spelled());
            for piece in [b": ", &value[..], b"\r\n"] {
                bytes.extend_from_slice(piece);
            }
            entry.line = Span::of(start..bytes.len());
            !value.is_empty() && is_value(&value)
        });
        *names = index.iter().fold(Names::NONE, |names, entry| names.with(entry.name));
    }

    /// Replaces the lines of a header by one, which ends with `last`. Values for which `is_kept` fails are dropped.
    pub(crate) fn join(&mut self, name: Name, separator: &[u8], is_kept: impl Fn(&[u8]) -> bool, last: Option<&[u8]>) {
        let buffer = self.buffer_mut();
        buffer.append(name, |Buffer { bytes, index, .. }| {
            let start = bytes.len();
            index.retain(|entry| {
                if entry.name == name && is_kept(&bytes[entry.value()]) {
                    bytes.extend_from_within(entry.value());
                    bytes.extend_from_slice(separator);
                }
                entry.name != name
            });
            match last {
                Some(last) => bytes.extend_from_slice(last),
                None => bytes.truncate(bytes.len().saturating_sub(separator.len()).max(start)),
            }
        });
    }

    /// Spells every name `Like-This`.
    pub(crate) fn capitalize(&mut self) {
        let Buffer { bytes, index, .. } = self.buffer_mut();
        index.iter().for_each(|entry| spelling::capitalize(&mut bytes[entry.spelled()]));
    }
}

/// For the codecs, and for the heads that keep their other parts in the same buffer.
impl Fields {
    /// Appends a valid header as it is spelled.
    pub(crate) fn push(&mut self, Field { name, spelled, value, is_sensitive }: Field<'_>) {
        let buffer = self.buffer_mut();
        let start = buffer.bytes.len();
        for piece in [spelled, b": ", value] {
            buffer.bytes.extend_from_slice(piece);
        }
        buffer.end_line(start, name, spelled.len(), is_sensitive);
    }

    /// Appends a valid header, spelled `Like-This`.
    pub(super) fn push_capitalized(&mut self, field: Field<'_>) {
        let start = self.buffer().bytes.len();
        self.push(field);
        spelling::capitalize(&mut self.buffer_mut().bytes[start..][..field.spelled.len()]);
    }

    /// Adds bytes that belong to no header.
    #[inline]
    pub(crate) fn store(&mut self, text: &[u8]) -> Span {
        let bytes = &mut self.buffer_mut().bytes;
        let start = bytes.len();
        bytes.extend_from_slice(text);
        Span::of(start..bytes.len())
    }

    /// Makes a header of stored bytes that are a valid line.
    #[inline]
    pub(crate) fn index_line(&mut self, line: Span, name: Name, name_bytes: u16, is_sensitive: bool) {
        self.buffer_mut().add(Entry { line, name_bytes, name, is_sensitive });
    }

    #[inline]
    pub(crate) fn at(&self, span: Span) -> &[u8] {
        &self.buffer().bytes[span.range()]
    }

    /// Where the first value of a header lies. It stays there when the header is removed.
    #[inline]
    pub(crate) fn span_of(&self, name: Name) -> Option<Span> {
        self.entries(name).next().map(|entry| Span::of(entry.value()))
    }

    /// Appends a header whose value is in the buffer.
    pub(super) fn append_stored(&mut self, name: Name, value: Span) {
        self.buffer_mut().append(name, |buffer| buffer.bytes.extend_from_within(value.range()));
    }

    /// The length to give to [`Fields::truncate`].
    #[inline]
    pub(super) fn stored_bytes(&self) -> u32 {
        self.buffer().bytes.len() as u32
    }

    /// Drops the headers that were appended since the buffer had this length.
    pub(super) fn truncate(&mut self, stored_bytes: u32) {
        let buffer = self.buffer_mut();
        buffer.retain(|entry, _| entry.line.start < stored_bytes);
        buffer.bytes.truncate(stored_bytes as usize);
    }

    /// Moves the headers and `spans` to a buffer of their exact size.
    pub(super) fn shrink(&mut self, spans: &mut [&mut Span]) {
        let old = self.buffer();
        let mut index = old.index.clone();
        let lines = index.iter().map(|entry| &entry.line);
        let length = lines.chain(spans.iter().map(|span| &**span)).map(|span| span.range().len()).sum();
        let mut bytes = Vec::with_capacity(length);
        for span in index.iter_mut().map(|entry| &mut entry.line).chain(spans.iter_mut().map(|span| &mut **span)) {
            let start = bytes.len();
            bytes.extend_from_slice(&old.bytes[span.range()]);
            *span = Span::of(start..bytes.len());
        }
        *self = Fields(Some(Box::new(Buffer { bytes, index, names: old.names })));
    }
}

fn take_buffer() -> Box<Buffer> {
    const BYTES_USUAL: usize = 1000;
    const ENTRIES_USUAL: usize = 24;
    let kept = KEPT.try_with(|kept| kept.borrow_mut().pop()).ok().flatten();
    kept.unwrap_or_else(|| {
        let bytes = Vec::with_capacity(BYTES_USUAL);
        Box::new(Buffer { bytes, index: Vec::with_capacity(ENTRIES_USUAL), names: Names::NONE })
    })
}

fn give_buffer(mut buffer: Box<Buffer>) {
    if buffer.bytes.capacity() > KEPT_BYTES_MAX || buffer.index.capacity() > KEPT_ENTRIES_MAX {
        return;
    }
    buffer.bytes.clear();
    buffer.index.clear();
    buffer.names = Names::NONE;
    // The pool is gone if the thread is exiting.
    let _ = KEPT.try_with(|kept| {
        let mut kept = kept.borrow_mut();
        if kept.len() < BUFFERS_KEPT {
            kept.push(buffer);
        }
    });
}

impl Drop for Fields {
    #[inline]
    fn drop(&mut self) {
        if let Some(buffer) = self.0.take() {
            give_buffer(buffer);
        }
    }
}

impl Clone for Fields {
    fn clone(&self) -> Fields {
        let Buffer { bytes, index, names } = self.buffer();
        Fields(Some(Box::new(Buffer { bytes: bytes.clone(), index: index.clone(), names: *names })))
    }
}

impl fmt::Debug for Fields {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |field: Field<'_>| {
            let value = if field.is_sensitive { b"(sensitive)" } else { field.value };
            format!("{}: {}", field.spelled.escape_ascii(), value.escape_ascii())
        };
        out.debug_list().entries(self.iter().map(show)).finish()
    }
}

/// True for a token that an entry can hold.
pub(crate) fn is_name(name: &[u8]) -> bool {
    (1..=usize::from(u16::MAX)).contains(&name.len()) && name.iter().all(|byte| TOKEN_BYTES[usize::from(*byte)])
}

/// True unless the value has a control byte other than a tab. It has no early exit, so that it is vectorised.
pub(crate) fn is_value(value: &[u8]) -> bool {
    value.iter().fold(true, |is_valid, byte| is_valid & ((*byte >= b' ' && *byte != 0x7f) | (*byte == b'\t')))
}

/// A header's value, if it is ASCII.
#[inline]
pub fn text(value: &[u8]) -> Option<&str> {
    str::from_utf8(value).ok().filter(|text| text.is_ascii())
}

/// True if a list of tokens holds `token`.
pub(crate) fn has_token(value: &[u8], token: &[u8]) -> bool {
    value.split(|byte| *byte == b',').any(|part| part.trim_ascii().eq_ignore_ascii_case(token))
}

#[cfg(test)]
mod tests;
