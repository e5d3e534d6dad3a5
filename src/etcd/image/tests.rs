//! Tests the parser against the verdicts of `ParseNormalizedNamed` in `distribution/reference`
//! 0.6.0, which the kubelets of 1.34 to 1.37 contain. In the tables, `{a*64}` stands for 64 of `a`.

use super::*;

const PARSED_BY_KUBELET: &[&str] = &[
    "etcd",
    "etcd:3.6.1-0",
    "gcr.io/etcd-development/etcd:v3.6.18",
    "Registry.example:5000/a/etcd:RC_1",
    "localhost/etcd",
    "localhost:5000",
    "Mirror/etcd",
    "192.0.2.1:5000/etcd",
    "registry.example:99999/etcd",
    "[::1]/etcd",
    "[::1]:5000/etcd",
    "[:::]/etcd",
    "[AB]/etcd",
    "my_host.example/etcd",
    "a--b.example/etcd",
    "a.b_c__d---e/etcd",
    "etcd:_",
    "etcd:a.-_",
    "etcd:{t*128}",
    "etcd@sha256:{a*64}",
    "etcd:v3.6.18@sha256:{0*64}",
    "etcd@sha384:{a*96}",
    "etcd@sha512:{a*128}",
    "{a*63}",
    "{a*65}",
    "{a*64}:v3",
    "{n*247}",
    "docker.io/{n*247}",
    "a/{n*253}",
    "registry.example/{n*255}",
    "{h*300}.example/etcd",
];

const REJECTED_BY_KUBELET: &[&str] = &[
    "",
    " etcd",
    "etcd: v3.6.18",
    "Etcd:3.6",
    "registry.example/Etcd",
    "étcd",
    "https://registry.example/etcd",
    "kim:secret@registry.example/etcd",
    "/etcd",
    "etcd/",
    "a//b",
    ":v3",
    "etcd-:v3.6.18",
    "_etcd",
    "a___b",
    "a..b",
    "a-_b",
    ".registry.example/etcd",
    "registry.example./etcd",
    "registry-.example/etcd",
    "registry.example:/etcd",
    "registry.example:port/etcd",
    "my_host.example:5000/etcd",
    "My_host/etcd",
    "[]/etcd",
    "[::ffff:192.0.2.1]/etcd",
    "[fe80::1%eth0]/etcd",
    "etcd:",
    "etcd:-debian",
    "etcd:.3",
    "etcd:v3:6",
    "etcd:3.5.9+distro",
    "etcd:é",
    "etcd:{t*129}",
    "etcd@",
    "etcd@v3.6.18",
    "@sha256:{a*64}",
    "etcd@sha256:",
    "etcd:v3.6.18@sha256:2d711642b726",
    "etcd@sha256:{a*63}",
    "etcd@sha256:{a*65}",
    "etcd@sha256:{A*64}",
    "etcd@sha256:{g*64}",
    "etcd@SHA256:{a*64}",
    "etcd@sha384:{a*64}",
    "etcd@sha512:{a*64}",
    "etcd@sha1:{a*40}",
    "etcd@blake3:{a*64}",
    "etcd@sha256:{a*64}:v3",
    "etcd@sha256:{a*64}@sha256:{a*64}",
    "{a*64}",
    "{n*248}",
    "docker.io/{n*248}",
    "index.docker.io/{n*248}",
    "a/{n*254}",
    "localhost/{n*256}",
    "my_host.example/{n*240}",
];

fn expand(case: &str) -> String {
    let Some((before, rest)) = case.split_once('{') else { return case.to_owned() };
    let (repetition, after) = rest.split_once('}').unwrap();
    let (character, count) = repetition.split_once('*').unwrap();
    format!("{before}{}{}", character.repeat(count.parse().unwrap()), expand(after))
}

#[test]
fn image_is_accepted_exactly_if_the_kubelet_parses_it() {
    for case in PARSED_BY_KUBELET {
        let image = expand(case);
        assert_eq!(check_image(&image), Ok(()), "{case}");
        assert!(resembles_image(&image), "{case}");
        assert_eq!(after_login(&image), None, "{case}");
    }
    for case in REJECTED_BY_KUBELET {
        assert!(!is_image(&expand(case)), "{case}");
    }
}

#[test]
fn error_names_the_part_to_correct() {
    for (case, error) in [
        ("Etcd:3.6", ImageError::Syntax),
        ("https://registry.example/etcd", ImageError::Syntax),
        ("etcd-:v3.6.18", ImageError::Separator),
        (".registry.example/etcd", ImageError::Separator),
        ("{n*248}", ImageError::Length),
        ("{h*1024}.example/etcd", ImageError::Length),
        ("etcd:-debian", ImageError::Tag),
        ("etcd@sha256:2d711642b726", ImageError::Digest { algorithm: "sha256", digits: 64 }),
        ("etcd@sha384:{A*96}", ImageError::Digest { algorithm: "sha384", digits: 96 }),
    ] {
        assert_eq!(check_image(&expand(case)), Err(error), "{case}");
    }
}

#[test]
fn login_makes_no_image_and_is_found_whole() {
    for login in ["kim:secret", "kim@corp.example:secret", "token", "kim:se/cr@t"] {
        for reference in ["registry.example/etcd:v3.6.4", "etcd@sha256:ab", "etcd@sha384:{a*96}"] {
            let reference = expand(reference);
            let image = format!("{login}@{reference}");
            assert!(!is_image(&image), "{image}");
            assert_eq!(after_login(&image), Some(&*format!("@{reference}")));
        }
    }
}

#[test]
fn name_before_a_cut_digest_is_no_login() {
    assert_eq!(after_login("registry.example/etcd@sha256:2D711642b726"), None);
}
