package main

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	uploadPeriod = "5s"
	// Six periods, for a busy machine.
	backupLag = 30 * time.Second
)

// excuses follows each request for a new cluster until it has taken place. Each map holds the last write that must be kept.
type excuses struct {
	lock       sync.Mutex
	requests   map[string]int // by command
	operations map[string]int // by the operation's id
	prepared   map[uint64]int // by the new cluster's id
}

func newExcuses() *excuses {
	return &excuses{requests: map[string]int{}, operations: map[string]int{}, prepared: map[uint64]int{}}
}

func (e *excuses) clone() *excuses {
	e.lock.Lock()
	defer e.lock.Unlock()
	return &excuses{requests: maps.Clone(e.requests), operations: maps.Clone(e.operations), prepared: maps.Clone(e.prepared)}
}

func (e *excuses) request(verb string, kept int) {
	e.lock.Lock()
	defer e.lock.Unlock()
	e.requests[verb] = kept
}

func (e *excuses) isRequested(verb string) bool {
	e.lock.Lock()
	defer e.lock.Unlock()
	_, isRequested := e.requests[verb]
	return isRequested
}

// take ends a request that the status doesn't list as an operation.
func (e *excuses) take(verb string) (kept int, wasRequested bool) {
	e.lock.Lock()
	defer e.lock.Unlock()
	kept, wasRequested = e.requests[verb]
	delete(e.requests, verb)
	return kept, wasRequested
}

// apply tells the ledger of each requested cluster that has come to exist, and returns the new ones.
func (e *excuses) apply(etcd object, l *ledger) (successors []uint64) {
	e.lock.Lock()
	defer e.lock.Unlock()
	existing := l.clone().clusters
	for _, former := range etcd.list("status.formerClusters") {
		existing = append(existing, parseClusterID(former.text("id")))
	}
	for _, operation := range etcd.list("status.operations") {
		kept, isRequested := e.requests[strings.ToLower(operation.text("type"))]
		if !isRequested {
			continue
		}
		if _, isKnown := e.operations[operation.text("id")]; !isKnown {
			e.operations[operation.text("id")] = kept
		}
		if id := parseClusterID(operation.text("clusterID")); id != 0 {
			e.prepared[id] = e.operations[operation.text("id")]
			if operation["state"] == "Succeeded" {
				existing = append(existing, id)
			}
		}
	}
	for _, id := range existing {
		if kept, isPrepared := e.prepared[id]; isPrepared && l.replaceCluster(id, kept) {
			successors = append(successors, id)
		}
	}
	return successors
}

func parseClusterID(text string) uint64 {
	id, _ := strconv.ParseUint(text, 16, 64)
	return id
}

// expectLoss records what the manual says that a command may lose.
func (t *trial) expectLoss(verb string) {
	switch verb {
	case "restore":
		t.excuses.request(verb, t.ledger.clone().backedUp)
	case "recover":
		t.excuses.request(verb, t.survivingWrite())
	case "revert":
		for _, former := range etcds.named(t.namespace, "main").list("status.formerClusters") {
			if former["discarded"] != true {
				t.excuses.request(verb, t.ledger.latestOf(parseClusterID(former.text("id")))-t.allowedLag())
			}
		}
	}
}

// survivingWrite returns the last write of the best member that can answer. If a fault affects all, any of them may be the survivor.
func (t *trial) survivingWrite() int {
	var healthy, affected []int
	for _, v := range t.lastingVolumes() {
		keys := keysIn(inBed(v.folder) + "/" + dataDirectory)
		switch {
		case len(keys) == 0:
		case t.faults.affect(podOf(v.pvc)) || pods.named(t.namespace, podOf(v.pvc)).text("spec.nodeName") == "":
			affected = append(affected, t.ledger.completeUpTo(keys))
		default:
			healthy = append(healthy, t.ledger.completeUpTo(keys))
		}
	}
	if len(healthy) > 0 {
		return slices.Max(healthy)
	}
	if len(affected) > 0 {
		return slices.Min(affected)
	}
	return t.ledger.latest(0)
}

// checkOneCluster applies the excuses, and fails at a cluster that has none.
func (t *trial) checkOneCluster() {
	// A cluster that first answers during this check is left to the next one.
	answered := t.ledger.clone().clusters
	for _, name := range []string{"main", t.source} {
		for _, id := range t.excuses.apply(etcds.named(t.namespace, name), t.ledger) {
			t.note("cluster %x was requested, and must have the writes up to number %d", id, t.ledger.clone().successors[id])
			t.isDestroyed.Store(false)
		}
	}
	id, isFound := t.ledger.unrequestedCluster()
	if !isFound || !slices.Contains(answered, id) {
		return
	}
	if kept, wasRequested := t.excuses.take(restoreAnnotation); wasRequested && t.ledger.replaceCluster(id, kept) {
		t.note("cluster %x is restored, and must have the writes up to number %d", id, kept)
		return
	}
	if t.isDestroyed.Load() && t.hasLostRecord.Load() && t.ledger.replaceCluster(id, 0) {
		t.note("cluster %x may begin empty, since the actions have destroyed the data and its record", id)
		t.isDestroyed.Store(false)
		return
	}
	t.fail(oneCluster, "the clusters %x have acknowledged writes, and no requested operation explains %x", answered, id)
}
