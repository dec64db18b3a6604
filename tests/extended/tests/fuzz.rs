//! Runs each fuzz target on a fixed sequence of inputs; `campaign fuzz` explores further.
//! A separate binary, because the engine limits the peak memory of its process.

use extended::fuzz::{ALL, run_inputs};

macro_rules! targets {
    ($($name:ident: $inputs:literal),* $(,)?) => {
        $(#[test] fn $name() { tried(stringify!($name), $inputs); })*

        #[test]
        fn every_target_has_its_test() {
            let listed: Vec<&str> = ALL.iter().map(|target| target.name).collect();
            assert_eq!(listed, [$(stringify!($name)),*]);
        }
    };
}

// About two seconds of CPU time each.
targets!(
    template: 46_000,
    readiness: 51_000,
    forwarded: 42_000,
    stat: 156_000,
    request: 3_100,
    answer: 6_200,
    settings: 29_000,
    http2: 32_000,
    differential: 2_000,
);

fn tried(name: &str, inputs: u64) {
    let target = ALL.iter().find(|target| target.name == name).unwrap();
    let outcome = run_inputs(target, inputs, 1);
    if let Some(finding) = outcome.finding {
        panic!("{finding}");
    }
    assert!(outcome.new > 10, "{} of {} inputs did something new", outcome.new, outcome.tried);
}
