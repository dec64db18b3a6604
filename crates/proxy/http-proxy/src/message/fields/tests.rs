//! Random changes give the same headers as they give in a plain list.

use super::*;
use fastrand::Rng;

const NAMES: [&str; 7] = ["Cookie", "X-Forwarded-For", "Te", "X-Team", "X-Tean", "X_forwarded_for", "A"];
const VALUES: [&str; 5] = ["", "1", "a=b; c=d", "\u{e4}", "x: y"];

type List = Vec<(String, String)>;

fn list(fields: &Fields) -> List {
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    fields.iter().map(|field| (text(field.spelled), text(field.value))).collect()
}

fn change(fields: &mut Fields, model: &mut List, rng: &mut Rng) {
    let name = rng.choice(NAMES).unwrap();
    let value = rng.choice(VALUES).unwrap();
    let any_case = if rng.bool() { name.to_lowercase() } else { name.to_uppercase() };
    match rng.u8(..8) {
        0 => {
            fields.remove_header(&any_case);
            model.retain(|(known, _)| known != name);
        }
        1 => {
            fields.set(Name::Cookie, value.as_bytes());
            model.retain(|(known, _)| known != "Cookie");
            model.push(("Cookie".into(), value.into()));
        }
        2 => {
            fields.replace_values(&any_case, |old| (old == b"1").then(|| value.into()));
            let is_replaced = |line: &(String, String)| line.0 == name && line.1 == "1";
            model.retain(|line| !is_replaced(line) || !value.is_empty());
            model.iter_mut().filter(|line| is_replaced(line)).for_each(|line| line.1 = value.into());
        }
        3 => {
            let last = rng.bool().then_some(value);
            fields.join(Name::Cookie, b"; ", <[u8]>::is_ascii, last.map(str::as_bytes));
            let values = model.extract_if(.., |(known, _)| known == "Cookie").map(|(_, value)| value);
            let values = Vec::from_iter(values.filter(|value| value.is_ascii()).chain(last.map(String::from)));
            model.push(("Cookie".into(), values.join("; ")));
        }
        4 => {
            let stored = fields.stored_bytes();
            fields.append_header(name, value.as_bytes());
            fields.append(Name::Offer, b"1");
            fields.truncate(stored);
        }
        5 => {
            let mut span = fields.store(value.as_bytes());
            fields.shrink(&mut [&mut span]);
            assert_eq!(fields.at(span), value.as_bytes());
        }
        _ => {
            fields.append_header(&any_case, value.as_bytes());
            model.push((name.into(), value.into()));
        }
    }
}

#[test]
fn changes_give_what_they_give_in_a_list() {
    let mut rng = Rng::with_seed(1);
    for _ in 0..500 {
        let mut fields = Fields::default();
        let mut model = List::new();
        for _ in 0..30 {
            change(&mut fields, &mut model, &mut rng);
            assert_eq!(list(&fields), model);
            let names = model.iter().fold(Names::NONE, |all, (name, _)| all.with(Name::of(name.as_bytes())));
            assert_eq!(fields.names(), names);
            for name in NAMES {
                let values = model.iter().filter(|(known, _)| known == name).map(|(_, value)| value.as_bytes());
                assert!(fields.header_values(&name.to_lowercase()).eq(values));
            }
            let mut written = Vec::new();
            fields.write_lines(Name::Te.into(), &mut written);
            let lines =
                model.iter().filter(|(name, _)| name != "Te").map(|(name, value)| format!("{name}: {value}\r\n"));
            assert_eq!(String::from_utf8(written).unwrap(), String::from_iter(lines));
        }
    }
}

#[test]
fn no_name_or_value_can_add_a_line() {
    let mut fields = Fields::default();
    for byte in (0..b' ').chain([0x7f]).filter(|byte| *byte != b'\t') {
        fields.append_header("x", &[b'a', byte, b'b']);
        fields.append_header(&format!("x{}", char::from(byte)), b"1");
        fields.append_header("y", b"1");
        fields.replace_values("y", |_| Some(vec![b'a', byte]));
    }
    for name in ["", "a b", "a:b", &"a".repeat(1 << 16)] {
        fields.append_header(name, b"1");
    }
    assert!(fields.is_empty(), "{fields:?}");
}

#[test]
fn a_reused_buffer_keeps_nothing_of_its_last_message() {
    let mut first = Fields::default();
    first.append(Name::Cookie, b"secret");
    drop(first);
    let mut second = Fields::default();
    assert_eq!(second.store(b""), Span::default());
    assert_eq!((second.len(), second.names(), second.memory()), (0, Names::NONE, 0));
}
