//! Tests the program: its input, messages and exit status.

use super::program::{etcd, folder, lint, lint_with, project, write};
use std::fs;

#[test]
fn exit_status_depends_on_the_findings() {
    let folder = folder();
    for (file, text) in [
        ("good.yaml", etcd("a", "3")),
        ("warned.yaml", etcd("a", "2")),
        ("wrong.yaml", etcd("a", "-1")),
        ("broken.yaml", "a: [1\n".to_owned()),
        ("imaged.yaml", etcd("a", "3").replace("etcd: {", "etcd: {image: docker.io/etcd:3.6.1, ")),
    ] {
        write(folder.path(), file, text);
    }

    for (arguments, status) in [
        (&["good.yaml"][..], 0),
        (&["warned.yaml"], 0),
        (&["--deny", "warnings", "warned.yaml"], 1),
        (&["--deny", "warnings", "--skip", "even-replicas", "warned.yaml"], 0),
        (&["--deny", "warnings", "--rule", "replicas-range,ports", "warned.yaml"], 0),
        (&["wrong.yaml"], 1),
        (&["--skip", "replicas-range", "wrong.yaml"], 0),
        (&["broken.yaml"], 2),
        (&["--skip", "syntax", "broken.yaml"], 2),
        (&["absent.yaml"], 2),
        (&["good.yaml", "broken.yaml", "wrong.yaml"], 2),
        (&["--rule", "replicas-rang", "good.yaml"], 2),
        (&["--rule", "[ports]", "wrong.yaml"], 0),
        (&["--rule", "[ports], [replicas-range]", "wrong.yaml"], 1),
        (&["--allowed-images", "", "good.yaml"], 2),
        (&["--allowed-images", ",", "good.yaml"], 2),
        (&["--allowed-images", "quay.io/,", "imaged.yaml"], 1),
        (&["--allowed-images", "quay.io/, docker.io/", "imaged.yaml"], 0),
        (&[], 2),
    ] {
        let run = lint(folder.path(), arguments, "");
        assert_eq!(run.status, status, "{arguments:?}: {run:?}");
    }
}

#[test]
fn unreadable_file_does_not_stop_the_others() {
    let folder = folder();
    write(folder.path(), "a.yaml", "kind: Etcd\n  spec: x\n");
    write(folder.path(), "b.yaml", b"k\0i\0n\0d\0");
    write(folder.path(), "c.yaml", etcd("c", "-1"));

    let run = lint(folder.path(), &["a.yaml", "absent.yaml", "b.yaml", "c.yaml"], "");
    assert_eq!(run.status, 2);
    let expected = [
        "error[syntax]: ",
        " --> a.yaml:2:7",
        "error[unreadable]: can't be read: No such file or directory",
        "--> absent.yaml",
        "error[syntax]: control character U+0000 can't stand in YAML: save the file as \
         UTF-8\n--> b.yaml:1:2",
        "error[replicas-range]: ",
        "3 of them not readable",
    ];

    for text in expected {
        assert!(run.out.contains(text), "{text}: {}", run.out);
    }
}

/// A CI job that passes because `lint` found no file proves nothing.
#[test]
fn nothing_to_lint_is_an_error() {
    let folder = folder();
    write(folder.path(), "empty/.git/a.yaml", etcd("a", "3"));
    write(folder.path(), "empty/README.md", "# nothing\n");
    write(folder.path(), "full/a.yaml", etcd("a", "-1"));

    let nothing =
        "error[unreadable]: contains no .yaml, .yml or .json file: nothing to lint\n--> empty\n";
    let run = lint(folder.path(), &["empty"], "");
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.out.starts_with(nothing), "{run:?}");

    let run = lint(folder.path(), &["empty", "full"], "");
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.out.contains(nothing), "{run:?}");
    assert!(run.out.contains("error[replicas-range]"), "the rest is validated: {run:?}");

    for stdin in ["", " \n\n"] {
        let run = lint(folder.path(), &["-"], stdin);
        assert_eq!(run.status, 2);
        assert!(run.out.starts_with("error[unreadable]: is empty: nothing to lint"), "{run:?}");
    }

    // A file with only comments isn't empty: a template renders one if its condition is false.
    assert_eq!(lint(folder.path(), &["-"], "# disabled\n").status, 0);
}

#[test]
fn broken_and_circular_links_are_reported() {
    use std::os::unix::fs::symlink;

    let folder = folder();
    write(folder.path(), "in/good.yaml", etcd("a", "3"));
    symlink("gone.yaml", folder.path().join("in/link.yaml")).expect("a link");
    symlink(".", folder.path().join("in/up")).expect("a link");

    let run = lint(folder.path(), &["in"], "");
    assert_eq!(run.status, 2);
    for expected in [
        "error[unreadable]: is a link to gone.yaml, which isn't there: fix it, or remove it\n--> \
         in/link.yaml\n",
        "error[unreadable]: leads back to in, which contains it: remove the link, or name the \
         files to lint\n--> in/up\n",
    ] {
        assert!(run.out.contains(expected), "{expected}: {}", run.out);
    }

    let run = lint(folder.path(), &["in/link.yaml"], "");
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.out.contains("is a link to gone.yaml, which isn't there"), "{run:?}");
}

#[test]
fn unknown_id_is_reported_with_the_nearest_one() {
    let folder = folder();
    for (arguments, expected) in [
        (["--rule", "prts"], "--rule: no rule or warning is called \"prts\"; did you mean ports?"),
        (
            ["--skip", "ports,[sintax]"],
            "--skip: no rule or warning is called \"sintax\"; did you mean syntax?",
        ),
    ] {
        let run = lint(folder.path(), &[&arguments[..], &["-"]].concat(), "");
        assert_eq!(run.status, 2, "{run:?}");
        assert!(run.err.contains(expected), "{run:?}");
    }
}

/// One line of a megabyte, with more violations than `lint` shows.
#[test]
fn thousands_of_findings_in_one_line_are_shortened() {
    let labels: Vec<String> =
        (0..2100).map(|number| format!("\"k{number}\":\"no label\"")).collect();
    let text = format!(
        "{{\"apiVersion\":\"druid.gardener.cloud/v1alpha1\",\"kind\":\"Etcd\",\"metadata\":{{\"name\":\"a\",\"selfLink\":\"{}\"}},\"spec\":{{\"replicas\":3,\"etcd\":{{}},\"backup\":{{}},\"labels\":{{{}}}}}}}",
        "ä".repeat(500_000),
        labels.join(",")
    );

    let folder = folder();
    write(folder.path(), "a.json", &text);
    let run = lint(folder.path(), &["a.json"], "");
    assert_eq!((run.status, run.out.matches("error[labels]").count()), (1, 2000));
    assert!(run.out.len() < 2000 * 1500, "{} bytes", run.out.len());
    assert!(
        run.out.contains("error[left-out]: 100 more violations of this object are not shown\n")
    );

    let last = "2001 errors: 1 Etcd in 1 file; 100 more violations not shown\n";
    assert!(run.out.ends_with(last), "{}", run.out.lines().last().unwrap_or_default());
    let before = &text[..text.find("\"no label\"").expect("a label")];
    let place = format!("--> a.json:1:{}\n", before.chars().count() + 1);
    assert!(run.out.contains(&place), "{place}");

    for (format, expected) in [
        ("json", "\"leftOut\": 100"),
        (
            "sarif",
            "\"100 more violations of this object are not shown. Help: fix those that are, and \
             lint again\"",
        ),
        (
            "github",
            "title=left-out::100 more violations of this object are not shown%0Ahelp: fix those \
             that are",
        ),
    ] {
        let run = lint(folder.path(), &["--format", format, "a.json"], "");
        assert!(run.out.contains(expected), "{format}: {} bytes", run.out.len());
        assert!(run.out.len() < 2000 * 1500, "{format}: {} bytes", run.out.len());
    }

    let run = lint(folder.path(), &["--rule", "ports", "--skip", "left-out", "a.json"], "");
    assert_eq!(run.status, 1, "some may be of any rule: {run:?}");
    assert!(run.out.contains("error[left-out]"), "some may be of any rule: {run:?}");
}

#[test]
fn folders_are_read_by_extension() {
    let folder = folder();
    for file in ["a.yaml", "b/c.yml", "b/d.JSON", "b/e.txt", ".git/f.yaml", "b/.hidden.yaml"] {
        write(folder.path(), file, etcd("x", "3"));
    }
    let run = lint(folder.path(), &["."], "");
    assert_eq!(
        (run.status, run.out.as_str()),
        (0, "nothing wrong: 4 Etcds in 4 files\n"),
        "{run:?}"
    );
}

#[test]
fn standard_input_is_read() {
    let run = lint(folder().path(), &["-"], &etcd("a", "-1"));
    assert_eq!(run.status, 1);
    assert!(run.out.contains(" --> <stdin>:6:13\n"), "{}", run.out);
}

#[test]
fn colours_are_a_choice() {
    let (folder, text) = (folder(), etcd("a", "-1"));
    for (arguments, variables, coloured) in [
        (&["-"][..], &[][..], false),
        (&["--color", "always", "-"], &[], true),
        (&["--color", "always", "-"], &[("NO_COLOR", "1")], true),
        (&["--color", "never", "-"], &[("CLICOLOR_FORCE", "1")], false),
        (&["--color", "auto", "-"], &[("CLICOLOR_FORCE", "1")], true),
        (&["-"], &[("CLICOLOR_FORCE", "1"), ("NO_COLOR", "1")], false),
    ] {
        let run = lint_with(folder.path(), arguments, &text, variables);
        assert_eq!(
            run.out.contains('\u{1b}'),
            coloured,
            "{arguments:?} {variables:?}: {}",
            run.out
        );
    }
}

#[test]
fn file_with_several_names_is_validated_once() {
    let folder = folder();
    write(folder.path(), "in/a.yaml", etcd("a", "3"));
    write(folder.path(), "in/b.yaml", etcd("b", "3"));
    std::os::unix::fs::symlink("a.yaml", folder.path().join("in/link.yaml")).expect("a link");

    let absolute = folder.path().join("in/b.yaml");
    for arguments in [
        &["in"][..],
        &["in", "in/a.yaml"],
        &["in/a.yaml", "./in/../in/a.yaml", "in/b.yaml", absolute.to_str().unwrap()],
        &["in/link.yaml", "in"],
        &["in", "in/"],
    ] {
        let run = lint(folder.path(), arguments, "");
        assert_eq!(run.out, "nothing wrong: 2 Etcds in 2 files\n", "{arguments:?}");
    }

    let run = lint(folder.path(), &["-", "in/a.yaml", "-"], &etcd("c", "3"));
    assert_eq!(run.out, "nothing wrong: 2 Etcds in 2 files\n");
    let run = lint(folder.path(), &["gone.yaml", "./gone.yaml", "gone.yaml"], "");
    assert!(
        run.out.ends_with("1 error: no Etcd in 1 file, 1 of them not readable\n"),
        "{}",
        run.out
    );
}

#[test]
fn invalid_namespace_is_rejected() {
    let folder = folder();
    write(folder.path(), "a.yaml", etcd("a", "3"));
    let long = "n".repeat(64);
    for (name, expected) in [
        ("", "names no namespace: write one, or leave the flag out (is a variable empty?)"),
        ("Bad_NS", "write 1 to 63 characters of a-z, 0-9 and -"),
        ("a.b", "write 1 to 63 characters of a-z, 0-9 and -"),
        (long.as_str(), "write 1 to 63 characters of a-z, 0-9 and -"),
    ] {
        let run = lint(folder.path(), &["-n", name, "a.yaml"], "");
        assert_eq!(run.status, 2, "{run:?}");
        assert!(run.err.contains("--namespace"), "{run:?}");
        assert!(run.err.contains(expected), "{run:?}");
    }

    assert_eq!(lint(folder.path(), &["-n", "kube-system", "a.yaml"], "").status, 0);
}

/// A review that the server answers without validating it must not count as one without errors.
#[test]
fn review_that_is_not_validated_is_always_reported() {
    let review = "fixtures/wrong-registration/rejected-pods.json";
    for arguments in [&[][..], &["--rule", "ports"], &["--skip", "not-judged"]] {
        let run = lint(&project(), &[arguments, &[review]].concat(), "");
        assert_eq!(run.status, 1, "{arguments:?}: {run:?}");
        assert!(run.out.contains("error[not-judged]"), "{arguments:?}: {run:?}");
        let last = "1 error: no Etcd in 1 file; 1 object not validated\n";
        assert!(run.out.ends_with(last), "{arguments:?}: {}", run.out);
    }
}

#[test]
fn skipped_objects_are_counted() {
    let folder = folder();
    let kinds = [
        "List",
        "Ingress",
        "NetworkPolicy",
        "Gateway",
        "Endpoints",
        "AdmissionReview\nresponse: {}",
    ];
    let documents: String =
        kinds.iter().map(|kind| format!("kind: {kind}\n---\n").repeat(2)).collect();
    write(folder.path(), "a.yaml", documents + "a: 1\n---\nb: 1\n---\nkind: Pod\n");
    let run = lint(folder.path(), &["a.yaml"], "");
    assert_eq!(run.out, "no Etcd in 1 file; 15 other objects skipped\n");
}

#[test]
fn kustomize_patch_is_named_and_not_validated() {
    let folder = folder();
    let patch = "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {name: main}\n\
                 spec: {replicas: 3}\n";
    write(folder.path(), "patches/replicas.yaml", patch);
    write(folder.path(), "kustomization.yaml", "patches: [{path: patches/replicas.yaml}]\n");

    for path in [".", "patches/replicas.yaml"] {
        let run = lint(folder.path(), &[path], "");
        assert_eq!(run.status, 0, "{run:?}");
        assert!(run.out.starts_with("no Etcd in "), "{run:?}");
        assert!(run.out.contains("1 kustomize patch not validated: lint the result"), "{run:?}");
    }

    write(folder.path(), "kustomization.yaml", "resources: [patches/replicas.yaml]\n");
    assert_eq!(lint(folder.path(), &["patches"], "").status, 1);
}

#[test]
fn helm_template_is_named_and_not_validated() {
    let folder = folder();
    write(folder.path(), "chart/Chart.yaml", "name: main\n");
    write(
        folder.path(),
        "chart/templates/etcd.yaml",
        "{{- if .Values.etcd }}\nkind: Etcd\n{{- end }}\n",
    );
    for path in ["chart", "chart/templates/etcd.yaml"] {
        let run = lint(folder.path(), &[path], "");
        assert_eq!(run.status, 0, "{run:?}");
        assert!(run.out.starts_with("no Etcd in "), "{run:?}");
        assert!(run.out.contains("1 Helm template not validated: lint the result"), "{run:?}");
    }

    fs::remove_file(folder.path().join("chart/Chart.yaml")).expect("a file");
    assert_eq!(lint(folder.path(), &["chart"], "").status, 2);
}

#[test]
fn mistyped_required_field_is_reported_once() {
    let folder = folder();
    write(folder.path(), "a.yaml", etcd("orders_db", "3").replace("replicas:", "replica:"));
    let run = lint(folder.path(), &["a.yaml"], "");
    assert!(run.out.contains("\"replicas\" is missing: \"replica\" is no field"), "{}", run.out);
    assert!(run.out.contains("help: write \"replicas\""), "{}", run.out);
    assert!(run.out.contains("help: write \"orders-db\""), "{}", run.out);
    assert!(run.out.ends_with("2 errors: 1 Etcd in 1 file\n"), "{}", run.out);

    write(folder.path(), "b.yaml", etcd("main", "\"3\""));
    let run = lint(folder.path(), &["b.yaml"], "");
    assert!(run.out.contains("help: write 3, without quotes"), "{}", run.out);
}

#[test]
fn value_with_a_variable_is_a_warning() {
    let folder = folder();
    write(folder.path(), "a.yaml", etcd("main", "${REPLICAS}"));
    let run = lint(folder.path(), &["a.yaml"], "");
    assert_eq!(run.status, 0, "{run:?}");
    assert!(run.out.contains("warning[variable]: ${REPLICAS} isn't replaced yet"), "{run:?}");

    write(folder.path(), "b.yaml", "spec: {replicas: ${REPLICAS}}\n");
    let run = lint(folder.path(), &["b.yaml"], "");
    assert_eq!(run.status, 2, "{run:?}");
    assert!(run.out.contains("help: this has a variable"), "{run:?}");
}
