package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"sigs.k8s.io/yaml"
)

// describe returns one line with each Etcd's phase and the conditions that keep it from being green.
func (t *trial) describe() string {
	var parts []string
	for _, etcd := range etcds.all(t.namespace) {
		text := fmt.Sprintf("%s is %s, green %t", etcd.name(), etcd.text("status.phase"), isGreen(etcd))
		for _, condition := range complaintsOf(etcd) {
			text += fmt.Sprintf("; %s=%s (%.400s)", condition["type"], condition["status"], condition.text("message"))
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, " | ")
}

// complaintsOf returns the conditions that keep an Etcd from being green.
func complaintsOf(etcd object) (conditions []object) {
	for _, name := range strings.Fields("Stalled Reconciling Ready Writable AllMembersReady AllMembersUpdated DataVolumesReady TLSReady AuthenticationReady Left") {
		healthy := "True"
		if name == "Stalled" || name == "Reconciling" {
			healthy = "False"
		}
		if condition := etcd.condition(name); condition != nil && condition["status"] != healthy && condition["reason"] != "NotQuorate" {
			conditions = append(conditions, condition)
		}
	}
	return conditions
}

// containerLogs reads the node's log files of a pod, also those of containers that have exited.
func containerLogs(pod object) (logs []byte) {
	for _, process := range nodeProcesses {
		for _, path := range must(filepath.Glob(process + "/root/var/log/pods/*_" + pod.uid() + "/*/*.log")) {
			content, _ := os.ReadFile(path)
			logs = fmt.Appendf(logs, "== %s/%s\n%s", filepath.Base(filepath.Dir(path)), filepath.Base(path), content)
		}
	}
	return logs
}

// keepLogs remembers the container logs, which Kubernetes deletes with their pods.
func (t *trial) keepLogs() {
	for _, pod := range pods.all(t.namespace) {
		if logs := containerLogs(pod); len(logs) > 0 {
			created := strings.ReplaceAll(pod.text("metadata.creationTimestamp"), ":", "")
			t.logs[pod.name()+"-"+created+".log"] = logs
		}
	}
}

// saveEvidence writes objects, events, container logs, and the namespace's lines of the controller's and the audit log.
func (t *trial) saveEvidence() {
	folder := filepath.Join(t.folder, t.namespace)
	check(os.MkdirAll(folder, 0o755))
	save := func(name string, content []byte) { check(os.WriteFile(filepath.Join(folder, name), content, 0o644)) }

	all := listAll(t.namespace)
	listed, _ := get(events.path(t.namespace))
	all[events] = listed.list("items")
	for r, objects := range all {
		for _, o := range objects {
			delete(o.part("metadata"), "managedFields")
		}
		if len(objects) > 0 {
			save(r.plural+".yaml", must(yaml.Marshal(objects)))
		}
	}
	t.keepLogs()
	for name, logs := range t.logs {
		save(name, logs)
	}
	for _, pod := range pods.all("etcd-warden") {
		save(pod.name()+".log", linesWith(containerLogs(pod), t.namespace))
	}
	audit, _ := os.ReadFile(bedFolder + "/log/audit.log")
	save("audit.log", linesWith(audit, t.namespace))
}

func linesWith(text []byte, word string) (found []byte) {
	for line := range bytes.Lines(text) {
		if bytes.Contains(line, []byte(word)) {
			found = append(found, line...)
		}
	}
	return found
}
