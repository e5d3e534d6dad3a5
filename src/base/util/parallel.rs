//! Spreads work over the cores.

use std::thread;

/// Applies a function to each item, on all cores. The results keep the order of the items.
pub(crate) fn map_in_parallel<T: Sync, R: Send>(
    items: &[T],
    function: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let chunk_size = items.len().div_ceil(cores).max(1);
    let map_chunk = |chunk: &[T]| -> Vec<R> { chunk.iter().map(&function).collect() };

    thread::scope(|scope| {
        let mut workers = Vec::new();
        for chunk in items.chunks(chunk_size) {
            let thread = thread::Builder::new().name("worker".to_owned());
            workers.push((chunk, thread.spawn_scoped(scope, || map_chunk(chunk))));
        }

        // If a worker didn't start or has panicked, its items are mapped here, where a panic is
        // visible.
        let mut results = Vec::with_capacity(items.len());
        for (chunk, worker) in workers {
            let mapped = worker.ok().and_then(|worker| worker.join().ok());
            results.extend(mapped.unwrap_or_else(|| map_chunk(chunk)));
        }
        results
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_the_order_of_the_items() {
        for count in [0, 1, 2, 3, 1001] {
            let items: Vec<u32> = (0..count).collect();
            assert_eq!(map_in_parallel(&items, |item| *item), items);
        }
    }
}
