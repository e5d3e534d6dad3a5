//! A fair semaphore that limits how much work runs at once, and gives its permits to client
//! addresses in turn. An address that asks for a thousand permits delays another one only by the
//! time of one permit. The number of permits per address isn't limited, since an API server may
//! share an address with other clients, behind NAT.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

/// A number of permits, and the requests that wait for one.
#[derive(Debug)]
pub(super) struct FairSemaphore {
    queue: Mutex<WaitQueue>,
}

#[derive(Debug)]
struct WaitQueue {
    /// The number of free permits: 0 while any request waits.
    free: usize,
    /// The waiting requests of each address, the next address first. Every address here has at
    /// least one.
    waiting: VecDeque<(IpAddr, VecDeque<oneshot::Sender<Permit>>)>,
}

/// The right to run. A dropped permit goes to the next address. The field is `None` only in a
/// permit that must not do that.
#[derive(Debug)]
pub(super) struct Permit(Option<Arc<FairSemaphore>>);

impl FairSemaphore {
    pub(super) fn new(permits: usize) -> Arc<Self> {
        Arc::new(Self { queue: Mutex::new(WaitQueue { free: permits, waiting: VecDeque::new() }) })
    }

    /// Waits for a permit. A caller that gives up earlier only loses its position in the queue.
    pub(super) async fn acquire(self: &Arc<Self>, address: IpAddr) -> Permit {
        let receiver = {
            let mut queue = self.queue();
            if let Some(left) = queue.free.checked_sub(1) {
                queue.free = left;
                return Permit(Some(Arc::clone(self)));
            }
            queue.wait(address)
        };

        match receiver.await {
            Ok(permit) => permit,
            // Never happens: the queue drops no sender unused, and exists as long as `self`.
            Err(_) => std::future::pending().await,
        }
    }

    /// Gives a released permit to the next request that still waits, or else frees it.
    fn pass_on(self: &Arc<Self>) {
        loop {
            let Some(next) = self.queue().next_or_free() else { return };
            match next.send(Permit(Some(Arc::clone(self)))) {
                Ok(()) => return,
                // The receiver has given up. The returned permit must not pass itself on when it is
                // dropped here.
                Err(mut permit) => permit.0 = None,
            }
        }
    }

    // No code that can panic runs while the lock is held.
    fn queue(&self) -> MutexGuard<'_, WaitQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WaitQueue {
    fn wait(&mut self, address: IpAddr) -> oneshot::Receiver<Permit> {
        let (sender, receiver) = oneshot::channel();
        match self.waiting.iter_mut().find(|(waiting, _)| *waiting == address) {
            Some((_, waiting)) => waiting.push_back(sender),
            None => self.waiting.push_back((address, VecDeque::from([sender]))),
        }
        receiver
    }

    /// Takes the next request from the queue, and moves its address to the end. If none waits,
    /// frees the permit.
    fn next_or_free(&mut self) -> Option<oneshot::Sender<Permit>> {
        let Some((address, mut waiting)) = self.waiting.pop_front() else {
            self.free += 1;
            return None;
        };

        let next = waiting.pop_front();
        if !waiting.is_empty() {
            self.waiting.push_back((address, waiting));
        }
        next
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(semaphore) = self.0.take() {
            semaphore.pass_on();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures_util::FutureExt;

    use super::*;

    fn address(number: u8) -> IpAddr {
        Ipv4Addr::new(10, 0, 0, number).into()
    }

    #[tokio::test]
    async fn addresses_take_turns() {
        let semaphore = FairSemaphore::new(1);
        let first = semaphore.acquire(address(1)).await;
        let mut order = Vec::new();
        let mut waiting: Vec<_> = [1, 1, 1, 2, 1, 3, 2]
            .into_iter()
            .map(|number| (number, Box::pin(semaphore.acquire(address(number)))))
            .collect();

        for (_, permit) in &mut waiting {
            assert!(permit.now_or_never().is_none());
        }

        drop(first);
        while !waiting.is_empty() {
            let mut given = None;
            waiting.retain_mut(|(number, permit)| match permit.now_or_never() {
                Some(permit) => {
                    order.push(*number);
                    given = Some(permit);
                    false
                }
                None => true,
            });
            assert!(given.is_some(), "one place, one turn");
        }

        assert_eq!(order, [1, 2, 3, 1, 2, 1, 1]);
        assert!(semaphore.acquire(address(9)).now_or_never().is_some(), "the place is free again");
    }

    #[tokio::test]
    async fn take_that_is_dropped_frees_the_place() {
        let semaphore = FairSemaphore::new(1);
        let first = semaphore.acquire(address(1)).await;
        let mut early = Box::pin(semaphore.acquire(address(1)));
        let mut late = Box::pin(semaphore.acquire(address(2)));

        assert!(early.as_mut().now_or_never().is_none());
        assert!(late.as_mut().now_or_never().is_none());
        drop(early);
        drop(first);

        // It received the permit, but was not polled again.
        drop(late);
        assert!(semaphore.acquire(address(3)).now_or_never().is_some());
    }
}
