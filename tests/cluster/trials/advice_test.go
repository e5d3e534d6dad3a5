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

func TestCommandsOnSuccessiveLinesAreOneSequence(t *testing.T) {
	refusal := "run:\n  kubectl taint node n a.io/b=c:NoExecute\n  etcd-warden recover main --dry-run\n  etcd-warden recover main\n"
	expect(t, parseAdvice(refusal), "[[[kubectl taint node n a.io/b=c:NoExecute] [etcd-warden recover main]]]")
}

func TestGeneralAdviceIsNoNextStep(t *testing.T) {
	shown := "next step\n  go on:\n    etcd-warden recover main\n\nadvice\n  etcd-warden defragment main\n"
	expect(t, parseAdvice(diagnosisIn(shown)), "[[[etcd-warden recover main]]]")
}

func TestAFailedCommandGivesWayToItsAlternative(t *testing.T) {
	alternatives := parseAdvice("etcd-warden recover main, or etcd-warden restore main")
	tried := attempts{}
	for _, verb := range []string{"recover", "restore", "recover", "restore"} {
		chosen := tried.choose(alternatives, 2)
		expect(t, chosen[0][1], verb)
		tried.record(fmt.Sprint(chosen), true)
	}
	expect(t, tried.choose(alternatives, 2), "[]")
}

func TestAMissingConnectionPointsToALink(t *testing.T) {
	expect(t, linkCause.MatchString("main-1: no connection to its peer URL comes from main-0"), "true")
	expect(t, linkCause.MatchString("main-2: its node node-2 doesn't answer"), "false")
	expect(t, linkCause.MatchString("http://127.0.0.1:2379: Connection refused"), "false")
}
