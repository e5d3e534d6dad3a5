package main

import "strings"

// retainVolumes follows the manual's steps for deleted PVCs without a quorum, if a message names them.
func (a *administrator) retainVolumes(hindered object) bool {
	if hindered.is("Ready") || !strings.Contains(a.messages(), "explain docs/deleted-pvc.md") {
		return false
	}
	// A volume has no PVC in between.
	a.copies.pause(true)
	defer a.copies.pause(false)
	hasActed := false
	for _, pvc := range pvcs.all(a.namespace) {
		if pvc.isTerminating() {
			a.retainVolume(pvc.name(), pvc.text("spec.volumeName"))
			hasActed = true
		}
	}
	return hasActed
}

func (t *trial) retainVolume(pvc, pv string) {
	t.note("retain the volume of %s", pvc)
	check(send("PATCH", pvs.path("", pv), parse(`spec: {persistentVolumeReclaimPolicy: Retain}`)))
	send("DELETE", pods.path(t.namespace, podOf(pvc)), nil)
	hasPhase := func(phase string) bool { return pvs.named("", pv).text("status.phase") == phase }
	t.await("the volume is released", func() bool { return hasPhase("Released") })
	check(send("PATCH", pvs.path("", pv), parse(`spec: {claimRef: {uid: null, resourceVersion: null}}`)))

	boundTo := func() string { return pvcs.named(t.namespace, pvc).text("spec.volumeName") }
	t.await("the new PVC is bound", func() bool { return boundTo() != "" })
	if boundTo() != pv {
		send("DELETE", pvcs.path(t.namespace, pvc), nil)
		send("DELETE", pods.path(t.namespace, podOf(pvc)), nil)
	}
	t.await("the volume is bound again", func() bool { return boundTo() == pv && hasPhase("Bound") })
	check(send("PATCH", pvs.path("", pv), parse(`spec: {persistentVolumeReclaimPolicy: Delete}`)))
}
