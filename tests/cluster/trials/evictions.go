package main

import (
	"slices"
	"time"
)

// A PodDisruptionBudget can only cover what the members have had time to report.
const budgetTime = 90 * time.Second

func (t *trial) evict(pod object, options string) error {
	eviction := parse(`{apiVersion: policy/v1, kind: Eviction, metadata: {name: %s}}`, pod.name())
	return send("POST", pods.path(t.namespace, pod.name(), "eviction")+options, eviction)
}

// checkEvictions fails if the API server keeps allowing an eviction that would take the quorum.
func (t *trial) checkEvictions() {
	var harmful object
	if !within(budgetTime, func() bool {
		harmful = t.findHarmfulEviction()
		return harmful == nil
	}) {
		t.fail(evictionKeepsQuorum, "%s may be evicted, and the other voters that serve are no quorum: %s", harmful.name(), t.describe())
	}
}

// findHarmfulEviction returns a pod that the quorum needs, and that may be evicted. The manual allows that for a cluster's only member.
func (t *trial) findHarmfulEviction() object {
	voters := t.voters()
	// The Service may lead to a member that is down.
	for tries := 0; voters == nil && tries < 2; tries++ {
		voters = t.voters()
	}
	var serving []object
	for _, voter := range voters {
		pod := pods.named(t.namespace, voter.Name)
		if pod == nil || pod.isTerminating() {
			continue
		}
		// A busy member may miss one request.
		if t.serves(pod) || !t.faults.affect(pod.name()) && t.serves(pod) {
			serving = append(serving, pod)
		}
	}
	if len(voters) < 2 || len(serving) != len(voters)/2+1 {
		return nil
	}
	isOurs := func(pod object) bool { return !isOfPlainSource(pod) }
	if index := slices.IndexFunc(serving, func(pod object) bool { return isOurs(pod) && t.evict(pod, "?dryRun=All") == nil }); index >= 0 {
		return serving[index]
	}
	return nil
}
