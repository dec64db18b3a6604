//! Measures timer jitter, so that latency limits can allow for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const STEP: Duration = Duration::from_millis(1);

/// A thread that sleeps in short steps until it is asked what it saw.
pub struct Jitter {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Vec<Duration>>,
}

/// Lateness of sleeps of 1 ms.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lateness {
    /// Of a hundred, all but one were less late.
    pub p99: Duration,
    /// The latest.
    pub worst: Duration,
}

impl Jitter {
    /// Begins to measure.
    pub fn measure() -> Jitter {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let thread = thread::spawn(move || {
            let mut late = Vec::new();
            while !stopped.load(Ordering::Relaxed) {
                late.push(oversleep(STEP));
            }
            late
        });
        Jitter { stop, thread }
    }

    /// Ends.
    pub fn finish(self) -> Lateness {
        self.stop.store(true, Ordering::Relaxed);
        let mut late = self.thread.join().unwrap_or_default();
        late.sort();
        let at = |share: usize| late.get(late.len() * share / 100).or(late.last()).copied().unwrap_or_default();
        Lateness { p99: at(99), worst: at(100) }
    }
}

impl Lateness {
    /// `longest` without the machine's worst stall, which alone can decide a maximum. A run without
    /// `slack` is a measurement, and keeps its figure.
    pub fn without_stall(&self, longest: Duration, slack: u32) -> Duration {
        if slack > 1 { longest.saturating_sub(self.worst) } else { longest }
    }

    /// How long "at once" may take: 5 ms, or three times the jitter.
    pub fn at_once(&self) -> Duration {
        (self.p99 * 3).max(Duration::from_millis(5))
    }
}

/// The worst delay of this machine's timers since the first call.
pub fn lateness() -> Duration {
    static WORST_MICROS: AtomicU64 = AtomicU64::new(0);
    static MEASURING: std::sync::Once = std::sync::Once::new();
    MEASURING.call_once(|| {
        thread::spawn(|| {
            loop {
                WORST_MICROS.fetch_max(oversleep(2 * STEP).as_micros() as u64, Ordering::Relaxed);
            }
        });
    });
    Duration::from_micros(WORST_MICROS.load(Ordering::Relaxed))
}

fn oversleep(step: Duration) -> Duration {
    let began = Instant::now();
    thread::sleep(step);
    began.elapsed().saturating_sub(step)
}
