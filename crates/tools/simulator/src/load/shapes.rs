//! Simple load shapes. A scenario's shapes are added together.

use super::{Demand, SECONDS_MAX, Unit, VALUE_MAX};
use crate::error::InputError;
use crate::scenario::document::Document;
use crate::scenario::values;
use std::f64::consts::TAU;
use std::time::Duration;

/// Times are in seconds, and points are sorted by time.
#[derive(Debug)]
pub(super) enum Shape {
    Steps(Vec<(f64, f64)>),
    Ramp(Vec<(f64, f64)>),
    Sine { min: f64, max: f64, period: f64 },
    Bursts { value: f64, from: f64, every: f64, length: f64 },
}

impl Shape {
    pub(super) fn at(&self, time: f64) -> f64 {
        match *self {
            Shape::Steps(ref points) | Shape::Ramp(ref points) => {
                let passed = points.partition_point(|(at, _)| *at <= time);
                let Some(&(from, value)) = points[..passed].last() else { return 0.0 };
                match (self, points.get(passed)) {
                    (Shape::Ramp(_), Some((to, next))) => value + (next - value) * (time - from) / (to - from),
                    _ => value,
                }
            }
            Shape::Sine { min, max, period } => min + (max - min) * (1.0 - (time / period * TAU).cos()) / 2.0,
            Shape::Bursts { value, from, every, length } if time >= from && (time - from) % every < length => value,
            Shape::Bursts { .. } => 0.0,
        }
    }
}

pub(super) fn read(document: &Document, unit: Unit) -> Result<Vec<Shape>, InputError> {
    let level = |text: &str| match unit.demand() {
        Demand::Cpu if text.ends_with('m') => values::cpu(0, 1 << 40)(text).map(|millis| millis as f64 / 1000.0),
        _ => values::number(0.0, VALUE_MAX)(text).map(|value| unit.to_base(value, 1.0)),
    };
    let mut shapes = Vec::new();
    shapes.extend(document.get("load.constant", level)?.map(|value| Shape::Steps(vec![(0.0, value)])));
    shapes.extend(points(document, "load.steps", level)?.map(Shape::Steps));
    shapes.extend(points(document, "load.ramp", level)?.map(Shape::Ramp));
    if document.has("load.sine") {
        shapes.push(Shape::Sine {
            min: document.or("load.sine.min", 0.0, level)?,
            max: document.require("load.sine.max", level)?,
            period: document.require("load.sine.period", time(1))?,
        });
    }
    if document.has("load.bursts") {
        shapes.push(Shape::Bursts {
            value: document.require("load.bursts.value", level)?,
            from: document.or("load.bursts.from", 0.0, time(0))?,
            every: document.require("load.bursts.every", time(1))?,
            length: document.require("load.bursts.for", time(1))?,
        });
    }
    Ok(shapes)
}

fn time(least: u64) -> impl Fn(&str) -> Result<f64, String> {
    let parse = values::whole_seconds(Duration::from_secs(least), Duration::from_secs(SECONDS_MAX as u64));
    move |text| parse(text).map(|span| span.as_secs_f64())
}

/// Reads a mapping from times to values.
fn points(
    document: &Document,
    section: &str,
    level: impl Fn(&str) -> Result<f64, String> + Copy,
) -> Result<Option<Vec<(f64, f64)>>, InputError> {
    let mut points = Vec::new();
    for (key, at) in document.children(section) {
        let at = time(0)(at).map_err(|problem| document.error(key, problem))?;
        points.push((at, document.require(key, level)?, key));
    }
    points.sort_by(|a, b| a.0.total_cmp(&b.0));
    if let Some(pair) = points.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return Err(document.error(pair[1].2, format!("the same time as {}", pair[0].2)));
    }
    Ok((!points.is_empty()).then(|| points.iter().map(|&(at, value, _)| (at, value)).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_shape_has_its_values() {
        let points = vec![(10.0, 2.0), (20.0, 4.0)];
        let values = |shape: Shape| [0.0, 10.0, 15.0, 20.0, 40.0].map(|time| (shape.at(time) * 10.0).round() / 10.0);
        assert_eq!(values(Shape::Steps(points.clone())), [0.0, 2.0, 2.0, 4.0, 4.0]);
        assert_eq!(values(Shape::Ramp(points)), [0.0, 2.0, 3.0, 4.0, 4.0]);
        assert_eq!(values(Shape::Sine { min: 1.0, max: 5.0, period: 40.0 }), [1.0, 3.0, 4.4, 5.0, 1.0]);
        let bursts = Shape::Bursts { value: 7.0, from: 10.0, every: 30.0, length: 10.0 };
        assert_eq!(values(bursts), [0.0, 7.0, 7.0, 0.0, 7.0]);
    }
}
