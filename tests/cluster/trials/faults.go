package main

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"time"
)

// The durations of faults that don't end by themselves.
const (
	untilRepaired time.Duration = -1
	forEver       time.Duration = -2
)

// A fault is a harmful state that lasts for a while.
type fault struct {
	name     string
	members  []string
	duration time.Duration
	undo     func()
	// The administrator repairs the fault once a message matches this.
	cause *regexp.Regexp
	// repair does that, and reports whether it was accepted. Default: the fault ends.
	repair func() bool

	began      time.Time
	isRepaired bool
	ending     sync.Once
}

// faults has a trial's active faults.
type faults struct {
	lock   sync.Mutex
	active []*fault
	timed  sync.WaitGroup
}

func pickDuration(random *rand.Rand) time.Duration {
	return pick(random, 25*time.Second, 50*time.Second, untilRepaired, untilRepaired)
}

func (f *faults) list() []*fault {
	f.lock.Lock()
	defer f.lock.Unlock()
	return slices.Clone(f.active)
}

func (f *faults) affect(member string) bool {
	return slices.ContainsFunc(f.list(), func(active *fault) bool { return slices.Contains(active.members, member) })
}

func (f *faults) haveCause(member string, cause *regexp.Regexp) bool {
	return slices.ContainsFunc(f.list(), func(active *fault) bool { return active.cause == cause && slices.Contains(active.members, member) })
}

func (f *faults) includePermanent() bool {
	return slices.ContainsFunc(f.list(), func(active *fault) bool { return active.duration == forEver })
}

// areNoticeable reports whether the status has had time to show every fault.
func (f *faults) areNoticeable() bool {
	return !slices.ContainsFunc(f.list(), func(active *fault) bool { return time.Since(active.began) < 45*time.Second })
}

// beginFault records a fault that has taken effect.
func (t *trial) beginFault(f *fault) {
	f.began = time.Now()
	t.faults.lock.Lock()
	t.faults.active = append(t.faults.active, f)
	t.faults.lock.Unlock()
	switch f.duration {
	case untilRepaired:
		t.note("%s: %v, until it is repaired", f.name, f.members)
	case forEver:
		t.note("%s: %v, for ever", f.name, f.members)
	default:
		t.note("%s: %v, for %s", f.name, f.members, f.duration)
		t.faults.timed.Go(func() {
			defer t.reportPanic()
			time.Sleep(f.duration)
			t.endFault(f)
		})
	}
}

func (t *trial) endFault(f *fault) {
	f.ending.Do(func() {
		f.undo()
		t.note("%s ends: %v", f.name, f.members)
		t.faults.lock.Lock()
		defer t.faults.lock.Unlock()
		t.faults.active = slices.DeleteFunc(t.faults.active, func(other *fault) bool { return other == f })
	})
}

func (t *trial) endFaults() {
	for _, f := range t.faults.list() {
		t.endFault(f)
	}
}
