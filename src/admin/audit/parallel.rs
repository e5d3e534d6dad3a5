//! Does the costly work on each record on all cores, in bounded memory.

use super::query::{LogError, Recorded};
use crate::base::util::parallel::map_in_parallel;

/// Size of a batch's lines: about 500 records, which take far longer than starting the threads.
const BATCH_BYTES: usize = 1024 * 1024;

/// Passes the records of `next` to `prepare`, several at a time. Then passes each with its result
/// to `print`, in the order of `next`.
pub(crate) fn print_in_parallel<T: Send, E: From<LogError>>(
    mut next: impl FnMut() -> Result<Option<Recorded>, LogError>,
    prepare: impl Fn(&Recorded) -> T + Sync,
    mut print: impl FnMut(&Recorded, T) -> Result<(), E>,
) -> Result<(), E> {
    loop {
        let mut batch = Vec::new();
        let is_full = fill_batch(&mut batch, &mut next);
        for (recorded, prepared) in batch.iter().zip(map_in_parallel(&batch, &prepare)) {
            print(recorded, prepared)?;
        }

        // An error comes after the records that were read before it.
        if !is_full? {
            return Ok(());
        }
    }
}

/// Returns `false` if the records end before the batch is full.
fn fill_batch(
    batch: &mut Vec<Recorded>,
    mut next: impl FnMut() -> Result<Option<Recorded>, LogError>,
) -> Result<bool, LogError> {
    let mut bytes = 0;
    while bytes < BATCH_BYTES {
        let Some(recorded) = next()? else { return Ok(false) };
        bytes += recorded.line().len();
        batch.push(recorded);
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;

    #[test]
    fn records_before_an_error_are_printed_in_order() {
        let mut records = (0..10).map(|number| {
            recorded(|record| {
                record.uid = number.to_string();
                record.message = Some("x".repeat(BATCH_BYTES / 4));
            })
        });

        let mut printed = String::new();
        let result: Result<(), LogError> = print_in_parallel(
            || records.next().map(Some).ok_or(LogError::Damaged(1)),
            |recorded| recorded.entry.uid.clone(),
            |recorded, uid| {
                assert_eq!(recorded.entry.uid, uid);
                printed += &uid;
                Ok(())
            },
        );

        assert_eq!(printed, "0123456789");
        assert!(matches!(result, Err(LogError::Damaged(1))));
    }
}
