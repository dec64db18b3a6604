//! Seeded random numbers.

use std::f64::consts::TAU;

#[derive(Debug)]
pub(crate) struct Random(fastrand::Rng);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(fastrand::Rng::with_seed(seed))
    }

    /// One of several independent streams of a seed. Seeds that differ in a single bit would be correlated.
    pub(crate) fn stream(seed: u64, number: usize) -> Random {
        let mut parent = fastrand::Rng::with_seed(seed);
        for _ in 0..number {
            _ = parent.fork();
        }
        Random(parent.fork())
    }

    pub(crate) fn bits(&mut self) -> u64 {
        self.0.u64(..)
    }

    /// From 0 up to 1.
    pub(crate) fn uniform(&mut self) -> f64 {
        self.0.f64()
    }

    /// With a mean of 1.
    pub(crate) fn exponential(&mut self) -> f64 {
        -(1.0 - self.uniform()).ln()
    }

    /// With a mean of 0 and a standard deviation of 1.
    pub(crate) fn normal(&mut self) -> f64 {
        (2.0 * self.exponential()).sqrt() * (TAU * self.uniform()).cos()
    }
}
