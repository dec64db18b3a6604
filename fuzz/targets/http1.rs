//! HTTP/1: a message parses the same however it is split, and the next hop reads
//! exactly the message that we read.
#![no_main]

use http::Method;
use http_proxy::protocol::h1::fuzzing::{End, read_answer, read_request, write_answer, write_request};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let [kind, step, message @ ..] = input else { return };
    // A response to this method, or else a request.
    let method = [Method::GET, Method::HEAD, Method::CONNECT].get(usize::from(kind % 6)).cloned();
    let read = |pieces: &[&[u8]]| match &method {
        Some(method) => read_answer(pieces, method),
        None => read_request(pieces, 1 << 20),
    };
    let whole = read(&[message]);
    let split = read(&message.chunks(usize::from(*step) + 1).collect::<Vec<_>>());
    // An invalid message may be noticed sooner in one case than in the other.
    if !matches!(whole.end, End::Whole(_)) && !matches!(split.end, End::Whole(_)) {
        return;
    }
    assert_eq!(whole, split);
    let Some(head) = whole.head.filter(|head| !head.status.is_informational()) else { return };
    let write = if method.is_some() { write_answer } else { write_request };
    let forwarded = read(&[&write(&head, &whole.body, &whole.trailers).expect("a parsed message can be written")]);
    assert_eq!((forwarded.end, forwarded.body, forwarded.trailers), (End::Whole(0), whole.body, whole.trailers));
    let next = forwarded.head.expect("a whole message has a head");
    assert_eq!((next.method, next.target, next.status), (head.method, head.target, head.status));
});
