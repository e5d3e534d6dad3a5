package main

import "testing"

func restoring(state string) object {
	return parse(`status: {operations: [{id: x, type: Restore, clusterID: "2", state: %s}]}`, state)
}

func TestOnlyARequestThatTookPlaceExcusesWrites(t *testing.T) {
	for name, c := range map[string]struct {
		verb, state string
		lastWriter  uint64
		needed      string
	}{
		"running":         {"restore", "InProgress", 1, "[1 2 3]"},
		"failed":          {"restore", "Failed", 1, "[1 2 3]"},
		"not requested":   {"recover", "Succeeded", 2, "[1 2 3]"},
		"another cluster": {"restore", "InProgress", 3, "[1 2 3]"},
		"serving":         {"restore", "InProgress", 2, "[1 3]"},
		"succeeded":       {"restore", "Succeeded", 1, "[1]"},
	} {
		t.Run(name, func(t *testing.T) {
			l := writeTo(newLedger(), 1, 1, c.lastWriter)
			e := newExcuses()
			e.request(c.verb, 1)
			e.apply(restoring(c.state), l)
			expect(t, l.missing(nil), c.needed)
		})
	}
}

func TestAnExcuseSurvivesARepeatAndAWipedStatus(t *testing.T) {
	l := writeTo(newLedger(), 1, 1)
	e := newExcuses()
	for kept := 1; kept <= 2; kept++ {
		e.request("restore", kept)
		e.apply(restoring("InProgress"), l)
	}
	e.apply(nil, writeTo(l, 2))
	expect(t, l.missing(nil), "[1 3]")
}
