//! Draws line charts with two logarithmic axes as SVG, for `twinboard bench growth --svg`. It knows
//! nothing about brokers: `curve` supplies the points and the labels.

use super::results::to_f64;
use super::table::thousands;

// The size of a panel without its legend, and the margins around its grid, in SVG units.
const WIDTH: f64 = 640.0;
const HEIGHT: f64 = 420.0;
const LEFT: f64 = 72.0;
const RIGHT: f64 = 40.0;
const TOP: f64 = 48.0;
const BOTTOM: f64 = 56.0;
const LEGEND_LINE_HEIGHT: f64 = 18.0;
/// Colours that people with colour blindness can tell apart (Okabe and Ito, 2008), without yellow.
const COLOURS: [&str; 7] =
    ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#56b4e9", "#e69f00", "#000000"];

/// One chart, with its own axes and legend.
pub(crate) struct Panel {
    pub title: String,
    pub x_label: String,
    pub y_label: String,
    pub lines: Vec<Line>,
}

/// One line of a chart. Points with a coordinate of 0 or less are left out.
pub(crate) struct Line {
    pub name: String,
    pub points: Vec<(f64, f64)>,
}

/// Draws the panels that have points, side by side.
pub(crate) fn draw(panels: &[Panel]) -> String {
    let shown: Vec<_> = panels.iter().filter(|panel| panel.values().next().is_some()).collect();
    let entries = shown.iter().map(|panel| panel.lines.len()).max().unwrap_or(0);
    let height = HEIGHT + LEGEND_LINE_HEIGHT * to_f64(entries as u64);
    let width = WIDTH * to_f64(shown.len().max(1) as u64);
    let mut svg = vec![format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" \
         width=\"{width}\" height=\"{height}\" font-family=\"sans-serif\" font-size=\"12\">"
    )];
    svg.push("<rect width=\"100%\" height=\"100%\" fill=\"white\"/>".to_owned());
    for (number, panel) in shown.iter().enumerate() {
        svg.push(format!("<g transform=\"translate({} 0)\">", WIDTH * to_f64(number as u64)));
        panel.draw(&mut svg);
        svg.push("</g>".to_owned());
    }
    svg.push("</svg>\n".to_owned());
    svg.join("\n")
}

/// The exponents of an axis: powers of ten from below the smallest value to above the largest one.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Axis {
    from: i32,
    to: i32,
}

impl Axis {
    #[expect(clippy::cast_possible_truncation, reason = "a logarithm of what can be counted")]
    fn covering(values: impl Iterator<Item = f64>) -> Self {
        let mut least = f64::INFINITY;
        let mut most = f64::NEG_INFINITY;
        for value in values {
            least = least.min(value.log10());
            most = most.max(value.log10());
        }
        let from = least.floor() as i32;
        let to = most.ceil() as i32;
        Self { from, to: to.max(from + 1) }
    }

    /// Where a value is on the axis, from 0 to 1.
    fn position(self, value: f64) -> f64 {
        (value.log10() - f64::from(self.from)) / f64::from(self.to - self.from)
    }

    /// The SVG coordinate of a value, if this is the horizontal axis.
    fn svg_x(self, value: f64) -> f64 {
        LEFT + self.position(value) * (WIDTH - LEFT - RIGHT)
    }

    /// The SVG coordinate of a value, if this is the vertical axis.
    fn svg_y(self, value: f64) -> f64 {
        HEIGHT - BOTTOM - self.position(value) * (HEIGHT - TOP - BOTTOM)
    }

    fn ticks(self) -> impl Iterator<Item = f64> {
        (self.from..=self.to).map(|exponent| 10_f64.powi(exponent))
    }
}

impl Panel {
    fn values(&self) -> impl Iterator<Item = (f64, f64)> {
        let points = self.lines.iter().flat_map(|line| line.points.iter().copied());
        points.filter(|(x, y)| *x > 0.0 && *y > 0.0)
    }

    fn draw(&self, svg: &mut Vec<String>) {
        let x_axis = Axis::covering(self.values().map(|(x, _)| x));
        let y_axis = Axis::covering(self.values().map(|(_, y)| y));
        self.draw_grid_and_labels(svg, x_axis, y_axis);
        self.draw_lines_and_legend(svg, x_axis, y_axis);
    }

    fn draw_grid_and_labels(&self, svg: &mut Vec<String>, x_axis: Axis, y_axis: Axis) {
        let middle = LEFT.midpoint(WIDTH - RIGHT);
        svg.push(text(middle, 26.0, "middle", "font-size=\"16\"", &self.title));
        for tick in x_axis.ticks() {
            let at = x_axis.svg_x(tick);
            svg.push(grid_line((at, TOP), (at, HEIGHT - BOTTOM)));
            svg.push(text(at, HEIGHT - BOTTOM + 18.0, "middle", "", &tick_label(tick)));
        }
        for tick in y_axis.ticks() {
            let at = y_axis.svg_y(tick);
            svg.push(grid_line((LEFT, at), (WIDTH - RIGHT, at)));
            svg.push(text(LEFT - 8.0, at + 4.0, "end", "", &tick_label(tick)));
        }
        svg.push(text(middle, HEIGHT - BOTTOM + 40.0, "middle", "", &self.x_label));
        let turned = format!("transform=\"rotate(-90 18 {})\"", TOP.midpoint(HEIGHT - BOTTOM));
        svg.push(text(18.0, TOP.midpoint(HEIGHT - BOTTOM), "middle", &turned, &self.y_label));
    }

    fn draw_lines_and_legend(&self, svg: &mut Vec<String>, x_axis: Axis, y_axis: Axis) {
        for (index, line) in self.lines.iter().enumerate() {
            let colour = COLOURS[index % COLOURS.len()];
            let points = line.points.iter().filter(|(x, y)| *x > 0.0 && *y > 0.0);
            let points: Vec<_> =
                points.map(|(x, y)| (x_axis.svg_x(*x), y_axis.svg_y(*y))).collect();
            let path: Vec<_> = points.iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
            svg.push(format!(
                "<polyline fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\" points=\"{}\"/>",
                path.join(" ")
            ));
            for (x, y) in points {
                svg.push(format!(
                    "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\" fill=\"{colour}\"/>"
                ));
            }
            let at = HEIGHT + LEGEND_LINE_HEIGHT * to_f64(index as u64);
            svg.push(format!(
                "<circle cx=\"{}\" cy=\"{}\" r=\"4\" fill=\"{colour}\"/>",
                LEFT + 4.0,
                at - 4.0
            ));
            svg.push(text(LEFT + 16.0, at, "start", "", &line.name));
        }
    }
}

fn grid_line(from: (f64, f64), to: (f64, f64)) -> String {
    format!(
        "<line x1=\"{:.1}\" y1=\"{:.1}\" x2=\"{:.1}\" y2=\"{:.1}\" stroke=\"#dddddd\"/>",
        from.0, from.1, to.0, to.1
    )
}

fn text(x: f64, y: f64, anchor: &str, attributes: &str, content: &str) -> String {
    let content = content.replace('&', "&amp;").replace('<', "&lt;");
    format!(
        "<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\" {attributes}>{content}</text>"
    )
}

fn tick_label(value: f64) -> String {
    if value >= 1.0 { thousands(value) } else { format!("{value}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_covers_its_values() {
        let check = |values: &[f64], from, to| {
            assert_eq!(Axis::covering(values.iter().copied()), Axis { from, to }, "{values:?}");
        };
        check(&[1.0], 0, 1);
        check(&[1.0, 10.0], 0, 1);
        check(&[0.02, 1_000_001.0], -2, 7);
        let axis = Axis { from: 0, to: 4 };
        assert!((axis.position(100.0) - 0.5).abs() < 1e-9);
        assert_eq!(axis.ticks().collect::<Vec<_>>(), [1.0, 10.0, 100.0, 1000.0, 10000.0]);
    }

    fn panel(title: &str, points: &[(f64, f64)]) -> Panel {
        let line = Line { name: "a < b".to_owned(), points: points.to_vec() };
        Panel {
            title: title.to_owned(),
            x_label: "x in s".to_owned(),
            y_label: "y".to_owned(),
            lines: vec![line],
        }
    }

    #[test]
    fn a_chart_has_points_legend_and_axes() {
        let svg = draw(&[panel("Title", &[(1.0, 2.0), (10.0, 4.0), (100.0, 0.0)])]);
        assert_eq!(svg.matches("<polyline").count(), 1);
        // Two points and one in the legend: a logarithmic axis cannot show 0.
        assert_eq!(svg.matches("<circle").count(), 3);
        for expected in ["Title", "x in s", "a &lt; b", ">10</text>", "width=\"640\""] {
            assert!(svg.contains(expected), "{expected} in {svg}");
        }
        let open = svg.matches("<text").count();
        let closed = svg.matches("</text>").count();
        assert_eq!(open, closed);
    }

    #[test]
    fn a_panel_without_points_is_left_out() {
        let svg = draw(&[panel("One", &[(1.0, 1.0)]), panel("Two", &[])]);
        assert!(svg.contains("One") && !svg.contains("Two"), "{svg}");
        assert!(draw(&[]).ends_with("</svg>\n"));
    }
}
