//! Points, rectangles and segments.

/// A position in CSS pixels.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Point {
    pub x: f64,
    pub y: f64,
}

impl Point {
    #[must_use]
    pub fn distance(self, to: Point) -> f64 {
        f64::hypot(to.x - self.x, to.y - self.y)
    }

    /// This point moved by a multiple of a direction.
    #[must_use]
    pub fn toward(self, direction: Point, by: f64) -> Point {
        Point {
            x: self.x + direction.x * by,
            y: self.y + direction.y * by,
        }
    }

    /// The unit vector to another point, or zero if they coincide.
    #[must_use]
    pub fn direction(self, to: Point) -> Point {
        let length = self.distance(to).max(1e-9);
        Point {
            x: (to.x - self.x) / length,
            y: (to.y - self.y) / length,
        }
    }

    pub(super) fn lerp(self, to: Point, t: f64) -> Point {
        Point {
            x: self.x + (to.x - self.x) * t,
            y: self.y + (to.y - self.y) * t,
        }
    }
}

impl From<(f64, f64)> for Point {
    fn from((x, y): (f64, f64)) -> Point {
        Point { x, y }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rect {
    pub x: f64,
    pub y: f64,
    pub width: f64,
    pub height: f64,
}

impl Rect {
    #[must_use]
    pub fn centered(center: Point, width: f64, height: f64) -> Rect {
        Rect {
            x: center.x - width / 2.0,
            y: center.y - height / 2.0,
            width,
            height,
        }
    }

    #[must_use]
    pub fn center(self) -> Point {
        (self.x + self.width / 2.0, self.y + self.height / 2.0).into()
    }

    #[must_use]
    pub fn intersects(self, other: Rect) -> bool {
        let a = self.center();
        let b = other.center();
        2.0 * (a.x - b.x).abs() < self.width + other.width
            && 2.0 * (a.y - b.y).abs() < self.height + other.height
    }

    pub(super) fn distance(self, to: Point) -> f64 {
        let x = to.x.clamp(self.x, self.x + self.width);
        let y = to.y.clamp(self.y, self.y + self.height);
        to.distance(Point { x, y })
    }
}

/// A directed line segment.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Segment {
    pub start: Point,
    pub end: Point,
}

impl Segment {
    /// The point at a fraction of the length.
    #[must_use]
    pub fn at(self, t: f64) -> Point {
        self.start.lerp(self.end, t)
    }

    #[must_use]
    pub fn length(self) -> f64 {
        self.start.distance(self.end)
    }

    #[must_use]
    pub fn reversed(self) -> Segment {
        Segment {
            start: self.end,
            end: self.start,
        }
    }

    /// An SVG transform to the point at `t`, with the x axis along the segment.
    #[must_use]
    pub fn transform(self, t: f64) -> String {
        let Point { x, y } = self.at(t);
        let angle = f64::atan2(self.end.y - self.start.y, self.end.x - self.start.x);
        format!("translate({x:.1} {y:.1}) rotate({:.0})", angle.to_degrees())
    }

    /// SVG path data from the start to the point at `t`.
    #[must_use]
    pub fn path(self, t: f64) -> String {
        let from = self.start;
        let to = self.at(t);
        format!("M{:.1} {:.1}L{:.1} {:.1}", from.x, from.y, to.x, to.y)
    }
}

/// Whether a point lies inside a polygon (ray casting).
#[must_use]
pub fn polygon_contains(outline: &[Point], point: Point) -> bool {
    let edges = outline.iter().zip(outline.iter().cycle().skip(1));
    let crossed = edges.filter(|(a, b)| {
        (a.y > point.y) != (b.y > point.y)
            && point.x < a.x + (point.y - a.y) / (b.y - a.y) * (b.x - a.x)
    });
    crossed.count() % 2 == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasso_contains_what_is_inside() {
        let square = [(0.0, 0.0), (10.0, 0.0), (10.0, 10.0), (0.0, 10.0)].map(Point::from);
        assert!(polygon_contains(&square, (5.0, 5.0).into()));
        assert!(!polygon_contains(&square, (15.0, 5.0).into()));
        assert!(!polygon_contains(&[], (5.0, 5.0).into()));
    }
}
