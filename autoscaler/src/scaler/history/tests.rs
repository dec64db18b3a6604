use super::budget::Budget;
use super::*;
use model::revision::RevisionId;
use policy::scaling::limit::Steps;
use policy::scaling::scale::Why;
use policy::scaling::zero::Probe;
use std::collections::BTreeMap;

/// A deterministic random number generator.
struct Draw(u64);

impl Draw {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }
}

fn second(seconds: i64) -> Moment {
    Moment::from_unix_millis(seconds * 1000)
}

fn decision(desired: i32, stable: f64, limits: &[LimitKind]) -> Decision {
    let mut steps = Steps::new();
    limits.iter().for_each(|&limit| steps.push(limit, stable as i32, desired));
    Decision {
        desired,
        excess_burst_capacity: -3,
        panic: false,
        max_panic_pods: 0,
        why: Why {
            stable,
            panic: stable,
            ready: 2,
            target: 7.0,
            wish_stable: 2.0,
            wish_panic: 2.0,
            ratio: 1.0,
            starting: 0,
            by_panic_window: false,
            steps,
        },
    }
}

fn verdict(want: i32) -> ZeroVerdict {
    ZeroVerdict {
        want,
        order: None,
        path: Path::Activator,
        activators: 2,
        recheck_after: None,
        probe: Probe::Unused,
        changed: false,
        steps: Steps::new(),
    }
}

fn add(history: &mut History, at: i64, made: &Result<Decision, Undecided>, wanted: u32) -> bool {
    let verdict = verdict(i32::try_from(wanted).unwrap());
    history.add(&NewDecision {
        kept: None,
        at: second(at),
        decision: made,
        verdict: &verdict,
        wanted: Some(wanted),
        signals: None,
    })
}

#[test]
fn only_averages_may_differ_in_one_record() {
    let mut history = History::default();
    assert!(add(&mut history, 0, &Ok(decision(2, 8.0, &[])), 2));
    assert!(!add(&mut history, 2, &Ok(decision(2, 13.0, &[])), 2));
    assert!(!add(&mut history, 4, &Ok(decision(2, 9.0, &[])), 2));
    let record = history.newest_first().next().unwrap();
    let made = record.summary.as_ref().unwrap();
    assert_eq!((record.at, record.last, record.times), (second(0), second(4), 3));
    assert_eq!((made.stable, made.stable_range), (9.0, (8.0, 13.0)));

    // A different reason or pod count starts a new record.
    let mut others = Vec::new();
    others.push(Ok(decision(2, 9.0, &[LimitKind::Steady])));
    others.push(Ok(decision(2, 9.0, &[LimitKind::PanicFloor])));
    others.push(Ok(decision(2, 9.0, &[LimitKind::PanicFloor, LimitKind::Steady])));
    let mut with = |change: fn(&mut Decision)| {
        let mut made = decision(2, 9.0, &[]);
        change(&mut made);
        others.push(Ok(made));
    };
    with(|made| made.panic = true);
    with(|made| made.why.ready = 1);
    with(|made| made.why.starting = 1);
    with(|made| made.why.target = 5.0);
    with(|made| made.why.by_panic_window = true);
    with(|made| made.desired = 1);
    others.extend([Err(Undecided::NoData), Err(Undecided::PodsUnknown)]);
    for (at, other) in (6..).zip(&others) {
        assert!(add(&mut history, at, other, 2), "{other:?}");
    }
    assert!(add(&mut history, 50, others.last().unwrap(), 3));
    // A limit's input derives from the averages, so it may differ too.
    assert!(add(&mut history, 52, &Ok(decision(2, 1.0, &[LimitKind::RateDown])), 2));
    assert!(!add(&mut history, 54, &Ok(decision(2, 0.0, &[LimitKind::RateDown])), 2));
    assert_eq!(history.newest_first().next().unwrap().steps()[0].from, 0);
}

#[test]
fn a_lookup_by_time_returns_the_record_and_its_neighbours() {
    let mut history = History::default();
    assert_eq!((history.since(), history.at(second(5))), (None, None));
    for (at, pods) in [(10, 1), (12, 1), (20, 2), (30, 3)] {
        add(&mut history, at, &Ok(decision(pods, 1.0, &[])), pods as u32);
    }
    let at = |seconds| {
        let (before, stood, after) = history.at(second(seconds))?;
        let pods = |record: Option<&Record>| record.and_then(|record| record.wanted);
        Some((pods(before), pods(Some(stood)), pods(after)))
    };
    assert_eq!(history.since(), Some(second(10)));
    assert_eq!(at(9), None);
    assert_eq!(at(10), Some((None, Some(1), Some(2))));
    assert_eq!(at(19), Some((None, Some(1), Some(2))));
    assert_eq!(at(20), Some((Some(1), Some(2), Some(3))));
    assert_eq!(at(500), Some((Some(2), Some(3), None)));
}

fn any(draw: &mut Draw) -> Result<Decision, Undecided> {
    // A decision has one floor at most.
    let absent = [LimitKind::Schedule, LimitKind::Capacity][draw.below(2) as usize];
    let kinds = Vec::from_iter(LimitKind::ALL.into_iter().filter(|&kind| kind != absent));
    let limits: Vec<LimitKind> = (0..draw.below(8)).map(|_| kinds[draw.below(20) as usize]).collect();
    match draw.below(5) {
        0 => Err(Undecided::NoData),
        n => Ok(decision(n as i32, draw.below(900) as f64, &limits)),
    }
}

#[test]
fn a_history_stays_within_its_size_limit() {
    assert!(size_of::<Record>() <= 128);
    for seed in 0..8 {
        let mut draw = Draw(seed);
        let mut history = History::default();
        let mut most = 0;
        for at in 0..6000 {
            add(&mut history, at, &any(&mut draw), draw.below(9) as u32);
            assert!(history.bytes() <= BYTES_MAX, "{seed} {at}: {}", history.bytes());
            most = most.max(history.records.len());
            let counted: usize = history.records.iter().map(Record::heap_bytes).sum();
            assert_eq!(history.heap_bytes, counted);
        }
        assert!(most > 250, "{most}");
        let times = history.newest_first().zip(history.newest_first().skip(1));
        assert!(times.into_iter().all(|(newer, older)| newer.at > older.last));
    }
}

#[test]
fn an_idle_history_stays_small_and_old_records_expire() {
    let mut history = History::default();
    add(&mut history, 0, &Ok(decision(1, 1.0, &[])), 1);
    for at in 1..5000 {
        add(&mut history, at, &Ok(decision(0, 0.0, &[])), 0);
    }
    assert!(history.bytes() <= 3 * size_of::<Record>(), "{}", history.bytes());
    let later = 5000 + i64::try_from(AGE_MAX.as_secs()).unwrap();
    add(&mut history, later, &Ok(decision(1, 1.0, &[])), 1);
    assert_eq!(history.records.len(), 1);
}

#[test]
fn the_budget_holds_by_trimming_the_longest_histories() {
    const MOST: usize = 256 << 10;
    for seed in 0..4 {
        let mut draw = Draw(seed);
        let mut all: Vec<History> = (0..40).map(|_| History::default()).collect();
        let mut budget = Budget::new(MOST);
        for at in 0..12_000 {
            // Some revisions decide far more often than others.
            let which = (draw.below(40) * draw.below(40) / 40) as usize;
            let before = all[which].bytes();
            add(&mut all[which], at, &any(&mut draw), draw.below(9) as u32);
            if budget.record_change(before, all[which].bytes()) {
                budget.trim(all.iter_mut());
            }
            let bytes: usize = all.iter().map(History::bytes).sum();
            assert!(bytes <= MOST, "{seed} {at}: {bytes}");
        }
        let least = all[36].bytes();
        let most = all[0].bytes();
        assert!(least > 0 && most <= MOST / 8, "{least} {most}");
    }
}

#[test]
fn the_newest_record_stays_even_over_budget() {
    let mut all: Vec<History> = (0..50).map(|_| History::default()).collect();
    let mut budget = Budget::new(1000);
    for at in 0..500 {
        let history = &mut all[at as usize % 50];
        let before = history.bytes();
        add(history, at, &Ok(decision(at as i32, 1.0, &[])), at as u32);
        if budget.record_change(before, history.bytes()) {
            budget.trim(all.iter_mut());
        }
    }
    assert!(all.iter().all(|history| !history.records.is_empty() && history.records.len() <= 2));
}

fn text(all: &BTreeMap<RevisionId, History>) -> Vec<u8> {
    let mut text = Vec::new();
    file::write_head(&mut text).unwrap();
    all.iter().for_each(|(id, history)| file::write_line(&mut text, id, &history.changed_since(None)).unwrap());
    text
}

#[test]
fn the_file_round_trips_and_invalid_lines_are_skipped() {
    let mut draw = Draw(1);
    let mut all = BTreeMap::new();
    for name in ["a", "b"] {
        let mut history = History::default();
        for at in 0..2000 {
            add(&mut history, at, &any(&mut draw), draw.below(9) as u32);
        }
        all.insert(RevisionId::new("default", name), history);
    }
    let read = |text: &[u8], now, most| file::read(text, second(now), most);
    let written = text(&all);
    let now = 2000;
    let back = read(&written, now, 1 << 20).unwrap();
    assert_eq!(back.len(), 2);
    for (id, history) in &all {
        assert!(back[id].newest_first().eq(history.newest_first()));
    }
    // A record is about as large in the file as in memory.
    assert!(written.len() < 2 * BYTES_MAX * 2, "{}", written.len());

    let lines: Vec<&[u8]> = written.split_inclusive(|byte| *byte == b'\n').collect();
    let half = [lines[0], b"{nonsense\n", lines[1], &lines[2][..lines[2].len() / 2]].concat();
    assert_eq!(read(&half, now, 1 << 20).unwrap().len(), 1);
    assert_eq!(read(&written, now, 1000).unwrap().len(), 1);
    assert!(read(&written, now + i64::try_from(AGE_MAX.as_secs()).unwrap() + 1, 1 << 20).unwrap().is_empty());
    // After the clock steps back, records lie in the future and are skipped.
    assert!(read(&written, -5, 1 << 20).unwrap().is_empty());
    for bad in ["", "\n", "{}\n", "{\"zeroscale_history\":2}\n"] {
        assert!(read(bad.as_bytes(), now, 1 << 20).is_err(), "{bad:?}");
    }
}

#[test]
fn a_file_with_later_changes_reads_as_the_history_was_at_its_last_change() {
    let id = RevisionId::new("default", "a");
    for seed in 1..20 {
        let mut draw = Draw(seed);
        let mut history = History::default();
        let mut text = text(&BTreeMap::new());
        let mut written = None;
        for at in 0..200 {
            let decision = any(&mut draw);
            (0..=draw.below(2)).for_each(|_| _ = add(&mut history, at, &decision, 1));
            let changed = history.changed_since(written);
            if let Some(newest) = changed.last().filter(|_| draw.below(4) == 0) {
                written = Some(newest.at);
                file::write_line(&mut text, &id, &changed).unwrap();
                let back = file::read(&text[..], second(at), 1 << 20).unwrap();
                assert!(back[&id].newest_first().eq(history.newest_first()), "{seed} {at}");
                assert_eq!(history.changed_since(written), []);
            }
        }
        file::write_line(&mut text, &id, &[]).unwrap();
        assert!(file::read(&text[..], second(200), 1 << 20).unwrap().is_empty());
    }
}

#[test]
fn a_nan_average_is_not_written() {
    let mut history = History::default();
    add(&mut history, 0, &Ok(decision(2, f64::NAN, &[])), 2);
    add(&mut history, 1, &Ok(decision(3, 1.0, &[])), 3);
    let all = BTreeMap::from([(RevisionId::new("default", "a"), history)]);
    let back = file::read(text(&all).as_slice(), second(2), 1 << 20).unwrap();
    assert_eq!(back[&RevisionId::new("default", "a")].records.len(), 1);
}
