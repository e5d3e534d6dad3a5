//! Draws records over time as a column chart.

use crate::admin::audit::query::{Span, Timeline, span_name};

use super::html::Html;

/// Maximum number of columns, so that each is wide enough to point at.
const COLUMNS_MAX: usize = 72;

/// Maximum number of labels on the time axis; each takes a sixth of the width. A phone shows every
/// second one.
const TIME_LABELS_MAX: usize = 6;

/// Length of a day in seconds.
const DAY_SECONDS: i64 = 24 * 3600;

/// Heights in pixels. Horizontal positions are percentages, so that the chart fits any page and its
/// text keeps its size.
const TOP_MARGIN: f64 = 12.0;
const PLOT_HEIGHT: f64 = 180.0;
const BOTTOM_MARGIN: f64 = 44.0;

/// Maximum width of a column, in percent.
const COLUMN_WIDTH_MAX: f64 = 9.0;

/// Writes the chart, or nothing if there are no two columns to compare.
pub(super) fn write_chart(html: &mut Html, times: &Timeline) {
    let (span_seconds, spans) = times.at_most(COLUMNS_MAX);
    if spans.len() < 2 {
        return;
    }

    let scale_max = round_up(spans.iter().map(|span| span.count).max().unwrap_or(1));
    html.markup("<figure><svg height=\"").number(TOP_MARGIN + PLOT_HEIGHT + BOTTOM_MARGIN);
    html.markup(
        "\" role=\"img\" aria-labelledby=\"chart-title\"><title id=\"chart-title\">Records in each ",
    );
    html.text(&span_name(span_seconds)).markup("</title>");
    write_scale(html, scale_max);

    for (index, span) in spans.iter().enumerate() {
        write_column(html, &spans, index, *span, scale_max);
    }

    write_time_axis(html, &spans, span_seconds);
    html.markup("</svg><figcaption>Records in each ")
        .text(&span_name(span_seconds))
        .markup(", times in UTC</figcaption></figure>\n");
}

/// Draws lines at zero, at half of `scale_max`, and at `scale_max`.
fn write_scale(html: &mut Html, scale_max: u64) {
    // Each line's height, in halves of the scale. Half of 1 is no count, so it gets no line.
    let halves: &[u64] = if scale_max == 1 { &[0, 2] } else { &[0, 1, 2] };
    for half in halves {
        let y = TOP_MARGIN + PLOT_HEIGHT - PLOT_HEIGHT * as_float(*half) / 2.0;
        html.markup("<line class=\"line\" x2=\"100%\" y1=\"")
            .number(y)
            .markup("\" y2=\"")
            .number(y);
        html.markup("\"/><text class=\"amount\" x=\"-8\" y=\"").number(y + 4.0);
        html.markup("\">").count(scale_max * half / 2).markup("</text>");
    }
}

fn write_column(html: &mut Html, spans: &[Span], index: usize, span: Span, scale_max: u64) {
    // The columns fill at most 80 percent of the width, and the rest is gaps.
    let width = (80.0 / as_float(spans.len() as u64)).min(COLUMN_WIDTH_MAX);
    let height = PLOT_HEIGHT * as_float(span.count) / as_float(scale_max);

    // Keep a single record among thousands visible.
    let height = if span.count > 0 { height.max(1.5) } else { 0.0 };
    html.markup("<rect class=\"column\" x=\"")
        .number(hundredths(column_middle(spans, index) - width / 2.0));
    html.markup("%\" y=\"").number(hundredths(TOP_MARGIN + PLOT_HEIGHT - height));
    html.markup("\" width=\"")
        .number(hundredths(width))
        .markup("%\" height=\"")
        .number(hundredths(height));
    html.markup("\"><title>").text(&span.start.to_string());
    html.markup(": ").count(span.count).markup("</title></rect>");
}

fn write_time_axis(html: &mut Html, spans: &[Span], span_seconds: i64) {
    let mut labels: Vec<(usize, String)> =
        spans.iter().enumerate().map(|(index, span)| (index, span.start.to_string())).collect();
    let is_midnight = |(_, time): &(usize, String)| time.ends_with("T00:00:00Z");
    // If the chart has several days, the labels name days, and stand only at midnight.
    let are_labels_days =
        span_seconds >= DAY_SECONDS || labels.iter().filter(|label| is_midnight(label)).count() > 1;
    if are_labels_days && span_seconds < DAY_SECONDS {
        labels.retain(is_midnight);
    }

    // From the right, so that the newest label is never left out.
    for (number, (index, text)) in
        labels.iter().rev().step_by(labels.len().div_ceil(TIME_LABELS_MAX)).enumerate()
    {
        let x = hundredths(column_middle(spans, *index));
        let (day, time) = text.split_once('T').unwrap_or((text, ""));
        // A phone hides the labels of the class `minor`.
        html.markup(if number % 2 == 0 {
            "<g class=\"time\">"
        } else {
            "<g class=\"time minor\">"
        });
        html.markup("<rect class=\"tick\" width=\"1\" height=\"5\" x=\"").number(x);
        html.markup("%\" y=\"").number(TOP_MARGIN + PLOT_HEIGHT).markup("\"/>");
        write_label(html, x, TOP_MARGIN + PLOT_HEIGHT + 20.0, day);

        if !are_labels_days {
            let hour_and_minute = time.get(..5).unwrap_or(time);
            write_label(html, x, TOP_MARGIN + PLOT_HEIGHT + 36.0, hour_and_minute);
        }
        html.markup("</g>");
    }
}

fn write_label(html: &mut Html, x: f64, y: f64, text: &str) {
    html.markup("<text x=\"")
        .number(x)
        .markup("%\" y=\"")
        .number(y)
        .markup("\">")
        .text(text)
        .markup("</text>");
}

/// Returns the middle of a column, in percent.
fn column_middle(spans: &[Span], index: usize) -> f64 {
    100.0 * (as_float(index as u64) + 0.5) / as_float(spans.len() as u64)
}

/// Rounds up to 1, 2, 4, 6, 8 or 10 times a power of ten, so that the half is a round number, too.
fn round_up(number: u64) -> u64 {
    let mut power = 1u64;
    loop {
        let round = [1, 2, 4, 6, 8, 10].map(|digit| power.saturating_mul(digit));
        if let Some(round) = round.into_iter().find(|round| *round >= number) {
            return round;
        }
        power = power.saturating_mul(10);
    }
}

/// Rounds to two decimal places.
fn hundredths(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

#[allow(clippy::cast_precision_loss, reason = "for pixels")]
fn as_float(number: u64) -> f64 {
    number as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chart_of(times: &[&str]) -> String {
        let timeline = times.iter().fold(Timeline::default(), |mut timeline, time| {
            timeline.add(time.parse().unwrap());
            timeline
        });
        let mut html = Html::default();
        write_chart(&mut html, &timeline);
        html.take()
    }

    #[test]
    fn chart_has_a_column_with_title_per_span() {
        let chart =
            chart_of(&["2026-11-29T16:10:00Z", "2026-11-29T16:20:00Z", "2026-11-29T18:00:00Z"]);
        assert_eq!(chart.matches("class=\"column\"").count(), 3);
        assert!(chart.contains("<title>2026-11-29T16:00:00Z: 2</title>"), "{chart}");
        assert!(chart.contains("height=\"180\""), "{chart}");
        assert!(chart.contains("height=\"90\""), "{chart}");
        assert!(chart.contains(">2026-11-29</text>"), "{chart}");
        assert!(chart.contains(">16:00</text>"), "{chart}");
        assert!(chart.contains("Records in each hour, times in UTC"), "{chart}");
    }

    #[test]
    fn single_column_gives_no_chart() {
        assert_eq!(chart_of(&[]), "");
        assert_eq!(chart_of(&["2026-11-29T16:10:00Z", "2026-11-29T16:20:00Z"]), "");
    }

    #[test]
    fn several_days_are_labelled_at_midnight() {
        let chart = chart_of(&["2026-11-27T16:10:00Z", "2026-11-29T18:00:00Z"]);
        for label in [">2026-11-28</text>", ">2026-11-29</text>"] {
            assert!(chart.contains(label), "{chart}");
        }
        assert!(!chart.contains(">2026-11-27</text>"), "{chart}");
        assert!(!chart.contains(">16:00</text>"), "{chart}");
    }

    #[test]
    fn round_up_returns_a_round_number() {
        for (most, scale_max) in
            [(1, 1), (2, 2), (3, 4), (7, 8), (9, 10), (11, 20), (4100, 6000), (u64::MAX, u64::MAX)]
        {
            assert_eq!(round_up(most), scale_max, "{most}");
        }
    }

    #[test]
    fn span_name_says_its_length() {
        for (hours, name) in [(1, "hour"), (6, "6 hours"), (24, "day"), (168, "7 days")] {
            assert_eq!(span_name(hours * 3600), name);
        }
    }
}
