package main

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// An obstacle that has lasted this long is no longer a pod that is just starting.
const stableTime = 20 * time.Second

var (
	// Matches the start of a command that writes.
	commandStart = regexp.MustCompile(`\b(etcd-warden (restart|lead|compact|defragment|replace-member|rescue-volumes|restore|recover|revert|discard|rotate-ca|cancel)|kubectl (delete|annotate|label|scale|patch)) `)
	// Matches a quoted argument, which is skipped, or the end of a command.
	commandEnd          = regexp.MustCompile("'[^']*'|`|[.,;:)]( |$)| [(\\[]| (&&|and|or|then|if|to|first|which|once|so|for|when|with|instead|again) ")
	proseAfterNamespace = regexp.MustCompile(` -n \S+( [a-z]+)( |$)`)
	argument            = regexp.MustCompile(`('[^']*'|\S)+`)
	placeholder         = regexp.MustCompile(`[ =][A-Z]{2,}\b|…`)
	conjunction         = regexp.MustCompile("(?i)^[`.,; ]*(&&|and|then|and then)?( run)?[`: ]*$")
	digits              = regexp.MustCompile(`\d+`)
)

// parseAdvice returns the alternatives that a message names. Each is a sequence of commands.
func parseAdvice(message string) (alternatives [][][]string) {
	for {
		start := commandStart.FindStringIndex(message)
		if start == nil {
			return alternatives
		}
		isSequel := len(alternatives) > 0 && conjunction.MatchString(message[:start[0]])
		line := message[start[0]:]
		for _, end := range commandEnd.FindAllStringIndex(line, -1) {
			if line[end[0]] != '\'' {
				line = line[:end[0]]
				break
			}
		}
		if end := proseAfterNamespace.FindStringSubmatchIndex(line); end != nil {
			line = line[:end[2]]
		}
		message = message[start[0]+len(line):]
		if placeholder.MatchString(line) {
			continue
		}
		var words []string
		for _, word := range argument.FindAllString(line, -1) {
			if word != "--dry-run" {
				words = append(words, strings.ReplaceAll(word, "'", ""))
			}
		}
		if !isSequel {
			alternatives = append(alternatives, nil)
		}
		last := len(alternatives) - 1
		alternatives[last] = append(alternatives[last], words)
	}
}

// An advisor does what the condition Stalled says, as an administrator would.
type advisor struct {
	obstacle string
	since    time.Duration
	attempts int
	failures int
}

func obstacleOf(etcd object) string {
	stalled := etcd.condition("Stalled")
	if stalled["status"] == "False" {
		return ""
	}
	return stalled.text("message")
}

// stableObstacle returns an Etcd whose obstacle hasn't changed for a while, or nil. It prefers one that names a command.
func (a *advisor) stableObstacle(t *trial) (hindered object) {
	for _, etcd := range etcds.all(t.namespace) {
		if obstacleOf(etcd) != "" && len(parseAdvice(obstacleOf(hindered))) == 0 {
			hindered = etcd
		}
	}
	obstacle := digits.ReplaceAllString(obstacleOf(hindered), "")
	// The message may quote an error that keeps changing.
	if hindered.is("Stalled") && a.obstacle != "" {
		a.obstacle = obstacle
	}
	if obstacle != a.obstacle {
		a.obstacle = obstacle
		a.since = clock()
	}
	if clock()-a.since < stableTime {
		return nil
	}
	return hindered
}

// follow runs the command that an Etcd names, and reports whether it has run one.
// Before Stalled is True, a command may fail because the obstacle has just cleared, so that doesn't count.
func (a *advisor) follow(t *trial, etcd object) bool {
	alternatives := parseAdvice(obstacleOf(etcd))
	if len(alternatives) == 0 || a.failures > 0 && !etcd.is("Stalled") {
		return false
	}
	t.note("follow the advice of %s: %s", etcd.name(), obstacleOf(etcd))
	// Each of four members may need a command of its own, after one for the cluster.
	if a.attempts++; a.attempts > 6 {
		t.fail(adviceWorks, "six commands haven't helped: %s", obstacleOf(etcd))
		return true
	}
	for _, words := range alternatives[a.failures%len(alternatives)] {
		if at := slices.Index(words[:len(words)-1], "-n"); at >= 0 && words[at+1] != t.namespace {
			t.fail(bystanderUntouched, "the advice is to change another namespace: %s", obstacleOf(etcd))
			break
		}
		if err := t.runCommand(words); err != nil {
			t.note("  failed: %s", err)
			if a.failures++; a.failures > len(alternatives) {
				t.fail(adviceWorks, "%s: %s", strings.Join(words, " "), err)
			}
			break
		}
	}
	a.since = clock()
	return true
}
