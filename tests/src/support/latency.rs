//! A network with latency, over the kernel's own TCP.
//!
//! A relay of byte streams would acknowledge data itself, and so hide what happens when a request crosses a close. This
//! delays the packets of a TUN device instead, which needs no netem.
#![allow(unsafe_code, reason = "creating a network namespace and a TUN device have no safe wrappers")]

use super::skip::skip;
use rustix::ioctl::{Opcode, Updater, ioctl};
use rustix::thread::{UnshareFlags, unshare_unsafe};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};

const DEVICE: &str = "delay0";
const NEAR: Ipv4Addr = Ipv4Addr::new(10, 44, 0, 1);
const FAR: Ipv4Addr = Ipv4Addr::new(10, 44, 0, 2);

/// `struct ifreq` of netdevice(7), with the flags of its union.
#[repr(C)]
struct InterfaceRequest {
    name: [u8; 16],
    flags: u16,
    unused: [u8; 22],
}

/// A network namespace, in which every port can also be reached with a delay.
pub struct SlowNetwork {
    /// The delay there and back.
    pub round_trip: Duration,
}

impl SlowNetwork {
    /// Moves this thread, and all that it starts from now on, into a new namespace. Where that is not allowed, the
    /// running test counts as skipped.
    pub fn enter(round_trip: Duration) -> Option<SlowNetwork> {
        // SAFETY: only `UnshareFlags::FILES` could invalidate descriptors of other threads.
        let device = unsafe { unshare_unsafe(UnshareFlags::NEWNET) }.map_err(Into::into).and_then(|()| open_device());
        let device =
            device.inspect_err(|error| skip(&format!("cannot create a network with latency: {error}"))).ok()?;
        ip("link set lo up");
        ip(&format!("address add {NEAR}/24 dev {DEVICE}"));
        ip(&format!("link set {DEVICE} txqueuelen 10000 up"));
        let (sender, receiver) = mpsc::channel();
        let reader = device.try_clone().expect("a descriptor");
        std::thread::spawn(move || receive(reader, round_trip / 2, &sender));
        std::thread::spawn(move || deliver(device, &receiver));
        Some(SlowNetwork { round_trip })
    }

    /// The distant address of a server that listens on all addresses.
    pub fn far(&self, server: SocketAddr) -> SocketAddr {
        (FAR, server.port()).into()
    }
}

impl Drop for SlowNetwork {
    /// Removing the device ends both threads.
    fn drop(&mut self) {
        ip(&format!("link delete {DEVICE}"));
    }
}

fn ip(arguments: &str) {
    let status = Command::new("ip").args(arguments.split(' ')).status().expect("iproute2 is installed");
    assert!(status.success() || std::thread::panicking(), "ip {arguments}");
}

fn open_device() -> std::io::Result<File> {
    const TUNSETIFF: Opcode = 0x4004_54ca;
    const IFF_TUN: u16 = 0x0001;
    const IFF_NO_PI: u16 = 0x1000;
    let device = File::options().read(true).write(true).open("/dev/net/tun")?;
    let mut request = InterfaceRequest { name: [0; 16], flags: IFF_TUN | IFF_NO_PI, unused: [0; 22] };
    request.name[..DEVICE.len()].copy_from_slice(DEVICE.as_bytes());
    // SAFETY: the request reads and writes one `struct ifreq`.
    unsafe { ioctl(&device, Updater::<TUNSETIFF, _>::new(&mut request)) }?;
    Ok(device)
}

/// Turns each IPv4 packet around. Swapping its addresses leaves the checksums as they are.
fn receive(mut device: File, delay: Duration, packets: &mpsc::Sender<(Instant, Vec<u8>)>) {
    let mut buffer = [0; 2048];
    while let Ok(length) = device.read(&mut buffer) {
        let mut packet = buffer[..length].to_vec();
        if packet[0] >> 4 == 4 {
            packet[12..20].rotate_left(4);
            let _ = packets.send((Instant::now() + delay, packet));
        }
    }
}

fn deliver(mut device: File, packets: &mpsc::Receiver<(Instant, Vec<u8>)>) {
    for (due, packet) in packets {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        let _ = device.write(&packet);
    }
}
