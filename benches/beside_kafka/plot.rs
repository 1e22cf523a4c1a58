//! Draws the results as an SVG bar chart: how many times better Streamkeeper is than the baseline, on a log scale.

use crate::report::{Row, format_number};
use crate::rounds::Subject;

const WIDTH: f64 = 860.0;
const TOP: f64 = 72.0;
const LINE_HEIGHT: f64 = 18.0;
/// The position of a factor of 1.
const AXIS: f64 = 520.0;
const PIXELS_PER_DOUBLING: f64 = 64.0;
/// Longer bars are cut at the first and the last tick.
const TICKS: [f64; 8] = [0.125, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0];

fn position(factor: f64) -> f64 {
    AXIS + factor.clamp(TICKS[0], TICKS[TICKS.len() - 1]).log2() * PIXELS_PER_DOUBLING
}

fn text(x: f64, y: f64, attributes: &str, content: &str) -> String {
    let content = content.replace('`', "").replace('&', "&amp;").replace('<', "&lt;");
    format!(r#"<text x="{x:.0}" y="{y:.0}" {attributes}>{content}</text>"#)
}

fn rectangle(x: f64, y: f64, width: f64, height: f64, color: &str) -> String {
    format!(r#"<rect x="{x:.0}" y="{y:.0}" width="{width:.0}" height="{height:.0}" fill="{color}"/>"#)
}

/// Draws a row's label, bar, factor and aim on the text line at `y`.
fn bar(row: &Row, baseline: f64, y: f64) -> Vec<String> {
    let factor_of = |value: f64| if row.metric.is_higher_better { value / baseline } else { baseline / value };
    let factor = factor_of(row.values[&Subject::Streamkeeper]);
    let color = match row.bound() {
        None => "#9aa5b1",
        Some(_) if row.misses_aim() => "#e08a1e",
        Some(_) => "#2b7bba",
    };

    let end = position(factor);
    let mut elements = vec![
        text(28.0, y, "", row.metric.name),
        rectangle(end.min(AXIS), y - 10.0, (end - AXIS).abs().max(1.0), 12.0, color),
        text(WIDTH - 12.0, y, r#"text-anchor="end""#, &format!("{}×", format_number(factor))),
    ];
    if let Some(bound) = row.bound() {
        let aim = position(factor_of(bound));
        elements.push(rectangle(aim - 1.0, y - 12.0, 2.0, 16.0, "black"));
    }
    elements
}

/// Draws the rows that have a figure for both Streamkeeper and `baseline`.
pub fn draw(rows: &[Row], baseline: Subject, baseline_title: &str) -> String {
    let title = format!("How many times better Streamkeeper is (1× = {baseline_title})");
    let legend = "Blue: aim met. Orange: aim missed. Gray: no aim. Black mark: the aim.";
    let mut elements =
        vec![text(12.0, 24.0, r#"font-size="16" font-weight="bold""#, &title), text(12.0, 44.0, "", legend)];
    elements.extend(TICKS.map(|tick| text(position(tick), TOP - 4.0, r#"text-anchor="middle""#, &format!("{tick}×"))));

    let mut y = TOP;
    let mut workload = "";
    for row in rows.iter().filter(|row| row.ratio_to(baseline).is_some()) {
        if row.workload != workload {
            y += LINE_HEIGHT + 4.0;
            workload = &row.workload;
            elements.push(text(12.0, y, r#"font-weight="bold""#, workload));
        }
        y += LINE_HEIGHT;
        elements.extend(TICKS.map(|tick| rectangle(position(tick), y - 13.0, 1.0, LINE_HEIGHT, "#d5d9de")));
        elements.extend(bar(row, row.values[&baseline], y));
    }

    let height = y + LINE_HEIGHT;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" font-family=\"sans-serif\" \
         font-size=\"12\">\n{}\n{}\n</svg>\n",
        rectangle(0.0, 0.0, WIDTH, height, "white"),
        elements.join("\n"),
    )
}
