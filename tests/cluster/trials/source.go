package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// The pod of another application's etcd, which gets the address of a source that has left.
const successor = "successor"

func (t *trial) sourceMembers() []object {
	return slices.DeleteFunc(pods.all(t.namespace), func(pod object) bool {
		return etcdOf(pod.name()) != t.source || pod.text("spec.subdomain") == "" || pod.isTerminating() || len(processesOf(pod, "all")) == 0
	})
}

// askCluster sends a request through the Service of `main`.
func (t *trial) askCluster(request func(context.Context, *clientv3.Client) error) error {
	client, err := connect(etcds.named(t.namespace, "main"), nil)
	if err != nil {
		return err
	}
	defer client.Close()
	limited, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return request(limited, client)
}

// voters returns the cluster's voters, or nil if it doesn't answer.
func (t *trial) voters() (voters []*etcdserverpb.Member) {
	t.askCluster(func(limited context.Context, client *clientv3.Client) error {
		list, err := client.MemberList(limited)
		if err == nil {
			voters = slices.DeleteFunc(list.Members, func(member *etcdserverpb.Member) bool { return member.IsLearner })
		}
		return err
	})
	return voters
}

// resizeSource removes or adds source members, and leaves the spec of `main` as it is.
func (t *trial) resizeSource(random *rand.Rand) error {
	before := etcds.named(t.namespace, t.source).number("spec.replicas")
	if before == 0 {
		return errNoTarget
	}
	replicas := pick(random, 1, 1, 2)
	if replicas == before {
		replicas++
	}
	if err := t.patchSpec(t.source, object{"replicas": replicas}); err != nil {
		return err
	}
	within(time.Minute, func() bool { return len(t.sourceMembers()) == replicas && t.isGreen() })
	return nil
}

func (t *trial) replaceSourceMember(random *rand.Rand) error {
	names := shuffledNames(random, t.sourceMembers())
	if len(names) == 0 || t.hasPlainSource() {
		return errNoTarget
	}
	return t.runCommand([]string{"etcd-warden", "replace-member", t.source, names[0], "--no-wait"})
}

// stopSourceMember tries evictions while a source member is down, and leaves it down for the next action.
func (t *trial) stopSourceMember(random *rand.Rand) error {
	members := t.sourceMembers()
	if len(members) == 0 {
		return errNoTarget
	}
	pod := pick(random, members...)
	processes := processesOf(pod, "all")
	signal(processes, syscall.SIGSTOP)
	stop := &fault{name: "stop of a source member", members: []string{pod.name()}, duration: untilRepaired,
		undo: func() { signal(processes, syscall.SIGCONT) }}
	t.beginFault(stop)
	t.checkEvictions()
	t.faults.timed.Go(func() {
		defer t.reportPanic()
		time.Sleep(20 * time.Second)
		t.endFault(stop)
	})
	return nil
}

// raiseSourceAlarm raises NOSPACE in the name of a source member, as its etcd does when it is full.
func (t *trial) raiseSourceAlarm(random *rand.Rand) error {
	ofSource := slices.DeleteFunc(t.voters(), func(voter *etcdserverpb.Member) bool { return etcdOf(voter.Name) != t.source })
	if len(ofSource) == 0 {
		return errNoTarget
	}
	member := pick(random, ofSource...)
	t.note("%s raises NOSPACE", member.Name)
	return t.askCluster(func(limited context.Context, client *clientv3.Client) error {
		_, err := etcdserverpb.NewMaintenanceClient(client.ActiveConnection()).Alarm(limited, &etcdserverpb.AlarmRequest{
			Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: member.ID, Alarm: etcdserverpb.AlarmType_NOSPACE})
		return err
	})
}

// reuseSourceAddress ends the move, and gives the source's Service to another etcd. Then a member starts again.
func (t *trial) reuseSourceAddress(random *rand.Rand) error {
	if t.endMigration(random) != nil && !etcds.named(t.namespace, "main").is("SourcesLeft") || t.successor != nil {
		return errNoTarget
	}
	isFree := within(3*time.Minute, func() bool {
		t.applyManifests()
		return etcds.named(t.namespace, "main").is("SourcesLeft") && etcds.named(t.namespace, t.source) == nil &&
			services.named(t.namespace, t.source+"-client") == nil
	})
	if !isFree {
		return nil
	}
	t.note("another etcd gets the address of %s", t.source)
	check(send("POST", services.path(t.namespace), parse(
		`{metadata: {name: %s-client}, spec: {selector: {app: %s}, ports: [{port: 2379}]}}`, t.source, successor)))
	check(send("POST", pods.path(t.namespace), parse(`{metadata: {name: %[1]s, labels: {app: %[1]s}}, spec: {
		terminationGracePeriodSeconds: 0, containers: [{name: etcd, image: "docker.io/local/etcd:3.6", command: [etcd,
		--name=%[2]s-0, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://%[2]s-client.%[3]s.svc:2379",
		"--listen-peer-urls=http://0.0.0.0:2380", "--initial-advertise-peer-urls=http://%[2]s-client.%[3]s.svc:2380",
		"--initial-cluster=%[2]s-0=http://%[2]s-client.%[3]s.svc:2380"]}]}}`, successor, t.source, t.namespace)))
	t.successor = t.etcdOrPlainSource(t.source)
	t.await("the other etcd serves", func() bool {
		_, err := doOnce(t.successor, nil, clientv3.OpGet(keyOf(0)))
		return err == nil
	})
	pick(random, t.loseVolumes, t.kill)(random)
	return nil
}

// checkSuccessor fails if a member has joined the etcd at the source's former address.
func (t *trial) checkSuccessor() {
	pod := pods.named(t.namespace, successor)
	if pod == nil {
		return
	}
	if bytes.Contains(containerLogs(pod), []byte(".main-peer.")) {
		t.fail(bystanderUntouched, "a member has joined the etcd at the former address of %s", t.source)
	}
}
