//! Plots the lag under both rules.

use std::ops::Range;

use anyhow::Result;
use plotters::prelude::*;

const FONT: (&str, u32) = ("sans-serif", 18);
const USUAL: RGBColor = RGBColor(213, 94, 0);
const THROTTLE: RGBColor = RGBColor(0, 114, 178);

/// Writes an SVG file. Points are (time, lag). All values are in seconds.
pub(crate) fn draw(
    path: &str,
    [usual, throttle]: [&[(f64, f64)]; 2],
    limit: f64,
    halved: Range<f64>,
) -> Result<()> {
    let points = || usual.iter().chain(throttle);
    let end = points().map(|point| point.0).fold(0.0, f64::max);
    let top = points().map(|point| point.1).fold(limit, f64::max) * 1.15;

    let area = SVGBackend::new(path, (800, 400)).into_drawing_area();
    area.fill(&WHITE)?;
    let mut chart = ChartBuilder::on(&area)
        .margin(15)
        .x_label_area_size(45)
        .y_label_area_size(55)
        .build_cartesian_2d(0.0..end, 0.0..top)?;
    chart
        .configure_mesh()
        .disable_mesh()
        .label_style(FONT)
        .x_label_formatter(&f64::to_string)
        .y_label_formatter(&f64::to_string)
        .x_desc("time (s)")
        .y_desc("true lag (s)")
        .draw()?;

    let corners = [(halved.start, 0.0), (halved.end, top)];
    chart.draw_series([Rectangle::new(corners, BLACK.mix(0.07).filled())])?;
    let corner = (halved.start + 0.3, top * 0.97);
    chart.draw_series([Text::new("half the bandwidth", corner, FONT)])?;

    let limit = [(0.0, limit), (end, limit)];
    for (label, points, style) in [
        ("write while lag < limit", usual, USUAL.stroke_width(2)),
        ("throttle.ready()", throttle, THROTTLE.stroke_width(2)),
        ("limit", &limit, BLACK.stroke_width(1)),
    ] {
        chart
            .draw_series(LineSeries::new(points.iter().copied(), style))?
            .label(label)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], style));
    }
    chart
        .configure_series_labels()
        .position(SeriesLabelPosition::UpperLeft)
        .label_font(FONT)
        .draw()?;
    Ok(area.present()?)
}
