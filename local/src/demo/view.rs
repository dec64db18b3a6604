//! Lays out one moment of the demo, as a ratatui widget or as a plain line. Both fit 80 columns.

use super::tally::Counts;
use autoscaler::diagnostics::status::DecisionStatus;
use autoscaler::diagnostics::text;
use ratatui::buffer::Buffer;
use ratatui::layout::Constraint::{Fill, Length};
use ratatui::layout::{Layout, Rect};
use ratatui::style::{Color, Stylize};
use ratatui::text::{Line, Text};
use ratatui::widgets::{Block, Row, Sparkline, Table, Widget};
use status::Revision;
use std::time::Duration;

/// Rows of the full view. On a shorter terminal the charts shrink, and then the decisions are left out.
pub(crate) const HEIGHT: u16 = 22;
/// Column names for [`View::text_line`].
pub(crate) const LINE_HEADER: &str = "  time  sent/s  completed/s  lost  held  wanted  ready  mode    path";
/// Lowest top of the pod chart, so that one pod does not fill it.
const POD_CHART_MIN: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Idle,
    Load,
    ScaleDown,
}

pub(crate) struct View<'a> {
    pub(crate) stage: Stage,
    pub(crate) elapsed: Duration,
    pub(crate) rates: Rates,
    /// Chart data, oldest first.
    pub(crate) points: &'a [Point],
    /// Top of the load chart.
    pub(crate) rate_max: f64,
    pub(crate) counts: &'a Counts,
    pub(crate) revision: &'a Revision,
}

/// Requests per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Rates {
    pub(crate) sent: f64,
    pub(crate) completed: f64,
}

/// One column of both charts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Point {
    pub(crate) rate: f64,
    pub(crate) ready: u32,
}

impl Widget for &View<'_> {
    fn render(self, area: Rect, buffer: &mut Buffer) {
        let table_height = if area.height < HEIGHT - 4 { 0 } else { 4 };
        let [title, load, pods, details, decisions] =
            Layout::vertical([Length(1), Fill(1), Fill(1), Length(5), Length(table_height)]).areas(area);
        let points = &self.points[self.points.len().saturating_sub(area.width.saturating_sub(2).into())..];
        let rates = format!("{:.0} requests/s, {:.0} responses/s", self.rates.sent, self.rates.completed);
        let pods_max = points.iter().map(|point| point.ready).fold(POD_CHART_MIN, u32::max);

        self.title().render(title, buffer);
        chart("Load", &rates, self.rate_max as u64, Color::Cyan)
            .data(points.iter().map(|point| point.rate.round() as u64))
            .render(load, buffer);
        chart("Pods", &self.revision.pod_counts(), pods_max.into(), Color::Green)
            .data(points.iter().map(|point| u64::from(point.ready)))
            .render(pods, buffer);
        self.details().render(details, buffer);
        decision_table(&self.revision.status.decisions).render(decisions, buffer);
    }
}

impl View<'_> {
    pub(crate) fn text_line(&self) -> String {
        let status = &self.revision.status;
        let held = self.revision.held;
        format!(
            "{:4} s  {:6.0}  {:11.0}  {:4}  {held:4}  {:6}  {:5}  {:6}  {}",
            self.elapsed.as_secs(),
            self.rates.sent,
            self.rates.completed,
            self.counts.losses(),
            status.wanted.unwrap_or(0),
            status.ready,
            status.mode,
            status.path,
        )
    }

    fn title(&self) -> Line<'static> {
        let caption = match self.stage {
            Stage::Idle => "Idle: no pods are running",
            Stage::Load if self.revision.status.ready == 0 => "Cold start: requests are held until a pod is ready",
            Stage::Load => "Under load: the number of pods follows the traffic",
            Stage::ScaleDown if self.revision.status.pods.is_empty() => "Back at zero: no pods are running",
            Stage::ScaleDown => "The load has stopped: scaling down to zero",
        };
        " zeroscale demo".bold() + format!(" {:5.1} s   {caption}", self.elapsed.as_secs_f64()).into()
    }

    fn details(&self) -> Text<'static> {
        let Revision { held, in_flight, .. } = self.revision;
        let status = &self.revision.status;
        let counts = self.counts;
        let row = |label: &str, value: String| format!(" {label:13}").bold() + value.into();
        let completed = counts.completed;
        let lost = counts.losses();
        let latency = match counts.cold_start {
            _ if completed == 0 => "no responses yet".to_owned(),
            Some(cold_start) => format!("{}; cold start {}", latency(counts), millis(cold_start)),
            None => latency(counts),
        };
        let mut rows = vec![
            row("requests", format!("{held} held, {in_flight} in flight, {completed} completed, {lost} lost")),
            row("latency", latency),
            row(&status.metric, self.revision.load_averages()),
            row("path", self.revision.path()),
        ];
        rows.extend(status.trouble.clone().map(|error| row("error", error).red()));
        rows.into()
    }
}

fn chart(name: &str, caption: &str, max: u64, color: Color) -> Sparkline<'static> {
    let title = format!(" {name} ").bold().fg(color) + format!(" {caption} ").fg(Color::Reset);
    let scale = Line::from(format!(" 0 to {max} ")).right_aligned();
    let block = Block::bordered().border_style(Color::DarkGray).title(title).title_bottom(scale);
    Sparkline::default().block(block).max(max).style(color)
}

fn decision_table(decisions: &[DecisionStatus]) -> Table<'static> {
    let average = |load: Option<f64>| load.map_or("-".to_owned(), |load| format!("{load:.1}"));
    let rows = decisions.iter().map(|decision| {
        let limits = decision.limits.iter().map(|limit| text::limit(&limit.limit, limit.from, limit.to));
        Row::new([
            format!(" {:.0} s ago", decision.since_seconds),
            decision.wanted.map_or("-".to_owned(), |wanted| text::pods(wanted.into())),
            average(decision.stable),
            average(decision.panic),
            if decision.panic_mode { "panic" } else { "stable" }.to_owned(),
            limits.collect::<Vec<_>>().join(", "),
        ])
    });
    Table::new(rows, [Length(13), Length(8), Length(7), Length(6), Length(7), Fill(1)])
        .header(Row::new([" decided", "wanted", "stable", "panic", "mode", "limits"]).bold())
}

pub(crate) fn latency(counts: &Counts) -> String {
    let latency = counts.latency();
    format!("p50 {}, p99 {}, max {}", millis(latency.p50), millis(latency.p99), millis(latency.max))
}

pub(crate) fn millis(duration: Duration) -> String {
    format!("{:.0} ms", duration.as_secs_f64() * 1000.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::demo::tally::Tally;

    const STATUS: &str = r#"{"revision":"default/sample-00001","service":"sample","wanted":4,"ready":2,
        "pods":[{"name":"a","phase":"ready","address":"127.0.0.1:1","for_seconds":1.0,"start_took_seconds":0.2},
                {"name":"b","phase":"ready","address":"127.0.0.1:2","for_seconds":1.0,"start_took_seconds":0.2},
                {"name":"c","phase":"starting","address":"127.0.0.1:3","for_seconds":0.1,"start_took_seconds":null},
                {"name":"d","phase":"terminating","address":"127.0.0.1:4","for_seconds":0.1,"start_took_seconds":0.2}],
        "mode":"panic","path":"activator","metric":"concurrency","target":2.8,"stable":3.24,
        "stable_window_seconds":6.0,"panic":8.1,"panic_window_seconds":1.0,"excess_burst_capacity":-12,
        "trouble":null,"dropped_stats":0,"sleep":{"share_asleep":0},
        "decisions":[{"since_seconds":0.42,"last_seconds":0.42,"times":1,"wanted":4,"desired":4,"ready":2,
            "stable":3.24,"panic":8.1,"panic_mode":true,"path":"activator","limits":[{"limit":"panic-floor","from":3,"to":4}],"why":"because"}],
        "held":5,"oldest_held_seconds":0.1,"in_flight":8,"no_room":1}"#;

    fn with_view<T>(inspect: impl Fn(&View) -> T) -> T {
        let tally = Tally::new().unwrap();
        tally.send();
        tally.complete(std::time::Instant::now(), Some(Duration::from_millis(171)));
        inspect(&View {
            stage: Stage::Load,
            elapsed: Duration::from_millis(4200),
            rates: Rates { sent: 150.4, completed: 149.0 },
            points: &[(0.0, 0), (150.0, 1), (300.0, 2)].map(|(rate, ready)| Point { rate, ready }),
            rate_max: 300.0,
            counts: &tally.read(),
            revision: &serde_json::from_str(STATUS).unwrap(),
        })
    }

    fn rendered(width: u16, height: u16) -> String {
        with_view(|view| {
            let mut buffer = Buffer::empty(Rect::new(0, 0, width, height));
            view.render(buffer.area, &mut buffer);
            (0..height).map(|y| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>() + "\n").collect()
        })
    }

    #[test]
    fn load_pods_path_and_decisions_fit_80_columns() {
        let text = rendered(80, HEIGHT);
        for part in [
            "zeroscale demo   4.2 s   Under load: the number of pods follows the traffic",
            "Load  150 requests/s, 149 responses/s",
            "│  █ ",
            "│ ██ ",
            "Pods  4 wanted, 2 ready, 1 starting, 1 terminating, 1 blocked by --max-pods",
            "5 held, 8 in flight, 1 completed, 0 lost",
            "cold start 171 ms",
            "through the activator (excess burst capacity -12)",
            "3.2 stable (6 s), 8.1 panic (1 s), target 2.8 per pod",
            "0 s ago      4 pods   3.2     8.1    panic   panic-floor 3 -> 4",
        ] {
            assert!(text.contains(part), "{part:?} is not in\n{text}");
        }
    }

    #[test]
    fn any_terminal_size_renders_and_a_narrow_chart_shows_the_newest_points() {
        for (width, height) in [(0, 0), (1, 1), (0, 22), (11, 5), (40, 12), (300, 22)] {
            assert_eq!(rendered(width, height).lines().count(), usize::from(height));
        }
        assert_eq!(rendered(3, HEIGHT).lines().nth(2), Some("│█│"));
    }

    #[test]
    fn the_plain_line_matches_its_header() {
        let expected = "   4 s     150          149     0     5       4      2  panic   activator";
        assert_eq!(with_view(|view| view.text_line()), expected);
        assert_eq!(LINE_HEADER.find("path"), expected.find("activator"));
    }
}
