//! Sends a request: only if the cluster's version allows the method, with a timeout, and with the
//! endpoint's credentials.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use hyper::http::uri::PathAndQuery;
use jiff::Timestamp;
use prost::Message;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::{Code, Request, Response, Status};

use super::codec::BytesCodec;
use super::endpoint::{CHANGE_TIMEOUT, Client, request_with_timeout};
use super::method::{Method, RequiredVersion};
use super::{Endpoint, EtcdError, Kind};
use crate::base::pb::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};

impl Endpoint {
    /// Sends one message, and returns the answer. The type `()` ignores the answer's content.
    pub(super) async fn unary<M: Message, A: Message + Default>(
        &self,
        method: Method,
        time: Duration,
        message: M,
    ) -> Result<A, EtcdError> {
        let answer = self.unary_encoded(method, time, message.encode_to_vec().into()).await?;
        self.decode(answer)
    }

    async fn unary_encoded(
        &self,
        method: Method,
        time: Duration,
        message: Bytes,
    ) -> Result<Bytes, EtcdError> {
        // `patience` is the endpoint's minimum timeout.
        let time = self.patience.max(time);
        self.call(method, time, || request_with_timeout(message.clone(), time), send_unary).await
    }

    fn decode<A: Message + Default>(&self, answer: Bytes) -> Result<A, EtcdError> {
        A::decode(answer).map_err(|error| EtcdError::of_answer(self.url(), &error.to_string()))
    }

    /// Sends a request with the token of the last login, or else with a token that this client
    /// signs, or else without a token. If etcd rejects that and the client has a password, logs in
    /// and repeats the request once.
    pub(super) async fn call<M, T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        method: Method,
        time: Duration,
        request: impl Fn() -> Request<M>,
        send: impl Fn(Client, PathAndQuery, Request<M>) -> F,
    ) -> Result<T, EtcdError> {
        let attempt =
            |token| Box::pin(self.send_once(method, time, with_token(request(), token), &send));

        let login_token = self.login.as_ref().and_then(|login| login.token.load_full());
        let is_logged_in = login_token.is_some();
        let sign_token = || self.token_key.as_ref().map(|key| key.sign(Timestamp::now()));
        let token = login_token.map(|token| token.to_string()).or_else(sign_token);
        let has_token = token.is_some();

        let login = match (attempt(token).await, &self.login) {
            // Another login as the same user would be denied too.
            (Err(error), Some(_)) if is_logged_in && error.is(Kind::PermissionDenied) => {
                return Err(error);
            }
            (Err(error), Some(login)) if needs_login(&error, has_token) => login,
            (answer, _) => return answer,
        };

        login.token.store(None);
        let password = (login.user.password)()
            .await
            .map_err(|why| EtcdError::of_login(self.url(), &why.to_string()))?;
        let token = self.log_in(&login.user.name, &password).await?;
        login.token.store(Some(Arc::new(token.clone())));
        attempt(Some(token)).await
    }

    /// Checks the client's password, if there is one, by logging in. Another request may succeed
    /// with a wrong password, since it needs no login if the client certificate names a user.
    pub(crate) async fn check_password(&self) -> Result<(), EtcdError> {
        let Some(login) = &self.login else { return Ok(()) };
        let password = (login.user.password)()
            .await
            .map_err(|why| EtcdError::of_login(self.url(), &why.to_string()))?;
        self.log_in(&login.user.name, &password).await.map(drop)
    }

    /// Returns a token for a user.
    pub(super) async fn log_in(&self, name: &str, password: &str) -> Result<String, EtcdError> {
        let message = AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        let request = Request::new(message.encode_to_vec().into());
        let answer =
            Box::pin(self.send_once(Method::Authenticate, CHANGE_TIMEOUT, request, send_unary))
                .await?;
        Ok(self.decode::<AuthenticateResponse>(answer)?.token)
    }

    /// Fails unless the cluster is known to have the version that a method needs.
    pub(super) async fn check_version(&self, method: Method) -> Result<(), EtcdError> {
        let RequiredVersion::AtLeast(needed) = method.needs() else { return Ok(()) };
        match Box::pin(self.cluster_version()).await {
            Some(found) if found >= needed => Ok(()),
            found => Err(EtcdError::withheld(self.url(), method, needed, found)),
        }
    }

    /// Sends a request, and waits at most `time` for the answer. The timeout in the request isn't
    /// enough: that timeout doesn't count during the handshake, and etcd accepts connections long
    /// before answering.
    async fn send_once<M, T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        method: Method,
        time: Duration,
        request: Request<M>,
        send: impl Fn(Client, PathAndQuery, Request<M>) -> F,
    ) -> Result<T, EtcdError> {
        self.check_version(method).await?;
        let call = async {
            let mut client = Grpc::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
            client.ready().await.map_err(|error| Status::unknown(format!("not ready: {error}")))?;
            send(client, method.path(), request).await
        };

        let result = timeout(time, call).await;
        let has_succeeded = matches!(result, Ok(Ok(_)));
        let was_established = self.is_established.swap(has_succeeded, Ordering::Relaxed);
        let (error, is_timeout) = match result {
            Ok(Ok(answer)) => return Ok(answer.into_inner()),
            Ok(Err(status)) => {
                let is_timeout = matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded);
                // A closed connection suggests a rejected certificate, unless the previous request
                // has succeeded.
                let classify =
                    if was_established { EtcdError::of_established } else { EtcdError::of_status };
                (classify(self.url(), &status), is_timeout)
            }
            Err(_) => (EtcdError::late(self.url(), time), true),
        };

        // Forget the token after a timeout, which it may have caused. etcd's simple tokens contain
        // a Raft index, and etcd doesn't answer until it has applied that index. A cluster that was
        // restored to an earlier state may be far behind it.
        if let Some(login) = &self.login
            && is_timeout
        {
            login.token.store(None);
        }
        Err(error)
    }
}

/// Whether a login may cure an error. That is so for every authentication error but one: in answer
/// to a token, "user not found" means a user that the request names, as in `UserGet`. Without a
/// token it means the client certificate's user, and a login helps.
fn needs_login(error: &EtcdError, has_token: bool) -> bool {
    error.is(Kind::Authentication) && !(has_token && error.is(Kind::UnknownUser))
}

async fn send_unary(
    mut client: Client,
    path: PathAndQuery,
    request: Request<Bytes>,
) -> Result<Response<Bytes>, Status> {
    client.unary(request, path, BytesCodec).await
}

fn with_token<M>(mut request: Request<M>, token: Option<String>) -> Request<M> {
    if let Some(token) = token.and_then(|token| token.parse().ok()) {
        request.metadata_mut().insert("token", token);
    }
    request
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn request_is_withheld_below_its_cluster_version() {
        for (versions, is_withheld) in [
            (r#"{"etcdserver":"3.5.35","etcdcluster":"3.4.0"}"#, true),
            (r#"{"etcdserver":"3.5.35","etcdcluster":"3.0.0"}"#, true),
            (r#"{"etcdserver":"3.6.16","etcdcluster":"not_decided"}"#, true),
            ("404 page not found", true),
            (r#"{"etcdserver":"3.5.35","etcdcluster":"3.5.0"}"#, false),
            (r#"{"etcdserver":"3.7.3","etcdcluster":"3.7.0","storage":"3.7.0"}"#, false),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            let router = Router::new().route("/version", get(move || async move { versions }));
            tokio::spawn(async move { axum::serve(listener, router).await });

            let endpoint =
                Endpoint::new(&url, None, None).unwrap().with_patience(Duration::from_mins(1));
            // The server knows no gRPC, so a request that is sent fails in another way.
            let fail = async |method| {
                endpoint.unary::<(), ()>(method, CHANGE_TIMEOUT, ()).await.unwrap_err()
            };
            for method in
                [Method::AuthStatus, Method::Downgrade, Method::UserAdd, Method::UserChangePassword]
            {
                assert_eq!(
                    fail(method).await.is(Kind::Withheld),
                    is_withheld,
                    "{method:?} with {versions}"
                );
            }
            assert!(!fail(Method::Status).await.is(Kind::Withheld));
        }
    }
}
