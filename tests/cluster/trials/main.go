// Trials applies random actions to Etcds on a bed, and checks the promises of docs/safety.md from outside.
// It knows the manual, Kubernetes and etcd, and nothing of etcd-warden's source. The script `run` starts it.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	bedNumber  = flag.String("bed", "", "number of the bed")
	bedScript  = flag.String("bed-script", "", "path of tests/cluster/bed")
	command    = flag.String("command", "", "path of etcd-warden")
	valuesFile = flag.String("values", "", "path of spec-values.yaml")
	seedList   = flag.String("seeds", "1-20", "seeds, such as 1-150 or 7,7,31")
	actionList = flag.String("actions", "", "the only actions to draw, such as restore,kill")
	onlyJoins  = flag.Bool("joins", false, "skip the seeds whose cluster has no source")
	onlyPlans  = flag.Bool("plan", false, "print what the seeds draw, and run nothing")
	lanes      = flag.Int("lanes", 6, "trials that run at the same time")
	timeLimit  = flag.Duration("time", time.Hour, "time after which no further trial starts")
	patience   = flag.Duration("patience", 11*time.Minute, "time within which an Etcd must be green or Stalled")
	outFolder  = flag.String("out", "target/trials", "folder for logs and evidence")
)

func main() {
	flag.Parse()
	names := parseActions(*actionList)
	var plans []plan
	for _, seed := range parseSeeds(*seedList) {
		if p := newPlan(seed, names); p.shape.sourceMembers > 0 || !*onlyJoins {
			plans = append(plans, p)
		}
	}
	if *onlyPlans {
		for _, p := range plans {
			fmt.Println(p)
		}
		return
	}
	connectToBed()
	loadEdits()
	startBystander()

	began := time.Now()
	results := summary{seeds: map[string][]int{}, runs: map[string]int{}}
	runAll(plans, results.record)
	fmt.Printf("\nAfter %s:\n", time.Since(began).Round(time.Second))
	results.print()
	if results.hasFailed {
		os.Exit(1)
	}
}

func parseActions(list string) []string {
	var known []string
	for _, a := range actions {
		known = append(known, a.name)
	}
	names := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, name := range names {
		if !slices.Contains(known, name) {
			fmt.Fprintf(os.Stderr, "there is no action %q: choose from %s\n", name, strings.Join(known, ", "))
			os.Exit(2)
		}
	}
	return names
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
