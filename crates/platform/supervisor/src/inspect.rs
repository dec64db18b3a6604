//! Inspects an app's process tree and sockets through /proc.

use procfs::FromRead;
use procfs::process::Stat;
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, BufRead};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Bound on the processes of one app that are inspected.
const PROCESSES_MAX: usize = 256;
/// Bound on the threads and on the descriptors inspected in each.
const ENTRIES_MAX: usize = 1024;
/// Bound on the connections that are read in search of a further listener.
const CONNECTIONS_MAX: usize = 256;

/// A listening socket's address, and the link of a descriptor for it.
pub(super) type Listener = (SocketAddr, PathBuf);

/// A process and its descendants.
pub(super) struct Tree {
    pub(super) pids: Vec<u32>,
    /// A thread was running, or waiting for the CPU or the disk.
    pub(super) busy: bool,
}

impl Tree {
    pub(super) fn of(root: Option<u32>) -> Tree {
        let mut tree = Tree { pids: root.into_iter().collect(), busy: false };
        let mut next = 0;
        while let Some(&pid) = tree.pids.get(next) {
            for thread in entries(pid, "task") {
                tree.busy |= Stat::from_file(thread.join("stat")).is_ok_and(|stat| matches!(stat.state, 'R' | 'D'));
                tree.pids.extend(children_of_thread(&thread));
            }
            tree.pids.truncate(PROCESSES_MAX);
            next += 1;
        }
        tree
    }

    /// Far cheaper than [`Tree::listeners`], which may walk the kernel's whole table.
    pub(super) fn has_tcp_socket(&self) -> bool {
        self.descriptors().any(|descriptor| is_tcp_socket(&descriptor))
    }

    /// The TCP addresses that the processes listen on.
    pub(super) fn listeners(&self) -> BTreeSet<SocketAddr> {
        self.own_among(&all_listeners())
    }

    /// The addresses of those `listeners` that the processes have open.
    pub(super) fn own_among(&self, listeners: &[Listener]) -> BTreeSet<SocketAddr> {
        let open: BTreeSet<PathBuf> = self.descriptors().flat_map(fs::read_link).collect();
        listeners.iter().filter(|(_, socket)| open.contains(socket)).map(|(address, _)| *address).collect()
    }

    pub(super) fn has_socket(&self, inode: u32) -> bool {
        self.pids.iter().any(|pid| has_socket(*pid, inode))
    }

    fn descriptors(&self) -> impl Iterator<Item = PathBuf> {
        self.pids.iter().flat_map(|pid| entries(*pid, "fd"))
    }
}

fn is_tcp_socket(descriptor: &Path) -> bool {
    let mut name = [0_u8; 32];
    let read = rustix::fs::getxattr(descriptor, "system.sockprotoname", &mut name);
    read.is_ok() && (name.starts_with(b"TCP") || name.starts_with(b"MPTCP"))
}

/// The numbers of a process's descriptors for TCP sockets.
pub(super) fn tcp_sockets(pid: u32) -> impl Iterator<Item = i32> {
    all_entries(pid, "fd")
        .filter(|path| is_tcp_socket(path))
        .filter_map(|path| path.file_name()?.to_str()?.parse().ok())
}

pub(super) fn has_socket(pid: u32, inode: u32) -> bool {
    links_to_socket(entries(pid, "fd"), inode)
}

/// Whether a descendant of this process has the socket. Unlike a [`Tree`], it reads all that there is.
pub(super) fn a_descendant_has_socket(inode: u32) -> bool {
    let mut pids = children(std::process::id());
    while let Some(pid) = pids.pop() {
        if links_to_socket(all_entries(pid, "fd"), inode) {
            return true;
        }
        pids.extend(children(pid));
    }
    false
}

fn children(pid: u32) -> Vec<u32> {
    all_entries(pid, "task").flat_map(|thread| children_of_thread(&thread)).collect()
}

fn children_of_thread(thread: &Path) -> Vec<u32> {
    fs::read_to_string(thread.join("children")).unwrap_or_default().split_whitespace().flat_map(str::parse).collect()
}

fn links_to_socket(descriptors: impl Iterator<Item = PathBuf>, inode: u32) -> bool {
    let link = PathBuf::from(format!("socket:[{inode}]"));
    descriptors.flat_map(fs::read_link).any(|open| open == link)
}

/// `None` if the process has gone.
pub(super) fn stat(pid: u32) -> Option<Stat> {
    Stat::from_file(format!("/proc/{pid}/stat")).ok()
}

/// The name of a process's program, which the kernel cuts at 15 bytes, also inside a letter.
pub(super) fn name(pid: u32) -> String {
    stat(pid).map(|stat| stat.comm).unwrap_or_default()
}

/// The entries of a file in which each ends with NUL: `cmdline` or `environ`.
pub(super) fn strings(pid: u32, file: &str) -> Vec<OsString> {
    let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    bytes.split(|byte| *byte == 0).map(|entry| OsStr::from_bytes(entry).to_owned()).collect()
}

pub(super) fn parent(pid: u32) -> Option<u32> {
    stat(pid)?.ppid.try_into().ok()
}

/// False for a process of another user, and for one that has changed its user.
pub(super) fn is_visible(pid: u32) -> bool {
    let denied = |error: io::Error| error.kind() == io::ErrorKind::PermissionDenied;
    !fs::read_link(format!("/proc/{pid}/fd/1")).is_err_and(denied)
}

pub(super) fn all_pids() -> impl Iterator<Item = u32> {
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

fn entries(pid: u32, folder: &'static str) -> impl Iterator<Item = PathBuf> {
    all_entries(pid, folder).take(ENTRIES_MAX)
}

fn all_entries(pid: u32, folder: &'static str) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(format!("/proc/{pid}/{folder}")).into_iter().flatten();
    entries.flatten().map(|entry| entry.path())
}

pub(super) fn all_listeners() -> Vec<Listener> {
    ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().flat_map(listeners_in).collect()
}

/// Linux lists the listeners first, so the rows of a busy host's connections need not be read.
fn listeners_in(table: &str) -> Vec<Listener> {
    let Ok(table) = fs::File::open(table) else { return Vec::new() };
    let mut listeners = Vec::new();
    for (index, row) in io::BufReader::new(table).lines().map_while(Result::ok).enumerate() {
        listeners.extend(listener(&row));
        if index > listeners.len() + CONNECTIONS_MAX {
            break;
        }
    }
    listeners
}

/// Parses a listening socket's row in /proc/net/tcp.
fn listener(row: &str) -> Option<Listener> {
    const LISTEN: &str = "0A";
    let [_, local, _, LISTEN, _, _, _, _, _, inode, ..] = row.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let (hex, port) = local.split_once(':')?;
    // The address is printed as 32-bit words in the host's byte order.
    let mut octets = u128::from_str_radix(hex, 16).ok()?.to_be_bytes();
    octets.as_chunks_mut().0.iter_mut().for_each(|word| *word = u32::from_be_bytes(*word).to_ne_bytes());
    let ip = if hex.len() == 8 { IpAddr::from(*octets.last_chunk::<4>()?) } else { IpAddr::from(octets) };
    Some((SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?), format!("socket:[{inode}]").into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_process_with_any_name_is_read() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["интернет-магазин".as_bytes(), "a商店商店商店".as_bytes(), b"caf\xe9", b"a) Z 1 (b\n"]
        {
            let program = folder.path().join(OsStr::from_bytes(name));
            std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
            let mut shell = std::process::Command::new(program);
            let piped = std::process::Stdio::piped;
            let mut child = shell.args(["-c", "echo; read line"]).stdin(piped()).stdout(piped()).spawn().unwrap();
            io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
            assert_eq!(parent(child.id()), Some(std::process::id()));
            assert_eq!(super::name(child.id()), String::from_utf8_lossy(&name[..name.len().min(15)]));
            child.wait().unwrap();
        }
    }

    #[test]
    fn a_process_shows_its_own_listeners() {
        for address in ["127.0.0.9:0", "[::1]:0"] {
            let listener = TcpListener::bind(address).unwrap();
            let tree = Tree::of(Some(std::process::id()));
            assert!(tree.busy && tree.has_tcp_socket());
            assert!(tree.listeners().contains(&listener.local_addr().unwrap()), "{address}");
            assert!(Tree::of(None).listeners().is_empty());
        }
    }
}
