//! A host for the file platform: it reads the order file, starts and stops pods, and writes the snapshot file.

use super::{PlatformFiles, Process, SidecarProcess, Variables, snapshot_text, testapp, write_atomically};
use model::service::Path;
use snapshot_file::orders::read_orders;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// From `terminating` in the snapshot to SIGTERM.
const NOTICE: Duration = Duration::from_millis(500);

/// A host on its own thread. It ends with its pods when dropped.
pub struct Host {
    state: Arc<State>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct State {
    stop: AtomicBool,
    pods: AtomicUsize,
    started: AtomicUsize,
}

struct Pod {
    name: String,
    sidecar: SidecarProcess,
    terminating_since: Option<Instant>,
    signalled: bool,
    _app: Process,
}

impl Host {
    /// Writes the first snapshot, with the further lines `settings`, and starts the host. Each pod's app takes
    /// `work` per request, and its sidecar gets `variables`.
    pub fn start(files: &PlatformFiles, settings: &'static str, work: Duration, variables: &Variables) -> Host {
        let (snapshots, orders, state) = (files.snapshots.clone(), files.orders.clone(), Arc::<State>::default());
        let variables: Vec<_> = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        let (mut pods, mut path, mut written) = (Vec::new(), Path::Activator, text(settings, Path::Activator, &[]));
        write_atomically(&snapshots, &written);
        let shared = state.clone();
        let thread = std::thread::spawn(move || {
            while !shared.stop.load(SeqCst) {
                if let Some(order) = read_orders(&orders).unwrap_or_default().first() {
                    path = order.path;
                    scale(&mut pods, order.wanted as usize, || {
                        Pod::start(shared.started.fetch_add(1, SeqCst) + 1, work, &variables)
                    });
                }
                pods.retain_mut(Pod::advance);
                shared.pods.store(pods.len(), SeqCst);
                let text = text(settings, path, &pods);
                if text != written {
                    write_atomically(&snapshots, &text);
                    written = text;
                }
                std::thread::sleep(POLL_INTERVAL);
            }
        });
        Host { state, thread: Some(thread) }
    }

    /// The pods that exist, terminating ones included.
    pub fn pods(&self) -> usize {
        self.state.pods.load(SeqCst)
    }

    /// The pods that were ever started.
    pub fn started(&self) -> usize {
        self.state.started.load(SeqCst)
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.state.stop.store(true, SeqCst);
        let ended = self.thread.take().map_or(Ok(()), JoinHandle::join);
        assert!(std::thread::panicking() || ended.is_ok(), "the host's thread has panicked");
    }
}

impl Pod {
    fn start(number: usize, work: Duration, variables: &[(String, String)]) -> Pod {
        // Another test may take the port before the app does.
        let (address, _app) = (0..5).find_map(|_| testapp::spawn(None, work).ok()).expect("the app starts");
        let name = format!("rev-{number}");
        let variables = variables.iter().map(|(name, value)| (&**name, &**value)).chain([("SERVING_POD", &*name)]);
        let sidecar = SidecarProcess::start(address, &Vec::from_iter(variables));
        Pod { name, sidecar, terminating_since: None, signalled: false, _app }
    }

    /// Sends SIGTERM when it is due. Returns false once the sidecar has exited.
    fn advance(&mut self) -> bool {
        if !self.signalled && self.terminating_since.is_some_and(|since| since.elapsed() > NOTICE) {
            self.sidecar.terminate();
            self.signalled = true;
        }
        self.sidecar.is_running()
    }
}

fn scale(pods: &mut Vec<Pod>, wanted: usize, start: impl Fn() -> Pod) {
    let ready = pods.iter().filter(|pod| pod.terminating_since.is_none()).count();
    pods.extend((ready..wanted).map(|_| start()));
    for pod in pods.iter_mut().filter(|pod| pod.terminating_since.is_none()).skip(wanted) {
        pod.terminating_since = Some(Instant::now());
    }
}

fn text(settings: &str, path: Path, pods: &[Pod]) -> String {
    let phase = |pod: &Pod| if pod.terminating_since.is_some() { "terminating" } else { "ready" };
    let entries: Vec<_> = pods.iter().map(|pod| (&*pod.name, pod.sidecar.main, phase(pod))).collect();
    let path = if path == Path::Direct { "direct" } else { "activator" };
    snapshot_text(&format!("  path: {path}\n{settings}"), &entries)
}
