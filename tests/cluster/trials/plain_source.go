package main

import (
	"fmt"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The label of a source that no controller looks after. Nothing would repair its objects, so only its owner's actions touch them.
const plainSourceLabel = "plain-source"

func isOfPlainSource(o object) bool { return o.part("metadata.labels")[plainSourceLabel] != nil }

// createPlainSource runs etcd in pods with the names and addresses that an Etcd's members would have.
func (t *trial) createPlainSource(replicas int, image string) {
	labels := object{plainSourceLabel: t.source}
	create := func(r resource, o object) { check(send("POST", r.path(t.namespace), o.set("metadata.labels", labels))) }
	create(services, parse(`{metadata: {name: %s-client}, spec: {selector: %s, ports: [{port: 2379}]}}`, t.source, labels))
	create(services, parse(`{metadata: {name: %s-peer}, spec: {selector: %s, clusterIP: None, publishNotReadyAddresses: true}}`,
		t.source, labels))

	var names, initial []string
	for ordinal := range replicas {
		names = append(names, fmt.Sprint(t.source, "-", ordinal))
		initial = append(initial, fmt.Sprintf("%s=http://%s:2380", names[ordinal], t.sourceHost(names[ordinal])))
	}
	t.await("the namespace has its ServiceAccount", func() bool {
		_, err := get(resource{"/api/v1", "serviceaccounts"}.path(t.namespace, "default"))
		return err == nil
	})
	for _, name := range names {
		create(pods, parse(`{metadata: {name: %[1]s}, spec: {hostname: %[1]s, subdomain: %[2]s-peer,
			volumes: [{name: data, emptyDir: {medium: Memory}}], terminationGracePeriodSeconds: 5,
			containers: [{name: etcd, image: %[3]q, volumeMounts: [{name: data, mountPath: /data}], resources: {requests: {cpu: 35m}},
			readinessProbe: {httpGet: {path: /health, port: 2379}, periodSeconds: 3, timeoutSeconds: 3},
			command: [etcd, --name=%[1]s, --data-dir=/data/etcd, "--initial-cluster=%[5]s",
			"--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://%[4]s:2379",
			"--listen-peer-urls=http://0.0.0.0:2380", "--initial-advertise-peer-urls=http://%[4]s:2380"]}]}}`,
			name, t.source, image, t.sourceHost(name), strings.Join(initial, ",")))
	}
	t.await("the source serves", func() bool {
		_, err := doOnce(t.etcdOrPlainSource(t.source), nil, clientv3.OpGet(keyOf(0)))
		running := t.sourceMembers()
		return err == nil && len(running) == replicas && !slices.ContainsFunc(running, func(pod object) bool { return !pod.is("Ready") })
	})
}

func (t *trial) sourceHost(member string) string {
	return fmt.Sprintf("%s.%s-peer.%s.svc", member, t.source, t.namespace)
}

// etcdOrPlainSource returns what a connection needs.
func (t *trial) etcdOrPlainSource(name string) object {
	if etcd := etcds.named(t.namespace, name); etcd != nil {
		return etcd
	}
	return object{"metadata": object{"name": name, "namespace": t.namespace}}
}

func (t *trial) hasPlainSource() bool {
	return slices.ContainsFunc(pods.all(t.namespace), isOfPlainSource)
}

// deletePlainSource cleans up after the move.
func (t *trial) deletePlainSource() {
	for _, r := range []resource{pods, services} {
		for _, o := range r.all(t.namespace) {
			if isOfPlainSource(o) && !o.isTerminating() && send("DELETE", r.path(t.namespace, o.name()), nil) == nil {
				t.note("%s/%s: delete, since the source has left", r.plural, o.name())
			}
		}
	}
}
