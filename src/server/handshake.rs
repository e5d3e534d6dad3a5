//! Accepts TLS connections, and limits concurrent handshakes. One costs as much as a review, and any client can start
//! thousands per second.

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
use super::stream::Stream;
use super::turns::Turns;

/// Accepts TLS connections.
#[derive(Clone)]
pub(super) struct Acceptor {
    pub(super) tls: RustlsConfig,
    pub(super) turns: Arc<Turns>,
    /// How long a handshake may take.
    pub(super) time: Duration,
}

type Accepted<S> = io::Result<(TlsStream<Stream>, S)>;

impl<S: Send + 'static> Accept<Stream, S> for Acceptor {
    type Stream = TlsStream<Stream>;
    type Service = S;
    type Future = Pin<Box<dyn Future<Output = Accepted<S>> + Send>>;

    fn accept(&self, stream: Stream, service: S) -> Self::Future {
        let turns = Arc::clone(&self.turns);
        let address = stream.address;
        let handshake = TlsAcceptor::from(self.tls.get_inner()).accept(stream).into_fallible();
        let handshake = timeout(self.time, handshake);

        Box::pin(async move {
            match in_turns(&turns, address, handshake).await {
                Ok(Ok(stream)) => Ok((stream, service)),
                Ok(Err((error, stream))) => {
                    let_alert_arrive(stream).await;
                    Err(error)
                }
                Err(late) => Err(late.into()),
            }
        })
    }
}

/// Reads and drops what the client of a failed handshake still sends, until it disconnects. With TLS 1.3, it sends its
/// first request before it knows whether the server accepts its certificate. Closing a connection with unread bytes
/// would reset it, and the client would report a broken pipe instead of the alert that says what is wrong.
async fn let_alert_arrive(mut stream: Stream) {
    let rest = async {
        stream.shutdown().await?;
        copy(&mut stream, &mut sink()).await
    };
    // A client that is slower, or has disconnected, may lose the alert.
    let _ = timeout(ALERT_TIME, rest).await;
}

/// Runs `work`. It occupies a place while it is polled, but not while it waits for its client.
async fn in_turns<F: Future>(turns: &Arc<Turns>, address: IpAddr, work: F) -> F::Output {
    let mut work = pin!(work);
    loop {
        let turn = turns.take(address).await;
        let polled = poll_fn(|context| Poll::Ready(work.as_mut().poll(context))).await;
        drop(turn);
        match polled {
            Poll::Ready(done) => return done,
            Poll::Pending => woken().await,
        }
    }
}

/// Waits until this task is woken by a waker that it has registered before.
async fn woken() {
    let mut asleep = false;
    poll_fn(|_| if std::mem::replace(&mut asleep, true) { Poll::Ready(()) } else { Poll::Pending }).await;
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
        let turns = Turns::new(1);
        let mut silent = pin!(in_turns(&turns, ADDRESS, std::future::pending::<()>()));
        assert!(silent.as_mut().now_or_never().is_none());

        let works = in_turns(&turns, ADDRESS, async {
            sleep(Duration::from_secs(1)).await;
            7
        });
        assert_eq!(timeout(Duration::from_secs(2), works).await, Ok(7));
    }

    #[tokio::test(start_paused = true)]
    async fn in_turns_without_free_place_waits() {
        let turns = Turns::new(1);
        let taken = turns.take(ADDRESS).await;
        let mut works = pin!(in_turns(&turns, ADDRESS, async { 7 }));
        assert!(timeout(Duration::from_secs(1), works.as_mut()).await.is_err());
        drop(taken);
        assert_eq!(works.await, 7);
    }
}
