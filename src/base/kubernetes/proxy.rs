//! Chooses the proxy for the API server of a kubeconfig, as kubectl does.

use std::net::IpAddr;

use hyper::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// What to write instead of an invalid URL.
pub(super) const PROXY_URL_ADVICE: &str =
    "write http(s)://[USER:PASSWORD@]HOST:PORT, or socks5://HOST:PORT without a user";

/// Returns advice to append to `error` if it comes from a proxy, or else an empty string. This
/// reads the error's text, since hyper-util doesn't export the types of these errors.
pub(super) fn advise(error: &str) -> &'static str {
    if error.contains("tunnel error") || error.contains("SOCKS error") {
        ": check the proxy in the kubeconfig's proxy-url or in HTTPS_PROXY; NO_PROXY exempts \
         servers from HTTPS_PROXY"
    } else {
        ""
    }
}

/// Which setting has an invalid proxy URL: the kubeconfig's `proxy-url`, or `HTTPS_PROXY`.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ProxyError {
    Kubeconfig,
    Variable,
}

/// The values of `HTTPS_PROXY` and `NO_PROXY`; empty if unset.
pub(super) struct ProxyVariables {
    https_proxy: String,
    no_proxy: String,
}

impl ProxyVariables {
    /// Reads the variables. Upper case takes precedence.
    pub(super) fn read() -> Self {
        Self {
            https_proxy: first_set_variable(["HTTPS_PROXY", "https_proxy"]),
            no_proxy: first_set_variable(["NO_PROXY", "no_proxy"]),
        }
    }

    /// Returns the proxy for `server`. The cluster's `proxy-url` overrides both variables.
    pub(super) fn choose_proxy(
        &self,
        server: &Uri,
        proxy_url: Option<&str>,
    ) -> Result<Option<Uri>, ProxyError> {
        if let Some(url) = proxy_url.filter(|url| !url.is_empty()) {
            return parse_proxy(url).map(Some).ok_or(ProxyError::Kubeconfig);
        }
        if self.https_proxy.is_empty()
            || server.scheme_str() != Some("https")
            || self.excludes(server)
        {
            return Ok(None);
        }
        parse_proxy(&self.https_proxy).map(Some).ok_or(ProxyError::Variable)
    }

    /// Whether `server` is reached without the proxy: it is this machine, or `NO_PROXY` names it.
    fn excludes(&self, server: &Uri) -> bool {
        let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
        if host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback()) {
            return true;
        }

        // hyper-util's `Matcher` knows domains and networks. The rest of Go's syntax is handled
        // here: ports, `*.example.com`, and a `*` that also covers IP addresses.
        let port = format!(":{}", server.port_u16().unwrap_or(443));
        self.no_proxy.split(',').map(str::trim).any(|entry| {
            let name = entry
                .strip_suffix(&port)
                .unwrap_or(entry)
                .trim_matches(['[', ']'])
                .trim_start_matches('*');
            // `.example.com` covers the subdomains, but not the host `example.com` itself.
            let is_parent_itself =
                name.strip_prefix('.').is_some_and(|domain| domain.eq_ignore_ascii_case(host));
            // The entry covers the server if a placeholder proxy wouldn't intercept it.
            let matcher = Matcher::builder().https("proxy.invalid").no(name).build_lossy();
            entry == "*" || (!is_parent_itself && matcher.intercept(server).is_none())
        })
    }
}

/// Returns the first of these environment variables that isn't empty, or an empty string.
fn first_set_variable(names: [&str; 2]) -> String {
    let mut values = names.into_iter().filter_map(|name| std::env::var(name).ok());
    values.find(|value| !value.is_empty()).unwrap_or_default()
}

fn parse_proxy(url: &str) -> Option<Uri> {
    let (scheme, rest) = url.trim().split_once("://").unwrap_or_else(|| ("http", url.trim()));
    let scheme = match scheme {
        "http" | "https" => scheme,
        // The proxy resolves names with either scheme.
        "socks5" | "socks5h" => "socks5",
        _ => return None,
    };

    // Parsing as `Url` escapes an `@` in the password, at which kube would cut the password.
    let url = url::Url::parse(&format!("{scheme}://{rest}")).ok()?;
    if scheme == "socks5" && !url.username().is_empty() {
        return None;
    }
    url.as_str().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(
        https_proxy: &str,
        no_proxy: &str,
        server: &'static str,
        proxy_url: Option<&str>,
    ) -> Result<String, ProxyError> {
        let environment =
            ProxyVariables { https_proxy: https_proxy.to_owned(), no_proxy: no_proxy.to_owned() };
        let proxy = environment.choose_proxy(&Uri::from_static(server), proxy_url)?;
        Ok(proxy.map_or_default(|proxy| proxy.to_string()))
    }

    /// The expected results are those of Go's `http.ProxyFromEnvironment`.
    #[test]
    fn no_proxy_matches_as_in_go() {
        for (no_proxy, server, is_direct) in [
            ("", "https://api.example.com", false),
            ("", "http://api.example.com", true),
            ("", "https://localhost:6443", true),
            ("", "https://127.0.0.2:6443", true),
            ("", "https://[::1]:6443", true),
            ("proxy,", "https://api.example.com", false),
            ("a, Example.com,", "https://api.example.com", true),
            ("ample.com", "https://api.example.com", false),
            ("*.example.com", "https://api.example.com", true),
            (".example.com", "https://example.com", false),
            ("example.com:6443", "https://example.com:6443", true),
            ("example.com:6443", "https://example.com", false),
            ("10.0.0.0/8", "https://10.1.2.3:6443", true),
            ("10.0.0.0/8", "https://192.0.2.1:6443", false),
            ("[fd00::1]:6443", "https://[fd00::1]:6443", true),
            ("*", "https://10.1.2.3", true),
        ] {
            let expected = if is_direct { "" } else { "http://proxy:3128/" };
            assert_eq!(
                choose("proxy:3128", no_proxy, server, None).unwrap(),
                expected,
                "{no_proxy} {server}"
            );
        }
    }

    #[test]
    fn proxy_url_overrides_the_variables() {
        let chosen =
            choose("ftp://other", "*", "https://localhost", Some("socks5://localhost:1080"));
        assert_eq!(chosen.unwrap(), "socks5://localhost:1080/");
    }

    #[test]
    fn invalid_variable_fails_only_where_it_applies() {
        assert_eq!(choose("ftp://proxy", "", "https://api", None), Err(ProxyError::Variable));
        assert_eq!(
            choose("socks5://me:pw@proxy:1", "", "https://api", None),
            Err(ProxyError::Variable)
        );
        assert_eq!(choose("ftp://proxy", "api", "https://api", None).unwrap(), "");
    }
}
