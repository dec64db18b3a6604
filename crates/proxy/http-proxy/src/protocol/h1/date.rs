//! The `Date` field, rendered once a second on each thread.

use std::cell::Cell;
use std::io::Write;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// `Sun, 06 Nov 1994 08:49:37 GMT`
const DATE_BYTES: usize = 29;
/// The end of the year 9999; `httpdate` panics beyond it.
const SECOND_MAX: u64 = 253_402_300_799;

thread_local! {
    static LAST: Cell<(u64, [u8; DATE_BYTES])> = const { Cell::new((u64::MAX, [b' '; DATE_BYTES])) };
}

/// The current date as HTTP writes it.
pub(crate) fn now() -> [u8; DATE_BYTES] {
    let second = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    LAST.with(|last| {
        let (at, date) = last.get();
        if at == second {
            return date;
        }
        let date = render(second);
        last.set((second, date));
        date
    })
}

#[cold]
fn render(second: u64) -> [u8; DATE_BYTES] {
    let date = httpdate::HttpDate::from(UNIX_EPOCH + Duration::from_secs(second.min(SECOND_MAX)));
    let mut out = [b' '; DATE_BYTES];
    let _ = write!(&mut out[..], "{date}");
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_read_as_http_writes_them() {
        for (second, text) in [
            (0, "Thu, 01 Jan 1970 00:00:00 GMT"),
            (784_111_777, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (951_782_399, "Mon, 28 Feb 2000 23:59:59 GMT"),
            (951_782_400, "Tue, 29 Feb 2000 00:00:00 GMT"),
            (1_735_689_599, "Tue, 31 Dec 2024 23:59:59 GMT"),
            (4_107_542_400, "Mon, 01 Mar 2100 00:00:00 GMT"),
        ] {
            assert_eq!(std::str::from_utf8(&render(second)).unwrap(), text);
        }
    }
}
