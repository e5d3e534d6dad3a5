//! Recognizes the templates of Helm charts. A template isn't YAML until Helm has rendered the
//! chart.

use std::path::Path;

/// Whether a file is a template of a chart, and contains something that Helm replaces.
pub(crate) fn is_template(path: &Path, text: &str) -> bool {
    // A relative path may begin within the chart.
    text.contains("{{")
        && (is_below_chart(path) || path.canonicalize().is_ok_and(|real| is_below_chart(&real)))
}

/// Whether a file is somewhere below the `templates` folder of a chart.
fn is_below_chart(file: &Path) -> bool {
    file.ancestors().skip(1).any(|folder| {
        folder.ends_with("templates")
            && folder.parent().is_some_and(|chart| chart.join("Chart.yaml").is_file())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn templates_are_in_a_chart_and_have_something_to_fill_in() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("Chart.yaml"), "name: main\n").unwrap();
        for (path, text, expected) in [
            ("templates/etcd.yaml", "replicas: {{ .Values.replicas }}", true),
            ("templates/etcd/main.yaml", "{{ include \"etcd\" . }}", true),
            ("templates/etcd.yaml", "replicas: 3", false),
            ("crds/etcd.yaml", "replicas: {{ .Values.replicas }}", false),
            ("other/templates/etcd.yaml", "replicas: {{ .Values.replicas }}", false),
        ] {
            assert_eq!(is_template(&folder.path().join(path), text), expected, "{path}: {text}");
        }
    }
}
