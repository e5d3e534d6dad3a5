package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	// Matches the start of a command that writes.
	commandStart = regexp.MustCompile(`\b(etcd-warden (restart|lead|compact|defragment|replace-member|rescue-volumes|restore|recover|revert|discard|rotate-ca|cancel)|kubectl (delete|annotate|label|scale|patch|taint)) `)
	// Matches a quoted argument, which is skipped, or the end of a command.
	commandEnd          = regexp.MustCompile("'[^']*'|`|\n|[.,;:)](\\s|$)| [(\\[]| (&&|and|or|then|if|to|first|which|once|so|for|when|with|instead|again) ")
	proseAfterNamespace = regexp.MustCompile(` -n \S+( [a-z]+)( |$)`)
	argument            = regexp.MustCompile(`('[^']*'|\S)+`)
	placeholder         = regexp.MustCompile(`[ =][A-Z]{2,}\b|…`)
	conjunction         = regexp.MustCompile("(?i)^[`.,; \n]*(&&|and|then|and then)?( run)?[`: \n]*$")
	diagnosisSection    = regexp.MustCompile(`(?mi)^(why|next)\b.*(\n .*)*`)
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
		if placeholder.MatchString(line) || strings.HasSuffix(line, " uses that") {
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
		// A dry run and its command count as one.
		alternatives[last] = slices.CompactFunc(append(alternatives[last], words), slices.Equal)
	}
}

// diagnosisIn returns the sections "why" and "next step" of what `etcd-warden status` prints.
func diagnosisIn(shown string) string {
	return strings.Join(diagnosisSection.FindAllString(shown, -1), "\n")
}

// attempts counts how often each remedy was tried.
type attempts map[string]struct{ runs, failures int }

func (a attempts) record(remedy string, hasFailed bool) {
	count := a[remedy]
	count.runs++
	if hasFailed {
		count.failures++
	}
	a[remedy] = count
}

// choose returns the first of the alternatives that have failed least, or nil if all have reached the limit.
func (a attempts) choose(alternatives [][][]string, limit int) (chosen [][]string) {
	for _, sequence := range alternatives {
		count := a[fmt.Sprint(sequence)]
		if count.runs < limit && (chosen == nil || count.failures < a[fmt.Sprint(chosen)].failures) {
			chosen = sequence
		}
	}
	return chosen
}
