//! The outline around a group of nodes: their convex hull, expanded by a margin.

use super::geometry::Point;
use std::fmt::Write;

/// The corners of the convex hull, clockwise on the screen (Andrew's monotone chain).
#[must_use]
pub fn corners(points: &[Point]) -> Vec<Point> {
    let mut sorted = points.to_vec();
    sorted.sort_by(|a, b| a.x.total_cmp(&b.x).then(a.y.total_cmp(&b.y)));
    sorted.dedup();
    if sorted.len() < 3 {
        return sorted;
    }
    let mut hull = half_hull(sorted.iter());
    hull.pop();
    let mut return_side = half_hull(sorted.iter().rev());
    return_side.pop();
    hull.append(&mut return_side);
    hull
}

/// One side of the hull, from the first point to the last.
fn half_hull<'a>(points: impl Iterator<Item = &'a Point>) -> Vec<Point> {
    let mut side: Vec<Point> = Vec::new();
    for point in points {
        while let [.., before, last] = side.as_slice() {
            // The cross product is positive for a clockwise turn. Any other turn is not convex.
            let turn = (last.x - before.x) * (point.y - before.y)
                - (last.y - before.y) * (point.x - before.x);
            if turn > 0.0 {
                break;
            }
            side.pop();
        }
        side.push(*point);
    }
    side
}

/// SVG path data for the outline that is `margin` away from the corners.
#[must_use]
pub fn outline(corners: &[Point], margin: f64) -> String {
    let mut path_data = String::new();
    // An SVG arc is `A rx ry rotation large-arc clockwise x y`, or `a` with a relative end point.
    // A single point gets a circle, drawn as two arcs.
    if let [only] = corners {
        let _ = write!(
            path_data,
            "M{:.1} {:.1}a{margin:.1} {margin:.1} 0 1 1 0 {:.1}\
             a{margin:.1} {margin:.1} 0 1 1 0 {:.1}Z",
            only.x,
            only.y - margin,
            2.0 * margin,
            -2.0 * margin
        );
        return path_data;
    }
    // Shift each edge outward, then join the edges with arcs around the corners.
    let count = corners.len();
    let mut lines = Vec::with_capacity(count);
    for i in 0..count {
        let a = corners[i];
        let b = corners[(i + 1) % count];
        let along = a.direction(b);
        let outward = Point {
            x: along.y,
            y: -along.x,
        };
        lines.push((a.toward(outward, margin), b.toward(outward, margin)));
    }
    for (i, (from, to)) in lines.iter().enumerate() {
        if i == 0 {
            let _ = write!(path_data, "M{:.1} {:.1}", from.x, from.y);
        } else {
            let _ = write!(
                path_data,
                "A{margin:.1} {margin:.1} 0 0 1 {:.1} {:.1}",
                from.x, from.y
            );
        }
        let _ = write!(path_data, "L{:.1} {:.1}", to.x, to.y);
    }
    if let Some((first, _)) = lines.first() {
        let _ = write!(
            path_data,
            "A{margin:.1} {margin:.1} 0 0 1 {:.1} {:.1}Z",
            first.x, first.y
        );
    }
    path_data
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(x: f64, y: f64) -> Point {
        Point { x, y }
    }

    #[test]
    fn interior_point_is_not_a_corner() {
        let square = [at(0.0, 0.0), at(8.0, 0.0), at(8.0, 8.0), at(0.0, 8.0)];
        let mut points = square.to_vec();
        points.insert(2, at(4.0, 3.0));
        let found = corners(&points);
        assert_eq!(found.len(), 4);
        assert!(square.iter().all(|corner| found.contains(corner)));
        // The signed area (shoelace formula) is positive if the corners run clockwise on screen,
        // which `outline` relies on.
        let area: f64 = (0..4)
            .map(|i| (found[i], found[(i + 1) % 4]))
            .map(|(a, b)| a.x * b.y - b.x * a.y)
            .sum();
        assert!(area > 0.0);
    }

    #[test]
    fn one_or_two_points_have_an_outline() {
        assert!(outline(&corners(&[at(5.0, 5.0)]), 2.0).ends_with('Z'));
        assert!(outline(&corners(&[at(5.0, 5.0), at(9.0, 5.0)]), 2.0).ends_with('Z'));
        assert_eq!(outline(&[], 2.0), "");
    }
}
