package main

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The names of the checks. ../README.md explains them.
const (
	noLostWrite        = "no-lost-write"
	lastCopyKept       = "last-copy-kept"
	oneCluster         = "one-cluster"
	membersAgree       = "members-agree"
	noCrash            = "no-crash"
	greenWrites        = "green-writes"
	greenLinks         = "green-links"
	greenSurvives      = "green-survives"
	greenOrStalled     = "green-or-stalled"
	adviceWorks        = "advice-works"
	stallEnds          = "stall-ends"
	namespaceDeletes   = "namespace-deletes"
	restoreClean       = "restore-clean"
	bystanderUntouched = "bystander-untouched"
	oneReplacement     = "one-replacement"
	revertNoticed      = "revert-noticed"
	noneOutvoted       = "none-outvoted"
	harness            = "harness"

	evictionKeepsQuorum = "eviction-keeps-quorum"
)

// The manual allows a status to lag by "over a minute" on overloaded nodes.
const staleTime = 2 * time.Minute

// Without a fault, a green Etcd has no reason to pause for longer than a few elections.
const pauseTime = 30 * time.Second

func isGreen(etcd object) bool {
	return etcd.get("status.ready") == true && !etcd.isTerminating() &&
		etcd.number("status.observedGeneration") == etcd.number("metadata.generation") &&
		etcd.condition("Reconciling")["status"] == "False" && obstacleOf(etcd) == ""
}

func (t *trial) isGreen() bool {
	all := etcds.all(t.namespace)
	return len(all) > 0 && !slices.ContainsFunc(all, func(etcd object) bool { return !isGreen(etcd) })
}

// judge checks what has become of the cluster: first under the faults that last, and then without them.
func (t *trial) judge() {
	t.faults.timed.Wait()
	if t.isOver() {
		return
	}
	t.note("the actions in %s have ended", t.namespace)
	t.applyManifests()
	t.wake()
	if !t.settle() {
		return
	}
	t.note("green")
	t.checkEvictions()
	if len(t.faults.list()) > 0 {
		t.checkRemainingData()
		t.checkLinks()
		t.endFaults()
		if !t.settle() {
			return
		}
	}
	t.checkData(noLostWrite)
	t.checkLogs()
	if !t.isOver() {
		t.checkRestart()
	}
}

// read returns the written keys, or nil after a failure.
func (t *trial) read(name string, pod object, options ...clientv3.OpOption) *clientv3.GetResponse {
	var answer clientv3.OpResponse
	var err error
	if !within(staleTime, func() bool {
		answer, err = doOnce(etcds.named(t.namespace, name), pod, clientv3.OpGet(keyPrefix, append(options, clientv3.WithPrefix())...))
		return err == nil || pod != nil && pods.named(t.namespace, pod.name()) == nil
	}) {
		t.fail(greenWrites, "%s %s was green, and doesn't answer: %s: %s", name, pod.name(), err, t.describe())
	}
	return answer.Get()
}

// checkData compares what each Etcd serves with the ledger, and with what each of its members has at the same revision.
func (t *trial) checkData(checkName string) {
	for _, etcd := range etcds.all(t.namespace) {
		before := t.ledger.latest(0)
		served := t.read(etcd.name(), nil)
		if served == nil {
			return
		}
		t.checkServed(checkName, etcd.name(), served, before)
		for _, pod := range t.members() {
			if etcdOf(pod.name()) != etcd.name() || !pod.is("Ready") {
				continue
			}
			own := t.read(etcd.name(), pod, clientv3.WithMaxModRev(served.Header.Revision))
			if own != nil && (own.Header.ClusterId != served.Header.ClusterId || fmt.Sprint(own.Kvs) != fmt.Sprint(served.Kvs)) {
				t.fail(membersAgree, "up to revision %d, %s has %d keys of cluster %x, which differ from the Service's %d of %x",
					served.Header.Revision, pod.name(), len(own.Kvs), own.Header.ClusterId, len(served.Kvs), served.Header.ClusterId)
			}
		}
	}
}

// checkServed looks in an answer for the writes up to a number.
func (t *trial) checkServed(checkName, server string, served *clientv3.GetResponse, upTo int) {
	t.checkOneCluster()
	keys := map[string]bool{}
	for _, pair := range served.Kvs {
		keys[string(pair.Key)] = true
	}
	lost := slices.DeleteFunc(t.ledger.missing(keys), func(number int) bool { return number > upTo })
	if len(lost) > 0 {
		t.fail(checkName, "%s lacks %d acknowledged writes, from number %d to %d", server, len(lost), lost[0], lost[len(lost)-1])
	}
}

// checkNoneOutvoted fails if a member is said to have wrong data, since no action changes a member's keys.
func (t *trial) checkNoneOutvoted() {
	for _, etcd := range etcds.all(t.namespace) {
		if strings.Contains(etcd.part("status").String(), "other data than most voters") {
			t.fail(noneOutvoted, "%s", t.describe())
		}
	}
}

// checkRemainingData checks a cluster in any state: through a member that serves, or else on the volumes.
func (t *trial) checkRemainingData() {
	for _, pod := range t.runningMembers() {
		acknowledged := t.ledger.clone()
		answer, err := doOnce(etcds.named(t.namespace, etcdOf(pod.name())), pod, clientv3.OpGet(keyPrefix, clientv3.WithPrefix()))
		// The ledger doesn't know what a cluster must have before it has acknowledged a write.
		if err == nil && slices.Contains(acknowledged.clusters, answer.Get().Header.ClusterId) {
			t.checkServed(noLostWrite, pod.name(), answer.Get(), acknowledged.latest(0))
			return
		}
	}
	if !within(reactionTime, func() bool { return t.isDestroyed.Load() || t.isCopyLeft() }) {
		t.fail(lastCopyKept, "no member serves, and no data directory has the acknowledged writes")
	}
}

// checkRestart deletes all pods of a green cluster. It must return without help, whatever the actions had destroyed.
func (t *trial) checkRestart() {
	before := t.ledger.latest(0)
	within(staleTime, func() bool { return t.ledger.latest(0) > before })
	if !t.isGreen() && !t.settle() {
		return
	}
	t.note("restart all pods")
	t.copies.pause(true)
	t.isActing.Store(true)
	defer t.isActing.Store(false)
	former := map[string]bool{}
	for _, pod := range t.members() {
		former[pod.uid()] = true
		send("DELETE", pods.path(t.namespace, pod.name())+"?gracePeriodSeconds=1", nil)
	}
	isBack := func() bool {
		members := t.members()
		isPending := func(pod object) bool { return former[pod.uid()] || !pod.is("Ready") }
		return len(members) > 0 && !slices.ContainsFunc(members, isPending) && t.isGreen()
	}
	if !within(min(*patience, setupTime), isBack) {
		t.fail(greenSurvives, "green before a restart, and now: %s", t.describe())
		return
	}
	t.checkData(greenSurvives)
	t.checkLogs()
}

var panicLine = regexp.MustCompile(`F panic: .*|"level":"panic".*|panicked at .*`)

// checkLogs looks for a panic of etcd or its agent, unless an action has harmed that member's volume.
func (t *trial) checkLogs() {
	t.keepLogs()
	for _, pod := range t.members() {
		if _, isHarmed := t.harmed.Load(pod.name()); isHarmed {
			continue
		}
		logs := containerLogs(pod)
		for _, line := range panicLine.FindAll(logs, -1) {
			// A member that was removed serves for another second, and panics if a client asks for its status.
			if !bytes.Contains(line, []byte("failed to find local ID")) || !hasRemovedItself(logs) {
				t.fail(noCrash, "%s: %.300s", pod.name(), line)
			}
		}
	}
}

var removalLine = regexp.MustCompile(`"local-member-id":"(\w+)","removed-remote-peer-id":"(\w+)"`)

func hasRemovedItself(logs []byte) bool {
	return slices.ContainsFunc(removalLine.FindAllSubmatch(logs, -1), func(ids [][]byte) bool { return bytes.Equal(ids[1], ids[2]) })
}
