//! Shows progress in one line of the terminal, with the rate and the remaining time.

use std::sync::{Mutex, PoisonError};

use indicatif::{ProgressBar, ProgressStyle};

use crate::backup::replay::Progress;

/// The bar of the present stage, and its offset: the value of `done` that the bar shows as 0.
static CURRENT_BAR: Mutex<Option<(ProgressBar, u64)>> = Mutex::new(None);

const BYTES_TEMPLATE: &str =
    "{prefix} {wide_bar} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";
const ITEMS_TEMPLATE: &str =
    "{prefix} {wide_bar} {human_pos} of {human_len}, {per_sec:0}, {eta} left";

/// Shows the progress of a recovery.
pub(super) fn show_progress(progress: Progress) {
    match progress {
        Progress::Snapshot(read, size) => show("reading the snapshot", BYTES_TEMPLATE, read, size),
        Progress::Log(index, last) => show_items("replaying entries", index.0, last.0),
    }
}

/// Shows how many bytes of a stage are done.
pub(super) fn show_bytes(stage: &'static str, done: u64, all: u64) {
    show(stage, BYTES_TEMPLATE, done, all);
}

/// Shows how many items of a stage are done, not counting the items that were done at the first
/// call.
pub(super) fn show_items(stage: &'static str, done: u64, all: u64) {
    show(stage, ITEMS_TEMPLATE, done, all);
}

fn show(stage: &'static str, template: &str, done: u64, all: u64) {
    let mut shown = CURRENT_BAR.lock().unwrap_or_else(PoisonError::into_inner);
    let ended = shown.take_if(|(bar, offset)| {
        // If `done` has gone back, the same stage has begun again.
        bar.prefix() != stage || done < *offset + bar.position()
    });
    if let Some((bar, _)) = ended {
        bar.finish_and_clear();
    }

    let (bar, offset) = shown.get_or_insert_with(|| {
        let style =
            ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar = ProgressBar::no_length().with_style(style).with_prefix(stage);
        // Items may not start at 0: a replay begins at the index of its snapshot.
        let counts_bytes = template == BYTES_TEMPLATE;
        let offset = if counts_bytes { 0 } else { done };
        (bar, offset)
    });

    bar.update(|state| {
        state.set_len(all.saturating_sub(*offset));
        state.set_pos(done - *offset);
    });
}

/// Removes the line with the progress.
pub(super) fn end_progress() {
    if let Some((bar, _)) = CURRENT_BAR.lock().unwrap_or_else(PoisonError::into_inner).take() {
        bar.finish_and_clear();
    }
}
