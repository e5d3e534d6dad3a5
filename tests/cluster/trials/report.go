package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// A report has the steps and the outcome of one seed.
type report struct {
	seed   int
	name   string // differs between runs of one seed
	folder string
	began  time.Time
	file   *os.File

	lock      sync.Mutex
	steps     []string
	actions   []string // the names of those that were accepted
	failures  []string
	isStalled bool
}

func newReport(seed int) *report {
	name := fmt.Sprintf("seed-%d-%04x", seed, rand.IntN(1<<16))
	folder := filepath.Join(*outFolder, name)
	check(os.MkdirAll(folder, 0o755))
	return &report{seed: seed, name: name, folder: folder, began: time.Now(), file: must(os.Create(folder + "/trial.log"))}
}

// trace writes a line to the trial's log file.
func (r *report) trace(format string, arguments ...any) string {
	line := time.Now().UTC().Format("15:04:05 ") + fmt.Sprintf(format, arguments...)
	fmt.Fprintln(r.file, line)
	return line
}

// note records a step, which a failure prints.
func (r *report) note(format string, arguments ...any) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.steps = append(r.steps, r.trace("%s", oneLine(fmt.Sprintf(format, arguments...))))
}

func oneLine(text string) string { return strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", " ") }

// fail records the first failure of a check.
func (r *report) fail(checkName, format string, arguments ...any) {
	r.lock.Lock()
	defer r.lock.Unlock()
	if !slices.Contains(r.failures, checkName) {
		r.failures = append(r.failures, checkName)
		r.steps = append(r.steps, r.trace("FAILED %s: %s", checkName, fmt.Sprintf(format, arguments...)))
	}
}

// stall records that the trial has ended in a stall that no administrator could end. That is no failure, but worth reading.
func (r *report) stall(reason, message string) {
	r.note("STALLED, and %s: %s", reason, message)
	r.isStalled = true
}

// isOver reports whether a failure has made further steps pointless.
func (r *report) isOver() bool {
	r.lock.Lock()
	defer r.lock.Unlock()
	return slices.ContainsFunc(r.failures, func(name string) bool { return name != restoreClean })
}

func (r *report) outcomes() (outcomes []string) {
	r.lock.Lock()
	defer r.lock.Unlock()
	for _, name := range r.failures {
		outcomes = append(outcomes, "FAILED "+name)
	}
	if r.isStalled {
		outcomes = append(outcomes, "stalled")
	}
	if outcomes == nil {
		return []string{"passed"}
	}
	return outcomes
}

func (r *report) print() {
	outcome := strings.Join(r.outcomes(), ", ")
	fmt.Printf("seed %d: %s (%s) %v\n", r.seed, outcome, time.Since(r.began).Round(time.Second), r.actions)
	if outcome != "passed" {
		fmt.Printf("    %s\n    replay with --seeds %d; the evidence is in %s\n", strings.Join(r.steps, "\n    "), r.seed, r.folder)
	}
}
