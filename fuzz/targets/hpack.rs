//! HPACK: decoding, re-encoding and discarding agree with each other.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: (u8, Vec<&[u8]>)| {
    let (step, blocks) = input;
    http_proxy::protocol::http2::fuzzing::check_hpack(&blocks, usize::from(step) + 1);
});
