//! An activator that tests control through standard input; see `tests::support::testactivator`.

fn main() -> Result<(), tests::support::arguments::Failure> {
    tests::support::runtime().block_on(tests::support::testactivator::run(std::env::args().skip(1)))
}
