//! Measures load: counts requests, collects the reports, and averages them over windows.

pub mod collect;
pub mod reporters;
pub mod scrape;
pub mod silence;
pub mod timeline;
pub mod window;
