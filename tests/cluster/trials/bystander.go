package main

import (
	"fmt"
	"strings"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The bystander is an Etcd that no action touches. It has the same name as the trials' Etcds.
var bystander struct {
	sync.Mutex
	*trial
	state string
}

func startBystander() {
	report := newReport(0)
	bystander.trial = newTrial(report, "bystander-"+report.name)
	bystander.createNamespace()
	bystander.createEtcd(newEtcd("main", 1))
	bystander.await("the bystander accepts a write", func() bool {
		_, err := doOnce(etcds.named(bystander.namespace, "main"), nil, clientv3.OpPut(keyOf(0), "kept"))
		return err == nil
	})
	bystander.state = describeBystander()
}

func describeBystander() string {
	keys := bystander.read("main", nil)
	if keys == nil {
		return "no answer"
	}
	// The header has the cluster, the member, the revision and the Raft term.
	return fmt.Sprint(keys.Header, keys.Kvs, bystander.describePods())
}

func (t *trial) describePods() (text string) {
	for _, pod := range t.members() {
		text += fmt.Sprintf(" %s=%s", pod.name(), pod.uid())
	}
	return text
}

func (t *trial) checkBystander() {
	bystander.Lock()
	defer bystander.Unlock()
	if state := describeBystander(); state != bystander.state {
		t.fail(bystanderUntouched, "this or a parallel trial has changed the bystander from %s to %s", bystander.state, state)
		bystander.state = state
	}
}

// judgeDuplicate checks the copy of the namespace. The original is its bystander.
func (t *trial) judgeDuplicate() {
	// Two copied Etcds would each become a cluster of their own, which one ledger can't follow.
	if len(etcds.all(t.duplicate.namespace)) != 1 || !t.isGreen() {
		return
	}
	before := t.describePods()
	err := execute("etcd-warden", "etcdctl", "main", "-n", t.duplicate.namespace, "--", "put", keyOf(0), t.duplicate.namespace)
	t.note("etcd-warden etcdctl put, in the copy; error: %.200v", err)
	t.checkCopyIsApart()
	go t.duplicate.keepWriting()
	go t.duplicate.observe()
	t.duplicate.judge()
	if after := t.describePods(); after != before && etcds.named(t.namespace, "main").get("spec.autoscaling") == nil {
		t.fail(bystanderUntouched, "the original's pods have changed from%s to%s", before, after)
	}
	t.checkCopyIsApart()
	t.checkData(bystanderUntouched)
}

func (t *trial) checkCopyIsApart() {
	if keys := t.read("main", nil); keys != nil && strings.Contains(fmt.Sprint(keys.Kvs), t.duplicate.namespace) {
		t.fail(bystanderUntouched, "a write to the copy has reached the original")
	}
}
