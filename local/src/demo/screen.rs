//! Samples the running demo and draws it.
//!
//! Drawing has its own thread, so a paused terminal cannot block the autoscaler.

use super::tally::Tally;
use super::view::{self, Point, Rates, Stage, View};
use crate::admin;
use ratatui::Terminal;
use ratatui::backend::{Backend, ClearType, TermionBackend};
use ratatui::layout::Rect;
use ratatui::style::Color;
use std::collections::VecDeque;
use std::io::{self, Stdout, Write};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

const FRAME_INTERVAL: Duration = Duration::from_millis(100);
/// Time per chart column, chosen so that a default run fits 80 columns.
const POINT_INTERVAL: Duration = Duration::from_millis(550);
/// More points than a terminal has columns.
const POINTS_MAX: usize = 500;
const LINE_INTERVAL: Duration = Duration::from_secs(1);
const RATE_WINDOW: Duration = Duration::from_secs(1);
/// How long to wait for a paused terminal at exit.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A handle to the drawing thread.
pub(crate) struct Screen {
    stage: Sender<Stage>,
    peak_rates: Receiver<Rates>,
}

impl Screen {
    /// Starts drawing. `rate_max` is the top of the load chart, in requests per second.
    pub(crate) fn start(source: admin::Source, tally: Arc<Tally>, rate_max: f64) -> io::Result<Screen> {
        let (stage, stages) = mpsc::channel();
        let (finished, peak_rates) = mpsc::channel();
        let draw = move || finished.send(run(&source, &tally, rate_max, &stages));
        std::thread::Builder::new().name("screen".to_owned()).spawn(draw)?;
        Ok(Screen { stage, peak_rates })
    }

    pub(crate) fn enter(&self, stage: Stage) {
        let _ = self.stage.send(stage);
    }

    /// Leaves the last frame on the terminal and returns the highest rates seen.
    pub(crate) fn close(self) -> Rates {
        drop(self.stage);
        self.peak_rates.recv_timeout(CLOSE_TIMEOUT).unwrap_or_default()
    }
}

fn run(source: &admin::Source, tally: &Tally, rate_max: f64, stages: &Receiver<Stage>) -> Rates {
    let mut output = Output::open();
    let mut meter = RateMeter::default();
    let mut points = Vec::new();
    let started = Instant::now();
    let mut next_point = Duration::ZERO;
    let mut stage = Stage::Idle;
    let mut closed = false;
    loop {
        let elapsed = started.elapsed();
        let counts = tally.read();
        let rates = meter.update(elapsed, counts.sent, counts.completed);
        if let Some(revision) = source.instance().revisions.first() {
            if elapsed >= next_point {
                next_point += POINT_INTERVAL;
                points.push(Point { rate: rates.sent, ready: revision.status.ready });
                points.drain(..points.len().saturating_sub(POINTS_MAX));
            }
            // The demo runs to its end even if stdout is closed.
            let _ = output.draw(&View { stage, elapsed, rates, points: &points, rate_max, counts: &counts, revision });
        }
        if closed {
            return meter.peak;
        }
        match stages.recv_timeout(FRAME_INTERVAL) {
            Ok(next) => stage = next,
            Err(error) => closed = error == RecvTimeoutError::Disconnected,
        }
    }
}

/// Turns running totals into rates over [`RATE_WINDOW`].
#[derive(Default)]
struct RateMeter {
    totals: VecDeque<(Duration, u64, u64)>,
    peak: Rates,
}

impl RateMeter {
    fn update(&mut self, now: Duration, sent: u64, completed: u64) -> Rates {
        self.totals.push_back((now, sent, completed));
        // Keep one sample from before the window, so that the whole window is covered.
        while self.totals.get(1).is_some_and(|(at, ..)| now - *at >= RATE_WINDOW) {
            self.totals.pop_front();
        }
        let (since, sent_then, completed_then) = self.totals[0];
        let per_second = |count: u64| count as f64 / (now - since).max(RATE_WINDOW).as_secs_f64();
        let rates = Rates { sent: per_second(sent - sent_then), completed: per_second(completed - completed_then) };
        self.peak = Rates { sent: self.peak.sent.max(rates.sent), completed: self.peak.completed.max(rates.completed) };
        rates
    }
}

enum Output {
    Terminal(Box<Terminal<TermionBackend<Stdout>>>),
    Lines { next_line: Duration },
}

impl Output {
    fn open() -> Output {
        Output::terminal().unwrap_or_else(|| {
            let _ = writeln!(io::stdout(), "{}", view::LINE_HEADER);
            Output::Lines { next_line: Duration::ZERO }
        })
    }

    /// Uses neither raw mode nor the alternate screen: Ctrl-C stays a signal, and the charts
    /// stay visible after exit.
    fn terminal() -> Option<Output> {
        let size = rustix::termios::tcgetwinsize(io::stdout()).ok()?;
        if size.ws_row == 0 || std::env::var_os("TERM").is_some_and(|name| name == "dumb") {
            return None;
        }
        let mut backend = TermionBackend::new(io::stdout());
        // Move earlier output into the scrollback instead of drawing over it.
        backend.append_lines(size.ws_row - 1).ok()?;
        Some(Output::Terminal(Box::new(Terminal::new(backend).ok()?)))
    }

    fn draw(&mut self, view: &View) -> io::Result<()> {
        match self {
            Output::Terminal(terminal) => {
                let mut height = 0;
                terminal.draw(|frame| {
                    // Two spare rows, so that an echoed Enter does not scroll the view.
                    height = view::HEIGHT.min(frame.area().height.saturating_sub(2));
                    let area = Rect { height, ..frame.area() };
                    frame.render_widget(view, area);
                    if std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty()) {
                        frame.buffer_mut().set_style(area, Color::Reset);
                    }
                })?;
                // Echoed keys and the summary appear below the view.
                terminal.set_cursor_position((0, height))?;
                terminal.backend_mut().clear_region(ClearType::AfterCursor)
            }
            Output::Lines { next_line } if view.elapsed >= *next_line => {
                *next_line = Duration::from_secs(view.elapsed.as_secs()) + LINE_INTERVAL;
                writeln!(io::stdout(), "{}", view.text_line())
            }
            Output::Lines { .. } => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_cover_the_last_second_and_the_peak_is_kept() {
        let mut meter = RateMeter::default();
        let totals = [(0, 0), (500, 50), (1000, 200), (1500, 210), (3000, 210)];
        let rates = totals.map(|(millis, sent)| meter.update(Duration::from_millis(millis), sent, sent / 2).sent);
        assert_eq!(rates, [0.0, 50.0, 200.0, 160.0, 0.0]);
        assert_eq!(meter.peak, Rates { sent: 200.0, completed: 100.0 });
    }
}
