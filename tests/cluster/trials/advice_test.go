package main

import (
	"fmt"
	"testing"
)

func TestAdviceIsSplitIntoAlternativesAndSequences(t *testing.T) {
	for message, expected := range map[string]string{
		"see etcd-warden status main, or run etcd-warden lead main MEMBER":      "[]",
		"run `etcd-warden recover main --dry-run`. Then wait":                   "[[[etcd-warden recover main]]]",
		"etcd-warden recover main, or etcd-warden restore main if none is left": "[[[etcd-warden recover main]] [[etcd-warden restore main]]]",
		"kubectl delete etcd main -n shop keeps the PVCs":                       "[[[kubectl delete etcd main -n shop]]]",
		"kubectl delete pvc a && kubectl delete pod b [DataLost]":               "[[[kubectl delete pvc a] [kubectl delete pod b]]]",
		`kubectl patch etcd main -p '{"a": 1, "b": 2}'; it waits`:               `[[[kubectl patch etcd main -p {"a": 1, "b": 2}]]]`,
	} {
		if parsed := fmt.Sprint(parseAdvice(message)); parsed != expected {
			t.Errorf("%s: %s", message, parsed)
		}
	}
}
