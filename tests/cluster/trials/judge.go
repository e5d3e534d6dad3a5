package main

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The names of the checks. ../README.md explains them, and docs/safety.md cites them.
const (
	noLostWrite        = "no-lost-write"
	lastCopyKept       = "last-copy-kept"
	oneCluster         = "one-cluster"
	membersAgree       = "members-agree"
	noCrash            = "no-crash"
	greenWrites        = "green-writes"
	greenSurvives      = "green-survives"
	greenOrStalled     = "green-or-stalled"
	adviceWorks        = "advice-works"
	namespaceDeletes   = "namespace-deletes"
	restoreClean       = "restore-clean"
	bystanderUntouched = "bystander-untouched"
	harness            = "harness"
)

// The manual allows a status to lag by "over a minute" on overloaded nodes.
const staleTime = 2 * time.Minute

// A trial that hasn't settled by then probably waits for a deadline.
const longWaitSeconds = 180

func isGreen(etcd object) bool {
	return etcd.get("status.ready") == true && !etcd.isTerminating() &&
		etcd.number("status.observedGeneration") == etcd.number("metadata.generation") &&
		etcd.condition("Reconciling")["status"] == "False" && obstacleOf(etcd) == ""
}

func (t *trial) isGreen() bool {
	all := etcds.all(t.namespace)
	return len(all) > 0 && !slices.ContainsFunc(all, func(etcd object) bool { return !isGreen(etcd) })
}

// judge ends the faults, and checks what has become of the cluster.
func (t *trial) judge() {
	t.faults.Wait()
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
	mayBeginEmpty := t.isDestroyed.Load() && t.hasLostRecord
	if mayBeginEmpty {
		t.ledger.forgetAfter(0)
	} else if t.isDestroyed.Load() {
		t.ledger.warnAfter(t.backedUp)
	}
	if ids := t.ledger.clone().clusters; len(ids) > 1+t.replacements && !mayBeginEmpty {
		t.fail(oneCluster, "the clusters %x have acknowledged writes, and %d new ones were requested", ids, t.replacements)
	}
	t.checkData(noLostWrite)
	t.checkLogs()
	if !t.isOver() {
		t.checkRestart()
	}
}

// readyPods names the members' pods that are ready, each with its revision.
func (t *trial) readyPods() string {
	var ready []string
	for _, pod := range t.members() {
		if pod.condition("Ready")["status"] == "True" {
			ready = append(ready, fmt.Sprint(pod.name(), pod.get("metadata.labels.controller-revision-hash")))
		}
	}
	slices.Sort(ready)
	return fmt.Sprint(ready)
}

// settle reports whether the Etcds become green. It corrects the spec and follows advice where they ask for that.
func (t *trial) settle() bool {
	var advisor advisor
	deadline := clock() + *patience
	greenSince := clock()
	seen := map[string]bool{}
	for second := 1; !t.isOver(); second++ {
		time.Sleep(time.Second)
		t.applyManifests()
		deadline = max(deadline, time.Duration(controllerStart.Load())+*patience)
		// By the manual, a deadline begins again with each step forward. A state that returns is no such step.
		if ready := t.readyPods(); !seen[ready] {
			seen[ready] = true
			deadline = clock() + *patience
		}
		if second == longWaitSeconds {
			longWaits.Add(1)
			defer longWaits.Add(-1)
		}
		if second%20 == 0 {
			t.checkLogs()
		}
		if !t.isGreen() || len(etcds.all(t.namespace)) < len(t.manifests) {
			greenSince = clock()
		} else if t.ledger.clone().lastAt > greenSince+2*reactionTime {
			return true
		}
		hindered := advisor.stableObstacle(t)
		switch {
		case hindered != nil && len(t.undos) > 0:
			t.note("%s is hindered: %s", hindered.name(), obstacleOf(hindered))
			t.correctSpec()
			advisor.since = clock()
			deadline = clock() + *patience
		case hindered != nil && advisor.follow(t, hindered):
			deadline = clock() + *patience
		// Without any copy or backup, nothing can come of waiting until Stalled is True.
		case hindered.is("Stalled"), hindered != nil && t.isDestroyed.Load() && t.backedUp == 0 && advisor.failures == 0:
			t.stall(obstacleOf(hindered))
			if !t.isDestroyed.Load() && !t.isCopyLeft() {
				t.fail(lastCopyKept, "no volume has the data any more")
			}
			return false
		case clock() > deadline+staleTime, clock() > deadline && !t.isGreen() && advisor.obstacle == "":
			t.fail(greenOrStalled, "neither after %s: %s", *patience, t.describe())
		}
	}
	return false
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
		acknowledged := t.ledger.clone()
		served := t.read(etcd.name(), nil)
		if served == nil {
			return
		}
		keys := map[string]bool{}
		for _, pair := range served.Kvs {
			keys[string(pair.Key)] = true
		}
		if lost := acknowledged.missing(served.Header.ClusterId, keys); len(lost) > 0 {
			t.fail(checkName, "%s lacks %d of %d acknowledged writes, from number %d to %d",
				etcd.name(), len(lost), len(acknowledged.writes), lost[0], lost[len(lost)-1])
		}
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

// checkRestart deletes all pods of a green cluster. It must return without help, whatever the actions had destroyed.
func (t *trial) checkRestart() {
	before := t.ledger.latest(0)
	within(staleTime, func() bool { return t.ledger.latest(0) > before })
	if !t.isGreen() && !t.settle() {
		return
	}
	t.note("restart all pods")
	t.copies.pause(true)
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

// checkLogs looks for a panic of etcd or its agent, unless an action may have pulled a volume from under them.
func (t *trial) checkLogs() {
	t.keepLogs()
	if t.hasLostVolume.Load() {
		return
	}
	for _, pod := range t.members() {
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
