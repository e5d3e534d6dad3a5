package main

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// A summary counts the outcomes and the actions of a run.
type summary struct {
	lock      sync.Mutex
	seeds     map[string][]int // by outcome
	runs      map[string]int   // by action
	hasFailed bool
}

func (s *summary) record(r *report) {
	s.lock.Lock()
	defer s.lock.Unlock()
	r.print()
	for _, outcome := range r.outcomes() {
		s.seeds[outcome] = append(s.seeds[outcome], r.seed)
	}
	for _, name := range r.actions {
		s.runs[name]++
	}
	s.hasFailed = s.hasFailed || len(r.failures) > 0
}

func (s *summary) print() {
	for _, a := range actions {
		fmt.Printf("%4d %s\n", s.runs[a.name], a.name)
	}
	fmt.Println()
	for _, outcome := range slices.Sorted(maps.Keys(s.seeds)) {
		slices.Sort(s.seeds[outcome])
		fmt.Printf("%4d %-26s %v\n", len(s.seeds[outcome]), outcome, s.seeds[outcome])
	}
}
