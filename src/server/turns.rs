//! A fair semaphore. It limits how much work runs at once, and gives its places to client addresses in turn. An address
//! that asks for a thousand places delays another one only by the time of one place. The number of places per address
//! isn't limited, since an API server may share its address with other clients, behind NAT.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

/// A number of places, and the queue for them.
#[derive(Debug)]
pub(super) struct Turns {
    queue: Mutex<Queue>,
}

#[derive(Debug)]
struct Queue {
    /// The number of free places. It is 0 while any request waits.
    free: usize,
    /// The waiting requests of each address, the next address first. Every address here has at least one.
    waiting: VecDeque<(IpAddr, VecDeque<oneshot::Sender<Turn>>)>,
}

/// A place. Dropping it passes it to the next address.
#[derive(Debug)]
pub(super) struct Turn(Option<Arc<Turns>>);

impl Turns {
    pub(super) fn new(places: usize) -> Arc<Self> {
        Arc::new(Self { queue: Mutex::new(Queue { free: places, waiting: VecDeque::new() }) })
    }

    /// Waits for a place. A caller that gives up earlier only loses its position in the queue.
    pub(super) async fn take(self: &Arc<Self>, address: IpAddr) -> Turn {
        let receiver = {
            let mut queue = self.queue();
            if let Some(left) = queue.free.checked_sub(1) {
                queue.free = left;
                return Turn(Some(Arc::clone(self)));
            }
            queue.wait(address)
        };
        match receiver.await {
            Ok(turn) => turn,
            // Never happens: the queue keeps the sender until it sends, and exists as long as `self`.
            Err(_) => std::future::pending().await,
        }
    }

    fn pass_on(self: &Arc<Self>) {
        loop {
            let Some(next) = self.queue().next_or_free() else { return };
            match next.send(Turn(Some(Arc::clone(self)))) {
                Ok(()) => return,
                // The receiver has given up. The returned place must not pass itself on when it is dropped here.
                Err(mut turn) => turn.0 = None,
            }
        }
    }

    // No code that can panic runs while the lock is held.
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    fn wait(&mut self, address: IpAddr) -> oneshot::Receiver<Turn> {
        let (sender, receiver) = oneshot::channel();
        match self.waiting.iter_mut().find(|(waiting, _)| *waiting == address) {
            Some((_, waiting)) => waiting.push_back(sender),
            None => self.waiting.push_back((address, VecDeque::from([sender]))),
        }
        receiver
    }

    /// Takes the next request from the queue, and moves its address to the end. If none waits, frees the place.
    fn next_or_free(&mut self) -> Option<oneshot::Sender<Turn>> {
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

impl Drop for Turn {
    fn drop(&mut self) {
        if let Some(turns) = self.0.take() {
            turns.pass_on();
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
        let turns = Turns::new(1);
        let first = turns.take(address(1)).await;
        let mut order = Vec::new();
        let mut waiting: Vec<_> = [1, 1, 1, 2, 1, 3, 2]
            .into_iter()
            .map(|number| (number, Box::pin(turns.take(address(number)))))
            .collect();

        for (_, turn) in &mut waiting {
            assert!(turn.now_or_never().is_none());
        }

        drop(first);
        while !waiting.is_empty() {
            let mut given = None;
            waiting.retain_mut(|(number, turn)| match turn.now_or_never() {
                Some(turn) => {
                    order.push(*number);
                    given = Some(turn);
                    false
                }
                None => true,
            });
            assert!(given.is_some(), "one place, one turn");
        }

        assert_eq!(order, [1, 2, 3, 1, 2, 1, 1]);
        assert!(turns.take(address(9)).now_or_never().is_some(), "the place is free again");
    }

    #[tokio::test]
    async fn take_that_is_dropped_frees_the_place() {
        let turns = Turns::new(1);
        let first = turns.take(address(1)).await;
        let mut early = Box::pin(turns.take(address(1)));
        let mut late = Box::pin(turns.take(address(2)));

        assert!(early.as_mut().now_or_never().is_none());
        assert!(late.as_mut().now_or_never().is_none());
        drop(early);
        drop(first);

        // It received the place, but was not polled again.
        drop(late);
        assert!(turns.take(address(3)).now_or_never().is_some());
    }
}
