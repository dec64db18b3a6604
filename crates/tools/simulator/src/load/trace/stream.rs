//! Reads a trace in one pass, unpacking gzip and converting UTF-16.

use super::Error;
use flate2::read::MultiGzDecoder;
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

/// The bytes by which the format is recognised.
const HEAD_BYTES: u64 = 256 << 10;
/// Of a format that is not read row by row.
const MIB_MAX: u64 = 128;
pub(super) const LINE_BYTES_MAX: u64 = 1 << 20;

pub(super) struct Stream<'a> {
    /// The first lines, which `reader` repeats.
    pub(super) head: String,
    pub(super) reader: BufReader<Box<dyn Read + 'a>>,
}

/// A file that reports how far it has been read.
struct Counted<'a> {
    file: File,
    read: u64,
    length: Option<u64>,
    progress: &'a dyn Fn(u64, Option<u64>),
}

impl Read for Counted<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        self.read += count as u64;
        (self.progress)(self.read, self.length);
        Ok(count)
    }
}

/// The first bytes of a stream, and the whole stream.
fn peek<'a>(mut stream: impl Read + 'a, count: u64) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let mut start = Vec::new();
    stream.by_ref().take(count).read_to_end(&mut start)?;
    Ok((start.clone(), Box::new(Cursor::new(start).chain(stream))))
}

/// A spreadsheet's CSV may be in any code page. Only its times and numbers matter, and a replaced byte is neither.
fn text(bytes: &[u8]) -> Cow<'_, str> {
    // The lossy conversion is far slower, even on valid text.
    str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::from)
}

/// Lines are counted by their line feeds, which Excel's "CSV (Macintosh)" lacks.
fn with_line_feeds(bytes: &[u8]) -> String {
    text(bytes).replace("\r\n", "\n").replace('\r', "\n")
}

impl<'a> Stream<'a> {
    pub(super) fn open(path: &Path, progress: &'a dyn Fn(u64, Option<u64>)) -> Result<Stream<'a>, String> {
        let file = File::open(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        let length = file.metadata().ok().filter(|metadata| metadata.is_file()).map(|metadata| metadata.len());
        Stream::new(Counted { file, read: 0, length, progress }).map_err(|error| error.in_file(path))
    }

    pub(super) fn new(bytes: impl Read + 'a) -> Result<Stream<'a>, Error> {
        let (start, bytes) = peek(bytes, 2)?;
        let bytes: Box<dyn Read> = if start == [0x1f, 0x8b] { Box::new(MultiGzDecoder::new(bytes)) } else { bytes };
        let (mut head, bytes) = peek(input::decode_stream(bytes), HEAD_BYTES)?;
        if head.contains(&0) {
            return Err(Error::new("this is not UTF-8 text; save it, or a workbook's sheet, as CSV in UTF-8"));
        }
        if head.len() as u64 == HEAD_BYTES {
            head.truncate(head.iter().rposition(|byte| b"\r\n".contains(byte)).unwrap_or(head.len()));
        }
        let head = with_line_feeds(&head);
        Ok(Stream { head, reader: BufReader::with_capacity(64 << 10, bytes) })
    }

    pub(super) fn into_text(self) -> Result<String, Error> {
        let mut bytes = Vec::new();
        if self.reader.take((MIB_MAX << 20) + 1).read_to_end(&mut bytes)? as u64 > MIB_MAX << 20 {
            return Err(Error::new(format!("a series of values may have {MIB_MAX} MiB; export it with a longer step")));
        }
        Ok(with_line_feeds(&bytes))
    }

    /// Calls `take` with the number and the text of each line that is not blank.
    pub(super) fn lines(mut self, mut take: impl FnMut(u64, &str) -> Result<(), Error>) -> Result<(), Error> {
        let mut bytes = Vec::new();
        let mut number = 0;
        let is_classic_mac =
            self.reader.fill_buf().is_ok_and(|start| !start.contains(&b'\n') && start.contains(&b'\r'));
        let end = if is_classic_mac { b'\r' } else { b'\n' };
        loop {
            bytes.clear();
            number += 1;
            match self.reader.by_ref().take(LINE_BYTES_MAX).read_until(end, &mut bytes)? as u64 {
                0 => return Ok(()),
                LINE_BYTES_MAX => return Err(Error::at(number, "the line is longer than 1 MiB")),
                _ => {}
            }
            let text = text(&bytes);
            // Each of several concatenated logs may begin with a byte order mark.
            let text = text.trim_start_matches('\u{feff}').trim();
            if !text.is_empty() {
                take(number, text)?;
            }
        }
    }
}
