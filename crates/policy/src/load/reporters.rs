//! Tracks the pods and activators that report a revision's load, and fills in missing reports.
//!
//! A missing report does not mean zero load: the link or the reporter may be stalled with requests
//! in flight. The last value is therefore carried forward for a bounded time, and a late report
//! replaces that estimate.

use crate::collect::{Collection, Dropped};
use model::moment::Moment;
use model::service::Pod;
use model::stat::Stat;
use model::world::PodName;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// A reporter is late after this long without a report. Reports come once a second.
const LATE: Duration = Duration::from_millis(1500);
/// How long a missing reporter's last value is carried forward: Knative's default stable window.
pub const COUNTS_ON: Duration = Duration::from_secs(60);
/// How long a pod's last report is trusted when choosing pods to remove.
const FRESH: Duration = Duration::from_secs(3);
/// A pod that pushed within this time is not scraped: the report interval plus 0.5 s of delay. A
/// later push is not counted for its second, because the scrape covers it.
pub const PUSHES: Duration = Duration::from_millis(1500);
/// How long a removed pod's final report may take to arrive.
const GONE: Duration = Duration::from_secs(60);
/// The most reporters tracked per revision besides its pods. Further ones are recorded but not tracked.
const REPORTERS_MAX: usize = 20_000;
/// The most names of removed pods that are kept.
const GONE_MAX: usize = 64;
/// The number of reporters above which they are indexed by name.
const INDEX_THRESHOLD: usize = 16;
/// The [`Reporter::pushed`] value of a reporter that is not a pod.
const NO_POD: Moment = Moment::MIN;
/// The [`Reporter::pushed`] value of a pod that has never pushed.
const NEVER: Moment = Moment::from_unix_nanos(i64::MIN + 1);

/// The reporters of one revision.
// `list` comes first because every report reads it.
#[derive(Clone, Debug, Default, PartialEq)]
#[repr(C)]
pub struct Reporters {
    list: Vec<Reporter>,
    /// Recently removed pods, whose final reports may still arrive.
    gone: Vec<Gone>,
    /// Positions in `list` by name, once there are many reporters.
    by_name: Option<HashMap<PodName, usize>>,
}

/// A reporter's last report, sized to one cache line.
#[derive(Clone, Debug, PartialEq)]
#[repr(align(64))]
struct Reporter {
    name: PodName,
    /// The time of the report; `Moment::MIN` before the first.
    at: Moment,
    /// Load without the requests that an activator proxied.
    concurrency: f64,
    rps: f64,
    /// All requests in flight, including proxied ones.
    inside: f64,
    /// When the pod last pushed.
    pushed: Moment,
    /// Rarely set, so boxed to fit the cache line.
    adjustments: Option<Box<Adjustments>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Adjustments {
    /// Concurrency and arrivals announced since the last report. The next report omits them, so it
    /// may be zero while they are in flight.
    announced: (f64, f64),
    /// The last second that was filled in, and the concurrency and rate used.
    filled: Option<(i64, f64, f64)>,
}

#[derive(Clone, Debug, PartialEq)]
struct Gone {
    name: PodName,
    pushed: Moment,
    since: Moment,
}

/// A reporter that [`Reporters::hear`] has looked up.
#[derive(Clone, Copy, Debug)]
pub struct Heard {
    place: Option<usize>,
    gone: bool,
    /// Whether the reporter is a pod that has not pushed recently, and so may also have been scraped.
    pub begins: bool,
}

/// A reporter's last report, for saving and restoring.
#[derive(Clone, Debug, PartialEq)]
pub struct SavedReporter {
    /// The name of the pod or activator.
    pub name: PodName,
    /// The time of the report; [`Moment::MIN`] before the first.
    pub at: Moment,
    /// Requests in flight, without those that an activator proxied.
    pub concurrency: f64,
    /// Requests per second, without those that an activator proxied.
    pub rps: f64,
    /// All requests in flight, including proxied ones.
    pub inside: f64,
    /// When the pod last pushed; `None` if the reporter is not a pod.
    pub pushed: Option<Moment>,
    /// Concurrency and arrivals announced since the report.
    pub announced: (f64, f64),
    /// The last second that was filled in, and the concurrency and rate used.
    pub filled: Option<(i64, f64, f64)>,
}

/// The state of [`Reporters`]. Order is kept because floating-point sums depend on it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SavedReporters {
    /// Each reporter's last report.
    pub list: Vec<SavedReporter>,
    /// Recently removed pods: name, last push and time of removal.
    pub gone: Vec<(PodName, Option<Moment>, Moment)>,
}

impl Heard {
    /// The reporter's index, to pass as the hint to the next [`Reporters::hear`].
    pub fn place(&self) -> Option<u32> {
        self.place.and_then(|place| u32::try_from(place).ok())
    }
}

impl Reporters {
    /// Requests in flight by the latest report of each reporter, held ones included.
    pub fn in_flight(&self) -> f64 {
        self.list.iter().map(|reporter| reporter.concurrency).sum::<f64>().max(0.0)
    }

    /// Exports the state for [`Reporters::restore`].
    pub fn save(&self) -> SavedReporters {
        let one = |one: &Reporter| {
            let Reporter { name, at, concurrency, rps, inside, pushed, adjustments } = one.clone();
            let Adjustments { announced, filled } = adjustments.map(|adjustments| *adjustments).unwrap_or_default();
            SavedReporter { name, at, concurrency, rps, inside, pushed: saved_push(pushed), announced, filled }
        };
        let gone = self.gone.iter().map(|gone| (gone.name.clone(), saved_push(gone.pushed), gone.since));
        SavedReporters { list: self.list.iter().map(one).collect(), gone: gone.collect() }
    }

    /// Rebuilds the state that [`Reporters::save`] exported.
    pub fn restore(saved: SavedReporters) -> Reporters {
        let mut all = Reporters::default();
        for one in saved.list.into_iter().take(REPORTERS_MAX) {
            let SavedReporter { name, at, concurrency, rps, inside, announced, filled, .. } = one;
            let pushed = restored_push(one.pushed);
            let adjustments = Adjustments { announced, filled };
            let adjustments = (adjustments != Adjustments::default()).then(|| adjustments.into());
            all.insert(Reporter { name, at, concurrency, rps, inside, pushed, adjustments });
        }
        let gone = saved.gone.into_iter().take(GONE_MAX);
        all.gone = gone.map(|(name, pushed, since)| Gone { name, pushed: restored_push(pushed), since }).collect();
        all
    }

    /// Looks up the sender of a report that arrived at `now`. For a new reporter, `pod` returns its
    /// pod name if it is a known pod; [`Reporters::follow`] identifies the others later. `guess` is
    /// the reporter's previous index, if known.
    pub fn hear(
        &mut self,
        name: &PodName,
        guess: Option<u32>,
        now: Moment,
        pod: impl FnOnce() -> Option<PodName>,
    ) -> Heard {
        let guess = guess.map(|place| place as usize);
        let guess = guess.filter(|&place| self.list.get(place).is_some_and(|one| PodName::ptr_eq(&one.name, name)));
        if let Some(place) = guess.or_else(|| self.index_of(name)) {
            let begins = push(&mut self.list[place].pushed, now);
            return Heard { place: Some(place), gone: false, begins };
        }
        if let Some(gone) = self.gone.iter_mut().find(|gone| gone.name == *name) {
            return Heard { place: None, gone: true, begins: push(&mut gone.pushed, now) };
        }
        let place = pod().map(|name| self.insert(Reporter { pushed: now, ..Reporter::new(&name) }));
        Heard { place, gone: false, begins: place.is_some() }
    }

    /// Prefetches the reporter at that index into the CPU cache.
    pub fn touch(&self, place: Option<u32>) -> u64 {
        let one = place.and_then(|place| self.list.get(place as usize));
        one.map_or(0, |one| one.inside.to_bits() ^ one.at.unix_nanos().cast_unsigned())
    }

    /// The interned name, which later lookups match by pointer.
    pub fn name(&self, heard: &Heard) -> Option<&PodName> {
        Some(&self.list.get(heard.place?)?.name)
    }

    /// Records a report for the second that ended `at`. An `urgent` report announces requests that
    /// the next regular one omits.
    ///
    /// # Errors
    /// [`Dropped`] if the report is invalid; nothing is recorded then.
    pub fn record(
        &mut self,
        heard: Heard,
        at: Moment,
        stat: &Stat,
        urgent: bool,
        load: &mut Collection,
    ) -> Result<(), Dropped> {
        load.record(at, stat)?;
        let place = match heard.place {
            Some(place) => place,
            None if heard.gone || self.list.len() >= REPORTERS_MAX => return Ok(()),
            None => self.insert(Reporter::new(&stat.pod_name)),
        };
        let last = &mut self.list[place];
        if urgent {
            if last.at == Moment::MIN {
                last.at = at;
            }
            let announced = &mut last.adjustments.get_or_insert_default().announced;
            *announced = (announced.0 + stat.average_concurrency, announced.1 + stat.request_count);
            // Announcements are not added to the last report, which may already count those requests.
            last.concurrency = last.concurrency.max(announced.0);
            last.rps = last.rps.max(announced.1);
            last.inside = last.inside.max(announced.0);
            return Ok(());
        }
        let concurrency = stat.average_concurrency - stat.average_proxied_concurrency;
        let rps = stat.request_count - stat.proxied_request_count;
        let mut announced = (0.0, 0.0);
        if let Some(adjustments) = &mut last.adjustments {
            adjustments.retract_estimate(last.at, at, load);
            // An out-of-order report does not describe the current load.
            if at >= last.at {
                announced = std::mem::take(&mut adjustments.announced);
                adjustments.filled = adjustments.filled.filter(|&(until, ..)| at.unix_seconds() < until);
                if **adjustments == Adjustments::default() {
                    last.adjustments = None;
                }
            }
        }
        if at >= last.at {
            last.at = at;
            last.concurrency = concurrency + announced.0;
            last.rps = rps + announced.1;
            last.inside = stat.average_concurrency + announced.0;
        }
        Ok(())
    }

    /// Applies a new pod list, and drops the load of pods that are only in `before`.
    #[doc(hidden)]
    pub fn set_pods(&mut self, before: &[Pod], current: &[Pod], now: Moment) {
        if self.list.is_empty() && self.gone.is_empty() && before.is_empty() {
            return;
        }
        let names: HashSet<&str> = current.iter().map(|pod| &*pod.name).collect();
        self.gone.retain(|gone| !names.contains(&*gone.name));
        for pod in before.iter().filter(|pod| !names.contains(&*pod.name)) {
            self.forget(&pod.name, now);
        }
        for pod in current {
            let Some(place) = self.index_of(&pod.name) else { continue };
            let one = &mut self.list[place];
            one.name = pod.name.clone();
            one.pushed = one.pushed.max(NEVER);
        }
    }

    fn forget(&mut self, name: &PodName, now: Moment) {
        let pushed = self.index_of(name).map_or(NEVER, |place| self.remove(place).pushed.max(NEVER));
        if self.gone.len() == GONE_MAX {
            self.gone.remove(0);
        }
        self.gone.push(Gone { name: name.clone(), pushed, since: now });
    }

    /// Whether a pod pushes its stats.
    pub fn push(&self, pod: &str, now: Moment) -> bool {
        self.index_of(pod).is_some_and(|place| self.list[place].pushes(now))
    }

    /// Fills in for late reporters and returns their number. Skips those for which `is_known`
    /// reports a scrape, and forgets those that are idle or have been silent too long.
    pub fn fill(&mut self, now: Moment, load: &mut Collection, is_known: impl Fn(&str) -> bool) -> u32 {
        let mut late = 0;
        let mut place = 0;
        while let Some(last) = self.list.get_mut(place) {
            let silent = now.since(last.at);
            if silent < LATE || (silent <= COUNTS_ON && is_known(&last.name)) {
                place += 1;
            } else if silent <= COUNTS_ON && (last.concurrency != 0.0 || last.rps > 0.0) {
                late += 1;
                last.fill(now, load);
                place += 1;
            } else if last.pushes(now) {
                place += 1;
            } else {
                self.remove(place);
            }
        }
        self.release(now);
        late
    }

    /// Frees unused capacity.
    fn release(&mut self, now: Moment) {
        if self.list.is_empty() {
            self.list = Vec::new();
        } else if self.list.capacity() > 4 * self.list.len().max(INDEX_THRESHOLD) {
            self.list.shrink_to(2 * self.list.len());
        }
        if self.gone.capacity() > 0 {
            self.gone.retain(|gone| now.since(gone.since) < GONE);
            if self.gone.is_empty() {
                self.gone = Vec::new();
            }
        }
    }

    /// Chooses `excess` pods to remove: starting ones first, then the least busy, and the youngest
    /// on a tie.
    #[doc(hidden)]
    pub fn surplus(&self, pods: &[Pod], excess: usize, now: Moment) -> Vec<PodName> {
        let work = |pod: &Pod| match self.index_of(&pod.name).map(|place| &self.list[place]) {
            Some(last) if now.since(last.at) <= FRESH => last.inside,
            // Without a recent report, assume that the pod is busy.
            _ => f64::INFINITY,
        };
        let staying = pods.iter().enumerate().filter(|(_, pod)| !pod.is_leaving());
        let mut all: Vec<(bool, f64, usize)> = staying.map(|(at, pod)| (pod.takes_requests(), work(pod), at)).collect();
        let order = |a: &(bool, f64, usize), b: &(bool, f64, usize)| {
            let work = if a.0 && b.0 { a.1.total_cmp(&b.1) } else { a.0.cmp(&b.0) };
            work.then(b.2.cmp(&a.2))
        };
        // Only the pods to remove need sorting.
        if excess < all.len() {
            all.select_nth_unstable_by(excess, order);
            all.truncate(excess);
        }
        all.sort_unstable_by(order);
        all.into_iter().map(|(.., at)| pods[at].name.clone()).collect()
    }

    /// Approximate heap usage, without the shared names.
    pub fn heap_bytes(&self) -> usize {
        let adjustments = self.list.iter().filter(|one| one.adjustments.is_some()).count() * size_of::<Adjustments>();
        // A hash table has one control byte per bucket and is at most 7/8 full.
        let by_name =
            self.by_name.as_ref().map_or(0, |by_name| by_name.capacity() * (size_of::<(PodName, usize)>() + 1));
        let list = self.list.capacity() * size_of::<Reporter>();
        let gone = self.gone.capacity() * size_of::<Gone>();
        list + adjustments + by_name * 8 / 7 + gone
    }

    /// The number of tracked reporters.
    pub fn len(&self) -> usize {
        self.list.len()
    }

    /// Whether no reporter is tracked.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Whether a reporter is a pod, and not an activator.
    #[doc(hidden)]
    pub fn is_pod(&self, heard: &Heard) -> bool {
        heard.place.and_then(|index| self.list.get(index)).is_some_and(|one| one.pushed != NO_POD)
    }

    fn index_of(&self, name: &str) -> Option<usize> {
        match &self.by_name {
            Some(by_name) => by_name.get(name).copied(),
            // Names are interned, so comparing pointers usually suffices.
            None => (self.list.iter())
                .position(|one| std::ptr::eq(&*one.name, name))
                .or_else(|| self.list.iter().position(|one| *one.name == *name)),
        }
    }

    fn insert(&mut self, one: Reporter) -> usize {
        let place = self.list.len();
        if let Some(by_name) = &mut self.by_name {
            by_name.insert(one.name.clone(), place);
        }
        self.list.push(one);
        if self.by_name.is_none() && place >= INDEX_THRESHOLD {
            let all = self.list.iter().enumerate();
            self.by_name = Some(all.map(|(place, one)| (one.name.clone(), place)).collect());
        }
        place
    }

    /// Removes a reporter and moves the last one to its index.
    fn remove(&mut self, place: usize) -> Reporter {
        let gone = self.list.swap_remove(place);
        if self.list.len() <= INDEX_THRESHOLD / 2 {
            self.by_name = None;
        }
        if let Some(by_name) = &mut self.by_name {
            by_name.remove(&gone.name);
            if let Some(moved) = self.list.get(place) {
                by_name.insert(moved.name.clone(), place);
            }
        }
        gone
    }
}

impl Reporter {
    fn new(name: &PodName) -> Reporter {
        let name = name.clone();
        let at = Moment::MIN;
        Reporter { name, at, concurrency: 0.0, rps: 0.0, inside: 0.0, pushed: NO_POD, adjustments: None }
    }

    fn pushes(&self, now: Moment) -> bool {
        now.since(self.pushed) < PUSHES
    }

    fn fill(&mut self, now: Moment, load: &mut Collection) {
        let filled = &mut self.adjustments.get_or_insert_default().filled;
        let (until, concurrency, rps) = filled.unwrap_or((self.at.unix_seconds(), self.concurrency, self.rps.max(0.0)));
        let last = now.unix_seconds();
        for second in until + 1..=last {
            load.add(Moment::from_unix_millis(second.saturating_mul(1000)), concurrency, rps);
        }
        *filled = Some((last.max(until), concurrency, rps));
    }
}

impl Adjustments {
    /// Subtracts the estimate for the second that a late report covers.
    fn retract_estimate(&self, last: Moment, at: Moment, load: &mut Collection) {
        if let Some((until, concurrency, rps)) = self.filled
            && (last.unix_seconds() + 1..=until).contains(&at.unix_seconds())
        {
            load.add(at, -concurrency, -rps);
        }
    }
}

/// Converts `pushed` to its saved form, in which `None` is not a pod.
fn saved_push(pushed: Moment) -> Option<Moment> {
    match pushed {
        NO_POD => None,
        NEVER => Some(Moment::MIN),
        at => Some(at),
    }
}

fn restored_push(saved: Option<Moment>) -> Moment {
    saved.map_or(NO_POD, |at| at.max(NEVER))
}

/// Records a pod's push. Returns true if it had not pushed recently.
fn push(pushed: &mut Moment, now: Moment) -> bool {
    if *pushed == NO_POD {
        return false;
    }
    let begins = now.since(*pushed) >= PUSHES;
    *pushed = now.max(*pushed);
    begins
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collect::{Load, Silence};
    use crate::timeline::{Meter, MeterReport};
    use model::compat::Compat;
    use model::revision::{Aggregation, Metric, WindowSpec};
    use model::service::PodState;
    use std::net::{Ipv4Addr, SocketAddr};

    fn ms(millis: i64) -> Moment {
        Moment::from_unix_millis(millis)
    }

    fn load() -> Collection {
        let stable = Duration::from_secs(60);
        let panic = Duration::from_secs(6);
        let windows = WindowSpec { stable, panic, aggregation: Aggregation::Linear };
        Collection::new(&windows, Silence::Unknown, Compat::Better)
    }

    fn stat(name: &str, inside: f64, proxied: f64) -> Stat {
        Stat {
            pod_name: name.into(),
            average_concurrency: inside,
            average_proxied_concurrency: proxied,
            request_count: inside,
            proxied_request_count: proxied,
        }
    }

    fn record(all: &mut Reporters, at: Moment, stat: &Stat, urgent: bool, load: &mut Collection) {
        let heard = all.hear(&stat.pod_name, None, at, || None);
        all.record(heard, at, stat, urgent, load).unwrap();
    }

    fn pods(phases: &[PodState]) -> Vec<Pod> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let pod = |(at, state): (usize, &PodState)| Pod::new(format!("p{at}").into(), address, *state, ms(0));
        phases.iter().enumerate().map(pod).collect()
    }

    fn panic_load(load: &mut Collection, now: Moment) -> f64 {
        match load.load(Metric::Concurrency, now) {
            Load::Average { panic, .. } => panic,
            none => panic!("{none:?}"),
        }
    }

    #[test]
    fn a_silent_reporter_is_carried_forward_for_a_bounded_time() {
        let mut all = Reporters::default();
        let mut load = load();
        for second in 1..=100 {
            record(&mut all, ms(second * 1000), &stat("a", 0.0, 0.0), false, &mut load);
            if second <= 20 {
                record(&mut all, ms(second * 1000), &stat("b", 6.0, 0.0), false, &mut load);
            }
            all.fill(ms(second * 1000 + 100), &mut load, |_| false);
            let inside = panic_load(&mut load, ms(second * 1000 + 100));
            match second {
                10..=80 => assert!((5.0..=6.0).contains(&inside), "{second}: {inside}"),
                90.. => assert_eq!(inside, 0.0, "{second}"),
                _ => {}
            }
        }
    }

    #[test]
    fn a_late_report_replaces_the_estimate() {
        let mut all = Reporters::default();
        let mut load = load();
        record(&mut all, ms(10_000), &stat("a", 6.0, 0.0), false, &mut load);
        assert_eq!(all.fill(ms(13_100), &mut load, |_| false), 1);
        assert_eq!(load.second(13), Some((6.0, 6.0)));
        for second in 11..=14 {
            record(&mut all, ms(second * 1000), &stat("a", 2.0, 0.0), false, &mut load);
        }
        let seen: Vec<f64> = (10..=14).filter_map(|second| load.second(second)).map(|(inside, _)| inside).collect();
        assert_eq!(seen, [6.0, 2.0, 2.0, 2.0, 2.0]);
        assert_eq!(all.fill(ms(14_100), &mut load, |_| false), 0);
    }

    #[test]
    fn idle_and_removed_reporters_are_not_carried_forward() {
        let mut all = Reporters::default();
        let mut load = load();
        record(&mut all, ms(10_000), &stat("activator", 0.0, 0.0), false, &mut load);
        record(&mut all, ms(10_000), &stat("p1", 5.0, 0.0), false, &mut load);
        all.forget(&"p1".into(), ms(10_100));
        // The pod's final report arrives after its removal.
        record(&mut all, ms(10_500), &stat("p1", 5.0, 0.0), false, &mut load);
        assert_eq!((all.fill(ms(13_000), &mut load, |_| false), all.len()), (0, 0));
    }

    #[test]
    fn an_announcement_adds_to_the_report_that_omits_it() {
        let mut all = Reporters::default();
        let mut load = load();
        record(&mut all, ms(10_300), &stat("activator", 4.0, 0.0), true, &mut load);
        record(&mut all, ms(11_000), &stat("activator", 0.0, 0.0), false, &mut load);
        assert_eq!(all.fill(ms(13_100), &mut load, |_| false), 1);
        assert_eq!(load.second(13), Some((4.0, 4.0)));
    }

    #[test]
    fn an_announcement_after_a_report_is_not_counted_twice() {
        let mut meter = Meter::new();
        let mut all = Reporters::default();
        let mut load = load();
        let mut report = |at: Moment, measured: MeterReport, urgent: bool| {
            let MeterReport { average_concurrency, request_count, .. } = measured;
            let average_proxied_concurrency = 0.0;
            let proxied_request_count = 0.0;
            let stat = Stat {
                pod_name: "activator".into(),
                average_concurrency,
                average_proxied_concurrency,
                request_count,
                proxied_request_count,
            };
            record(&mut all, at, &stat, urgent, &mut load);
            all.list[0].concurrency
        };
        // Two requests arrive just before a tick, and the second is announced just after it.
        assert!(meter.enter(ms(10_980)));
        assert_eq!(report(ms(10_980), MeterReport::ANNOUNCEMENT, true), 1.0);
        assert!(!meter.enter(ms(10_981)));
        let last = report(ms(11_000), meter.tick(ms(11_000)).unwrap(), false);
        assert!((1.9..=2.0).contains(&last), "{last}");
        assert_eq!(report(ms(11_001), meter.announce(ms(11_001)).unwrap(), true), 2.0);
        // If the activator stalled here, two would be carried forward. It continues, so three are.
        assert!(!meter.enter(ms(11_500)));
        assert_eq!(report(ms(11_500), meter.announce(ms(11_500)).unwrap(), true), 3.0);
        assert_eq!(report(ms(12_000), meter.tick(ms(12_000)).unwrap(), false), 3.0);
    }

    #[test]
    fn a_short_announced_request_leaves_no_load() {
        let mut all = Reporters::default();
        let mut load = load();
        record(&mut all, ms(10_900), &stat("activator", 1.0, 0.0), true, &mut load);
        record(&mut all, ms(11_000), &stat("activator", 0.0, 0.0), false, &mut load);
        record(&mut all, ms(12_000), &stat("activator", 0.0, 0.0), false, &mut load);
        assert_eq!(all.in_flight(), 0.0);
        assert_eq!((all.fill(ms(20_000), &mut load, |_| false), all.len()), (0, 0));
        // The request counts in its own second, and in no later one.
        assert_eq!(load.second(10), Some((1.0, 1.0)));
        for second in 11..=20 {
            assert_eq!(load.second(second).unwrap_or_default(), (0.0, 0.0), "{second}");
        }
    }

    #[test]
    fn a_scraped_pod_is_not_filled_in() {
        let mut all = Reporters::default();
        let mut load = load();
        for name in ["p1", "activator"] {
            record(&mut all, ms(10_000), &stat(name, 3.0, 0.0), false, &mut load);
        }
        assert_eq!(all.fill(ms(13_100), &mut load, |name| name == "p1"), 1);
        assert_eq!(load.second(13), Some((3.0, 3.0)));
    }

    #[test]
    fn tracked_reporters_are_bounded() {
        let mut all = Reporters::default();
        let mut load = load();
        for n in 0..REPORTERS_MAX + 9 {
            record(&mut all, ms(10_000), &stat(&n.to_string(), 1.0, 0.0), false, &mut load);
        }
        assert_eq!(all.len(), REPORTERS_MAX);
    }

    #[test]
    fn a_pod_counts_as_pushing_after_a_recent_push() {
        let mut all = Reporters::default();
        let mut load = load();
        let pods = pods(&[PodState::Ready]);
        let name = &pods[0].name;
        let pod = || Some(name.clone());
        assert!(all.hear(name, None, ms(10_000), pod).begins && !all.hear(name, None, ms(11_000), pod).begins);
        assert!(all.push("p0", ms(12_000)) && !all.push("p1", ms(12_000)) && !all.push("p0", ms(12_500)));
        assert!(all.hear(name, None, ms(12_500), pod).begins);
        // A pod's last push may arrive after its removal.
        all.set_pods(&pods, &[], ms(13_000));
        assert!(!all.hear(name, None, ms(13_500), || None).begins && all.hear(name, None, ms(15_000), || None).begins);
        assert!(!all.push("p0", ms(15_000)));
        all.fill(ms(73_000), &mut load, |_| false);
        assert_eq!(all.heap_bytes(), 0);
        // A reporter may push before it is known to be a pod.
        record(&mut all, ms(80_000), &stat("p0", 1.0, 0.0), false, &mut load);
        assert!(!all.push("p0", ms(80_000)));
        all.set_pods(&[], &pods, ms(80_500));
        assert!(all.hear(name, None, ms(81_000), || None).begins && all.push("p0", ms(81_000)));
    }

    #[test]
    fn the_index_matches_the_list_and_is_freed_when_empty() {
        let mut all = Reporters::default();
        let mut load = load();
        let mut expected = HashMap::new();
        let mut seed = 7_u32;
        for step in 0..4000_u32 {
            seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let name = ((seed >> 8) % 64).to_string();
            let at = ms(10_000 + i64::from(step));
            if seed >> 24 < if step < 2000 { 60 } else { 200 } {
                all.forget(&name.as_str().into(), at);
                expected.remove(&name);
                all.gone.clear();
            } else {
                record(&mut all, at, &stat(&name, f64::from(step), 0.0), false, &mut load);
                expected.insert(name, f64::from(step));
            }
            assert_eq!(all.len(), expected.len());
            let right = |(name, inside): (&String, &f64)| all.list[all.index_of(name).unwrap()].inside == *inside;
            assert!(expected.iter().all(right), "{step}");
        }
        all.fill(ms(200_000), &mut load, |_| false);
        assert_eq!((all.len(), all.heap_bytes()), (0, 0));
    }

    #[test]
    fn starting_pods_are_removed_first_then_the_least_busy() {
        let pods =
            pods(&[PodState::Ready, PodState::Ready, PodState::Starting, PodState::Ready, PodState::Terminating]);
        let mut all = Reporters::default();
        let mut load = load();
        for (name, inside) in [("p0", 3.0), ("p1", 0.0), ("p3", 0.5)] {
            record(&mut all, ms(10_000), &stat(name, inside, inside), false, &mut load);
        }
        let names = |count| all.surplus(&pods, count, ms(10_100)).join(" ");
        assert_eq!((names(1), names(3), names(9)), ("p2".into(), "p2 p1 p3".into(), "p2 p1 p3 p0".to_owned()));
    }
}
