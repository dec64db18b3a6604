//! The examples of RFC 7541, appendix C, in both directions, and invalid input.

use super::{Decoder, Encoder, Line, Role};
use crate::message::fields::Field;
use crate::message::name::Name;

fn bytes(hex: &str) -> Vec<u8> {
    let digits: Vec<char> = hex.chars().filter(|digit| !digit.is_whitespace()).collect();
    let byte = |pair: &[char]| u8::from_str_radix(&pair.iter().collect::<String>(), 16).unwrap();
    digits.chunks(2).map(byte).collect()
}

/// Decodes a block into text, with the sum of its sizes.
fn read(decoder: &mut Decoder, block: &[u8]) -> Option<(Vec<(String, String)>, usize)> {
    let mut lines = Vec::new();
    let mut total = 0;
    let take = |line: Line<&[u8]>| {
        total += line.bytes();
        lines.push(text(&line));
    };
    let mut take = take;
    decoder.read(block, &mut take).ok()?;
    Some((lines, total))
}

fn text(line: &Line<&[u8]>) -> (String, String) {
    if line.role == Role::Invalid || !line.has_valid_value {
        return ("wrong".to_owned(), String::new());
    }
    (latin1(line.name()).to_lowercase(), latin1(line.value()))
}

fn latin1(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| char::from(*byte)).collect()
}

fn field<'f>(name: &'f str, value: &'f [u8], is_sensitive: bool) -> Field<'f> {
    Field { name: Name::of(name.as_bytes()), spelled: name.as_bytes(), value, is_sensitive }
}

fn lines(all: &[(&str, &str)]) -> Vec<(String, String)> {
    all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn reads(decoder: &mut Decoder, hex: &str, wanted: &[(&str, &str)]) {
    // The result must not depend on this thread's cache.
    let (got, size) = read(decoder, &bytes(hex)).unwrap();
    assert_eq!(got, lines(wanted));
    assert_eq!(size, wanted.iter().map(|(name, value)| name.len() + value.len() + 32).sum::<usize>());
}

const FIRST: &[(&str, &str)] =
    &[(":method", "GET"), (":scheme", "http"), (":path", "/"), (":authority", "www.example.com")];
const SECOND: &[(&str, &str)] = &[
    (":method", "GET"),
    (":scheme", "http"),
    (":path", "/"),
    (":authority", "www.example.com"),
    ("cache-control", "no-cache"),
];
const THIRD: &[(&str, &str)] = &[
    (":method", "GET"),
    (":scheme", "https"),
    (":path", "/index.html"),
    (":authority", "www.example.com"),
    ("custom-key", "custom-value"),
];

#[test]
fn requests_of_appendix_c_are_read_plain_and_in_huffmans_code() {
    for _ in 0..2 {
        let mut plain = Decoder::new();
        reads(&mut plain, "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d", FIRST);
        reads(&mut plain, "8286 84be 5808 6e6f 2d63 6163 6865", SECOND);
        let third = "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65";
        reads(&mut plain, third, THIRD);
        let mut huffman = Decoder::new();
        reads(&mut huffman, "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff", FIRST);
        reads(&mut huffman, "8286 84be 5886 a8eb 1064 9cbf", SECOND);
        reads(&mut huffman, "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf", THIRD);
    }
}

#[test]
fn single_lines_of_appendix_c() {
    let custom = &[("custom-key", "custom-header")];
    let mut decoder = Decoder::new();
    reads(&mut decoder, "400a 6375 7374 6f6d 2d6b 6579 0d63 7573 746f 6d2d 6865 6164 6572", custom);
    reads(&mut decoder, "be", custom);
    reads(&mut decoder, "040c 2f73 616d 706c 652f 7061 7468", &[(":path", "/sample/path")]);
    reads(&mut decoder, "1008 7061 7373 776f 7264 0673 6563 7265 74", &[("password", "secret")]);
    reads(&mut decoder, "82", &[(":method", "GET")]);
}

/// C.5 and C.6 use a 256-byte table, so a size update comes first.
#[test]
fn responses_of_appendix_c_are_decoded_with_eviction() {
    let date = ("date", "Mon, 21 Oct 2013 20:13:21 GMT");
    let later = ("date", "Mon, 21 Oct 2013 20:13:22 GMT");
    let private = ("cache-control", "private");
    let location = ("location", "https://www.example.com");
    let cookie = ("set-cookie", "foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1");
    let first = &[(":status", "302"), private, date, location];
    let second = &[(":status", "307"), private, date, location];
    let third = &[(":status", "200"), private, later, location, ("content-encoding", "gzip"), cookie];
    for _ in 0..2 {
        let mut plain = Decoder::new();
        reads(
            &mut plain,
            "3fe101 4803 3330 3258 0770 7269 7661 7465 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133
             3a32 3120 474d 546e 1768 7474 7073 3a2f 2f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
            first,
        );
        reads(&mut plain, "4803 3330 37c1 c0bf", second);
        reads(
            &mut plain,
            "88c1 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3220 474d 54c0 5a04 677a 6970 7738
             666f 6f3d 4153 444a 4b48 514b 425a 584f 5157 454f 5049 5541 5851 5745 4f49 553b 206d 6178 2d61 6765 3d33
             3630 303b 2076 6572 7369 6f6e 3d31",
            third,
        );
        let mut huffman = Decoder::new();
        reads(
            &mut huffman,
            "3fe101 4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff6e 919d
             29ad 1718 63c7 8f0b 97c8 e9ae 82ae 43d3",
            first,
        );
        reads(&mut huffman, "4883 640e ffc1 c0bf", second);
        reads(
            &mut huffman,
            "88c1 6196 d07a be94 1054 d444 a820 0595 040b 8166 e084 a62d 1bff c05a 839b d9ab 77ad 94e7 821d d7f2 e6c7
             b335 dfdf cd5b 3960 d5af 2708 7f36 72c1 ab27 0fb5 291f 9587 3160 65c0 03ed 4ee5 b106 3d50 07",
            third,
        );
    }
}

#[test]
fn what_is_no_hpack_is_refused() {
    for broken in [
        "80",                         // line 0
        "be",                         // a line of the table, which is empty
        "ff ff ff ff ff 7f",          // a number without an end
        "ff",                         // half a number
        "40",                         // no name
        "40 01 61",                   // no value
        "40 05 61 62",                // a name that is cut
        "41 85 ff ff ff ff ff",       // the end mark in a text
        "41 81 00 ",                  // padding with zeros ("0" has five)
        "41 82 07 ff",                // a byte of padding
        "3f e2 1f",                   // a table of more than 4,096 bytes
        "82 20",                      // a size behind a line
        "7f ff ff ff ff ff ff ff 7f", // a name far away
    ] {
        assert!(read(&mut Decoder::new(), &bytes(broken)).is_none(), "{broken}");
    }
    // An invalid field is marked so, and still takes its table entry.
    for wrong in ["40 01 41 01 62", "40 02 3a 78 01 62", "40 00 01 62", "40 01 61 01 0a"] {
        let mut decoder = Decoder::new();
        assert_eq!(read(&mut decoder, &bytes(wrong)).unwrap().0[0].0, "wrong", "{wrong}");
        assert_eq!(read(&mut decoder, &bytes("be")).unwrap().0[0].0, "wrong", "{wrong}");
    }
    assert_eq!(Role::of(b"Host"), Role::Invalid);
}

#[test]
fn what_is_written_is_read_and_what_comes_again_is_short() {
    let mut draw = fastrand::Rng::with_seed(11);
    let names = ["accept", "x-request-id", "user-agent", "grpc-timeout", "date", "cookie", "x", "te"];
    for _ in 0..200 {
        let mut encoder = Encoder::new();
        let mut decoder = Decoder::new();
        for _ in 0..draw.usize(1..60) {
            if draw.u8(..) < 20 {
                encoder.resize(*draw.choice(&[0, 40, 100, 4096, 100_000]).unwrap());
            }
            let mut block = Vec::new();
            let mut wanted = Vec::new();
            encoder.begin(&mut block);
            for _ in 0..draw.usize(0..20) {
                let name = *draw.choice(&names).unwrap();
                let length = *draw.choice(&[0, 1, 10, 100, 127, 128, 400, 700]).unwrap();
                let letter = *draw.choice(b"ab\xe9").unwrap();
                let value = vec![letter; length];
                encoder.field(&mut block, field(name, &value, draw.u8(..) < 20));
                wanted.push((name.to_owned(), latin1(&value)));
            }
            assert_eq!(read(&mut decoder, &block).unwrap().0, wanted);
        }
    }
    let mut encoder = Encoder::new();
    let mut lengths = Vec::new();
    for _ in 0..4 {
        let mut block = Vec::new();
        encoder.line(&mut block, b":path", b"/package.Service/Method");
        encoder.field(&mut block, field("user-agent", b"grpc-go/1.60.0", false));
        lengths.push(block.len());
    }
    // In a literal without indexing, an index above 14 takes two bytes.
    assert_eq!(lengths, [42, 41, 2, 2]);
}

#[test]
fn a_secret_is_never_put_in_a_table() {
    let mut encoder = Encoder::new();
    let mut decoder = Decoder::new();
    let mut block = Vec::new();
    for _ in 0..3 {
        encoder.field(&mut block, field("x-key", b"hush", true));
        encoder.field(&mut block, field("authorization", b"Bearer hush", false));
    }
    let mut seen = 0;
    let read = decoder.read(&block, &mut |line| {
        assert_eq!(line.is_sensitive, line.name() == b"X-Key");
        seen += 1;
    });
    assert!(read.is_ok() && seen == 6);
    assert!(self::read(&mut decoder, &bytes("be")).is_none(), "the table is empty");
}
