package main

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const keyPrefix = "/written/"

func keyOf(number int) string { return fmt.Sprintf("%s%06d", keyPrefix, number) }

type write struct {
	number  int
	cluster uint64
	at      time.Duration
}

// A ledger has the acknowledged writes that must not be lost.
type ledger struct {
	lock     sync.Mutex
	number   int
	writes   []write
	clusters []uint64 // the ids that have acknowledged writes, in turn
	lastAt   time.Duration
	backedUp int // the backup must have the writes up to this number
	// The clusters that have rightly replaced another, each with the last write that it had to keep.
	successors map[uint64]int
}

func newLedger() *ledger { return &ledger{successors: map[uint64]int{}} }

func (l *ledger) nextNumber() int {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.number++
	return l.number
}

func (l *ledger) acknowledge(w write) (isOtherCluster bool) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.writes = append(l.writes, w)
	l.lastAt = w.at
	isOtherCluster = len(l.clusters) == 0 || l.clusters[len(l.clusters)-1] != w.cluster
	if isOtherCluster {
		l.clusters = append(l.clusters, w.cluster)
	}
	return isOtherCluster
}

func (l *ledger) clone() *ledger {
	l.lock.Lock()
	defer l.lock.Unlock()
	return &ledger{number: l.number, writes: slices.Clone(l.writes), clusters: slices.Clone(l.clusters), lastAt: l.lastAt,
		backedUp: l.backedUp, successors: maps.Clone(l.successors)}
}

// rewind returns to an earlier clone, as a restore of the namespace does. No number is used twice.
func (l *ledger) rewind(earlier *ledger) {
	earlier = earlier.clone()
	l.lock.Lock()
	defer l.lock.Unlock()
	l.writes = earlier.writes
	l.clusters = earlier.clusters
	l.backedUp = earlier.backedUp
	l.successors = earlier.successors
}

// latest returns the number of the last write, after skipping some.
func (l *ledger) latest(skipped int) int {
	l.lock.Lock()
	defer l.lock.Unlock()
	if len(l.writes) == 0 {
		return 0
	}
	return l.writes[max(0, len(l.writes)-1-skipped)].number
}

// latestOf returns the number of the last write that a cluster had.
func (l *ledger) latestOf(cluster uint64) int {
	l.lock.Lock()
	defer l.lock.Unlock()
	for _, w := range slices.Backward(l.writes) {
		if w.cluster == cluster {
			return w.number
		}
	}
	return l.successors[cluster]
}

// markBackedUp records that the backup must have what was acknowledged until a time.
func (l *ledger) markBackedUp(until time.Duration) {
	l.lock.Lock()
	defer l.lock.Unlock()
	for _, w := range l.writes {
		if w.at <= until {
			l.backedUp = max(l.backedUp, w.number)
		}
	}
}

// replaceCluster excuses, once, what other clusters have acknowledged after the write `kept`.
func (l *ledger) replaceCluster(successor uint64, kept int) (isNew bool) {
	l.lock.Lock()
	defer l.lock.Unlock()
	if _, isKnown := l.successors[successor]; isKnown {
		return false
	}
	l.successors[successor] = kept
	l.writes = slices.DeleteFunc(l.writes, func(w write) bool { return w.cluster != successor && w.number > kept })
	return true
}

// unrequestedCluster returns a cluster that has acknowledged writes without being a successor, or after its own successor.
func (l *ledger) unrequestedCluster() (id uint64, isFound bool) {
	l.lock.Lock()
	defer l.lock.Unlock()
	for turn, id := range l.clusters {
		_, isSuccessor := l.successors[id]
		if turn > 0 && (!isSuccessor || slices.Contains(l.clusters[:turn], id)) {
			return id, true
		}
	}
	return 0, false
}

// missing returns the writes whose keys aren't there.
func (l *ledger) missing(keys map[string]bool) (numbers []int) {
	l.lock.Lock()
	defer l.lock.Unlock()
	for _, w := range l.writes {
		if !keys[keyOf(w.number)] {
			numbers = append(numbers, w.number)
		}
	}
	return numbers
}

// completeUpTo returns the number up to which no write is missing.
func (l *ledger) completeUpTo(keys map[string]bool) int {
	if lost := l.missing(keys); len(lost) > 0 {
		return lost[0] - 1
	}
	return l.latest(0)
}
