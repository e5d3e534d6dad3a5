// Trials applies random actions to Etcds on a bed, and checks the promises of docs/safety.md from outside.
// It knows the manual, Kubernetes and etcd, and nothing of etcd-warden's source. The script `run` starts it.
package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

var (
	bedNumber  = flag.String("bed", "", "number of the bed")
	command    = flag.String("command", "", "path of etcd-warden")
	valuesFile = flag.String("values", "", "path of spec-values.yaml")
	seedList   = flag.String("seeds", "1-20", "seeds, such as 1-150 or 7,7,31")
	lanes      = flag.Int("lanes", 6, "trials that run at the same time")
	timeLimit  = flag.Duration("time", time.Hour, "time after which no further trial starts")
	patience   = flag.Duration("patience", 11*time.Minute, "time within which an Etcd must be green or Stalled")
	outFolder  = flag.String("out", "target/trials", "folder for logs and evidence")
)

func main() {
	flag.Parse()
	seeds := parseSeeds(*seedList)
	connectToBed()
	loadEdits()
	startBystander()

	began := time.Now()
	outcomes := map[string][]int{}
	hasFailed := false
	var lock sync.Mutex
	var running sync.WaitGroup
	busy := make(chan struct{}, *lanes)
	for _, seed := range seeds {
		busy <- struct{}{}
		if time.Since(began) > *timeLimit {
			fmt.Printf("the time is up: seed %d and the later ones don't run\n", seed)
			break
		}
		running.Go(func() {
			report := runTrial(seed)
			lock.Lock()
			defer lock.Unlock()
			report.print()
			for _, outcome := range report.outcomes() {
				outcomes[outcome] = append(outcomes[outcome], seed)
			}
			hasFailed = hasFailed || len(report.failures) > 0
			<-busy
		})
		// Starting a cluster takes the most CPU time.
		time.Sleep(4 * time.Second)
	}
	running.Wait()

	fmt.Printf("\nAfter %s:\n", time.Since(began).Round(time.Second))
	for _, outcome := range slices.Sorted(maps.Keys(outcomes)) {
		slices.Sort(outcomes[outcome])
		fmt.Printf("%4d %-26s %v\n", len(outcomes[outcome]), outcome, outcomes[outcome])
	}
	if hasFailed {
		os.Exit(1)
	}
}

func parseSeeds(list string) (seeds []int) {
	for part := range strings.SplitSeq(list, ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		for seed := must(strconv.Atoi(first)); seed <= must(strconv.Atoi(last)); seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

// must panics at an error of the harness. Within a trial, that ends only the trial.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
