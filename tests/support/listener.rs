//! A TCP server for stand-ins of services.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

/// Serves each connection in a thread, until it is dropped.
pub struct Listener {
    pub address: SocketAddr,
    is_closed: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Listener {
    pub fn start(
        address: SocketAddr,
        serve: impl Fn(TcpStream) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        let (listener, serve) = (TcpListener::bind(address).unwrap(), Arc::new(serve));
        let (address, is_closed) =
            (listener.local_addr().unwrap(), Arc::new(AtomicBool::new(false)));
        let closed = is_closed.clone();
        let thread = std::thread::spawn(move || {
            for client in
                listener.incoming().flatten().take_while(|_| !closed.load(Ordering::Relaxed))
            {
                let serve = serve.clone();
                // A client that has gone needs no answer.
                std::thread::spawn(move || serve(client).ok());
            }
        });
        Self { address, is_closed, thread: Some(thread) }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::Relaxed);
        drop(TcpStream::connect(self.address));
        self.thread.take().unwrap().join().unwrap();
    }
}
