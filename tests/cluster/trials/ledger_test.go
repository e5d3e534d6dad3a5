package main

import (
	"fmt"
	"testing"
	"time"
)

// writeTo has each cluster acknowledge one write, a second apart.
func writeTo(l *ledger, clusters ...uint64) *ledger {
	for _, cluster := range clusters {
		number := l.nextNumber()
		l.acknowledge(write{number, cluster, time.Duration(number) * time.Second})
	}
	return l
}

func expect(t *testing.T, actual any, expected string) {
	t.Helper()
	if fmt.Sprint(actual) != expected {
		t.Errorf("got %v, expected %s", actual, expected)
	}
}

func TestAGapMakesACopyIncomplete(t *testing.T) {
	l := writeTo(newLedger(), 1, 1, 1)
	expect(t, l.completeUpTo(map[string]bool{keyOf(1): true, keyOf(3): true}), "1")
}

func TestTheBackupNeedsOnlyOlderWrites(t *testing.T) {
	l := writeTo(newLedger(), 1, 1, 1)
	l.markBackedUp(2 * time.Second)
	expect(t, l.backedUp, "2")
}

func TestAReplacementExcusesOnlyTheFormerCluster(t *testing.T) {
	l := writeTo(newLedger(), 1, 1, 2)
	l.replaceCluster(2, 1)
	writeTo(l, 3).replaceCluster(2, 1)
	expect(t, l.missing(nil), "[1 3 4]")
}

func TestAFormerClusterMustNotReturn(t *testing.T) {
	l := writeTo(newLedger(), 1, 2)
	l.replaceCluster(2, 1)
	expect(t, fmt.Sprint(l.unrequestedCluster()), "0 false")
	expect(t, fmt.Sprint(writeTo(l, 1).unrequestedCluster()), "1 true")
}

func TestANamespaceRestoreAllowsNoOtherCluster(t *testing.T) {
	l := writeTo(newLedger(), 1)
	backup := l.clone()
	writeTo(l, 1).rewind(backup)
	expect(t, writeTo(l, 2).missing(nil), "[1 3]")
	expect(t, fmt.Sprint(l.unrequestedCluster()), "2 true")
}
