//! An IP address as text, without an allocation.

use std::cell::Cell;
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr};

/// The longest IPv6 address.
const BYTES_MAX: usize = 45;

#[derive(Clone, Copy)]
pub struct AddressText {
    bytes: [u8; BYTES_MAX],
    length: u8,
}

thread_local! {
    /// Most requests come from few peers.
    static LAST: Cell<Option<(IpAddr, AddressText)>> = const { Cell::new(None) };
}

impl AddressText {
    /// An IPv4-mapped address is written as IPv4.
    #[inline]
    pub fn of(address: IpAddr) -> AddressText {
        match LAST.get() {
            Some((last, text)) if last == address => text,
            _ => AddressText::format(address),
        }
    }

    fn format(address: IpAddr) -> AddressText {
        let mut bytes = [0; BYTES_MAX];
        let mut rest = &mut bytes[..];
        // Every address fits.
        let _ = match address.to_canonical() {
            IpAddr::V4(address) => write_ipv4(address, &mut rest),
            IpAddr::V6(address) => write!(rest, "{address}"),
        };
        let length = (BYTES_MAX - rest.len()) as u8;
        let text = AddressText { bytes, length };
        LAST.set(Some((address, text)));
        text
    }

    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.length)]
    }
}

/// `Display` takes several times as long.
fn write_ipv4(address: Ipv4Addr, out: &mut impl Write) -> io::Result<()> {
    for (place, octet) in address.octets().into_iter().enumerate() {
        let digits = [b'0' + octet / 100, b'0' + octet / 10 % 10, b'0' + octet % 10];
        out.write_all(if place == 0 { b"" } else { b"." })?;
        out.write_all(&digits[usize::from(octet < 100) + usize::from(octet < 10)..])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_written_as_the_standard_library_writes_it() {
        let ipv4 = (0..=255).map(|octet| IpAddr::from([octet, 0, 255 - octet, 10]));
        let ipv6 =
            ["::", "::ffff:1.2.3.4", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"].map(|text| text.parse().unwrap());
        for address in ipv4.chain(ipv6).flat_map(|address| [address; 2]) {
            assert_eq!(AddressText::of(address).as_bytes(), address.to_canonical().to_string().as_bytes());
        }
    }
}
