//! Accepts TLS connections, and limits concurrent handshakes. A handshake costs as much as a
//! review, and any client can start thousands per second.

use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use axum_server::accept::Accept;
use axum_server::tls_rustls::RustlsConfig;
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::limits::ALERT_TIME;
use super::semaphore::FairSemaphore;
use super::stream::ClosableStream;

/// Accepts TLS connections.
#[derive(Clone)]
pub(super) struct Acceptor {
    pub(super) tls: RustlsConfig,
    pub(super) semaphore: Arc<FairSemaphore>,
    /// How long a handshake may take.
    pub(super) time: Duration,
}

type Accepted<S> = io::Result<(TlsStream<ClosableStream>, S)>;

impl<S: Send + 'static> Accept<ClosableStream, S> for Acceptor {
    type Stream = TlsStream<ClosableStream>;
    type Service = S;
    type Future = Pin<Box<dyn Future<Output = Accepted<S>> + Send>>;

    fn accept(&self, stream: ClosableStream, service: S) -> Self::Future {
        let semaphore = Arc::clone(&self.semaphore);
        let address = stream.address;
        let handshake = TlsAcceptor::from(self.tls.get_inner()).accept(stream).into_fallible();
        let handshake = timeout(self.time, handshake);

        Box::pin(async move {
            match poll_with_permit(&semaphore, address, handshake).await {
                Ok(Ok(stream)) => Ok((stream, service)),
                Ok(Err((error, stream))) => {
                    let_alert_arrive(stream).await;
                    Err(error)
                }
                Err(timed_out) => Err(timed_out.into()),
            }
        })
    }
}

/// Reads and drops what the client of a failed handshake still sends, until the client disconnects.
/// With TLS 1.3, a client sends the first request before learning whether the server accepts the
/// client certificate. Closing a connection with unread bytes would cause a TCP reset, and the
/// client would report a broken pipe instead of the alert that says what is wrong.
async fn let_alert_arrive(mut stream: ClosableStream) {
    let rest = async {
        stream.shutdown().await?;
        copy(&mut stream, &mut sink()).await
    };
    // A client that is slower, or has disconnected, may lose the alert.
    let _ = timeout(ALERT_TIME, rest).await;
}

/// Runs `work`, and holds a permit during each poll, but not while `work` waits for the client.
async fn poll_with_permit<F: Future>(
    semaphore: &Arc<FairSemaphore>,
    address: IpAddr,
    work: F,
) -> F::Output {
    let mut work = pin!(work);
    loop {
        let permit = semaphore.acquire(address).await;
        // Polls `work` once. If it is pending, it has registered this task's waker.
        let polled = poll_fn(|context| Poll::Ready(work.as_mut().poll(context))).await;
        drop(permit);
        match polled {
            Poll::Ready(done) => return done,
            Poll::Pending => woken().await,
        }
    }
}

/// Waits until this task is polled again. Registers no waker itself, so the caller must have done
/// that.
async fn woken() {
    let mut is_first_poll = true;
    poll_fn(|_| {
        if is_first_poll {
            is_first_poll = false;
            return Poll::Pending;
        }
        Poll::Ready(())
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures_util::FutureExt;
    use tokio::time::sleep;

    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[tokio::test(start_paused = true)]
    async fn in_turns_frees_the_place_while_work_is_pending() {
        let semaphore = FairSemaphore::new(1);
        let mut silent = pin!(poll_with_permit(&semaphore, ADDRESS, std::future::pending::<()>()));
        assert!(silent.as_mut().now_or_never().is_none());

        let works = poll_with_permit(&semaphore, ADDRESS, async {
            sleep(Duration::from_secs(1)).await;
            7
        });
        assert_eq!(timeout(Duration::from_secs(2), works).await, Ok(7));
    }

    #[tokio::test(start_paused = true)]
    async fn in_turns_without_free_place_waits() {
        let semaphore = FairSemaphore::new(1);
        let taken = semaphore.acquire(ADDRESS).await;
        let mut works = pin!(poll_with_permit(&semaphore, ADDRESS, async { 7 }));
        assert!(timeout(Duration::from_secs(1), works.as_mut()).await.is_err());
        drop(taken);
        assert_eq!(works.await, 7);
    }
}
