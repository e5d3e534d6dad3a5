package main

import (
	"fmt"
	"sync"
	"time"
)

// A lane is a trial's share of the CPU time: a place in one of two semaphores. The zero value never yields.
type lane struct{ held, waiting chan struct{} }

// yield lets the next seed start while this trial only waits. Waiting clusters take some CPU time too, so their number is limited.
func (l *lane) yield() {
	if l.held == l.waiting {
		return
	}
	select {
	case l.waiting <- struct{}{}:
		<-l.held
		l.held = l.waiting
	default:
	}
}

// runAll runs the trials. Those that need the second node take turns, so they keep one lane until all have run.
func runAll(plans []plan, record func(*report)) {
	began := time.Now()
	isInTime := func(p plan) bool {
		if time.Since(began) > *timeLimit {
			fmt.Printf("the time is up: seed %d doesn't run\n", p.seed)
			return false
		}
		return true
	}
	busy := make(chan struct{}, *lanes)
	waiting := make(chan struct{}, *lanes)
	var running sync.WaitGroup
	busy <- struct{}{}
	running.Go(func() {
		for _, p := range plans {
			if p.shape.onSecondNode > 0 && isInTime(p) {
				record(runTrial(p, &lane{}))
			}
		}
		<-busy
	})
	for _, p := range plans {
		if p.shape.onSecondNode > 0 {
			continue
		}
		busy <- struct{}{}
		if !isInTime(p) {
			<-busy
			continue
		}
		running.Go(func() {
			own := &lane{busy, waiting}
			record(runTrial(p, own))
			<-own.held
		})
		// Starting a cluster takes the most CPU time.
		time.Sleep(4 * time.Second)
	}
	running.Wait()
}
