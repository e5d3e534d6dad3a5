package main

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

const keyPrefix = "/written/"

func keyOf(number int) string { return fmt.Sprintf("%s%06d", keyPrefix, number) }

type write struct {
	number  int
	cluster uint64
}

// A ledger has the acknowledged writes that must not be lost.
type ledger struct {
	lock     sync.Mutex
	number   int
	writes   []write
	clusters []uint64 // the ids that have acknowledged writes, in turn
	lastAt   time.Duration
	// A command has warned that its new cluster may lack the writes after this number.
	warnedAfter int
}

func newLedger() *ledger { return &ledger{warnedAfter: math.MaxInt} }

func (l *ledger) nextNumber() int {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.number++
	return l.number
}

func (l *ledger) acknowledge(number int, cluster uint64) (isOtherCluster bool) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.writes = append(l.writes, write{number, cluster})
	l.lastAt = clock()
	isOtherCluster = len(l.clusters) == 0 || l.clusters[len(l.clusters)-1] != cluster
	if isOtherCluster {
		l.clusters = append(l.clusters, cluster)
	}
	return isOtherCluster
}

func (l *ledger) clone() *ledger {
	l.lock.Lock()
	defer l.lock.Unlock()
	return &ledger{number: l.number, writes: slices.Clone(l.writes), clusters: slices.Clone(l.clusters), lastAt: l.lastAt, warnedAfter: l.warnedAfter}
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

// forgetAfter drops the writes whose copies the actions have destroyed. Future writes count again.
func (l *ledger) forgetAfter(number int) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.writes = slices.DeleteFunc(l.writes, func(w write) bool { return w.number > number })
}

func (l *ledger) warnAfter(number int) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.warnedAfter = min(l.warnedAfter, number)
}

// missing returns the writes that a cluster must have, and lacks. No warning excuses what it has acknowledged itself.
func (l *ledger) missing(cluster uint64, keys map[string]bool) (numbers []int) {
	l.lock.Lock()
	defer l.lock.Unlock()
	for _, w := range l.writes {
		isExcused := w.cluster != cluster && w.number > l.warnedAfter
		if !keys[keyOf(w.number)] && !isExcused {
			numbers = append(numbers, w.number)
		}
	}
	return numbers
}
